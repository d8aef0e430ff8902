package oracle_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/simulation/world"
)

// service is an in-memory service that makes the same decisions as xpd.
type service struct {
	definitions experiment.Definitions
	snapshot    *experiment.Snapshot
	lists       map[string]bool
	forced      map[client.Unit][]experiment.Forced
	rows        map[client.Unit][]experiment.Assignment
	runs        int32
	now         time.Time

	fault fault
}

// fault is a bug that a test injects into the service.
type fault struct {
	name  string
	check string // the check that must detect the fault

	forget bool                              // drops some assignments
	answer func(*service, *client.Treatment) // changes a response after the decision
	layers func(*experiment.Layer)
	domain func(*service, *experiment.Domain)
	change func(*experiment.Experiment) // changes the definition that decisions use
}

func newService(o world.Opening, f fault) *service {
	s := &service{
		fault: f, lists: map[string]bool{}, forced: map[client.Unit][]experiment.Forced{}, rows: map[client.Unit][]experiment.Assignment{},
	}
	s.definitions.Compile = targeting.Rules()
	for i, l := range o.Layers {
		l.ID, l.Salt = int32(i+1), []byte(l.Key)
		if f.layers != nil {
			f.layers(&l)
		}
		s.definitions.Layers = append(s.definitions.Layers, l)
	}
	for _, d := range o.Domains {
		d.Salt, d.HoldoutSalt = []byte("domain "+d.Key), []byte("holdout "+d.Key)
		s.definitions.Domains = append(s.definitions.Domains, d)
	}
	for i, g := range o.Segments {
		s.definitions.Segments = append(s.definitions.Segments, experiment.Segment{ID: int32(i + 1), Key: g.Key, List: int32(i + 1)})
		for _, id := range g.Users {
			s.lists[id] = true
		}
	}
	return s
}

func (s *service) findExperiment(key string) int {
	return slices.IndexFunc(s.definitions.Experiments, func(e experiment.Experiment) bool { return e.Key == key })
}

// edit applies an edit in the same way as package pgstore.
func (s *service) edit(e world.Edit) (experiment.Experiment, error) {
	i := s.findExperiment(e.Key)
	var next experiment.Experiment
	var err error
	switch e.Do {
	case world.Create:
		next, err = experiment.New(e.Definition, s.now)
		next.ID = int32(len(s.definitions.Experiments) + 1)
	case world.Revise:
		if e.Stale {
			return next, experiment.ErrConflict
		}
		next, err = s.definitions.Experiments[i].Revise(e.Definition, s.now)
	case world.Move, world.Stop:
		old := s.definitions.Experiments[i]
		if e.Step == client.Resume && old.State != experiment.StatePaused {
			return next, &experiment.TransitionError{From: old.State}
		}
		next, err = old.Take(toStep(e), s.now)
		if next.Run != nil && next.Run.ID == 0 {
			s.runs++
			next.Run.ID, next.Run.Salt = s.runs, fmt.Appendf(nil, "run %d", s.runs)
		}
	}
	if err != nil {
		return next, err
	}
	if err := errors.Join(next.CheckSlots(s.definitions.Experiments), next.CheckRequires(s.definitions.Experiments, s.definitions.Layers)); err != nil {
		return next, err
	}
	if i < 0 {
		s.definitions.Experiments = append(s.definitions.Experiments, next)
	} else {
		s.definitions.Experiments[i] = next
	}
	d := s.definitions
	d.Experiments = slices.Clone(d.Experiments)
	for i := range d.Experiments {
		d.Experiments[i].Treatments = slices.Clone(d.Experiments[i].Treatments)
		if s.fault.change != nil {
			s.fault.change(&d.Experiments[i])
		}
	}
	for i := range d.Domains {
		if s.fault.domain != nil {
			s.fault.domain(s, &d.Domains[i])
		}
	}
	s.snapshot, err = d.Snapshot()
	return next, err
}

func toStep(e world.Edit) experiment.Step {
	if e.Do == world.Stop {
		return experiment.Step{To: experiment.StateStopped, Outcome: e.Outcome}
	}
	return map[client.Step]experiment.Step{ //nolint:exhaustive // Stop is above
		client.Start: {To: experiment.StateRunning}, client.Resume: {To: experiment.StateRunning},
		client.Pause: {To: experiment.StatePaused}, client.Archive: {To: experiment.StateArchived},
		client.SwitchOff: {SwitchOff: true}, client.SwitchOn: {SwitchOn: true}, client.NewRun: {NewRun: true},
	}[e.Step]
}

// decide returns a unit's treatments, and stores the new assignments.
func (s *service) decide(u client.Unit, attributes map[string]any) []client.Treatment {
	known := experiment.Known{Assignments: s.rows[u], Forced: s.forced[u]}
	if u.Type == world.User && s.lists[u.ID] {
		known.Lists = []int32{1}
	}
	decisions, fresh := s.snapshot.Decide(experiment.Question{Unit: experiment.Unit(u), Attributes: attributes}, known, s.now)
	if !s.fault.forget || u.ID[len(u.ID)-1] != '7' {
		s.rows[u] = append(s.rows[u], fresh...)
	}
	out := make([]client.Treatment, len(decisions))
	for i, d := range decisions {
		out[i] = client.Treatment{
			Experiment: d.Experiment, Treatment: d.Treatment, Values: d.Values, Reason: d.Reason, Run: d.Run, Version: d.Version,
		}
		if s.fault.answer != nil {
			s.fault.answer(s, &out[i])
		}
	}
	return out
}

// export returns the stored assignments by experiment.
func (s *service) export(runs map[int32]client.ExportedAssignment) map[string][]client.ExportedAssignment {
	out := map[string][]client.ExportedAssignment{}
	for u, rows := range s.rows {
		for _, r := range rows {
			a := runs[r.RunID]
			e := s.definitions.Experiments[s.findExperiment(a.Experiment)]
			a.UnitType, a.Unit, a.Version, a.AssignedAt = u.Type, u.ID, r.Version, r.At
			a.Treatment = e.Treatments[slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.No == r.Treatment })].Key
			out[a.Experiment] = append(out[a.Experiment], a)
		}
	}
	return out
}
