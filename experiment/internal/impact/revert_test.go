package impact_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/flagtest"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

func (w *world) assess(a action, pending ...impact.Pending) impact.Assessment {
	return impact.Assess(impact.Change{Subject: a.Subject, Before: w.d, After: a.after, Tested: w.listTested(), Pending: pending, Now: flagtest.Now})
}

// removeTesters ends all forced treatments, which apply in every state of an experiment.
func (w *world) removeTesters() {
	for _, u := range w.users {
		u.Known.Forced = nil
	}
}

// step returns the action that takes a step of the experiment with the given key, or false if the step is not possible.
func (w *world) step(key string, step experiment.Step) (action, bool) {
	after, err := flagtest.Step(w.d, key, step, flagtest.Now)
	return action{Subject: impact.Subject{Kind: impact.KindExperiment, Key: key}, after: after}, err == nil
}

// A revert never waits. Its preview shows the experiment's units moving only to the control's or the default value, and no later edit
// of the experiment changes any value.
func TestAssess_revertIsARollbackThatEditsKeep(t *testing.T) {
	t.Parallel()
	moves, edits := 0, 0
	for seed := range uint64(seeds) {
		w := newWorld(seed)
		w.removeTesters()
		e := pick(w.rng, w.d.Experiments...)
		revert, ok := w.step(e.Key, experiment.Step{To: experiment.StateStopped})
		if !ok {
			continue
		}
		got := w.assess(revert)
		if got.ApprovalDomain != "" || len(got.Restricted) > 0 {
			t.Fatalf("seed %d: the revert of %s waits: %+v", seed, e.Key, got.Impact)
		}
		for _, f := range got.Notable {
			flag, _ := w.d.FindFlag(f.Flag)
			control, holds := e.Treatments[0].Values[f.Flag]
			for _, m := range f.Moves {
				isOwn := slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return m.FromSource == "the treatment "+t.Key+" of "+e.Key })
				if !holds || !isOwn || len(w.d.ExperimentsOn(f.Flag)) > 1 { // Another experiment may depend on this experiment.
					continue
				}
				if moves++; m.To != control && m.To != flag.Default {
					t.Fatalf("seed %d: the preview of the revert of %s has the move %s%s", seed, e.Key, m.Describe(), describeFlags(revert.after))
				}
			}
		}
		w.d = revert.after
		for range 6 {
			edit := action{after: flagtest.Clone(w.d)}
			if !w.editExperiment(&edit) || edit.Key != e.Key {
				continue
			}
			edits++
			if seen, got := w.observe(t, w.d, edit.after, edit, flagtest.Now), w.assess(edit); len(seen)+len(got.Flags) > 0 {
				t.Fatalf("seed %d: the edit %q of the reverted %s has the impact %+v and changes %v", seed, edit.name, e.Key, got.Flags, seen)
			}
			w.d = edit.after
		}
	}
	if moves < 50 || edits < 50 {
		t.Errorf("only %d moves and %d edits were checked", moves, edits)
	}
}

// The kill switch of a prerequisite holds the units of the dependent experiment, so its preview must not show them reaching a later rule.
func TestAssess_killSwitchOfAPrerequisiteShowsNoLaterRule(t *testing.T) {
	t.Parallel()
	checked := 0
	for seed := range uint64(4 * seeds) {
		w := newWorld(seed)
		w.removeTesters()
		for _, e := range w.d.Experiments {
			if len(e.Requires) == 0 {
				continue
			}
			off, _ := w.step(e.Requires[0].Experiment, experiment.Step{SwitchOff: true})
			for _, f := range w.assess(off).Flags {
				flag, _ := w.d.FindFlag(f.Flag)
				control, holds := e.Treatments[0].Values[f.Flag]
				for _, m := range f.Moves {
					if !holds || m.FromSource != "the treatment x of "+e.Key || len(w.d.ExperimentsOn(f.Flag)) > 1 {
						continue
					}
					if checked++; m.To != control && m.To != flag.Default {
						t.Fatalf("seed %d: the preview for %s has the move %s", seed, f.Flag, m.Describe())
					}
				}
			}
		}
	}
	if checked < 10 {
		t.Errorf("only %d moves were checked", checked)
	}
}

// If an edit lets the start of an approved experiment give a treatment's value to a further user, the edit cancels the approval.
func TestAssess_approvalCoversOnlyTheApprovedAudience(t *testing.T) {
	t.Parallel()
	widened, kept := 0, 0
	for seed := range uint64(2 * seeds) {
		w := newWorld(seed)
		w.removeTesters()
		i := slices.IndexFunc(w.d.Experiments, func(e experiment.Experiment) bool { return !e.State.Live() && e.State != experiment.StateArchived })
		if i < 0 {
			continue
		}
		e := w.d.Experiments[i]
		start := func(d experiment.Definitions) (experiment.Definitions, bool) {
			d, err := flagtest.Step(d, e.Key, experiment.Step{To: experiment.StateRunning, NewRun: e.Run != nil}, flagtest.Now)
			_, conflict := d.Snapshot()
			return d, err == nil && conflict == nil
		}
		for range 6 {
			a, ok := w.chooseAction()
			if !ok || a.Kind == impact.KindExperiment || a.name == "switch" {
				continue
			}
			before, starts := start(w.d)
			after, _ := start(a.after)
			if !starts {
				break
			}
			got := w.assess(a, impact.Pending{CanceledReview: experiment.CanceledReview{Kind: impact.KindExperiment, Key: e.Key}})
			if len(got.Canceled) == 0 {
				kept++
			}
			for _, o := range w.observe(t, before, after, a, flagtest.Now) {
				isTreated := func(d experiment.FlagDecision) bool {
					return d.Flag == o.flag && d.Experiment == e.Key && d.Source == experiment.SourceExperiment
				}
				if !slices.ContainsFunc(o.after.Flags, isTreated) || o.isRollback(before, action{}) {
					continue
				}
				if widened++; len(got.Canceled) == 0 {
					t.Fatalf("seed %d, %s %s: %s keeps the approval of %s, although %s", seed, a.Kind, a.Key, a.name, e.Key, o)
				}
			}
		}
	}
	if widened < 20 || kept < 100 {
		t.Errorf("edits widened an approved experiment for only %d users, and kept only %d approvals", widened, kept)
	}
}
