package pgstore

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// overriddenSince returns the time from which another experiment overrides a parameter in an exposure of u to the given experiment,
// or nil if no experiment does. An exposure can arrive after the unit has joined further experiments, and their assignments must not
// exclude the unit. The time is slightly early, to allow for the clock of the exposure's sender.
func overriddenSince(snap *experiment.Snapshot, key string, u experiment.Unit, known experiment.Known, now time.Time) *time.Time {
	if !snap.Overridden(key, u, known, now) {
		return nil
	}
	known.Assignments = slices.Clone(known.Assignments)
	for len(known.Assignments) > 0 {
		latest := slices.MaxFunc(known.Assignments, func(a, b experiment.Assignment) int { return a.At.Compare(b.At) }).At
		known.Assignments = slices.DeleteFunc(known.Assignments, func(a experiment.Assignment) bool { return a.At.Equal(latest) })
		if !snap.Overridden(key, u, known, now) {
			return new(latest.Add(-experiment.ScheduleMargin))
		}
	}
	return new(time.Time) // The override depends on no assignment.
}
