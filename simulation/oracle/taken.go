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

// underWay is how long a Recorder may need for an exposure, with a fault in between. A run that is
// replaced within that time may go without it.
const underWay = 2 * time.Minute

// Saw notes that a Recorder took the exposures of a user to those treatments that are assignments.
func (j *Judge) Saw(p world.Person, seen []client.Treatment, at time.Time) {
	u := j.unitOf(p.User, p.Family)
	for _, t := range seen {
		if t.Reason == "assigned" {
			u.saw = append(u.saw, sight{at, at, t})
		}
	}
}

// exposed checks that the unit counts as exposed from when it saw its treatments.
func (j *Judge) exposed(u *unit) {
	for _, s := range u.saw {
		replaced := slices.ContainsFunc(j.stories[s.t.Experiment].at(s.began.Add(underWay)), func(e *edition) bool {
			return e.Run == nil || e.Run.No != s.t.Run
		})
		stored := slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.run() == run{s.t.Experiment, s.t.Run} && r.ExposedAt != nil && r.ExposedAt.Before(s.began.Add(underWay))
		})
		if !stored && replaced {
			continue
		}
		if j.Checked[checkExposureKept]++; !stored {
			j.complain(checkExposureKept, u, "it is not", s)
		}
	}
}

// StoredEvents takes the ids of all events that are stored, once nobody sends any more.
func (j *Judge) StoredEvents(ids map[string]bool) {
	for _, u := range slices.SortedFunc(maps.Values(j.units), func(a, b *unit) int { return cmp.Compare(a.no, b.no) }) {
		for _, e := range u.events {
			if j.Checked[checkEventKept]++; !ids[e.ID] {
				j.complain(checkEventKept, u, fmt.Sprintf("%s %s of %.3f s is not", e.Type, e.ID, e.At.Sub(j.start).Seconds()))
			}
		}
	}
}

// Losses returns how many assignments, exposures and events were looked for among what is stored,
// and how many of them in vain.
func (j *Judge) Losses() (taken, lost int) {
	for _, check := range []string{checkStored, checkEventKept, checkExposureKept} {
		taken, lost = taken+j.Checked[check], lost+j.Wrong[check]
	}
	return taken, lost
}
