package feeds_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

const (
	rowsPerFile  = 30_000 // A feed loads such a file in six parts.
	filesPerFeed = 3
)

func writeReturnsFile(t *testing.T, s3 *s3test.Server, day int) {
	t.Helper()
	type row struct {
		No    int64 `parquet:"no"`
		Total int64 `parquet:"total,decimal(2:18)"`
	}
	rows := make([]row, rowsPerFile)
	for i := range rows {
		rows[i] = row{int64(day*rowsPerFile + i), 250}
	}
	folder := filepath.Join(s3.Files, "lake", "returns.parquet", fmt.Sprint("day=2026-01-0", day+1))
	testkit.NoError(t, os.MkdirAll(folder, 0o700))
	testkit.NoError(t, parquet.WriteFile(filepath.Join(folder, "part-0.parquet"), rows, parquet.Compression(&parquet.Zstd)))
}

// The unique keys of events and tables would hide a part that is stored twice. The test therefore also checks the
// feeds' own counters, which are committed with the rows.
func TestFeeds_eachRowOnceWhileThePrimaryIsKilled(t *testing.T) { //nolint:paralleltest // the test needs all CPUs
	s3 := s3test.Start(t, "127.0.0.1")
	address, folder, key := startSFTP(t)
	b := startCluster(t, fmt.Sprintf("feed.orders.ssh_key = %s\nfeed.returns.id = %s\nfeed.returns.secret = %s\n", key, s3test.ID, s3test.Secret))
	c, err := b.Client()
	testkit.NoError(t, err)
	feeds := c.Feeds()

	orders := "name: orders\nschedule: every 1m\nretries: 0" + toOrders + "from:\n  settle: 0s\n  address: " + address + "/*.csv\n"
	told := regexp.MustCompile(`host_key: \S+`).FindString(b.apply(1, orders))
	testkit.AwaitContext(t, "finding", func(ctx context.Context) bool {
		_, text := b.Get(ctx, b.Members()[0].ID, "/metrics")
		return regexp.MustCompile(`xpd_finding\{[^}]*XPD-D053`).MatchString(text)
	})
	for i := range filesPerFeed {
		writeReturnsFile(t, s3, i)
		if i < filesPerFeed-1 {
			testkit.NoError(t, os.WriteFile(filepath.Join(folder, fmt.Sprint(i, ".csv")), buildOrdersCSV(i*rowsPerFile, rowsPerFile), 0o600))
		}
	}
	ca, err := os.ReadFile(s3.CA)
	testkit.NoError(t, err)
	b.apply(0, orders+"  "+told, "--no-wait")
	b.apply(0, fmt.Sprintf(`
name: returns
from: {address: "%s", ca: %q}
to: {table: {name: returns, columns: {no: integer, total: number, day: date}}}
after: CREATE TABLE IF NOT EXISTS seen (n int); INSERT INTO seen SELECT count(*) FROM returns
schedule: every 1m`, s3.URL("lake/returns.parquet"), ca), "--no-wait")

	for _, name := range []string{"orders", "returns"} {
		var f client.Feed
		testkit.AwaitContext(t, "load of "+name, func(ctx context.Context) bool {
			f, _ = feeds.Get(ctx, name)
			return f.Running != nil && f.Running.Rows > 0 || f.LastLoad != nil
		})
		primary, err := b.Primary(t.Context())
		testkit.NoError(t, err)
		testkit.NoError(t, b.KillNode(t.Context(), primary))
		t.Logf("%s is killed while %s is at %+v", primary, name, f.Running)
		testkit.AwaitContext(t, "new primary", func(ctx context.Context) bool { now, err := b.Primary(ctx); return err == nil && now != primary })
		testkit.NoError(t, b.StartNode(primary))
		testkit.NoError(t, b.WaitReady(t.Context()))
	}
	last := filepath.Join(folder, "last.csv") // The next scheduled run must find this file.
	testkit.NoError(t, os.WriteFile(last+".part", buildOrdersCSV((filesPerFeed-1)*rowsPerFile, rowsPerFile), 0o600))
	testkit.NoError(t, os.Rename(last+".part", last))
	for _, name := range []string{"orders", "returns"} {
		testkit.AwaitContext(t, "end of "+name, func(ctx context.Context) bool {
			f, _ := feeds.Get(ctx, name)
			return len(f.Files) == filesPerFeed && f.Running == nil && f.LastRun.Error == ""
		})
	}

	var got string
	testkit.NoError(t, b.connect().QueryRow(t.Context(), `SELECT concat_ws(' ',
		(SELECT (count(*), count(DISTINCT order_id), sum(items_total)) FROM event),
		(SELECT (count(*), count(DISTINCT no), sum(total), count(DISTINCT day)) FROM feeds.returns),
		(SELECT array_agg(n) FROM feeds.seen),
		(SELECT array_agg(concat_ws('/', state #>> '{total,lines}', state #>> '{total,rows}', state #>> '{total,present}')) FROM feed))`).Scan(&got))
	if want := "(90000,90000,13500000) (90000,90000,225000.00,3) {90000} {90000/90000/0,90000/90000/0}"; got != want {
		t.Errorf("events, returns, what the SQL saw, and what the feeds counted:\n got %s\nwant %s", got, want)
	}
	if list := b.xpd(0, "feed", "list"); strings.Contains(list, "fail") {
		t.Error(list)
	}
}
