package clienttest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfields"
)

// store adapts a Service to httpapi.UnitStore. The handlers have already validated all arguments.
type store struct{ *Service }

func (s store) Treatments(ctx context.Context, u experiment.Unit, keys []string) ([]experiment.Decision, error) {
	a, err := s.Decide(ctx, experiment.Question{Unit: u, Experiments: keys})
	return a.Decisions, err
}

// Decide returns the configured treatments and records them as assigned, so that the unit can be exposed. An experiment that
// has no unit type yet takes the type of the requesting unit.
func (s store) Decide(_ context.Context, q experiment.Question) (experiment.Answer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := client.Unit(q.Unit)
	flags, keys := s.selectFlags(q)
	a := experiment.Answer{Values: map[string]experiment.Value{}}
	for i, key := range keys {
		if s.treatments[key] != nil && s.unitTypes[key] == "" {
			s.unitTypes[key] = u.Type
		}
		d := s.treatmentOf(u, key)
		if slices.Contains(keys[:i], key) || q.Experiments == nil && d.Reason == experiment.ReasonWrongUnitType {
			continue
		}
		if x := (exposure{u, key}); d.Treatment != "" && s.identities.assigned[x] == 0 {
			s.identities.assigned[x] = len(s.identities.assigned) + 1
		}
		a.Decisions = append(a.Decisions, d)
	}
	experiment.Overlay(a.Values, a.Decisions)
	s.addFlags(&a, q, flags)
	return a, nil
}

// UnitTypes returns the experiments' unit types, or nil while the unit type of any experiment is unknown.
func (s store) UnitTypes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.treatments {
		if s.unitTypes[key] == "" {
			return nil
		}
	}
	return slices.Compact(slices.Sorted(maps.Values(s.unitTypes)))
}

func (s store) Expose(_ context.Context, u experiment.Unit, reqs []experiment.ExposureRequest) ([]experiment.ExposureResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]experiment.ExposureResult, len(reqs))
	for i, req := range reqs {
		out[i].Experiment = req.Experiment
		out[i].Outcome, out[i].At = s.recordExposure(exposure{client.Unit(u), req.Experiment}, req.At)
	}
	return out, nil
}

// recordExposure stores the first exposure of an assigned unit. It returns the outcome and the time of the first exposure,
// which is zero if the unit cannot be exposed.
func (s store) recordExposure(x exposure, at time.Time) (experiment.ExposureOutcome, time.Time) {
	reason, first := s.treatmentOf(x.unit, x.experiment).Reason, s.exposedAt(x)
	switch {
	case reason == experiment.ReasonUnknownExperiment:
		return experiment.ExposureUnknownExperiment, time.Time{}
	case !s.identities.isAssigned(x):
		return experiment.ExposureNotAssigned, time.Time{}
	case !first.IsZero():
		return experiment.ExposureAlready, first
	}
	s.exposed[x] = at
	return experiment.ExposureConfirmed, at
}

func (s store) Record(_ context.Context, events []experiment.Event) ([]experiment.EventResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]experiment.EventResult, len(events))
	for i, e := range events {
		out[i] = experiment.EventResult{ID: e.ID, Outcome: experiment.EventDuplicate}
		if s.recorded[e.ID] {
			continue
		}
		s.recorded[e.ID], out[i].Outcome = true, experiment.EventAccepted
		e.CreatedAt = time.Time{} // Omit the creation stamp that an SDK adds, so that a stored event equals the event that a test has sent.
		s.events = append(s.events, eventfields.Encode(e))
	}
	return out, nil
}

func (s store) Alias(_ context.Context, from, to experiment.Unit) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.identities.merged.Join(from.Key(), to.Key()); err != nil {
		return err
	}
	s.identities.units[from.Key()], s.identities.units[to.Key()] = client.Unit(from), client.Unit(to)
	return nil
}

// UnitHistory is required by httpapi.UnitStore. It always fails, because the fake does not serve the route that calls it.
func (store) UnitHistory(context.Context, experiment.Unit) (experiment.History, error) {
	return experiment.History{}, errors.ErrUnsupported
}
