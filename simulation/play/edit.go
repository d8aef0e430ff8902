package play

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

// setUp creates the layers, domains and experiments that exist before the first visit. It returns the Experimenter, which
// generates the later edits of the experiments.
func (sim *runner) setUp(ctx context.Context) (*world.Experimenter, error) {
	targets := sim.admin.Targets()
	free, err := freeSlots(ctx, targets)
	if err != nil {
		return nil, err
	}
	opening, experimenter := sim.w.Opening(free)
	sim.judge = oracle.New(sim.w, opening)
	if err := sim.createTargets(ctx, targets, opening); err != nil {
		return nil, err
	}
	creates := func(e world.Edit) bool { return e.Do == world.Create }
	if err := sim.applyEdits(ctx, opening.Edits, creates); err != nil {
		return nil, err
	}
	for _, t := range opening.Testers {
		if err := targets.TryTreatment(ctx, t.Experiment, t.Unit, t.Treatment); err != nil {
			return nil, err
		}
	}
	return experimenter, sim.applyEdits(ctx, opening.Edits, func(e world.Edit) bool { return !creates(e) })
}

// createTargets creates the audience segments, domains and layers that the experiments use.
func (sim *runner) createTargets(ctx context.Context, targets client.Targets, opening world.Opening) error {
	for _, s := range opening.Segments {
		if _, err := targets.PutSegment(ctx, experiment.Segment{Key: s.Key}, 0); err != nil {
			return err
		}
		if _, err := targets.ListUnits(ctx, s.Key, world.User, s.Users); err != nil {
			return err
		}
	}
	for _, d := range opening.Domains {
		if _, err := targets.PutDomain(ctx, d, 0); err != nil {
			return err
		}
	}
	for _, layer := range opening.Layers {
		sim.types[layer.Key] = layer.UnitType
		if _, err := targets.CreateLayer(ctx, layer); err != nil {
			return err
		}
	}
	return nil
}

// applyEdits applies the edits that wanted selects, and returns an error if any violation has been recorded.
func (sim *runner) applyEdits(ctx context.Context, edits []world.Edit, wanted func(world.Edit) bool) error {
	for _, e := range edits {
		if wanted(e) {
			sim.applyEdit(ctx, e)
		}
	}
	if len(sim.r.Violations) > 0 {
		return errors.New(sim.r.Violations[0].String())
	}
	return nil
}

// freeSlots returns the slots of the root domain "everyone" that no child domain uses.
func freeSlots(ctx context.Context, t client.Targets) (world.Slots, error) {
	domains, err := t.Domains(ctx)
	if err != nil {
		return nil, err
	}
	free := world.AllSlots()
	for _, d := range domains {
		if d.Parent == experiment.EveryoneDomain {
			free = free.Without(d.Slots)
		}
	}
	if free.Size() == 0 {
		return nil, errors.New(`the root domain "everyone" has no free traffic slots for the simulation's domain`)
	}
	return free, nil
}

// runEdits applies the experimenter's edits at regular intervals until timeLimit ends. The end of timeLimit prevents new edits, and
// the end of ctx also cancels an edit in progress. After each edit, runEdits passes the queued checks to the oracle.
func (sim *runner) runEdits(ctx, timeLimit context.Context, e *world.Experimenter) {
	pace := max(minEditInterval, sim.o.Duration/maxEdits)
	for at := pace; at < sim.o.Duration; at += pace {
		if !sleepUntil(timeLimit, sim.w.Start.Add(at)) {
			break
		}
		edit := e.Next(at)
		sim.editing.Lock()
		sim.logf("the experimenter %s", edit.Text)
		sim.applyEdit(ctx, edit)
		sim.editing.Unlock()
		sim.flushChecks()
	}
}

// applyEdit sends an edit, checks the response, and reports the new version to the oracle.
func (sim *runner) applyEdit(ctx context.Context, e world.Edit) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: e.Text, AcceptBias: e.Do == world.Revise}) // bias is harmless, because the oracle checks each version separately
	ctx = client.WithWaiting(ctx, func(p *client.Problem) { sim.logf("%s", p.Detail) })
	sentAt := time.Now()
	got, err := sim.sendEdit(ctx, e)
	ackedAt := time.Now()
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return
	}
	problem, _ := errors.AsType[*client.Problem](err)
	switch {
	case e.Refused != "" && problem != nil && problem.Type == e.Refused:
		sim.countEdit("refused")
		sim.checkUnchanged(ctx, e)
		return
	case e.Refused != "":
		sim.addViolation("edits", fmt.Sprintf("the edit that %s should have been rejected with %s, but returned %v", e.Text, e.Refused, err))
	case err != nil:
		sim.addViolation("edits", fmt.Sprintf("the edit that %s failed: %v", e.Text, err))
	case e.Do == world.Create || e.Do == world.Revise:
		if diff := diffDefinitions(e.Definition, got.Definition); diff != "" {
			sim.addViolation("edits", fmt.Sprintf("the edit that %s stored a different definition: %s", e.Text, diff))
		}
	}
	if err != nil {
		return
	}
	sim.countEdit("made")
	sim.judge.Edited(got, sentAt, ackedAt)
	sim.mu.Lock()
	defer sim.mu.Unlock()
	if sim.versions[e.Key] == 0 {
		sim.keys = append(sim.keys, e.Key)
		sim.types[e.Key] = sim.types[got.Layer]
	}
	sim.versions[e.Key] = got.Version
}

// countEdit counts an edit in the report. outcome is "made" or "refused".
func (sim *runner) countEdit(outcome string) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.r.Edits[outcome]++
}

func (sim *runner) sendEdit(ctx context.Context, e world.Edit) (client.Experiment, error) {
	version := sim.versions[e.Key] // no lock is needed, because only this goroutine writes versions
	if e.Stale {
		version--
	}
	switch e.Do {
	case world.Create:
		return sim.admin.CreateExperiment(ctx, e.Definition)
	case world.Revise:
		return sim.admin.ReviseExperiment(ctx, e.Definition, version)
	case world.Move:
		return sim.admin.MoveExperiment(ctx, e.Key, e.Step, version)
	case world.Stop:
		return sim.admin.StopExperiment(ctx, e.Key, e.Outcome, version)
	}
	return client.Experiment{}, fmt.Errorf("simulation: unknown kind of edit %d", e.Do)
}

// checkUnchanged checks that a rejected edit has changed nothing.
func (sim *runner) checkUnchanged(ctx context.Context, e world.Edit) {
	got, err := sim.admin.Experiment(ctx, e.Key)
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Type == client.ProblemNotFound && e.Do == world.Create {
		return
	}
	if err != nil || got.Version != sim.versions[e.Key] {
		sim.addViolation("edits", fmt.Sprintf("the edit that %s was rejected, but the experiment now has version %d (%v)", e.Text, got.Version, err))
	}
}

// diffDefinitions compares the JSON of two definitions. It describes the difference, or returns "" if they are equal.
func diffDefinitions(want, got client.Definition) string {
	a, errA := json.Marshal(want)
	b, errB := json.Marshal(got)
	if err := errors.Join(errA, errB); err != nil {
		return err.Error()
	}
	if bytes.Equal(a, b) {
		return ""
	}
	return fmt.Sprintf("sent %s, stored %s", a, b)
}
