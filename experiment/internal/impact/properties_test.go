package impact_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/flagtest"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

// observation is a change of one user's value of one flag, as the real evaluation shows it.
type observation struct {
	user          string
	flag          string
	from, to      experiment.Value
	before, after experiment.Answer
}

func (o observation) String() string {
	return fmt.Sprintf("%s moves from %s to %s in %s\nbefore: %+v\nafter: %+v", o.user, o.from.Literal(), o.to.Literal(), o.flag, o.before, o.after)
}

// observe evaluates all users before and after the action.
func (w *world) observe(t *testing.T, before, after experiment.Definitions, a action, now time.Time) (seen []observation) {
	t.Helper()
	old, errOld := before.Snapshot()
	next, errNext := after.Snapshot()
	if errOld != nil || errNext != nil {
		t.Fatal(errOld, errNext)
	}
	for i, u := range w.users {
		edited := *u
		if a.editUser != nil {
			a.editUser(i, &edited.Known)
		}
		x, y := u.Evaluate(old, now), edited.Evaluate(next, now)
		for _, f := range before.Flags {
			if x.Values[f.Key] != y.Values[f.Key] {
				seen = append(seen, observation{u.Unit.ID, f.Key, x.Values[f.Key], y.Values[f.Key], x, y})
			}
		}
	}
	return seen
}

// isRollback reports whether the user moves to the default value, or to the control's value of the experiment that gave the old value.
// An edit of a flag may also give the control's value of any other live experiment.
func (o observation) isRollback(d experiment.Definitions, a action) bool {
	f, _ := d.FindFlag(o.flag)
	old := o.before.Flags[slices.IndexFunc(o.before.Flags, func(d experiment.FlagDecision) bool { return d.Flag == o.flag })]
	if old.Source == experiment.SourceRule {
		old.Experiment = f.Rules[old.Rule-1].Experiment
	}
	if old.Source == experiment.SourceRule && old.Experiment == "" && o.from == experiment.BoolValue(false) { // The user leaves an exclusion.
		return false
	}
	return o.to == f.Default || slices.ContainsFunc(d.Experiments, func(e experiment.Experiment) bool {
		return (e.Key == old.Experiment || a.Kind == impact.KindFlag && e.State.Live()) && e.Treatments[0].Values[o.flag] == o.to
	})
}

func (o observation) involvesLayerClaim() bool {
	return slices.ContainsFunc(slices.Concat(o.before.Decisions, o.after.Decisions), func(d experiment.Decision) bool {
		return d.Reason == experiment.ReasonLayerClaimed
	})
}

// resumeAll returns d without active kill switches and pauses.
func resumeAll(d experiment.Definitions) experiment.Definitions {
	d = flagtest.Clone(d)
	for i := range d.Flags {
		d.Flags[i].SwitchedOff = false
	}
	for i := range d.Experiments {
		e := &d.Experiments[i]
		if e.SwitchedOff = false; e.State == experiment.StatePaused {
			e.State = experiment.StateRunning
		}
	}
	return d
}

func findFlag(flags []experiment.FlagImpact, key string) (experiment.FlagImpact, bool) {
	if i := slices.IndexFunc(flags, func(f experiment.FlagImpact) bool { return f.Flag == key }); i >= 0 {
		return flags[i], true
	}
	return experiment.FlagImpact{}, false
}

// Each seed takes several random actions in a row, and compares each assessment with the values that sample users really get.
func TestAssess_agreesWithRealEvaluation(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for seed := range uint64(seeds) {
		w := newWorld(seed)
		for range 6 {
			a, ok := w.chooseAction()
			if !ok {
				continue
			}
			got := impact.Assess(impact.Change{Subject: a.Subject, Before: w.d, After: a.after, Tested: w.listTested(), Now: flagtest.Now})
			for _, problem := range w.checkAssessment(t, a, got, counts) {
				t.Fatalf("seed %d, %s %s: %s: %s\nassessment: %+v\nflags before: %s\nflags after: %s",
					seed, a.Kind, a.Key, a.name, problem, got.Impact, describeFlags(w.d), describeFlags(a.after))
			}
			for i, u := range w.users {
				if a.editUser != nil {
					a.editUser(i, &u.Known)
				}
			}
			w.d = a.after
			w.visit()
		}
	}
	t.Log(counts)
	for _, outcome := range []string{"nobody is affected", "rollback", "needs approval", "urgent", "hidden", "bias", "layer claim", "release", "archive", "deletion"} {
		if counts[outcome] < 3 {
			t.Errorf("the seeds cover the case %q only %d times", outcome, counts[outcome])
		}
	}
}

