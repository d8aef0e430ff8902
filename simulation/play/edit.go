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

// open makes what is there before the first visit.
func (l *life) open(ctx context.Context) (*world.Experimenter, error) {
	targets := client.NewTargets(l.admin)
	free, err := freeSlots(ctx, targets)
	if err != nil {
		return nil, err
	}
	opening, experimenter := l.w.Opening(free)
	l.judge = oracle.New(l.w, opening)
	if err := l.divide(ctx, targets, opening); err != nil {
		return nil, err
	}
	creates := func(e world.Edit) bool { return e.Do == world.Create }
	if err := l.editAll(ctx, opening.Edits, creates); err != nil {
		return nil, err
	}
	for _, t := range opening.Testers {
		if err := targets.TryTreatment(ctx, t.Experiment, t.Unit, t.Treatment); err != nil {
			return nil, err
		}
	}
	return experimenter, l.editAll(ctx, opening.Edits, func(e world.Edit) bool { return !creates(e) })
}

// divide makes what experiments are made in.
func (l *life) divide(ctx context.Context, targets client.Targets, opening world.Opening) error {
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
		l.types[layer.Key] = layer.UnitType
		if _, err := targets.CreateLayer(ctx, layer); err != nil {
			return err
		}
	}
	return nil
}

// editAll makes the edits that are wanted, all of which must go well.
func (l *life) editAll(ctx context.Context, edits []world.Edit, wanted func(world.Edit) bool) error {
	for _, e := range edits {
		if wanted(e) {
			l.edit(ctx, e)
		}
	}
	if len(l.r.Violations) > 0 {
		return errors.New(l.r.Violations[0].String())
	}
	return nil
}

// freeSlots returns the slots of the domain everyone that no domain has.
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
		return nil, errors.New("all slots of the domain everyone are taken")
	}
	return free, nil
}

// edits has the experimenter work until the time is over.
func (l *life) edits(ctx, over context.Context, e *world.Experimenter) {
	pace := max(minPace, l.o.Duration/maxEdits)
	for at := pace; at < l.o.Duration; at += pace {
		if !until(over, l.w.Start.Add(at)) {
			break
		}
		edit := e.Next(at)
		l.say("somebody %s", edit.Text)
		l.edit(ctx, edit)
		l.settle()
	}
}

// edit carries out an edit and notes the version that it led to.
func (l *life) edit(ctx context.Context, e world.Edit) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: e.Text, AcceptBias: e.Do == world.Revise}) // each version is judged by itself
	ctx = client.WithWaiting(ctx, func(p *client.Problem) { l.say("%s", p.Detail) })
	asked := time.Now()
	got, err := l.carryOut(ctx, e)
	known := time.Now()
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return
	}
	problem, _ := errors.AsType[*client.Problem](err)
	switch {
	case e.Refused != "" && problem != nil && problem.Type == e.Refused:
		l.count("refused")
		l.unchanged(ctx, e)
		return
	case e.Refused != "":
		l.complain("edits", fmt.Sprintf("somebody %s: that was to be refused with %s, and the answer is %v", e.Text, e.Refused, err))
	case err != nil:
		l.complain("edits", fmt.Sprintf("somebody %s: %v", e.Text, err))
	case e.Do == world.Create || e.Do == world.Revise:
		if diff := differs(e.Definition, got.Definition); diff != "" {
			l.complain("edits", fmt.Sprintf("somebody %s: %s", e.Text, diff))
		}
	}
	if err != nil {
		return
	}
	l.count("made")
	l.judge.Edited(got, asked, known)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.versions[e.Key] == 0 {
		l.keys = append(l.keys, e.Key)
		l.types[e.Key] = l.types[got.Layer]
	}
	l.versions[e.Key] = got.Version
}

func (l *life) count(what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r.Edits[what]++
}

func (l *life) carryOut(ctx context.Context, e world.Edit) (client.Experiment, error) {
	version := l.versions[e.Key] // changed by this goroutine alone
	if e.Stale {
		version--
	}
	switch e.Do {
	case world.Create:
		return l.admin.CreateExperiment(ctx, e.Definition)
	case world.Revise:
		return l.admin.ReviseExperiment(ctx, e.Definition, version)
	case world.Move:
		return l.admin.MoveExperiment(ctx, e.Key, e.Step, version)
	case world.Stop:
		return l.admin.StopExperiment(ctx, e.Key, e.Outcome, version)
	}
	return client.Experiment{}, fmt.Errorf("simulation: there is no way %d to edit", e.Do)
}

// unchanged checks that an edit which was refused has left nothing behind.
func (l *life) unchanged(ctx context.Context, e world.Edit) {
	got, err := l.admin.Experiment(ctx, e.Key)
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Type == client.ProblemNotFound && e.Do == world.Create {
		return
	}
	if err != nil || got.Version != l.versions[e.Key] {
		l.complain("edits", fmt.Sprintf("somebody %s: that was refused, but now there is version %d (%v)", e.Text, got.Version, err))
	}
}

// differs tells two definitions apart by their JSON, as people would see them.
func differs(want, got client.Definition) string {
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
