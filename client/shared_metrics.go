package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// SharedMetric is a metric that is defined once for all experiments. An experiment refers to a shared metric by its key,
// as in Metric{Key: "orders", Shared: true}.
type SharedMetric = experiment.SharedMetric

// MetricLibrary manages the metrics that experiments share.
type MetricLibrary struct{ c *Client }

// SharedMetrics returns the accessor that manages the metrics that experiments share.
func (c *Client) SharedMetrics() MetricLibrary { return MetricLibrary{c} }

// List returns all shared metrics, sorted by key.
func (l MetricLibrary) List(ctx context.Context) ([]SharedMetric, error) {
	var out wire.SharedMetrics
	err := l.c.do(ctx, call{method: http.MethodGet, path: "/v1/metrics"}, &out)
	return out.Metrics, err
}

// Put creates a shared metric or changes the given version.
// Version 0 matches any version. A run keeps the definition with which it started.
func (l MetricLibrary) Put(ctx context.Context, m SharedMetric, version int64) (SharedMetric, error) {
	return putVersioned(ctx, l.c, "/v1/metrics/"+url.PathEscape(m.Key), version, m)
}

// Delete deletes the given version of a shared metric.
// Version 0 matches any version. Experiments that use the metric keep their own copy of its definition.
func (l MetricLibrary) Delete(ctx context.Context, key string, version int64) error {
	q := call{method: http.MethodDelete, path: targetPathWithNote(ctx, "/v1/metrics/"+url.PathEscape(key))}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return l.c.do(ctx, q, nil)
}