const seeds = 250

func describeFlags(d experiment.Definitions) (text string) {
	for _, f := range d.Flags {
		text += fmt.Sprintf("\n  %s (default %s, off %t):", f.Key, f.Default.Literal(), f.SwitchedOff)
		for _, r := range f.Rules {
			text += " [" + r.Describe() + "]"
		}
	}
	return text
}

// checkAssessment returns the safety rules that got breaks, and counts the cases that it has checked.
func (w *world) checkAssessment(t *testing.T, a action, got impact.Assessment, counts map[string]int) (problems []string) {
	t.Helper()
	require := func(holds bool, rule string, o any) {
		if !holds {
			problems = append(problems, fmt.Sprint(rule, ": ", o))
		}
	}
	if len(got.Flags) == 0 {
		counts["nobody is affected"]++
	}
	if a.isUrgent {
		counts["urgent"] += min(1, len(got.Flags))
		require(got.ApprovalDomain == "" && len(got.Restricted) == 0, "an urgent action waits", "")
	}
	requireRights := func(o observation, d experiment.Definitions) {
		_, isRestricted := findFlag(got.Restricted, o.flag)
		switch {
		case a.isUrgent:
		case o.involvesLayerClaim():
			counts["layer claim"]++
		case o.isRollback(d, a):
			counts["rollback"]++
			require(isRestricted || a.Kind == impact.KindExperiment, "an owned flag changes without the owner's right", o)
		default:
			counts["needs approval"]++
			counts[a.kind]++
			require(got.ApprovalDomain != "", "a guarded flag changes without approval", o)
			require(isRestricted, "an owned flag changes without the owner's right", o)
		}
	}
	for _, now := range []time.Time{flagtest.Now, flagtest.Now.AddDate(0, 0, 2)} {
		for _, o := range w.observe(t, w.d, a.after, a, now) {
			f, _ := findFlag(got.Flags, o.flag)
			isShown := func(m experiment.ValueMove) bool {
				return m.From == o.from && m.To == o.to && !m.Dormant && !m.At.After(now)
			}
			require(f.Omitted > 0 || slices.ContainsFunc(f.Moves, isShown), "the preview misses a move", o)
			require(slices.ContainsFunc(f.Pairs, func(p experiment.ValuePair) bool {
				return p.From == o.from && p.To == o.to && !p.Dormant && !p.At.After(now)
			}), "the preview misses a pair of values", o)
			require(!f.Rollback || o.isRollback(w.d, a) || a.isUrgent, "the preview wrongly shows a rollback", o)
			requireRights(o, w.d)
			if key := w.findExcluded(o); key != "" && a.Kind != impact.KindExperiment && a.name != "switch" {
				counts["bias"]++
				require(slices.Contains(f.Biases, key), "the exclusion of an enrolled user is no biasing edit", o)
			}
		}
	}
	if a.Kind != impact.KindExperiment && a.name != "switch" { // The approver of the end of a stop sees no earlier edits.
		before := resumeAll(w.d)
		for _, o := range w.observe(t, before, resumeAll(a.after), a, flagtest.Now) {
			if f, _ := findFlag(got.Flags, o.flag); slices.ContainsFunc(f.Moves, func(m experiment.ValueMove) bool { return m.Dormant }) {
				counts["hidden"]++
			}
			requireRights(o, before)
		}
	}
	return problems
}

