package power

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// The limits by which a run's enrollment is told from the idle time before and after it.
const (
	idleRate     = 0.1            // Idle time has less than this share of the run's typical rate,
	maxIdleUnits = 0.05           // has at most this share of the run's units,
	minIdleTime  = 12 * time.Hour // and is longer than a quiet night.

	// An enrollment that was shorter, or whose last day had a lower share of the average rate, has run out of new units instead of being ended.
	minSteadyTime = 2 * day
	minSteadyRate = 1.0 / 3
)

// traffic describes how new units arrived while a past run enrolled.
type traffic struct {
	launch     time.Time     // the hour in which the first day begins
	cumulative []float64     // the number of distinct units at the end of each day of enrollment
	observed   time.Duration // the time of enrollment on which cumulative is based
	excluded   time.Duration // the pauses, and the idle time before and after the enrollment
	unbroken   int           // the number of days that are also the first calendar days since the launch

	share      float64 // of the layer, with which the run had this traffic
	isOnePhase bool    // The run also had other shares.
}

// pause is a period in which a run could not enroll units, and after which it resumed.
type pause struct{ from, to time.Time }

// arrival counts the new units of one hour, on a clock that stands still during pauses.
type arrival struct {
	at    time.Duration
	units float64
}

// arrivals is in chronological order, and is not empty.
type arrivals []arrival

// measureEnrollment is measureTraffic without regard to the run's share of its layer. Only the time in which the run enrolled counts.
func (p *PastExperiment) measureEnrollment() traffic {
	var all arrivals
	for i, hour := range p.HourlyNewUnits {
		if i == 0 || hour.Hour.Before(p.until) {
			all = append(all, arrival{p.measureEnrollingTime(hour.Hour), float64(hour.Units)})
		}
	}
	until := p.measureEnrollingTime(p.until)
	first, last := all.trimIdleTime(until)
	active, begin, end := all[first:last+1], all[first].at, until
	isImported := p.HourlyNewUnits[len(p.HourlyNewUnits)-1].Hour.Before(p.Run.StartedAt.Truncate(time.Hour))
	if active.span() >= minSteadyTime && (isImported || active.endsAbruptly(until)) {
		end = min(until, all[last].at+min(active.findLongestGap(), day))
	}
	t := traffic{launch: p.HourlyNewUnits[first].Hour, observed: max(0, end-begin)}
	t.excluded = p.until.Sub(p.HourlyNewUnits[0].Hour) - t.observed
	if t.observed < 2*day {
		t.cumulative = all.extrapolateHours(begin, min(t.observed, day))
		if beforeStart := p.Run.StartedAt.Sub(t.launch); beforeStart > 0 && beforeStart < min(t.observed, time.Hour) {
			t.observed -= beforeStart
		}
	} else { // Only complete days count, because a partial day would look like low traffic.
		t.observed = min(t.observed.Truncate(day), maxDays*day)
		for elapsed := day; elapsed <= t.observed; elapsed += day {
			t.cumulative = append(t.cumulative, all.countBefore(begin+elapsed))
		}
	}
	t.unbroken = len(t.cumulative)
	if i := slices.IndexFunc(p.pauses, func(o pause) bool { return o.from.After(t.launch) && o.to.Sub(o.from) >= minIdleTime }); i >= 0 {
		t.unbroken = min(t.unbroken, int(p.pauses[i].from.Sub(t.launch)/day))
	}
	return t
}

// measureEnrollingTime returns the time between the hour of the first exposure and at, without the pauses.
func (p *PastExperiment) measureEnrollingTime(at time.Time) time.Duration {
	first := p.HourlyNewUnits[0].Hour
	total := at.Sub(first)
	elapsed := total
	for _, o := range p.pauses {
		elapsed -= max(0, min(o.to.Sub(first), total)-max(o.from.Sub(first), 0))
	}
	return elapsed
}

