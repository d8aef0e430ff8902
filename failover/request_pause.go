package failover

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
)

// maxPause limits a pause or maintenance, so that a forgotten pause does not disable failover forever.
const maxPause = 7 * 24 * time.Hour

// SetPause suspends the controller's automatic actions until the given time, by the leader's wall clock. It replaces
// any current pause. It returns a *RefusedError for a time in the past or too far ahead, and before the cluster has
// started.
func SetPause(s State, v View, _ Policy, until time.Time, reason string) (State, error) {
	d := newDraft(s.clone(), v)
	until = until.UTC().Round(0)
	if len(s.Epochs) == 0 {
		return s, &RefusedError{"the cluster has not started yet"}
	}
	if refusal := refuseUntil("pause", until, v); refusal != "" {
		return s, &RefusedError{refusal}
	}
	if reason == "" {
		reason = defaultReason
	}
	d.s.Paused = &Pause{Until: until, Reason: reason}
	d.record(Event{
		At: v.Wall, Epoch: s.Primary.Epoch, Kind: "pause", Node: s.Primary.Node,
		Reason: fmt.Sprintf("until %s: %s", explain.Time(until), reason),
	})
	return d.s, nil
}

// Resume ends the pause. It returns a *RefusedError if the cluster is not paused.
func Resume(s State, v View, _ Policy, reason string) (State, error) {
	if s.Paused == nil {
		return s, &RefusedError{"the cluster is not paused"}
	}
	if reason == "" {
		reason = defaultReason
	}
	d := newDraft(s.clone(), v)
	d.resume(reason)
	return d.s, nil
}
