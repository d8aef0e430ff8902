package experiment

import "time"

// Step is a life cycle action on an experiment, as opposed to an edit of its definition.
type Step struct {
	To      State   // the target state; empty leaves the state unchanged
	Outcome Outcome // used when To is StateStopped

	Rollout *Rollout // the rollout of a treatment that is shipped to flags; see Definitions.ShipToFlags

	SwitchOff, SwitchOn bool // activate or release the kill switch

	// NewRun randomizes all units again. The assignments of the previous run stay with that run.
	NewRun bool
}

// Take applies a step and returns the next version of e. It returns a *TransitionError if the life cycle does not allow
// the step, and an *InvalidError for an invalid outcome. If the step begins a run, that run has no ID or salt yet.
func (e *Experiment) Take(s Step, now time.Time) (Experiment, error) {
	next := *e
	if s.NewRun {
		return e.startNewRun(now)
	}
	if s.To == "" || s.To == e.State {
		next.Version++
		next.UpdatedAt = now
	} else if err := next.MoveTo(s.To, now); err != nil {
		return *e, err
	}
	if s.To == StateStopped {
		if err := s.Outcome.validate(e.Treatments); err != nil {
			return *e, err
		}
		next.Outcome = s.Outcome
	}
	if s.SwitchOff || s.SwitchOn {
		if e.State == StateArchived {
			return *e, &TransitionError{From: e.State, To: e.State}
		}
		next.SwitchedOff = s.SwitchOff
	}
	if !next.isReverted() {
		next.Hold = nil
	}
	if next.State == StateRunning && next.Run == nil {
		next.Run = &Run{No: 1, StartedAt: now}
	}
	return next, nil
}

func (e *Experiment) startNewRun(now time.Time) (Experiment, error) {
	if e.Run == nil || e.State == StateArchived {
		return *e, &TransitionError{From: e.State, To: StateRunning}
	}
	next := *e
	next.State, next.Outcome, next.Hold = StateRunning, Outcome{}, nil
	next.Bucketing = nil // The imported bucketing would repeat the previous assignments.
	next.Run = &Run{No: e.Run.No + 1, StartedAt: now}
	next.Version++
	next.UpdatedAt = now
	return next, nil
}
