package console

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// recomputeParam asks to replace a stored result. Its value is the time of that result, so a reload or a poll of the
// same URL does not recompute the replacement.
const recomputeParam = "recompute"

// resultQuery requests a result that the API may have stored, and returns the time up to which the result includes data.
// The time is zero if the result cannot be recomputed.
type resultQuery func(ctx context.Context, recompute bool) (time.Time, error)

// fetchResult runs query within the page's time budget. If the URL asks to replace the result that query returns,
// fetchResult runs query again to recompute it. The page shows the old result until the new result is ready.
func (v *visit) fetchResult(query resultQuery) (pending, error) {
	began := v.c.Now()
	var computedAt time.Time
	out, err := v.runWithin(v.timeBudget(), func(ctx context.Context) (err error) {
		if computedAt, err = query(ctx, false); err != nil || resultID(computedAt) != v.r.URL.Query().Get(recomputeParam) {
			return err
		}
		recomputedAt, err := query(ctx, true)
		if err == nil {
			computedAt = recomputedAt
		}
		return err
	})
	if !computedAt.IsZero() && (began.Sub(computedAt) >= time.Second || v.r.URL.Query().Has(recomputeParam)) {
		out.ComputedAt, out.ResultID = &computedAt, resultID(computedAt)
	}
	return out, err
}

// resultID returns the value of recomputeParam for the result of the given time.
func resultID(computedAt time.Time) string { return computedAt.UTC().Format("20060102T150405.000Z") }

// fetchReport returns a report, or nil if no report is ready within the page's time budget.
func (v *visit) fetchReport(key string, s content.Settings) (report *content.Report, status pending, err error) {
	// Recomputing a planned run ignores its recorded interim analyses, and could show a different verdict.
	mayRecompute := func() bool { return report != nil && report.Method.Plan == nil }
	status, err = v.fetchResult(func(ctx context.Context, recompute bool) (time.Time, error) {
		s.Afresh = recompute && mayRecompute()
		r, err := v.api.ReportWith(ctx, key, s)
		if err == nil {
			report, v.missing = &r, findMissingInReport(r)
		}
		if r.MovedOut { // the events are archived, so the result is final
			return time.Time{}, err
		}
		return r.Watermark, err
	})
	if !mayRecompute() {
		status.ResultID = ""
	}
	return report, status, err
}
