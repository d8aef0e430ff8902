package failover

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
)

// maxPause bounds a pause: one that was forgotten must not leave a cluster without
// failover for good.
const maxPause = 7 * 24 * time.Hour

// SetPause returns the state in which the controller begins nothing by itself until a
// time, by the wall clock of the leader of that time. It replaces a pause that is in force. It
// returns a *RefusedError for a time that is past, or too far off, and before the
// cluster has started.
func SetPause(s State, v View, _ Policy, until time.Time, reason string) (State, error) {
	d := edit(s.clone(), v)
	until = until.UTC().Round(0)
	if len(s.Epochs) == 0 {
		return s, &RefusedError{"the cluster has not started yet"}
	}
	if refusal := refuseUntil("pause", until, v); refusal != "" {
		return s, &RefusedError{refusal}
	}
	if reason == "" {
		reason = "asked for"
	}
	d.s.Paused = &Pause{Until: until, Reason: reason}
	d.record(Event{
		At: v.Wall, Epoch: s.Primary.Epoch, Kind: "pause", Node: s.Primary.Node,
		Reason: fmt.Sprintf("until %s: %s", explain.Time(until), reason),
	})
	return d.s, nil
}

// Resume returns the state in which a pause is over, or a *RefusedError if there is
// none.
func Resume(s State, v View, _ Policy, reason string) (State, error) {
	if s.Paused == nil {
		return s, &RefusedError{"the cluster is not paused"}
	}
	if reason == "" {
		reason = "asked for"
	}
	d := edit(s.clone(), v)
	d.resume(reason)
	return d.s, nil
}
