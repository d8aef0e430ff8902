package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment"
)

// SharedMetric is a metric that is defined once for all experiments. One of them uses it as
// Metric{Key: "orders", Shared: true}.
type SharedMetric = experiment.SharedMetric

// SharedMetrics returns all, sorted by key.
func SharedMetrics(ctx context.Context, c *Client) ([]SharedMetric, error) {
	var out struct {
		Metrics []SharedMetric `json:"metrics"`
	}
	err := c.do(ctx, call{method: http.MethodGet, path: "/v1/metrics"}, &out)
	return out.Metrics, err
}

// PutSharedMetric makes one, or changes the given version of it; 0 stands for any. Runs that have
// begun keep the definition that they have.
func PutSharedMetric(ctx context.Context, c *Client, m SharedMetric, version int64) (SharedMetric, error) {
	return put(ctx, c, "/v1/metrics/"+url.PathEscape(m.Key), version, m)
}

// DeleteSharedMetric deletes the given version of one; 0 stands for any. Experiments keep their copies.
func DeleteSharedMetric(ctx context.Context, c *Client, key string, version int64) error {
	q := call{method: http.MethodDelete, path: notedTarget(ctx, "/v1/metrics/"+url.PathEscape(key))}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return c.do(ctx, q, nil)
}