// findExcluded returns the running experiment that gave the user the old value and now excludes the user, if the user was enrolled.
func (w *world) findExcluded(o observation) string {
	u := w.users[slices.IndexFunc(w.users, func(u *flagtest.User) bool { return u.Unit.ID == o.user })]
	for i, d := range o.before.Decisions {
		served := slices.ContainsFunc(o.before.Flags, func(f experiment.FlagDecision) bool { return f.Flag == o.flag && f.Experiment == d.Experiment })
		enrolled := slices.ContainsFunc(u.Known.Assignments, func(a experiment.Assignment) bool { return a.RunID == d.RunID })
		isLive := slices.ContainsFunc(w.d.Experiments, func(e experiment.Experiment) bool { return e.Key == d.Experiment && e.State.Live() })
		if served && enrolled && isLive && o.after.Decisions[i].Reason == experiment.ReasonExcluded {
			return d.Experiment
		}
	}
	return ""
}

// If only a part of the units is guarded, no sequence of unapproved actions ends a flag's guard, and still no urgent action waits.
func TestAssess_guardEndsOnlyWithApproval(t *testing.T) {
	t.Parallel()
	ended := map[string]int{}
	for seed := range uint64(seeds) {
		w := newWorld(seed)
		w.d.Domains[0].SecondPerson, w.d.Domains[1].SecondPerson = false, true
		for range 8 {
			a, ok := w.chooseAction()
			if !ok {
				continue
			}
			got := impact.Assess(impact.Change{Subject: a.Subject, Before: w.d, After: a.after, Tested: w.listTested(), Now: flagtest.Now})
			if a.isUrgent && got.ApprovalDomain != "" {
				t.Fatalf("seed %d, %s %s: the urgent action %s waits: %+v", seed, a.Kind, a.Key, a.name, got.Impact)
			}
			for flag := range w.d.FlagApprovalDomains() {
				if a.after.FlagApprovalDomains()[flag] != "" {
					continue
				}
				if ended[a.Kind]++; got.ApprovalDomain == "" || !slices.Contains(got.Unguarded, flag) || a.kind == "stop" {
					t.Fatalf("seed %d, %s %s: %s ends the guard of %s: %+v", seed, a.Kind, a.Key, a.name, flag, got.Impact)
				}
			}
			w.d = a.after
		}
	}
	if len(ended) < 3 {
		t.Errorf("the guards ended through %v, want flags, experiments and domains", ended)
	}
}

// Ending a rollout never waits if the later rules give only the default value, and no experiment depends on the rule.
func TestAssess_pureRollbacksNeedNoApproval(t *testing.T) {
	t.Parallel()
	checked := 0
	for seed := range uint64(2 * seeds) {
		w := newWorld(seed)
		after := flagtest.Clone(w.d)
		f := &after.Flags[w.rng.IntN(len(after.Flags))]
		last := len(f.Rules) - 1
		setsFlag := func(d experiment.Domain) bool { return d.Values[f.Key] != experiment.Value{} }
		hasPrerequisites := slices.ContainsFunc(w.d.Experiments, func(e experiment.Experiment) bool { return len(e.Requires) > 0 })
		holdsOtherValue := slices.ContainsFunc(w.d.ExperimentsOn(f.Key), func(e experiment.Experiment) bool {
			return e.Treatments[0].Values[f.Key] != f.Default
		})
		if last < 0 || f.Rules[last].IsExperiment() || slices.ContainsFunc(w.d.Domains, setsFlag) || hasPrerequisites || holdsOtherValue {
			continue
		}
		r := f.Rules[last]
		isForWholeAudience := (r.When != "" || r.Domain != "") && r.PercentAt(flagtest.Now) == 100
		if r.Value == experiment.BoolValue(false) || f.Type != experiment.FlagBoolean && isForWholeAudience { // an exclusion
			continue
		}
		f.Rules[last].Rollout = experiment.Rollout{Percent: new(0.0)}
		got := impact.Assess(impact.Change{Subject: impact.Subject{Kind: impact.KindFlag, Key: f.Key}, Before: w.d, After: after, Tested: w.listTested(), Now: flagtest.Now})
		if checked += len(got.Flags); got.ApprovalDomain != "" {
			t.Fatalf("seed %d: the rollback of the last rule of %s waits for approval: %+v%s", seed, f.Key, got.Impact, describeFlags(w.d))
		}
	}
	if checked < 20 {
		t.Errorf("only %d rollbacks affected a flag", checked)
	}
}
