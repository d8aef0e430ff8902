package pgstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// Prepare prepares the statements of the hot path on c. c may be connected to a standby, so that the statements are
// ready when the standby is promoted. Each statement is named by its own text, so an unprepared connection still works and
// prepares on first use. A database that migrations.Apply has not migrated yet is not an error.
func Prepare(ctx context.Context, c *pgx.Conn) error {
	var prepared []*pgconn.StatementDescription
	for _, sql := range slices.Concat(readingSQL(), writingSQL(), []string{assignmentsOfSQL, eventsOfSQL(), exclusionOfSQL, mergedIDsSQL, attributesOfSQL}) {
		s, err := c.Prepare(ctx, sql, sql)
		if tables.HasCode(err, pgerrcode.UndefinedTable, pgerrcode.UndefinedFunction, pgerrcode.UndefinedColumn) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("prepare the statement %.40q: %w", sql, err)
		}
		prepared = append(prepared, s)
	}
	if c.PgConn().ParameterStatus("in_hot_standby") == "on" {
		return warmPlans(ctx, c, prepared)
	}
	return nil
}

// warmPlans plans the prepared statements in one round trip, without running them. The first use of a statement in a
// session is slow, because it reads the catalogs. A standby has time for that work, whereas after a promotion all
// requests would wait for it.
func warmPlans(ctx context.Context, c *pgx.Conn, prepared []*pgconn.StatementDescription) error {
	script := []string{tables.GenericPlanSQL, "SELECT check_definitions(version) FROM definitions"}
	for _, s := range prepared {
		sql := "EXPLAIN EXECUTE " + s.Name
		if n := len(s.ParamOIDs); n > 0 {
			sql += "(NULL" + strings.Repeat(", NULL", n-1) + ")"
		}
		script = append(script, sql)
	}
	if _, err := c.PgConn().Exec(ctx, strings.Join(script, "; ")).ReadAll(); err != nil {
		return fmt.Errorf("plan the prepared statements: %w", err)
	}
	return nil
}
