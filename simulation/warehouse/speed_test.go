package warehouse

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// crowd is that of make bench-report, with a device: each unit has ten events, and a tenth of them buys twice.
func (b *bed) crowd(units int) {
	b.exec(`
WITH crowd AS (SELECT md5(n::text)::uuid AS who, n, now() - interval '52 days' + n % (50 * 86400) * interval '1 second' AS at FROM generate_series(1, $1) n),
assigned AS (
	INSERT INTO assignment (unit_key, assigned_at, version, run_id, treatment) SELECT who, at, version, run.id, n % 2 FROM crowd, run, experiment ORDER BY who
)
INSERT INTO exposure (unit_key, exposed_at, run_id) SELECT who, at, run.id FROM crowd, run ORDER BY who`, units)
	b.exec(`ALTER TABLE event DROP CONSTRAINT event_pkey; DROP INDEX event_unit_key`)
	b.exec(`
INSERT INTO event (id, unit_key, occurred_at, received_at, type, items_total, discounts, currency, order_id, properties)
SELECT md5(n || '/' || no)::uuid, md5(n::text)::uuid, at, at, CASE WHEN buys THEN 'purchase' ELSE 'view' END, CASE WHEN buys THEN 1000 + n % 9973 END,
	CASE WHEN buys THEN n % 7 END, CASE WHEN buys THEN 'EUR' END, CASE WHEN buys THEN n || '/' || no END, jsonb_build_object('device', 'd' || n / 20 % 4)
FROM generate_series(0, 9) no, generate_series(1, $1) n,
	LATERAL (SELECT now() - interval '52 days' + n % (50 * 86400) * interval '1 second' + no * interval '1 hour' AS at, n % 20 < 2 AND no % 5 = 0 AS buys) what`, units)
	b.exec(`CREATE INDEX event_unit_key ON event (unit_key, occurred_at); ALTER TABLE event ADD PRIMARY KEY (id)`)
	b.exec(`VACUUM ANALYZE`)
}

// TestSpeed measures the same reports from PostgreSQL and from ClickHouse. make bench-warehouse runs it.
func TestSpeed(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	if os.Getenv("XPD_BENCH") != "warehouse" {
		t.Skip("make bench-warehouse runs this test")
	}
	const row = "%11s %11s | %12s %12s | %12s %12s | %13s %6s\n"
	fmt.Fprintf(os.Stdout, row+row, "", "", "--afresh", "", "--by device", "", "", "", "units", "events", "PostgreSQL", "ClickHouse", "PostgreSQL", "ClickHouse", "rows/s copied", "load")
	for size := range strings.SplitSeq(cmp.Or(os.Getenv("UNITS"), "1000,10000,50000,200000"), ",") { //nolint:paralleltest // as above
		units, err := strconv.Atoi(size)
		must(t, err)
		t.Run(size, func(t *testing.T) {
			b := newBed(t)
			b.start(metrics(t, `
{"key": "conversion", "kind": "conversion", "event": "purchase"}
{"key": "sales", "kind": "sales", "event": "purchase"}
{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase"}`))
			b.crowd(units)
			begun := time.Now()
			b.feed("xpd")
			copied := words.Count(int64(float64(12*units) / time.Since(begun).Seconds()))
			line := []any{words.Count(int64(units)), words.Count(int64(10 * units))}
			for _, with := range []report.Settings{{Afresh: true}, {By: "device"}} {
				var answers [2]string
				for i, house := range []bool{false, true} {
					begun := time.Now()
					r := b.report(house, with)
					line, answers[i] = append(line, fmt.Sprintf("%.2f s", time.Since(begun).Seconds())), fmt.Sprint(r.Treatments, r.Metrics[1].Results[0].Value)
					if house && (r.Source.From != content.FromClickHouse || r.Source.Except != nil || answers[0] != answers[1]) {
						t.Errorf("from %+v: %s, want %s", r.Source, answers[1], answers[0])
					}
				}
			}
			load, _ := os.ReadFile("/proc/loadavg") // only Linux tells
			first, _, _ := strings.Cut(string(load), " ")
			fmt.Fprintf(os.Stdout, row, append(line, copied, first)...)
		})
	}
}
