package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/report/months"
)

// Retention returns the retention setting for events, its progress, and the partitions of the event table.
func (o OldEvents) Retention(ctx context.Context) (months.Retention, error) {
	return fetch[months.Retention](ctx, o.Client, call{method: http.MethodGet, path: "/v1/retention"})
}

// SetRetention makes xpd delete events permanently once keep whole months have passed since their month. 0 keeps all events.
func (o OldEvents) SetRetention(ctx context.Context, keep int) (months.Retention, error) {
	return fetch[months.Retention](ctx, o.Client, call{method: http.MethodPut, path: "/v1/retention", in: months.RetentionSetting{Months: &keep}})
}

// Reclaim drops the partitions of the event table whose events have all been removed.
func (o OldEvents) Reclaim(ctx context.Context) (months.Reclaimed, error) {
	return fetch[months.Reclaimed](ctx, o.Client, call{method: http.MethodPost, path: "/v1/archive/reclaim", slow: true})
}
