package experiment

import "slices"

// Transition is a Step that users request by name, with the states that allow it.
type Transition struct {
	Name string // the last part of the API's route
	Step Step
	From []State
}

// Transitions returns the life cycle of an experiment. The API's routes, the state machine and the
// console's buttons are all derived from this table, and the console keeps its order.
//
// Start and resume both lead to StateRunning. They are separate so that nobody starts a draft in the
// belief that it was only paused. Stopping a stopped experiment changes its Outcome.
func Transitions() []Transition {
	started := []State{StateRunning, StatePaused, StateStopped}
	unarchived := []State{StateDraft, StateRunning, StatePaused, StateStopped}
	return []Transition{
		{"start", Step{To: StateRunning}, []State{StateDraft}},
		{"resume", Step{To: StateRunning}, []State{StatePaused}},
		{"stop", Step{To: StateStopped}, started},
		{"pause", Step{To: StatePaused}, []State{StateRunning}},
		{"new-run", Step{NewRun: true}, started},
		{"archive", Step{To: StateArchived}, []State{StateDraft, StateStopped}},
		{"switch-off", Step{SwitchOff: true}, unarchived},
		{"switch-on", Step{SwitchOn: true}, unarchived},
	}
}

// Available reports whether the transition is allowed and would change an experiment in the given state.
func (t Transition) Available(state State, switchedOff bool) bool {
	redundant := t.Step.SwitchOff && switchedOff || t.Step.SwitchOn && !switchedOff
	return slices.Contains(t.From, state) && !redundant
}

// Check returns a *TransitionError if the transition is not allowed in the given state.
func (t Transition) Check(state State) error {
	switch {
	case slices.Contains(t.From, state):
		return nil
	case t.Step.NewRun:
		return &TransitionError{From: state, To: StateRunning}
	case t.Step.To == "":
		return &TransitionError{From: state, To: state}
	}
	return &TransitionError{From: state, To: t.Step.To}
}

func (s State) canMoveTo(to State) bool {
	return to != "" && to != s && slices.ContainsFunc(Transitions(), func(t Transition) bool { return t.Step.To == to && slices.Contains(t.From, s) })
}
