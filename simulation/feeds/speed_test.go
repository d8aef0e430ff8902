package feeds_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
)

// TestSpeed loads the same file with xpd import and with feeds in turn, each time into empty tables.
func TestSpeed(t *testing.T) { //nolint:paralleltest // a benchmark needs the whole machine
	if os.Getenv("XPD_BENCH") != "feed" {
		t.Skip("make bench-feed runs this test")
	}
	lines, err := strconv.Atoi(cmp.Or(os.Getenv("LINES"), "500000"))
	testkit.NoError(t, err)
	b, file := startCluster(t, ""), filepath.Join(t.TempDir(), "orders.csv")
	testkit.NoError(t, os.WriteFile(file, buildOrdersCSV(0, lines), 0o600))
	conn, rates := b.connect(), map[string][]float64{}
	feed := func(name, more string) func(int) {
		return func(round int) {
			b.apply(0, fmt.Sprintf("name: %s%d\nschedule: every 1d\nfrom: {address: %s, settle: 0s}%s%s", name, round, file, toOrders, more))
		}
	}
	ways := []struct {
		name string
		load func(round int)
	}{
		{"xpd import", func(int) {
			b.xpd(0, "import", "events", file, "--unit-column=customer", "--occurred-at-column=at", "--items-total-column=total", "--currency=EUR", "--order-column=order")
		}},
		{"a feed", feed("plain", "")},
		{"a feed with two formulas", feed("formulas", "columns: {customer: id(customer), total: number(total) * 2}")},
	}
	for round := range 3 {
		for _, way := range ways {
			_, err := conn.Exec(t.Context(), `TRUNCATE event, unit; CHECKPOINT`)
			testkit.NoError(t, err)
			began := time.Now()
			way.load(round)
			rates[way.name] = append(rates[way.name], float64(lines)/time.Since(began).Seconds())
			var stored int
			if testkit.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM event`).Scan(&stored)); stored != lines {
				t.Fatalf("%s has stored %d of %d", way.name, stored, lines)
			}
		}
	}
	for _, way := range ways {
		t.Logf("%-26s %.0f rows/s", way.name, slices.Sorted(slices.Values(rates[way.name])))
	}
}
