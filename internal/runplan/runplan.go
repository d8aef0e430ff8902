// Package runplan has the rules by which xpd sizes a run before any outcome is known. The start of a run and the sample size calculator
// share these rules.
package runplan

import "time"

// DefaultDays is the expected duration of a run without an end date.
const DefaultDays = 28

// MinTunedUnits is the smallest sample size to which xpd tunes a sequential test by itself. It also applies if the traffic is unknown.
const MinTunedUnits = 5000

// trafficPerTunedUnit lowers the tuned size below the traffic. Many users never reach the tested feature, and a test that is tuned to 30
// times its final size needs 5 times the units of a fixed-horizon test, while a test that is tuned to a thirtieth needs 2.3 times.
const trafficPerTunedUnit = 5

// Duration returns how long a run that begins now is expected to enroll units. start and end are its schedule, and may be nil.
func Duration(start, end *time.Time, now time.Time) time.Duration {
	begins := findBeginning(start, now)
	if end == nil || !end.After(begins) {
		return DefaultDays * 24 * time.Hour
	}
	return end.Sub(begins)
}

// ExpectedEnd returns when the period of Duration ends.
func ExpectedEnd(start, end *time.Time, now time.Time) time.Time {
	return findBeginning(start, now).Add(Duration(start, end, now))
}

func findBeginning(start *time.Time, now time.Time) time.Time {
	if start != nil && start.After(now) {
		return *start
	}
	return now
}

// TuneUnits returns the sample size at which a sequential test should be most sensitive. traffic is the number of units that two compared
// treatments would get if every active unit were exposed. maxUnits is the limit of the enrollment, or 0.
func TuneUnits(traffic float64, maxUnits int64) int64 {
	units := int64(traffic / trafficPerTunedUnit)
	if maxUnits > 0 {
		units = min(units, maxUnits)
	}
	return max(units, MinTunedUnits)
}
