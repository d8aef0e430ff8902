package loader_test

import (
	"strings"
	"testing"
)

const (
	refundsSQL     = `SELECT count(*), coalesce(sum(items_total), 0) FROM event WHERE items_total < 0`
	latestTotalSQL = `SELECT DISTINCT ON (order_id) order_id, items_total FROM event WHERE items_total >= 0 ORDER BY order_id, received_at DESC`
)

// changeAndRun changes the source, runs the feed, and returns the remarks on the latest batch.
func (b *fixture) changeAndRun(sql string, lines int64) string {
	b.t.Helper()
	b.changeShop(sql)
	return strings.Join(b.expectRun(lines).Files[0].Remarks, "; ")
}

func TestQuery_cancelsAnOrderWhoseTotalBecomesNegative(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.applyQuery("SELECT * FROM orders; -- all", "cursor: updated", toPurchases)
	b.changeAndRun(`INSERT INTO orders (id, total) VALUES (1, 100)`, 1)
	b.expectContains(b.changeAndRun(`UPDATE orders SET total = -4.90, updated = updated + '1h'`, 1), `order "1": the total has become negative`)
	b.expectQuery(latestTotalSQL, "1,0")
	b.changeAndRun(`UPDATE orders SET total = -6, updated = updated + '1h'`, 1)
	b.changeAndRun(`UPDATE orders SET total = 50, updated = updated + '1h'`, 1)
	b.expectQuery(latestTotalSQL, "1,5000")
	b.expectQuery(refundsSQL, "0,0")
}

func TestQuery_keepsNegativeRowsAsRefunds(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.applyQuery("SELECT * FROM orders", "cursor: updated", toPurchases)
	b.changeAndRun(`INSERT INTO orders (id, total) VALUES (1, 100), (2, 100)`, 2)
	// The first refund has its order's time. The second refund has its own time, and its order has left the table.
	b.changeAndRun(`DELETE FROM orders WHERE id = 2; INSERT INTO orders (id, total, created, updated)
		VALUES (1, -30, DEFAULT, '2026-01-03Z'), (2, -20, '2026-01-03Z', '2026-01-03Z')`, 2)
	b.expectQuery(latestTotalSQL, "1,10000 2,10000")
	b.expectQuery(refundsSQL, "2,-5000")
}

func TestQuery_withOnlyRefundsCancelsNoOrder(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.newImportLoader()("1,ann,2026-01-01T00:00:00Z,100")
	b.applyQuery("SELECT * FROM orders", "cursor: updated", toPurchases)
	b.changeAndRun(`INSERT INTO orders (id, total) VALUES (1, -30)`, 1)
	b.expectQuery(latestTotalSQL, "1,10000")
	b.expectQuery(refundsSQL, "1,-3000")
}

func TestQuery_notesAChangedCreditNote(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.applyQuery("SELECT * FROM orders", "cursor: updated", strings.Replace(toPurchases, "order: id", "order: id, own_refunds: true", 1))
	const note = "is still subtracted"
	for _, step := range []struct{ sql, number string }{
		{`INSERT INTO orders (id, total, created) VALUES (1, -30, '2026-01-01 10:00:01Z')`, ""},
		{`INSERT INTO orders (id, total, created) VALUES (2, -30, '2026-01-01 10:00:02Z')`, ""},
		{`UPDATE orders SET updated = '2026-01-02Z' WHERE id = 1`, ""},
		{`UPDATE orders SET updated = '2026-01-03Z', created = created + '1h' WHERE id = 1`, "1"},
		{`UPDATE orders SET updated = '2026-01-04Z', total = 0 WHERE id = 2`, "2"},
	} {
		got := b.changeAndRun(step.sql, 1)
		if strings.Contains(got, note) != (step.number != "") || step.number != "" && !strings.Contains(got, `refund "`+step.number+`"`) {
			t.Errorf("%s: the remarks are %q", step.sql, got)
		}
	}
}

func TestQuery_notesACursorThatMissesChanges(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.applyQuery("SELECT * FROM orders", "cursor: created", toPurchases)
	b.expectContains(b.changeAndRun(`INSERT INTO orders (id) VALUES (1)`, 1), "misses later changes")
}

func TestSumLines_cancelsAnOrderWhoseReturnsExceedItsPurchases(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	load := b.newFeedLoader()
	load(orderLine("excess", "ann:50"), orderLine("exchange", "bob:50"), orderLine("refund", "cat:50"))
	for _, other := range []string{"other1", "other2"} { // The second file repeats the first, and has one more order.
		load(orderLine("excess", "ann:50"), orderLine("excess", "ann:-55:12"),
			orderLine("exchange", "bob:-50:12"), orderLine("exchange", "bob:40:12"),
			orderLine("refund", "cat:-20"),
			orderLine("new", "dan:50"), orderLine("new", "dan:-55:12"), orderLine(other, "eve:1"))
		b.expectQuery(`SELECT * FROM (`+latestTotalSQL+`) totals WHERE order_id NOT LIKE 'other%'`, "excess,0 exchange,5000 new,0 refund,5000")
		b.expectQuery(`SELECT order_id, items_total FROM event WHERE items_total < 0 ORDER BY 1`, "exchange,-1000 refund,-2000")
	}
}
