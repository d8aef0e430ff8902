package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// onePassSQL computes the sums of a run's six metrics. It ignores order corrections, aliases and checks, so it is a lower bound.
const onePassSQL = `
SELECT count(*), treatment, segment, count(*) FILTER (WHERE orders > 0), sum(sales), sum(sales * sales),
    sum(before), sum(before * before), sum(before * sales), sum(orders), sum(orders * orders), sum(orders * sales),
    count(*) FILTER (WHERE carts > 0), sum(views), sum(views * views), sum(ms), sum(ms * ms), sum(ms * views)
FROM (
    SELECT a.treatment, %s AS segment,
        count(*) FILTER (WHERE e.type = 'purchase' AND e.occurred_at >= x.exposed_at) AS orders,
        coalesce(sum(e.items_total) FILTER (WHERE e.occurred_at >= x.exposed_at), 0) AS sales,
        coalesce(sum(e.items_total) FILTER (WHERE e.occurred_at < x.exposed_at), 0) AS before,
        count(*) FILTER (WHERE e.type = 'add_to_cart' AND e.occurred_at >= x.exposed_at) AS carts,
        count(*) FILTER (WHERE e.type = 'page_view' AND e.occurred_at >= x.exposed_at) AS views,
        coalesce(sum(e.value) FILTER (WHERE e.occurred_at >= x.exposed_at), 0) AS ms
    FROM assignment a JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id LEFT JOIN event e ON e.unit_key = a.unit_key
    WHERE a.run_id = %.0f GROUP BY a.unit_key, a.treatment) unit
GROUP BY treatment, segment`

// timeBaseline runs onePassSQL, and returns the seconds and the exposed units.
func (b *reportBench) timeBaseline(s *engine.Session, key, by string) (seconds float64, exposed int64) {
	segment := "NULL"
	if by != "" {
		segment = "arg_min(e." + by + ", e.occurred_at)"
	}
	sql := fmt.Sprintf(onePassSQL, segment, b.queryNumber(`SELECT run_id FROM experiment WHERE key = $1`, key))
	began := time.Now()
	result, err := s.Query(b.t.Context(), sql)
	testkit.NoError(b.t, err)
	for _, row := range result.Rows {
		exposed += row[0].(int64)
	}
	return time.Since(began).Seconds(), exposed
}

// openBaseline starts an engine on plain tables with PostgreSQL's rows. It reuses the tables of an earlier run that had the same users.
func (b *reportBench) openBaseline() (s *engine.Session, stop func()) {
	ctx, dir := b.t.Context(), filepath.Join(b.dir, "baseline")
	marker := filepath.Join(dir, fmt.Sprintf("users-%.0f", b.queryNumber(`SELECT count(*) FROM unit`)))
	isNew := resetUnlessMarked(b.t, marker)
	process, err := engine.Start(ctx, b.program, engine.Config{File: filepath.Join(dir, "baseline.duckdb"), MemoryBytes: b.engineMemory, SpillBytes: engineDisk})
	testkit.NoError(b.t, err)
	b.t.Cleanup(process.Stop)
	s, err = process.Connect(ctx)
	testkit.NoError(b.t, err)
	b.t.Cleanup(s.Close)
	if isNew {
		testkit.NoError(b.t, s.Exec(ctx, `BEGIN;
CREATE TABLE assignment (unit_key UUID, run_id INTEGER, treatment SMALLINT);
CREATE TABLE exposure (unit_key UUID, run_id INTEGER, exposed_at BIGINT);
CREATE TABLE event (unit_key UUID, occurred_at BIGINT, type TEXT, device TEXT, items_total BIGINT, value DOUBLE)`))
		b.loadBaseline(s, "assignment", "unit_key, run_id, treatment", engine.UUID, engine.Integer, engine.Integer)
		b.loadBaseline(s, "exposure", "unit_key, run_id, exposed_at", engine.UUID, engine.Integer, engine.Time)
		b.loadBaseline(s, "event", "unit_key, occurred_at, type, properties->>'device', items_total, value::bigint", // All values are whole.
			engine.UUID, engine.Time, engine.Text, engine.Text, engine.Integer, engine.Integer)
		testkit.NoError(b.t, s.Exec(ctx, `COMMIT; CHECKPOINT`))
		testkit.NoError(b.t, os.WriteFile(marker, nil, 0o600))
	}
	return s, process.Stop
}

func (b *reportBench) loadBaseline(s *engine.Session, table, columns string, types ...engine.Type) {
	ctx, batch := b.t.Context(), engine.Rows{Types: types}
	rows, err := b.pool.Query(ctx, `SELECT `+columns+` FROM `+table, pgx.QueryResultFormats{pgx.BinaryFormatCode})
	testkit.NoError(b.t, err)
	defer rows.Close()
	for rows.Next() {
		if batch.Append(rows.RawValues()...); batch.Count == 100_000 {
			testkit.NoError(b.t, s.Insert(ctx, table, batch))
			batch.Count, batch.Data = 0, batch.Data[:0]
		}
	}
	testkit.NoError(b.t, rows.Err())
	testkit.NoError(b.t, s.Insert(ctx, table, batch))
}
