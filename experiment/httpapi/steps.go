package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/internal/route"
)

// Stepper is an optional interface of Experiments that supports every life cycle step, including the kill switch, a new run
// and a stop with an outcome. Without it, only plain state changes are supported.
type Stepper interface {
	StepExperiment(ctx context.Context, key string, s experiment.Step, version int64) (experiment.Experiment, error)
}

// stepRequest is a requested life cycle transition. For a stop, it includes the outcome: which treatment units get afterwards.
type stepRequest struct {
	experiment.Step
	transition experiment.Transition
	hasOutcome bool // the request body sets the outcome of the stop
}

// endsRun reports whether the step stops the run, changes the outcome of the stop, or replaces the run.
func (st stepRequest) endsRun() bool { return st.To == experiment.StateStopped || st.NewRun }

// parseVersion returns the version that the step expects, or 0. A kill switch expects none, because an edit by someone else must not
// keep a harmful treatment alive.
func (st stepRequest) parseVersion(r *http.Request) (int64, error) {
	if st.SwitchOff {
		return 0, nil
	}
	return parseIfMatch(r)
}

// handleTransition applies a life cycle transition. If the transition was already applied, it returns the experiment
// unchanged.
func (s *server) handleTransition(r *route.Request, key string, t experiment.Transition) (wire.Experiment, error) {
	step := stepRequest{Step: t.Step, transition: t, hasOutcome: t.Step.To == experiment.StateStopped && r.ContentLength != 0}
	version, err := step.parseVersion(r.Request)
	if err != nil {
		return wire.Experiment{}, err
	}
	if step.NewRun && r.Header.Get("If-Match") == "" {
		return wire.Experiment{}, kindIfMatchMissing.problem(
			"set If-Match to the ETag of the experiment, so that a request that is sent twice starts only one new run")
	}
	if step.hasOutcome {
		if err := r.Decode(&step.Outcome); err != nil {
			return wire.Experiment{}, err
		}
	}
	previous, err := s.Experiments.Experiment(r.Context(), key)
	if err != nil {
		return wire.Experiment{}, err
	}
	if step.Outcome, err = s.limitFlagAudience(r.Context(), previous, step.Outcome); err != nil {
		return wire.Experiment{}, err
	}
	outside, err := s.newlyIncluded(r.Context(), previous, step.Outcome)
	if err != nil {
		return wire.Experiment{}, err
	}
	isApplied := step.isApplied(previous, version)
	if isApplied && step.hasOutcome && step.Outcome.Ship == "" {
		if isApplied, err = s.lacksShippedRule(r.Context(), key); err != nil {
			return wire.Experiment{}, err
		}
	}
	e := previous
	if !isApplied {
		if e, err = s.applyStep(r.Request, step, e, version); err != nil {
			return wire.Experiment{}, err
		}
	}
	out := s.describeChange(r, previous, e, outside...)
	if step.To == experiment.StateStopped && e.Outcome.Ship != "" && e.Outcome.Ship == previous.Outcome.Ship {
		out.Warnings = append(out.Warnings, s.warnAboutKeptRollouts(r.Context(), e, experiment.Rollout{})...)
	}
	if step.endsRun() {
		s.recordVerdicts(r.Context(), key)
	}
	return out, nil
}

// lacksShippedRule reports whether no flag has a rule that ships a treatment of the experiment. A file or the restore of a flag can
// bring back such a rule after the experiment has stopped shipping.
func (s *server) lacksShippedRule(ctx context.Context, key string) (bool, error) {
	if s.Flags == nil {
		return true, nil
	}
	list, err := s.Flags.List(ctx, experiment.DefaultStaleDays)
	return !slices.ContainsFunc(list.Flags, func(f experiment.FlagStatus) bool {
		_, ships := f.ShippedRule(key)
		return ships && f.Version != 0
	}), err
}

// newlyIncluded describes the units outside the tested audience of e that get a treatment with the outcome o.
func (s *server) newlyIncluded(ctx context.Context, e experiment.Experiment, o experiment.Outcome) ([]string, error) {
	if !o.ShipsToEveryone() {
		return nil, nil
	}
	layers, err := s.Layers.Layers(ctx)
	var domains []experiment.Domain
	if err == nil && s.Domains != nil {
		domains, err = s.Domains(ctx)
	}
	return e.OutsideAudience(layers, domains), err
}

// isApplied reports whether e is already in the step's target state and, if version is not 0, has had no other change
// since that version. A new run counts as applied only if the one change since that version started a new run.
func (st stepRequest) isApplied(e experiment.Experiment, version int64) bool {
	inTargetState := e.State == st.To && (!st.hasOutcome || e.Outcome == st.Outcome)
	switch {
	case st.NewRun:
		return e.Run != nil && e.Run.No > 1 && e.Run.StartedAt.Equal(e.UpdatedAt) && numbering.Follows(e.Version, version)
	case st.SwitchOff, st.SwitchOn:
		inTargetState = e.SwitchedOff == st.SwitchOff
	}
	return inTargetState && (version == 0 || version == e.Version || numbering.Follows(e.Version, version))
}

// applyStep applies the step to e. After a concurrent change it retries on the new version, unless that change was a
// duplicate of this request.
func (s *server) applyStep(r *http.Request, st stepRequest, e experiment.Experiment, version int64) (experiment.Experiment, error) {
	for {
		if version != 0 && version != e.Version {
			return e, experiment.ErrConflict
		}
		if err := st.transition.Check(e.State); err != nil {
			return e, err
		}
		moved, err := s.storeStep(r.Context(), e, st.Step)
		if !errors.Is(err, experiment.ErrConflict) {
			return moved, err
		}
		if e, err = s.Experiments.Experiment(r.Context(), e.Key); err != nil || st.isApplied(e, version) {
			return e, err
		}
	}
}

// storeStep stores a step for the version of e. It uses Stepper, if the store has it, for anything but a plain change of state.
func (s *server) storeStep(ctx context.Context, e experiment.Experiment, st experiment.Step) (experiment.Experiment, error) {
	if stepper, ok := s.Experiments.(Stepper); ok && st != (experiment.Step{To: st.To}) {
		return stepper.StepExperiment(ctx, e.Key, st, e.Version)
	}
	return s.Experiments.MoveExperiment(ctx, e.Key, st.To, e.Version)
}
