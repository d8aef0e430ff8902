package report

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/refresh"
)

const (
	// A result is stored if it covers defaultStoreAbove units, or a fifth of them and its computation took longer than slowThreshold.
	defaultStoreAbove = 100_000
	slowThreshold     = 2 * time.Second

	// settlingTime is how long after the end of its events a result can change by time. An interim analysis becomes final an hour after its last data.
	settlingTime = 2 * time.Hour
	// windowInterval is the time between two refreshes of a monitored report whose windows close continuously.
	windowInterval = 15 * time.Minute
	// growthPerUnit is the number of changed rows for each unit of a result that counts as considerable growth. A session of a new unit
	// changes about 20 rows, so the units have then grown by up to a tenth.
	growthPerUnit = 2
)

// chooseMinInterval returns the lowest age at which live traffic makes a result due, or 0 if the result is not to be stored.
func (r *reading) chooseMinInterval(units int64) time.Duration {
	// A small result must include the latest events even on a busy host, so it is stored only if requests are about to time out.
	isSmall := units < r.o.StoreAbove/5 && r.took < max(r.o.Timeout, DefaultTimeout)/2
	if units < r.o.StoreAbove && (r.took < slowThreshold || isSmall) {
		return 0
	}
	if r.engine == content.FromDuckDB {
		return max(30*time.Second, 2*r.took)
	}
	return max(time.Minute, 10*r.took)
}

// collectFacts returns what the refresh policy needs to know about the result of a computation that began at started.
func (r *reading) collectFacts(p plan, value any, units int64, started time.Time) refresh.Facts {
	f := refresh.Facts{Changes: r.changes, IsGuarded: r.isGuarded, RunAge: time.Duration(r.runAge.Load())}
	var end time.Time
	if len(p.inputs) > 0 {
		end = p.inputs[0].Until // of the events
	}
	if end.IsZero() || end.After(started) {
		f.GrowthRows = growthPerUnit * max(units, 1)
	}
	f.ValidFor = refresh.MaxValidity
	out, isReport := value.(Report)
	switch {
	case !end.IsZero() && started.Sub(end) > settlingTime:
	case isReport && p.reportsOn != nil:
		var expiry time.Time
		expiry, f.Drifts = findReportExpiry(*p.reportsOn, p.request.settings(), out, end, started)
		f.ValidFor, f.UnitsToLimit = expiry.Sub(started), countUnitsToLimit(*p.reportsOn, out)
	default: // The other results have days, windows and rates that end at the present time.
		f.Drifts = true
	}
	return f
}

// findReportExpiry returns the time after now at which the same data give a clearly different report, and whether the report changes gradually
// before that time. end is the end of the report's events, or zero.
func findReportExpiry(e experiment.Experiment, s Settings, out Report, end, now time.Time) (expiry time.Time, drifts bool) {
	times := []time.Time{end, out.EnrollsFrom}
	if e.End != nil {
		times = append(times, *e.End)
	}
	if plan := out.Method.Plan; plan != nil {
		if times = append(times, nextMultiple(now, time.Hour)); plan.Pending != nil {
			times = append(times, plan.Pending.Until)
		}
	}
	for _, window := range listWindows(e, s) {
		switch { // Scope.WindowCutoff has the same cases.
		case end.IsZero() && window%time.Hour == 0:
			times = append(times, nextMultiple(now, time.Hour))
		case end.IsZero() || end.After(now):
			times, drifts = append(times, nextMultiple(now, windowInterval)), true
		}
	}
	expiry = now.Add(refresh.MaxValidity)
	for _, t := range times {
		if t.After(now) && t.Before(expiry) {
			expiry = t
		}
	}
	isSwitchedOff := slices.ContainsFunc(out.KillSwitches, func(p experiment.KillSwitchPeriod) bool { return p.To.IsZero() })
	return expiry, drifts || isSwitchedOff // A warning has the duration of the kill switch.
}

// listWindows returns the periods after the exposure that a report waits for.
func listWindows(e experiment.Experiment, s Settings) (windows []time.Duration) {
	if s.Days > 0 {
		windows = append(windows, 24*time.Hour)
	}
	for _, m := range analysis.MetricsOf(e) {
		if m.Window != nil {
			windows = append(windows, analysis.Hours(m.Window.ToHours))
		}
	}
	return windows
}

func nextMultiple(t time.Time, step time.Duration) time.Time { return t.Truncate(step).Add(step) }

// countUnitsToLimit returns how many more units e may enroll, or 0 if no limit is ahead.
func countUnitsToLimit(e experiment.Experiment, out Report) int64 {
	remaining := e.MaxUnits
	for _, t := range out.Treatments {
		remaining -= t.Assigned
	}
	return max(remaining, 0)
}

// isUrgent reports whether the computation guards a young run, or is overdue. It may be called while the computation runs.
func (r *reading) isUrgent() bool {
	return r.tracker.IsOverdue() || refresh.Facts{IsGuarded: r.isGuarded, RunAge: time.Duration(r.runAge.Load())}.IsUrgent()
}
