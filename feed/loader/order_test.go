package loader_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestOrders_correctedBackAndRefunded(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(strings.Replace(orders, "sum_lines", "own_refunds: true, sum_lines", 1))
	for i, total := range []string{"10", "12", "10"} {
		b.writeFile(fmt.Sprint(i, ".csv"), "o,u,at,sum 1,ann,2026-01-01,"+total+" C2,ann,2026-01-02,-3")
		if got := b.runFeed().LastLoad.Corrected; got != int64(min(i, 1)) {
			t.Errorf("file %d corrected %d orders", i, got)
		}
	}
	b.awaitRuns(b.Run(t.Context(), "f", client.FeedRange{From: time.Unix(1, 0)}))
	b.expectQuery(`SELECT order_id, items_total FROM event ORDER BY order_id, received_at`, "1,1000 1,1200 1,1000 ,-300")
}

func TestGiveBack_replacesNothingNewer(t *testing.T) {
	t.Parallel()
	for to, query := range map[string]string{
		"{table: {name: t, columns: {u: text, n: number}, key: u}}": `SELECT u, n FROM feeds.t ORDER BY 1`,
		"{attributes: {unit: u, values: {n: number}}}":              `SELECT DISTINCT ON (id) id, attributes -> 'n' FROM unit JOIN unit_attribute ON unit_key = key ORDER BY id, since DESC`,
	} {
		b := newFixture(t)
		b.startRunner()
		b.applyFeed("max_rejects: 100%\nto: " + to)
		for i, lines := range []string{"ann,0 ben,0", "ann,x ben,x", "ann,2"} {
			b.writeFile(fmt.Sprint(i, ".csv"), "u,n "+lines)
			b.runFeed()
		}
		b.applyFeed("columns: {n: '1'}\nto: " + to)
		_, err := b.GiveBack(t.Context(), "f", nil)
		b.awaitRuns(err)
		b.expectQuery(query, "ann,2 ben,1")
		b.writeFile("0.csv", "u,n cem,0")
		b.expectContains(strings.Join(b.runFeed().Files[0].Remarks, ""), "the file was loaded after files with later names")
	}
}

func TestFile_renamedOrShortened(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(numbers)
	b.writeFile("a.csv", "n 1 2 3 4 5")
	b.runFeed()
	testkit.NoError(b.t, os.Rename(b.dir+"/a.csv", b.dir+"/b.csv"))
	b.runFeed()
	b.expectQuery(`SELECT _file, count(*) FROM feeds.t GROUP BY 1`, "b.csv,5")
	b.writeFile("b.csv", "n 1 x 6")
	if run := b.runFeed().LastLoad; run.Present != 1 {
		t.Errorf("the unchanged first row was not counted as present: %+v", run)
	}
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "1 6")
}
