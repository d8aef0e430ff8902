package pgstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// byKeySQL comes first in every transaction of the hot path, whose statements look
// rows up by key. A prepared plan may be made while its table is small or has no
// statistics, where scanning all of it looks cheapest, and is kept while the table
// grows. Compiling a plan, which a wrong estimate also leads to, costs 100 ms for
// every execution.
const byKeySQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`

// plannedOnceSQL is byKeySQL for statements that have only one good plan. Left to itself PostgreSQL
// plans those with arrays anew for each execution, which takes longer than to run them.
const plannedOnceSQL = byKeySQL + `, set_config('plan_cache_mode', 'force_generic_plan', true)`

// Prepare prepares the statements of the hot path on c, which may be connected to
// a standby: they run as soon as it is promoted. Each is known by its own text,
// so that a connection without them still works and prepares on first use. A
// database that Migrate has not reached yet is no error.
func Prepare(ctx context.Context, c *pgx.Conn) error {
	var prepared []*pgconn.StatementDescription
	for _, sql := range slices.Concat(readingSQL(), writingSQL(), []string{assignmentsOfSQL, eventsOfSQL, exclusionOfSQL, personOfSQL, attributesOfSQL}) {
		s, err := c.Prepare(ctx, sql, sql)
		if hasCode(err, pgerrcode.UndefinedTable, pgerrcode.UndefinedFunction, pgerrcode.UndefinedColumn) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("prepare %.40q: %w", sql, err)
		}
		prepared = append(prepared, s)
	}
	if c.PgConn().ParameterStatus("in_hot_standby") == "on" {
		return warmPlans(ctx, c, prepared)
	}
	return nil
}

// warmPlans plans what was prepared, in one round trip and without running it. The first
// use of a statement in a session is slow, as it reads the catalogs. The sessions on a
// standby have time for that; after its promotion, everybody would wait for all of them.
func warmPlans(ctx context.Context, c *pgx.Conn, prepared []*pgconn.StatementDescription) error {
	script := []string{plannedOnceSQL, "SELECT check_definitions(version) FROM definitions"}
	for _, s := range prepared {
		sql := "EXPLAIN EXECUTE " + s.Name
		if n := len(s.ParamOIDs); n > 0 {
			sql += "(NULL" + strings.Repeat(", NULL", n-1) + ")"
		}
		script = append(script, sql)
	}
	if _, err := c.PgConn().Exec(ctx, strings.Join(script, "; ")).ReadAll(); err != nil {
		return fmt.Errorf("plan what was prepared: %w", err)
	}
	return nil
}
