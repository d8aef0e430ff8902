package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/report/content"
)

// Report returns the results of an experiment's current run. A large experiment returns its stored result, which
// includes the data up to its Watermark. If the result must be computed first, Report waits; see [WithComputing].
func (c *Client) Report(ctx context.Context, experimentKey string) (content.Report, error) {
	return c.ReportWith(ctx, experimentKey, content.Settings{})
}

// ReportWith is like Report, but takes settings that select the run, the units and the events.
func (c *Client) ReportWith(ctx context.Context, experimentKey string, s content.Settings) (r content.Report, err error) {
	path := experimentPath(experimentKey) + "/report"
	if s.Afresh {
		r, err = c.recomputeReport(ctx, path, s)
	} else {
		r, err = fetchAnalysis[content.Report](ctx, c, path, s.Query())
	}
	if err == nil && r.DateRange.IsZero() != s.DateRange.IsZero() {
		return content.Report{}, errors.New("the node runs an older version of xpd, which ignores the date range: upgrade every node first")
	}
	return r, err
}

// Reports offers the analyses that complement [Client.Report], and maintains the data behind reports.
type Reports struct{ client *Client }

// Reports returns the methods for analyses.
func (c *Client) Reports() Reports { return Reports{c} }

// History returns the cumulative results of an experiment's run for each day.
func (r Reports) History(ctx context.Context, experimentKey string, q content.HistoryQuery) (content.History, error) {
	return fetchAnalysis[content.History](ctx, r.client, experimentPath(experimentKey)+"/report/history", q.Query())
}

// Holdout returns the combined effect of all experiments in a domain, by comparing its holdout with its other units.
func (r Reports) Holdout(ctx context.Context, q content.HoldoutQuery) (content.Report, error) {
	return fetchAnalysis[content.Report](ctx, r.client, "/v1/domains/"+url.PathEscape(q.Domain)+"/report", q.Query())
}

// Series returns sessions, units, orders and sales by day, week or month, for all units or for one experiment.
func (r Reports) Series(ctx context.Context, q content.SeriesQuery) (content.Series, error) {
	return fetchAnalysis[content.Series](ctx, r.client, "/v1/series", q.Query())
}

// Power runs a power analysis. It returns how long an experiment must run to detect a lift, or which lift it can detect
// in a given time.
func (r Reports) Power(ctx context.Context, q content.PowerQuery) (content.Power, error) {
	return fetch[content.Power](ctx, r.client, call{method: http.MethodPost, path: "/v1/power", in: q, slow: true})
}

// Preview estimates how long a report takes, and lists the properties by which it can be broken down. While the
// report is being computed, the preview also has the progress.
func (r Reports) Preview(ctx context.Context, experimentKey string, s content.Settings) (content.Preview, error) {
	q := content.Settings{Run: s.Run, By: s.By, Days: s.Days, Baseline: s.Baseline, DateRange: s.DateRange}.Query()
	return fetch[content.Preview](ctx, r.client, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/report/preview?" + q.Encode()})
}

// Gist computes the report of an experiment and returns its summary. The service saves the summary, and Gists returns it later.
func (r Reports) Gist(ctx context.Context, experimentKey string) (content.Gist, error) {
	return fetchAnalysis[content.Gist](ctx, r.client, experimentPath(experimentKey)+"/report/gist", nil)
}

// Gists returns the latest saved summary of each experiment, without computing any report.
func (r Reports) Gists(ctx context.Context) ([]content.Gist, error) {
	out, err := fetch[content.Gists](ctx, r.client, call{method: http.MethodGet, path: "/v1/gists"})
	return out.Gists, err
}

// RebuildSums deletes the stored results and interim analyses of an experiment's run, so that the service computes them again.
func (r Reports) RebuildSums(ctx context.Context, experimentKey string) error {
	return r.client.do(ctx, call{method: http.MethodDelete, path: experimentPath(experimentKey) + "/report/sums"}, nil)
}

// Outliers lists the first thousand events whose amount or value exceeds a limit.
func (r Reports) Outliers(ctx context.Context, q content.OutlierQuery) (content.Outliers, error) {
	return fetchAnalysis[content.Outliers](ctx, r.client, "/v1/outliers", q.Query())
}

// VoidOutliers permanently voids all events that match q, so that no report counts them. Even after an error, it returns
// the events that it has voided.
func (r Reports) VoidOutliers(ctx context.Context, q content.OutlierQuery) (content.Outliers, error) {
	voided := content.Outliers{Events: []content.Outlier{}}
	for {
		found, err := r.Outliers(ctx, q)
		for _, e := range found.Events {
			if err := r.client.do(ctx, call{method: http.MethodDelete, path: "/v1/events/" + url.PathEscape(e.ID)}, nil); err != nil {
				return voided, err
			}
			voided.Events = append(voided.Events, e)
		}
		if err != nil || !found.More {
			return voided, err
		}
	}
}

// fetchAnalysis sends a GET request whose response may be slow.
func fetchAnalysis[T any](ctx context.Context, c *Client, path string, query url.Values) (T, error) {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return fetch[T](ctx, c, call{method: http.MethodGet, path: path, slow: true})
}
