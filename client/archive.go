package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/report/months"
)

// OldEvents moves events out of the database and back, step by step. Each step may be repeated.
// The command xpd archive has the order in which they keep every event.
type OldEvents struct{ Client *Client }

// Plan says what there is to do before events from before a month, such as 2026-06, can leave.
func (o OldEvents) Plan(ctx context.Context, before string) (months.Plan, error) {
	return fetch[months.Plan](ctx, o.Client, call{method: http.MethodGet, path: "/v1/archive?before=" + url.QueryEscape(before), slow: true})
}

// Sums tells what a part of the table has from before a month.
func (o OldEvents) Sums(ctx context.Context, before string, part int) (months.Found, error) {
	q := url.Values{"before": {before}, "part": {strconv.Itoa(part)}}
	return fetch[months.Found](ctx, o.Client, call{method: http.MethodGet, path: "/v1/archive/sums?" + q.Encode(), slow: true})
}

// Events returns the events of some months in a part of the table.
func (o OldEvents) Events(ctx context.Context, names []string, part int) (months.Rows, error) {
	q := url.Values{"months": {strings.Join(names, ",")}, "part": {strconv.Itoa(part)}}
	return fetch[months.Rows](ctx, o.Client, call{method: http.MethodGet, path: "/v1/archive/events?" + q.Encode(), slow: true})
}

// Prepare keeps the sums of stopped experiments that need the events of some months. It is to be
// repeated until none is left.
func (o OldEvents) Prepare(ctx context.Context, names []string) (months.Prepared, error) {
	return fetch[months.Prepared](ctx, o.Client, call{method: http.MethodPost, path: "/v1/archive/prepare", in: months.Names{Months: names}, slow: true})
}

// Remove removes the events of some months from a part of the table, if they are those that the
// caller has.
func (o OldEvents) Remove(ctx context.Context, part int, has []months.Month) (months.Removed, error) {
	path := "/v1/archive/remove?part=" + strconv.Itoa(part)
	return fetch[months.Removed](ctx, o.Client, call{method: http.MethodPost, path: path, in: months.Found{Months: has}, slow: true})
}

// Restore stores events that were moved out, as they were.
func (o OldEvents) Restore(ctx context.Context, rows []months.Row) (months.Restored, error) {
	return fetch[months.Restored](ctx, o.Client, call{method: http.MethodPost, path: "/v1/archive/events", in: months.Rows{Rows: rows}, slow: true})
}
