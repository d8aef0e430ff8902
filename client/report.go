package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/report/content"
)

// Report returns what the current run of an experiment has shown.
func (c *Client) Report(ctx context.Context, experimentKey string) (content.Report, error) {
	return c.ReportWith(ctx, experimentKey, content.Settings{})
}

// ReportWith is Report for those who choose what counts.
func (c *Client) ReportWith(ctx context.Context, experimentKey string, s content.Settings) (content.Report, error) {
	path := "/v1/experiments/" + url.PathEscape(experimentKey) + "/report"
	if q := s.Query(); len(q) > 0 {
		path += "?" + q.Encode()
	}
	return fetch[content.Report](ctx, c, call{method: http.MethodGet, path: path, slow: true})
}

// ReportHistory returns how the results of an experiment's current run came about, day by day.
func ReportHistory(ctx context.Context, c *Client, experimentKey string, q content.HistoryQuery) (content.History, error) {
	path := "/v1/experiments/" + url.PathEscape(experimentKey) + "/report/history"
	if values := q.Query(); len(values) > 0 {
		path += "?" + values.Encode()
	}
	return fetch[content.History](ctx, c, call{method: http.MethodGet, path: path, slow: true})
}

// RebuildSums has the kept sums of an experiment's reports worked out anew.
func RebuildSums(ctx context.Context, c *Client, experimentKey string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: "/v1/experiments/" + url.PathEscape(experimentKey) + "/report/sums"}, nil)
}

// Outliers lists the first thousand events that have too large a number.
func Outliers(ctx context.Context, c *Client, q content.OutlierQuery) (content.Outliers, error) {
	return fetch[content.Outliers](ctx, c, call{method: http.MethodGet, path: "/v1/outliers?" + q.Query().Encode(), slow: true})
}

// VoidOutliers takes back all such events for good. It returns those that it did, also with an error.
func VoidOutliers(ctx context.Context, c *Client, q content.OutlierQuery) (content.Outliers, error) {
	voided := content.Outliers{Events: []content.Outlier{}}
	for {
		found, err := Outliers(ctx, c, q)
		for _, e := range found.Events {
			if err := c.do(ctx, call{method: http.MethodDelete, path: "/v1/events/" + url.PathEscape(e.ID)}, nil); err != nil {
				return voided, err
			}
			voided.Events = append(voided.Events, e)
		}
		if err != nil || !found.More {
			return voided, err
		}
	}
}
