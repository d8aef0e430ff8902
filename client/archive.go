package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/report/months"
)

// OldEvents manages the event archive. It archives and restores events in steps that are safe to retry. The command xpd
// archive runs the steps in an order that loses no event.
//
// Months are named like 2026-06. The event table is divided into parts, numbered from 0, which are read and emptied separately.
// Plan returns the number of parts.
type OldEvents struct{ Client *Client }

// OldEvents returns the methods for the event archive.
func (c *Client) OldEvents() OldEvents { return OldEvents{c} }

// Plan lists the work that is needed to archive the events that occurred before the given month.
func (o OldEvents) Plan(ctx context.Context, before string) (months.Plan, error) {
	return fetch[months.Plan](ctx, o.Client, call{method: http.MethodGet, path: "/v1/archive?before=" + url.QueryEscape(before), slow: true})
}

// Sums returns the monthly counts and checksums of the events before the given month, in one part of the event table.
func (o OldEvents) Sums(ctx context.Context, before string, part int) (months.Found, error) {
	q := url.Values{"before": {before}, "part": {strconv.Itoa(part)}}
	return fetch[months.Found](ctx, o.Client, call{method: http.MethodGet, path: "/v1/archive/sums?" + q.Encode(), slow: true})
}

// Events returns the events of the named months, in one part of the event table.
func (o OldEvents) Events(ctx context.Context, names []string, part int) (months.Rows, error) {
	q := url.Values{"months": {strings.Join(names, ",")}, "part": {strconv.Itoa(part)}}
	return fetch[months.Rows](ctx, o.Client, call{method: http.MethodGet, path: "/v1/archive/events?" + q.Encode(), slow: true})
}

// Prepare saves the final results of stopped experiments that need the events of the named months. Repeat the call until
// the result shows that no experiment is left.
func (o OldEvents) Prepare(ctx context.Context, names []string) (months.Prepared, error) {
	return fetch[months.Prepared](ctx, o.Client, call{method: http.MethodPost, path: "/v1/archive/prepare", in: months.Names{Months: names}, slow: true})
}

// Remove deletes the events of the archived months from one part of the event table, if the events match the checksums
// in archived.
func (o OldEvents) Remove(ctx context.Context, part int, archived []months.Month) (months.Removed, error) {
	path := "/v1/archive/remove?part=" + strconv.Itoa(part)
	return fetch[months.Removed](ctx, o.Client, call{method: http.MethodPost, path: path, in: months.Found{Months: archived}, slow: true})
}

// Restore stores archived events in the database again, unchanged.
func (o OldEvents) Restore(ctx context.Context, rows []months.Row) (months.Restored, error) {
	return fetch[months.Restored](ctx, o.Client, call{method: http.MethodPost, path: "/v1/archive/events", in: months.Rows{Rows: rows}, slow: true})
}
