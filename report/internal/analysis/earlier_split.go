package analysis

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// A treatment that gets too many units in one period and too few in another passes the sample ratio mismatch (SRM) check on its totals.
// The treatments then have units from different periods, and any trend looks like an effect (Simpson's paradox).

// DailyCounter returns the unit counts as of the end of each period. starts has the start times of all periods except the first.
type DailyCounter interface {
	CountsSoFar(ctx context.Context, starts []time.Time) ([][]Count, error)
}

// EarlierMismatch describes the days that ended with a mismatch. The check is always valid, so testing each day adds no false alarms.
// Its JSON form is stored.
type EarlierMismatch struct {
	Day     string `json:"day"`                // the first date in UTC, or empty
	IsLarge bool   `json:"is_large,omitempty"` // an imbalance would fail the check even among all of the run's units
}

// ApplyTo adds m to a check of the totals, unless that check has failed.
func (m EarlierMismatch) ApplyTo(s *content.SRM) {
	if !s.Mismatch {
		s.Mismatch, s.EarlierDay = m.IsLarge, m.Day
	}
}

// FindEarlierMismatch tests the end of each day between the times first and end.
func FindEarlierMismatch(ctx context.Context, s DailyCounter, e experiment.Experiment, weights []Weight, first, end time.Time) (m EarlierMismatch, err error) {
	const day, maxPeriods = 24 * time.Hour, 366
	var starts []time.Time
	step := (end.Sub(first) / maxPeriods).Truncate(day) + day
	for at := first.Truncate(day).Add(step); at.Before(end) && len(starts) < maxPeriods; at = at.Add(step) {
		starts = append(starts, at)
	}
	if len(starts) == 0 {
		return m, nil
	}
	counts, err := s.CountsSoFar(ctx, starts)
	if err != nil {
		return m, err
	}
	if i, isLarge := findImbalancedPeriod(e.Treatments, counts, weights); i >= 0 {
		m = EarlierMismatch{starts[i].Add(-day).UTC().Format(time.DateOnly), isLarge}
	}
	return m, nil
}

// findImbalancedPeriod returns the index of the first cumulative counts that fail the check, or -1. It does not test the last counts.
func findImbalancedPeriod(defined []experiment.Treatment, counts [][]Count, weights []Weight) (first int, isLarge bool) {
	first, last := -1, len(counts)-1
	for i := last - 1; i >= 0; i-- {
		for _, count := range []func(Count) int64{func(c Count) int64 { return c.Assigned }, func(c Count) int64 { return c.Exposed }} {
			if isImbalanced(defined, counts[i], counts[i], weights, count) {
				first, isLarge = i, isLarge || isImbalanced(defined, counts[i], counts[last], weights, count)
			}
		}
	}
	return first, isLarge
}

// isImbalanced runs the SRM check as if all units after the counts earlier had been split exactly by the weights.
func isImbalanced(defined []experiment.Treatment, earlier, final []Count, weights []Weight, count func(Count) int64) bool {
	observed, earlierUnits := countByTreatment(defined, earlier, count)
	_, units := countByTreatment(defined, final, count)
	expected, finalExpected := expectedCounts(defined, earlier, weights, count), expectedCounts(defined, final, weights, count)
	statistic, df := 0.0, -1
	for i, total := range finalExpected {
		if excess := float64(observed[i]) - expected[i]; total > 0 {
			statistic, df = statistic+excess*excess/total, df+1
		}
	}
	return earlierUnits > 0 && df > 0 && stats.Watched(statistic, df, units) < stats.SRMThreshold
}
