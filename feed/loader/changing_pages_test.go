package loader_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

const (
	toOrders      = "read: {rows: orders}\nto: {events: {unit: u, occurred_at: at, order: id, items_total: total, amounts: major, currency: EUR}}\n"
	toSummedLines = "read: {rows: orders.lines}\n" +
		"to: {events: {unit: orders.u, occurred_at: orders.at, order: orders.id, items_total: price, amounts: major, currency: EUR, sum_lines: true}}\n"
	firstOrdersSQL = `SELECT count(*), sum(items_total) FROM event WHERE order_id::int <= 30`
)

// applyChangingAPI applies a feed that reads the orders 1 to 30 of 30.00 each, on pages of ten. After each request, the API
// replaces its list of order IDs with the result of change.
func (b *fixture) applyChangingAPI(to string, change func(request int, ids []int) []int) {
	var mu sync.Mutex
	var requests int
	var ids []int
	for id := range 30 {
		ids = append(ids, id+1)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		page, _ := strconv.Atoi(r.URL.Query().Get("page"))
		var orders []string
		for _, id := range ids[min(10*page-10, len(ids)):min(10*page, len(ids))] {
			orders = append(orders, fmt.Sprintf(`{"id":%d,"u":"u%[1]d","at":"2026-01-02T10:01:02Z","total":30,"lines":[{"price":15},{"price":15}]}`, id))
		}
		fmt.Fprintf(w, `{"total_count":%d,"orders":[%s]}`, len(ids), strings.Join(orders, ","))
		requests++
		ids = change(requests, ids)
	}))
	b.t.Cleanup(server.Close)
	b.startRunner()
	b.applyFeed(to + "retries: 0\nfrom: {address: '" + server.URL + "?page={{page}}&since={{since}}', first_page: 1, start: 2026-01-01}")
}

func TestHTTP_loadsEachOrderOnceWhilePagesShift(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(int, []int) []int{
		"a new order after each request": func(request int, ids []int) []int { return slices.Insert(ids, 0, 100+request) },
		"an order moves to the end": func(request int, ids []int) []int {
			if request > 1 {
				return ids
			}
			return append(slices.Delete(ids, 3, 4), 4)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			b.applyChangingAPI(toSummedLines, change)
			run := b.runFeed().LastRun
			b.expectContains(run.Error+run.Warning, "")
			b.expectQuery(firstOrdersSQL, "30,90000")
			b.expectQuery(`SELECT count(state -> 'through') FROM feed`, "1")
		})
	}
}

func TestHTTP_keepsSinceIfPagesCannotBeVerified(t *testing.T) {
	t.Parallel()
	for to, wantsFailure := range map[string]bool{toOrders: false, toSummedLines: true} {
		b := newFixture(t)
		var isQuiet atomic.Bool
		b.applyChangingAPI(to, func(request int, ids []int) []int {
			for i := range ids {
				if ids[i] = i + 1; !isQuiet.Load() {
					ids[i] += 100 * request
				}
			}
			return ids
		})
		run := b.runFeed().LastRun
		if b.expectContains(run.Error+run.Warning, "changes faster"); wantsFailure != (run.Error != "") || wantsFailure != (run.Rows == 0) {
			t.Errorf("got the run %+v, want a failure: %t", run, wantsFailure)
		}
		b.expectQuery(`SELECT count(state -> 'through') FROM feed`, "0")
		isQuiet.Store(true)
		run = b.runFeed().LastRun
		b.expectContains(run.Error+run.Warning, "")
		b.expectQuery(firstOrdersSQL, "30,90000")
		b.expectQuery(`SELECT count(state -> 'through') FROM feed`, "1")
	}
}
