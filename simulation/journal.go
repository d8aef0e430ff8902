package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// maxViolations limits how many violations, and how many failed requests, a report describes.
const maxViolations = 20

// membership identifies one unit in one experiment.
type membership struct {
	unit       int
	experiment string
}

// assignment is the treatment that a unit received, and the run.
type assignment struct {
	treatment string
	run       int
}

// purchase is the content of an event.
type purchase struct {
	unitID                string
	itemsTotal, discounts int64
}

// journal records every write that the service has acknowledged, and detects responses that contradict earlier
// responses. Units are identified by number.
type journal struct {
	prefix string // prefix of the unit IDs, which separates several loads on one cluster

	mu                sync.Mutex
	assigned          map[membership]assignment
	exposed           map[membership]time.Time
	events            map[experiment.EventID]purchase
	inconsistentUnits map[int]struct{} // units that received two treatments of one experiment
	changed           int              // responses that contradict an earlier response
	violations        []string         // descriptions of the first violations
	calls             []Call           // every observed treatment and exposure time, in order of arrival
	enrolments        []time.Time      // when each new unit's first assignment was acknowledged
}

func newJournal(prefix string) *journal {
	return &journal{
		prefix:            prefix,
		assigned:          map[membership]assignment{},
		exposed:           map[membership]time.Time{},
		events:            map[experiment.EventID]purchase{},
		inconsistentUnits: map[int]struct{}{},
	}
}

// recordTreatments records the treatments that a unit received at now. isNew is true for the unit's first request.
func (j *journal) recordTreatments(unit int, got []client.Treatment, isNew bool, now time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	enrolled := false
	for _, t := range got {
		m := membership{unit, t.Experiment}
		before, known := j.assigned[m]
		if t.Reason != experiment.ReasonAssigned {
			if known {
				j.recordContradiction("%s had treatment %s in %s and is now not assigned: %s", j.unitID(unit), before.treatment, t.Experiment, t.Reason)
			}
			continue
		}
		enrolled = true
		d := assignment{t.Treatment, t.Run}
		if known && d != before {
			j.inconsistentUnits[unit] = struct{}{}
			j.recordContradiction("%s had treatment %s in %s and now has %s", j.unitID(unit), before.treatment, t.Experiment, d.treatment)
			continue
		}
		j.assigned[m] = d
	}
	if isNew && enrolled {
		j.enrolments = append(j.enrolments, now)
	}
}

// filterAssigned returns the experiments in which unit has an acknowledged assignment.
func (j *journal) filterAssigned(unit int, experiments []string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var known []string
	for _, e := range experiments {
		if _, ok := j.assigned[membership{unit, e}]; ok {
			known = append(known, e)
		}
	}
	return known
}

// recordExposures records the response to an exposure request. The argument known lists the experiments in which the
// unit had an acknowledged assignment when the request was sent.
func (j *journal) recordExposures(unit int, known []string, got []client.Exposure) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, x := range got {
		if x.ExposedAt == nil {
			if slices.Contains(known, x.Experiment) {
				j.recordContradiction("%s is enrolled in %s, but its exposure request returned %s", j.unitID(unit), x.Experiment, x.Result)
			}
			continue
		}
		m := membership{unit, x.Experiment}
		at := x.ExposedAt.Truncate(time.Microsecond)
		if before, ok := j.exposed[m]; ok && !before.Equal(at) {
			j.recordContradiction("%s was exposed to %s at %s, but a later response says %s", j.unitID(unit), x.Experiment, before, at)
			continue
		}
		j.exposed[m] = at
	}
}

// recordEvent records that an event was acknowledged.
func (j *journal) recordEvent(id experiment.EventID, p purchase) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events[id] = p
}

// recordContradiction counts and describes a response that contradicts an earlier response. The caller holds mu.
func (j *journal) recordContradiction(format string, args ...any) {
	j.changed++
	j.describeViolation(format, args...)
}

// describeViolation keeps the description of a violation, unless there are maxViolations already. The caller holds mu.
func (j *journal) describeViolation(format string, args ...any) {
	if len(j.violations) < maxViolations {
		j.violations = append(j.violations, fmt.Sprintf(format, args...))
	}
}

// longestPause returns the longest time between from and to in which no new unit
// was assigned.
func (j *journal) longestPause(from, to time.Time) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	slices.SortFunc(j.enrolments, time.Time.Compare)
	longest, last := time.Duration(0), from
	for _, at := range j.enrolments {
		if at.Before(from) {
			continue
		}
		if at.After(to) {
			break
		}
		longest, last = max(longest, at.Sub(last)), at
	}
	return max(longest, to.Sub(last))
}

// unitID returns the ID under which the service knows a unit.
func (j *journal) unitID(unit int) string { return j.prefix + strconv.Itoa(unit) }

// enrolledSince reports whether a new unit was assigned after t.
func (j *journal) enrolledSince(t time.Time) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.ContainsFunc(j.enrolments, func(at time.Time) bool { return at.After(t) })
}

func (j *journal) acknowledged() Acknowledged {
	j.mu.Lock()
	defer j.mu.Unlock()
	return Acknowledged{Assignments: len(j.assigned), Exposures: len(j.exposed), Events: len(j.events)}
}
