package console

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// aggregationTriggerTime is how long a slow report must run for xpd to start maintaining incremental aggregates for it.
const aggregationTriggerTime = 5 * time.Second

// fetchedReport is a report, or the reason why it is not available yet.
type fetchedReport struct {
	pending // why report is nil

	report  *content.Report
	preview content.Preview // the API's estimate of the report's cost, fetched before the report
}

// previewReport returns only the estimate of a report's cost.
func (v *visit) previewReport(key string, s content.Settings) (out fetchedReport, err error) {
	out.pending, err = v.runWithin(pageTimeout, func(ctx context.Context) (err error) {
		out.preview, err = v.api.Reports().Preview(ctx, key, s)
		return err
	})
	return out, err
}

// fetchReport returns a report if it is ready within the page's time budget. It does not start a report that is
// estimated to take longer. In the report's preview, Kept means that incremental aggregates exist, Keepable that the
// report can use them, and Asked that they are being built.
func (v *visit) fetchReport(key string, s content.Settings) (out fetchedReport, err error) {
	if out, err = v.previewReport(key, s); err != nil || out.pending != (pending{}) {
		return out, err
	}
	p, budget := out.preview, v.timeBudget()
	building := pending{Late: true, Coming: words.CoarseDuration(max(10*time.Second, time.Duration(p.Seconds*float64(time.Second))))}
	byScript, needsAggregates := v.r.URL.Query().Has(partParam), p.Large && p.Keepable && !p.Kept
	switch {
	case needsAggregates && (!v.waitsForResults() || byScript && p.Asked):
		out.pending = building
		return out, nil
	case p.Kept: // slow only while the aggregates are being rebuilt
		budget = max(budget, budgetWithoutScript/4)
	case needsAggregates && byScript:
		budget = aggregationTriggerTime
	case !v.waitsForResults() && p.Seconds > budget.Seconds():
		out.Late = true
		return out, nil
	}
	out.pending, err = v.runWithin(budget, func(ctx context.Context) error {
		r, err := v.api.ReportWith(ctx, key, s)
		if err == nil {
			out.report = &r
		}
		return err
	})
	if out.Problem == tooSlow && byScript && p.Keepable && !p.Kept {
		out.pending = building
	}
	return out, err
}
