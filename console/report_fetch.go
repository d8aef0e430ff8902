package console

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// recomputeParam asks to replace a stored result. Its value is the time of that result, so a reload or a poll of the
// same URL does not recompute the replacement.
const recomputeParam = "recompute"

// resultQuery requests a result that the API may have stored, and returns its age.
type resultQuery func(ctx context.Context, recompute bool) (resultAge, error)

// fetchResult runs query within the page's time budget. If the URL asks to replace the result that query returns,
// fetchResult runs query again to recompute it. The page shows the old result until the new result is ready.
func (v *visit) fetchResult(query resultQuery) (pending, error) {
	began := v.c.Now()
	var age resultAge
	out, err := v.runWithin(v.timeBudget(), func(ctx context.Context) (err error) {
		age, err = query(ctx, false)
		if err != nil || !age.isRecomputable() || resultID(age.watermark) != v.r.URL.Query().Get(recomputeParam) {
			return err
		}
		recomputed, err := query(ctx, true)
		if err == nil {
			age = recomputed
		}
		return err
	})
	v.noteAge(age, began)
	if v.age.isStored || age.isRecomputable() && v.r.URL.Query().Has(recomputeParam) {
		out.ComputedAt, out.OutdatedAt, out.ResultID = &age.watermark, age.newerDataAt, resultID(age.watermark)
	}
	return out, err
}

// resultID returns the value of recomputeParam for the result of the given time.
func resultID(computedAt time.Time) string { return computedAt.UTC().Format("20060102T150405.000Z") }

// fetchReport returns a report, or nil if no report is ready within the page's time budget.
func (v *visit) fetchReport(key string, s content.Settings) (report *content.Report, status pending, err error) {
	// Recomputing a planned run ignores its recorded interim analyses, and could show a different verdict.
	mayRecompute := func() bool { return report != nil && report.Method.Plan == nil }
	status, err = v.fetchResult(func(ctx context.Context, recompute bool) (resultAge, error) {
		s.Afresh = recompute && mayRecompute()
		r, err := v.api.ReportWith(ctx, key, s)
		if err == nil {
			report, v.missing = &r, findMissingInReport(r)
		}
		return ageOfReport(r), err
	})
	if !mayRecompute() {
		status.ResultID = ""
	}
	return report, status, err
}
