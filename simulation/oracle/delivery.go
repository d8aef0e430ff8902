package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

const (
	checkEventKept    = "events that were taken are stored"
	checkExposureKept = "exposures that a Recorder took are stored"
)

// maxDeliveryDelay is how long a Recorder may take to deliver an exposure, even across a fault. If the run is replaced
// within that time, the exposure may be lost.
const maxDeliveryDelay = 2 * time.Minute

// Saw records that a Recorder accepted a user's exposures. Only treatments with the reason "assigned" are tracked.
func (j *Judge) Saw(p world.Person, seen []client.Treatment, at time.Time) {
	u := j.unitOf(p.User, p.Family)
	for _, t := range seen {
		if t.Reason == "assigned" {
			u.bufferedExposures = append(u.bufferedExposures, observation{at, at, t})
		}
	}
}

// checkExposuresStored checks that the unit's exposures that a Recorder accepted are stored.
func (j *Judge) checkExposuresStored(u *unit) {
	for _, s := range u.bufferedExposures {
		replaced := slices.ContainsFunc(j.histories[s.t.Experiment].versionsAt(s.began.Add(maxDeliveryDelay)), func(e *version) bool {
			return e.Run == nil || e.Run.No != s.t.Run
		})
		stored := slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.run() == run{s.t.Experiment, s.t.Run} && r.ExposedAt != nil && r.ExposedAt.Before(s.began.Add(maxDeliveryDelay))
		})
		if !stored && replaced {
			continue
		}
		if j.Checked[checkExposureKept]++; !stored {
			j.addViolation(checkExposureKept, u, "it is not", s)
		}
	}
}

// StoredEvents checks that ids, the IDs of all stored events, includes every acknowledged event. Call it after the last
// event was sent.
func (j *Judge) StoredEvents(ids map[string]bool) {
	for _, u := range slices.SortedFunc(maps.Values(j.units), func(a, b *unit) int { return cmp.Compare(a.no, b.no) }) {
		for _, e := range u.events {
			if j.Checked[checkEventKept]++; !ids[e.ID] {
				j.addViolation(checkEventKept, u, fmt.Sprintf("%s %s of %.3f s is not", e.Type, e.ID, e.At.Sub(j.start).Seconds()))
			}
		}
	}
}

// Losses returns how many accepted assignments, exposures and events were checked against the stored data, and how many
// of them were missing.
func (j *Judge) Losses() (taken, lost int) {
	for _, check := range []string{checkStored, checkEventKept, checkExposureKept} {
		taken, lost = taken+j.Checked[check], lost+j.Wrong[check]
	}
	return taken, lost
}
