package web

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// recomputeParam asks to replace a stored result. Its value is the time of that result, and only a result that is not newer is
// replaced. A reload or a poll of the same URL therefore does not recompute the replacement.
const recomputeParam = "recompute"

// ResultQuery requests a result that the API may have stored, and returns its age.
type ResultQuery func(ctx context.Context, recompute bool) (ResultAge, error)

// FetchResult runs query within the page's time budget. If the URL asks to replace the result that query returns,
// FetchResult runs query again to recompute it. The page shows the old result until the new result is ready.
func (v *Visit) FetchResult(query ResultQuery) (Pending, error) {
	began := v.Server.Now()
	var age ResultAge
	out, err := v.RunWithin(v.TimeBudget(), func(ctx context.Context) (err error) {
		age, err = query(ctx, false)
		if err != nil || !age.isRecomputable() || resultID(age.Watermark) > v.Request.URL.Query().Get(recomputeParam) {
			return err
		}
		recomputed, err := query(ctx, true)
		if err == nil {
			age = recomputed
		}
		return err
	})
	v.NoteAge(age, began)
	asksToRecompute := age.isRecomputable() && v.Request.URL.Query().Has(recomputeParam)
	if v.age.isStored || asksToRecompute {
		out.ComputedAt, out.OutdatedAt, out.ResultID = &age.Watermark, age.NewerDataAt, resultID(age.Watermark)
	}
	return out, err
}

// resultID returns the value of recomputeParam for the result of the given time. The values sort by time.
func resultID(computedAt time.Time) string { return computedAt.UTC().Format("20060102T150405.000Z") }

// FetchReport returns a report, or nil if no report is ready within the page's time budget.
func (v *Visit) FetchReport(key string, s content.Settings) (report *content.Report, status Pending, err error) {
	// Recomputing a planned run ignores its recorded interim analyses, and could show a different verdict.
	mayRecompute := func() bool { return report != nil && report.Method.Plan == nil }
	status, err = v.FetchResult(func(ctx context.Context, recompute bool) (ResultAge, error) {
		s.Afresh = recompute && mayRecompute()
		r, err := v.API.ReportWith(ctx, key, s)
		if err == nil {
			report, v.Missing = &r, FindMissingInReport(r)
		}
		if err == nil && !s.DateRange.IsZero() {
			v.dateRange = s.DateRange
			v.Missing = append(v.Missing, s.DateRange.Describe("units", func(t time.Time) string { return t.In(v.Zone).Format("2006-01-02 15:04 MST") }))
		}
		return AgeOfReport(r), err
	})
	if !mayRecompute() {
		status.ResultID = ""
	}
	return report, status, err
}