// trimIdleTime returns the indexes of the first and the last arrival that are not in idle time, such as the tests before a launch.
// At each end, it chooses the period whose units fall furthest short of the idle rate.
func (a arrivals) trimIdleTime(until time.Duration) (first, last int) {
	total := a.countBefore(a[len(a)-1].at + time.Hour)
	const tail = 0.1 // The typical rate is that of the middle 80 % of the units.
	typicalRate := (1 - 2*tail) * total / max(day, a.findQuantile((1-tail)*total)-a.findQuantile(tail*total)).Hours()
	last = len(a) - 1
	var before, shortfallBefore, shortfallAfter float64
	for i, hour := range a {
		idle := hour.at - a[0].at
		if shortfall := idleRate*typicalRate*idle.Hours() - before; shortfall > shortfallBefore && idle >= minIdleTime {
			first, shortfallBefore = i, shortfall
		}
		before += hour.units
		idle = until - hour.at
		if shortfall := idleRate*typicalRate*idle.Hours() - (total - before); shortfall > shortfallAfter {
			last, shortfallAfter = i, shortfall
		}
	}
	if a.countBefore(a[first].at) > maxIdleUnits*total {
		first = 0
	}
	if total-a.countBefore(a[last].at+time.Hour) > maxIdleUnits*total {
		last = len(a) - 1
	}
	return first, last
}

// endsAbruptly reports whether units arrived steadily until the last arrival, and the time since then is far longer than any earlier gap.
func (a arrivals) endsAbruptly(until time.Duration) bool {
	end := a[len(a)-1].at + time.Hour
	total := a.countBefore(end)
	lastDay, averageDay := total-a.countBefore(end-day), total*day.Hours()/a.span().Hours()
	return until-end >= max(minIdleTime, 2*a.findLongestGap()) && lastDay >= minSteadyRate*averageDay
}

// extrapolateHours returns the cumulative units of two days, from at most one day after begin. The first hour sets no rate, because that
// hour is incomplete, and has all the units that were waiting for the launch.
func (a arrivals) extrapolateHours(begin, observed time.Duration) []float64 {
	if observed < 2*time.Hour {
		return []float64{a.countBefore(begin + 2*time.Hour)}
	}
	units := a.countBefore(begin + observed)
	hourly := (units - a.countBefore(begin+time.Hour)) / (observed - time.Hour).Hours()
	return []float64{units + hourly*(day-observed).Hours(), units + hourly*(2*day-observed).Hours()}
}

func (a arrivals) span() time.Duration { return a[len(a)-1].at + time.Hour - a[0].at }

func (a arrivals) countBefore(end time.Duration) (units float64) {
	for _, hour := range a {
		if hour.at >= end {
			break
		}
		units += hour.units
	}
	return units
}

// findQuantile returns when the given number of units had arrived.
func (a arrivals) findQuantile(units float64) time.Duration {
	for _, hour := range a {
		if units -= hour.units; units <= 0 {
			return hour.at
		}
	}
	return a[len(a)-1].at
}

func (a arrivals) findLongestGap() (longest time.Duration) {
	for i, hour := range a[1:] {
		longest = max(longest, hour.at-a[i].at)
	}
	return longest
}

// describe returns the notes about the traffic of the experiment with the given key.
func (t traffic) describe(key string) (notes []string) {
	switch observed := words.CoarseDuration(t.observed); {
	case t.observed < 2*day:
		notes = append(notes, fmt.Sprintf("The traffic was observed for only %s of %s, so the estimate is rough. If you know the traffic, set units_per_day.", observed, key))
	case len(t.cumulative) < maxDays:
		notes = append(notes, fmt.Sprintf("The traffic was observed for %s of %s. Later days are extrapolated.", observed, key))
	}
	if empty := len(t.cumulative) - len(slices.Compact(slices.Clone(t.cumulative))); empty > 0 && t.observed >= 2*day {
		notes = append(notes, fmt.Sprintf("%s had no new units on %d of its %d days, and the plan expects the same pattern. For steady traffic, set units_per_day.",
			key, empty, len(t.cumulative)))
	}
	if t.isOnePhase {
		notes = append(notes, fmt.Sprintf("%s changed its share of the layer, so the traffic is scaled from its time at %s.", key, words.Percent(t.share)))
	}
	if t.excluded >= minIdleTime {
		notes = append(notes, fmt.Sprintf("The traffic excludes %s in which %s was paused or had almost no new units.", words.CoarseDuration(t.excluded), key))
	}
	return notes
}
