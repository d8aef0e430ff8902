package speed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// StatementSettings returns the PostgreSQL settings that Statements requires. They add overhead, so no other benchmark
// should use that cluster. Slow statements are counted from the log, because pg_stat_statements has no percentiles.
func StatementSettings() []string {
	return []string{
		"pg_stat_statements.track_planning=on", "log_min_duration_statement=3", "log_parameter_max_length=0", "log_line_prefix=%m [%p] <%Q> ",
	}
}

// Statement holds the statistics of one SQL statement on the request path. The times exclude the commit.
type Statement struct {
	Text   string  `json:"text"`
	Calls  int64   `json:"calls"`
	Plans  int64   `json:"plans"`
	Rows   float64 `json:"rows_per_call"`
	Mean   float64 `json:"mean_ms"` // includes planning
	Max    float64 `json:"max_ms"`
	Longer int     `json:"calls_above_3_ms"` // the number of calls that took longer than 3 ms
}

// statementsSQL selects only statements with more than $1 calls, to exclude xpd's background queries, which run a few
// times per second.
const statementsSQL = `
SELECT queryid, query, calls, plans, rows::float8 / calls, (total_exec_time + total_plan_time) / calls, max_exec_time
FROM pg_stat_statements WHERE userid = '` + agent.ServiceRole + `'::regrole AND calls > $1 ORDER BY total_exec_time + total_plan_time DESC`

// Statements sends all kinds of request and returns PostgreSQL's statement statistics.
func (b *Bench) Statements(ctx context.Context) ([]Statement, error) {
	b.logf("Collecting statement statistics …")
	const backgroundRate = 10 // upper bound on the calls per second of a background query
	mix := b.Mix
	if mix.Exposures+mix.Events == 0 {
		mix = Mix{New: 0.4, Exposures: 0.2, Events: 0.1}
	}
	primary, err := b.Cluster.Primary(ctx)
	if err != nil {
		return nil, err
	}
	if err := b.xpd.sendN(ctx, mix, 10*concurrency); err != nil {
		return nil, err
	}
	if _, err := b.admin.Exec(ctx, `SELECT pg_stat_statements_reset()`); err != nil {
		return nil, fmt.Errorf("reset pg_stat_statements: %w", err)
	}
	log := filepath.Join(b.Cluster.Dir(), string(primary), "pg", "log", "postgres.log")
	before, err := os.ReadFile(log)
	if err != nil {
		return nil, err
	}
	if _, err := b.xpd.runOpenLoop(ctx, load{mix: mix, rate: b.Rate, time: b.Each}); err != nil {
		return nil, err
	}
	after, err := os.ReadFile(log)
	if err != nil {
		return nil, err
	}
	slow := strings.TrimPrefix(string(after), string(before))
	rows, err := b.admin.Query(ctx, statementsSQL, int64(backgroundRate*b.Each.Seconds()))
	if err != nil {
		return nil, fmt.Errorf("read pg_stat_statements: %w", err)
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (s Statement, err error) {
		var id int64
		err = row.Scan(&id, &s.Text, &s.Calls, &s.Plans, &s.Rows, &s.Mean, &s.Max)
		s.Text, s.Longer = strings.Join(strings.Fields(s.Text), " "), strings.Count(slow, fmt.Sprintf("<%d> LOG:  duration: ", id))
		return s, err
	})
}

// Bytes is the average storage size of a row in one table.
type Bytes struct {
	Table   string  `json:"table"`
	Rows    int64   `json:"rows"`
	Heap    float64 `json:"table_bytes"`
	Indexes float64 `json:"index_bytes"`
}

// Bytes measures the size of rows. It fills the tables through the API, so that the indexes are as fragmented as in
// production.
func (b *Bench) Bytes(ctx context.Context) ([]Bytes, error) {
	b.logf("Measuring row sizes …")
	requests := int(2000 * b.Each.Seconds())
	for _, m := range []Mix{{New: 1}, {Exposures: 1}, {Events: 1}} {
		if err := b.xpd.sendN(ctx, m, requests); err != nil {
			return nil, err
		}
	}
	tables := []Bytes{{Table: "unit"}, {Table: "assignment"}, {Table: "exposure"}, {Table: "event"}}
	for i := range tables {
		t := &tables[i]
		sql := `SELECT count(*), pg_table_size($1::text)::float8 / count(*), pg_indexes_size($1::text)::float8 / count(*) FROM ` + t.Table
		if err := b.admin.QueryRow(ctx, sql, t.Table).Scan(&t.Rows, &t.Heap, &t.Indexes); err != nil {
			return nil, fmt.Errorf("measure the size of table %s: %w", t.Table, err)
		}
	}
	return tables, nil
}
