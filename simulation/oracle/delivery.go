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

// clockTolerance is the documented difference that xpd allows between the clocks of a client and a node.
const clockTolerance = 2 * time.Second

// Names of the checks that accepted data is stored. They are JSON keys in the output of xpd simulate, and must not change.
const (
	checkEventStored    = "events that were taken are stored"
	checkExposureStored = "exposures that a Recorder took are stored"
)

// Saw records that an edge or a client.Recorder had accepted the exposures of user p to the treatments seen by the given time.
// Only treatments with the reason "assigned" are tracked.
func (j *Judge) Saw(p world.Person, seen []client.Treatment, at time.Time) {
	u := j.unitOf(p.User, p.Family)
	for _, t := range seen {
		if t.Reason == "assigned" {
			u.bufferedExposures = append(u.bufferedExposures, observation{at, at, t})
		}
	}
}

// checkExposuresStored checks that the unit's exposures that a Recorder accepted are stored. The stored time must not be later, so
// that a later visit cannot hide a loss. An exposure may count for a new run that started at about the same time.
func (j *Judge) checkExposuresStored(u *unit) {
	for _, s := range u.bufferedExposures {
		replaced := slices.ContainsFunc(j.histories[s.t.Experiment].versionsAt(s.began.Add(clockTolerance)), func(e *version) bool {
			return e.Run == nil || e.Run.No != s.t.Run
		})
		stored := slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.run() == run{s.t.Experiment, s.t.Run} && r.ExposedAt != nil && (!r.ExposedAt.After(s.began) || r.ExposedAt.Equal(r.AssignedAt))
		})
		if !stored && replaced {
			continue
		}
		if j.Checked[checkExposureStored]++; !stored {
			j.addViolation(checkExposureStored, u, "the exposure is not stored", s)
		}
	}
}

// StoredEvents checks that ids, the IDs of all stored events, includes every acknowledged event. Call it after the last
// event was sent.
func (j *Judge) StoredEvents(ids map[string]bool) {
	for _, u := range slices.SortedFunc(maps.Values(j.units), func(a, b *unit) int { return cmp.Compare(a.no, b.no) }) {
		for _, e := range u.events {
			if j.Checked[checkEventStored]++; !ids[e.ID] {
				j.addViolation(checkEventStored, u, fmt.Sprintf("the %s event %s at %.3f s is not stored", e.Type, e.ID, e.At.Sub(j.start).Seconds()))
			}
		}
	}
}

// ExposureLosses is like Losses for only the exposures that an edge or a Recorder accepted.
func (j *Judge) ExposureLosses() (accepted, lost int) {
	return j.Checked[checkExposureStored], j.Wrong[checkExposureStored]
}

// Losses returns how many accepted assignments, exposures and events were checked against the stored data, and how many
// of them were missing.
func (j *Judge) Losses() (accepted, lost int) {
	for _, check := range []string{checkStored, checkEventStored, checkExposureStored} {
		accepted, lost = accepted+j.Checked[check], lost+j.Wrong[check]
	}
	return accepted, lost
}
