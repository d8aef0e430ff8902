package console

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// asking is long enough for a slow report to have its sums kept from then on.
const asking = 5 * time.Second

// fetched is a report, or why there is none yet.
type fetched struct {
	pending

	report  *content.Report
	preview content.Preview
}

// fetchReport returns a report if it is there within the viewer's patience. One that is known to
// take longer is not begun.
func (v *visit) fetchReport(key string, s content.Settings) (out fetched, err error) {
	out.pending, err = v.within(pageTime, func(ctx context.Context) (err error) {
		out.preview, err = client.PreviewReport(ctx, v.api, key, s)
		return err
	})
	if err != nil || out.pending != (pending{}) {
		return out, err
	}
	p, patience := out.preview, v.patience()
	coming := pending{Late: true, Coming: words.Span(max(10*time.Second, time.Duration(p.Seconds*float64(time.Second))))}
	byScript, toKeep := v.r.URL.Query().Has(partParam), p.Large && p.Keepable && !p.Kept
	switch {
	case toKeep && (!v.waits() || byScript && p.Asked):
		out.pending = coming
		return out, nil
	case p.Kept: // it is slow only while its sums are worked out anew
		patience = max(patience, quickly/4)
	case toKeep && byScript:
		patience = asking
	case !v.waits() && p.Seconds > patience.Seconds():
		out.Late = true
		return out, nil
	}
	out.pending, err = v.within(patience, func(ctx context.Context) error {
		r, err := v.api.ReportWith(ctx, key, s)
		if err == nil {
			out.report = &r
		}
		return err
	})
	if out.Problem == tooSlow && byScript && p.Keepable && !p.Kept {
		out.pending = coming
	}
	return out, err
}
