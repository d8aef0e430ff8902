package report_test

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/reporttest"
)

// xpd stores only finite times, but a user's SQL can store infinite ones.
func TestEngines_agreeOnInfiniteTimes(t *testing.T) {
	t.Parallel()
	w := newWorldWith(t, 20, func(_ *world, d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
			{Key: "filtered", Kind: experiment.MetricSales, Event: "purchase", Where: &experiment.Conditions{"device": experiment.StringValue("apple")}},
			{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", BaselineDays: 2},
			{Key: "steps", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"visit", "rounds"}},
		}
	})
	w.simulate(200)
	now := time.Now().Add(time.Hour)
	options := report.Options{Now: func() time.Time { return now }, StoreAbove: math.MaxInt64, Timeout: time.Hour}
	postgres := w.runReporter(t, options)
	options.Engine = reporttest.Engine(t)
	duckDB := w.runReporter(t, options)
	for _, statements := range [][]string{
		{setInfiniteSQL("event", "occurred_at", "id", 0), setInfiniteSQL("event", "received_at", "id", 1), setInfiniteSQL("event", "created_at", "id", 2)},
		{
			setInfiniteSQL("unit_attribute", "since", "md5(since::text)::uuid", 0) + ` AND since = (SELECT min(since) FROM unit_attribute u WHERE u.unit_key = unit_attribute.unit_key)`,
			setInfiniteSQL("assignment", "assigned_at", "unit_key", 0), setInfiniteSQL("exposure", "exposed_at", "unit_key", 1),
		},
	} {
		for _, sql := range statements {
			w.must(w.pool.Exec(t.Context(), sql))
		}
		for name, read := range w.randomRequests() {
			want, wantErr := read(postgres)
			got, err := read(duckDB)
			if _, isRefusal := errors.AsType[*experiment.InvalidError](err); err != nil && !isRefusal || fmt.Sprint(err) != fmt.Sprint(wantErr) {
				t.Errorf("%s: DuckDB returned the error %v, and PostgreSQL %v", name, err, wantErr)
			} else if diff := w.diff(want, got); diff != "" {
				t.Errorf("%s (-PostgreSQL +DuckDB):\n%s", name, diff)
			}
		}
	}
}

// setInfiniteSQL sets a column to infinity or -infinity in a quarter of the rows, which one byte of the UUID key selects.
func setInfiniteSQL(table, column, key string, keyByte int) string {
	choice := fmt.Sprintf(`get_byte(uuid_send(%s), %d) %% 8`, key, keyByte)
	return `UPDATE ` + table + ` SET ` + column + ` = CASE ` + choice + ` WHEN 0 THEN 'infinity' ELSE '-infinity' END::timestamptz WHERE ` + choice + ` < 2`
}
