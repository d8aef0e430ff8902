package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	endedKind = "sessions ended" // The Event.Kind that records terminated sessions.
	// endedMaxAge is the age up to which terminated sessions are recorded. The history still holds the event at that
	// age, which prevents duplicates.
	endedMaxAge = 10 * time.Minute
)

// recordEndedSessions records the sessions that a standby terminated (Report.Ended) because their queries blocked WAL replay
// and thereby writes. It does nothing during an operation, so that the extra Raft entry does not delay the operation.
func recordEndedSessions(d *draft) {
	if d.s.Op != nil {
		return
	}
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		if !ok || r.Ended == nil || r.Wall.Sub(r.Ended.At).Abs() > endedMaxAge {
			continue
		}
		// The text identifies the event in the history, also if an older release recorded it, so the text must not change.
		reason := fmt.Sprintf("writes waited for its replay, which a query held up; ended at %s: %s",
			r.Ended.At.UTC().Format("15:04:05Z"), strings.Join(r.Ended.Sessions, ", "))
		if r.Ended.More > 0 {
			reason += fmt.Sprintf(" and %d more", r.Ended.More)
		}
		if !slices.ContainsFunc(d.s.History, func(e Event) bool { return e.Node == m.ID && e.Reason == reason }) {
			d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: endedKind, Node: m.ID, Reason: reason})
		}
	}
}
