package loader_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
)

func TestOrders_correctedBackAndRefunded(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start()
	b.apply(strings.Replace(orders, "sum_lines", "own_refunds: true, sum_lines", 1))
	for i, total := range []string{"10", "12", "10"} {
		b.put(fmt.Sprint(i, ".csv"), "o,u,at,sum 1,ann,2026-01-01,"+total+" C2,ann,2026-01-02,-3")
		if got := b.run().LastLoad.Corrected; got != int64(min(i, 1)) {
			t.Errorf("file %d corrects %d", i, got)
		}
	}
	b.over(b.Run(t.Context(), "f", client.FeedRange{From: time.Unix(1, 0)}))
	b.expect(`SELECT order_id, items_total FROM event ORDER BY order_id, received_at`, "1,1000 1,1200 1,1000 ,-300")
}

func TestGiveBack_replacesNothingNewer(t *testing.T) {
	t.Parallel()
	for to, query := range map[string]string{
		"{table: {name: t, columns: {u: text, n: number}, key: u}}": `SELECT u, n FROM feeds.t ORDER BY 1`,
		"{attributes: {unit: u, values: {n: number}}}":              `SELECT DISTINCT ON (id) id, attributes -> 'n' FROM unit JOIN unit_attribute ON unit_key = key ORDER BY id, since DESC`,
	} {
		b := newBed(t)
		b.start()
		b.apply("max_rejects: 100%\nto: " + to)
		for i, lines := range []string{"ann,0 ben,0", "ann,x ben,x", "ann,2"} {
			b.put(fmt.Sprint(i, ".csv"), "u,n "+lines)
			b.run()
		}
		b.apply("columns: {n: '1'}\nto: " + to)
		_, err := b.GiveBack(t.Context(), "f", nil)
		b.over(err)
		b.expect(query, "ann,2 ben,1")
		b.put("0.csv", "u,n cem,0")
		b.says(strings.Join(b.run().Files[0].Remarks, ""), "the file was loaded after files with later names")
	}
}

func TestFile_renamedOrShortened(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start()
	b.apply(numbers)
	b.put("a.csv", "n 1 2 3 4 5")
	b.run()
	b.must(os.Rename(b.dir+"/a.csv", b.dir+"/b.csv"))
	b.run()
	b.expect(`SELECT _file, count(*) FROM feeds.t GROUP BY 1`, "b.csv,5")
	b.put("b.csv", "n 1 x 6")
	if run := b.run().LastLoad; run.Present != 1 {
		t.Errorf("the first row was not left alone: %+v", run)
	}
	b.expect(`SELECT n FROM feeds.t ORDER BY n`, "1 6")
}
