package loader_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

// An earlier version numbers the parts of a file with large lines differently, so its progress must not be used.
func TestLoad_restartsALoadOfLargeLinesFromAnEarlierVersion(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("to: {table: {name: t, columns: {n: integer}}}")
	b.writeFile("a.csv", "n,note 1,a 2,b 3,"+strings.Repeat("x", 5000))
	b.runFeed()
	for suffix, want := range map[string]string{" 2": "1 2 3", " 2 2": "1 2 3", " 2 3": "3"} {
		_, err := b.pool.Exec(t.Context(), `DELETE FROM feeds.t`)
		testkit.NoError(b.t, err)
		_, err = b.pool.Exec(t.Context(), `UPDATE feed_file SET state = 'loading', parts = 1, reading = split_part(reading, ' ', 1) || $1`, suffix)
		testkit.NoError(b.t, err)
		b.runFeed()
		b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, want)
	}
}

func TestRejects_largeRowsAreBoundedInMemory(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	_, stop := b.startRunner()
	b.applyFeed("to: {table: {name: t, columns: {n: integer}}}")
	b.writeFile("a.csv", "n 1 x")
	b.runFeed()
	stop()
	_, err := b.pool.Exec(t.Context(), `
		INSERT INTO feed_reject (feed, file, modified, sum, line, reason, raw, names, cells, order_id, at)
		SELECT feed, file, modified, sum, line + i, reason, raw, names, ARRAY[repeat('x', 3 << 20)], order_id, at FROM feed_reject, generate_series(1, 22) i`)
	testkit.NoError(b.t, err)
	page, err := b.Rejects(t.Context(), "f", 0)
	if err != nil || len(page) != 4 {
		t.Errorf("the first page has %d rows, %v; want the small row and three large rows", len(page), err)
	}
	if _, err := b.GiveBack(t.Context(), "f", nil); err == nil || !strings.Contains(err.Error(), "the limit is 64 MiB") {
		t.Errorf("retrying all rows: %v", err)
	}
	b.expectQuery(`SELECT count(*) FROM feed_reject WHERE back`, "0")
}
