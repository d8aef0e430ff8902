package experiment

// State is the stage of an experiment's life cycle.
type State string

// States. An experiment begins as a draft, and StateArchived is final.
const (
	StateDraft    State = "draft"
	StateRunning  State = "running"
	StatePaused   State = "paused"
	StateStopped  State = "stopped"
	StateArchived State = "archived"
)

// ParseState validates a state name. All external input must pass through it.
func ParseState(s string) (State, error) {
	switch st := State(s); st {
	case StateDraft, StateRunning, StatePaused, StateStopped, StateArchived:
		return st, nil
	default:
		return "", invalid("state", "unknown value %q", s)
	}
}

// Live reports whether the state is running or paused. In these states, enrolled units keep their treatment and cannot
// enter another experiment of the layer.
func (s State) Live() bool { return s == StateRunning || s == StatePaused }

// OwnsSlots reports whether the slots of an experiment in this state are unavailable to other experiments. A
// draft reserves its slots, so that starting it cannot fail.
func (s State) OwnsSlots() bool { return s == StateDraft || s.Live() }
