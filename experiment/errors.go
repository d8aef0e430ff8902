package experiment

import (
	"fmt"
)

// Errors that callers may match with errors.Is.
var (
	ErrNotFound   = newSentinel("not found", "not-found", "", "")
	ErrExists     = newSentinel("already exists", "exists", "this key already exists with a different definition", "key")
	ErrConflict   = newSentinel("changed by someone else", "stale-etag", "read the current version and repeat the change", "")
	ErrOverloaded = newSentinel("too many requests are waiting", "overloaded", "the request was not processed: retry later or on another node", "")
)

// InvalidError reports invalid input, for which a retry cannot succeed. Field is the JSON path of the offending value,
// such as treatments[0].weight.
type InvalidError struct{ Field, Reason string }

func (e *InvalidError) Error() string { return e.Field + ": " + e.Reason }

// TransitionError reports a change of state that the life cycle does not allow.
type TransitionError struct{ From, To State }

func (e *TransitionError) Error() string {
	if e.From == StateArchived {
		return "the experiment is archived, so it serves no treatments and cannot be changed: change the rules of its flags, or create a new experiment"
	}
	if e.From == e.To {
		return fmt.Sprintf("the experiment is already %s", e.From)
	}
	if e.From == StateStopped && e.To == StateRunning {
		return "an experiment cannot go from stopped to running: set state to stopped in its file, or start a new run with xpd experiment new-run"
	}
	return fmt.Sprintf("an experiment cannot go from %s to %s", e.From, e.To)
}

// SlotsError reports slots that another experiment of the layer owns.
type SlotsError struct {
	Owner string // key of the other experiment
	Slots SlotRange
}

func (e *SlotsError) Error() string {
	return fmt.Sprintf("slots [%d, %d) belong to experiment %q", e.Slots.From, e.Slots.To, e.Owner)
}

func invalid(field, format string, args ...any) *InvalidError {
	return &InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
