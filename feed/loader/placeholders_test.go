package loader_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestOrders_withPlaceholderIDsCountSeparately(t *testing.T) {
	t.Parallel()
	placeholders := strings.Fields(`0 000 -1 - -- ? – N/A n/a #N/A NA n.a. NULL Null \N none NONE (none) nan unknown undefined
		00000000-0000-0000-0000-000000000000`)
	var lines []string
	for i, id := range append(placeholders, "10", "A-0", "none1") {
		lines = append(lines, fmt.Sprintf("%s,u%d,2026-01-01T10:01:02Z,10", id, i), fmt.Sprintf("%s,u%d,2026-01-02T10:01:02Z,20", id, i))
	}
	for _, way := range []string{"feed", "import"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			load := b.newImportLoader()
			if way == "feed" {
				b.startRunner()
				b.applyFeed(purchases)
				load = b.newFeedLoader()
			}
			for range 2 {
				b.expectContains(load(lines...), "a placeholder is not an order ID")
				b.expectQuery(`SELECT count(*) FROM event WHERE order_id IS NULL AND type = 'purchase'`, fmt.Sprint(2*len(placeholders)))
				b.expectQuery(`SELECT DISTINCT order_id FROM event WHERE order_id IS NOT NULL ORDER BY 1`, "10 A-0 none1")
			}
		})
	}
}

func TestSumLines_rejectsPlaceholderIDs(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	b.newFeedLoader()(orderLine("0", "ann:10"), orderLine("1", "ann:20"))
	b.expectContains(b.query(`SELECT reason FROM feed_reject`), "is a placeholder")
	b.expectQuery(`SELECT order_id FROM event`, "1")
}
