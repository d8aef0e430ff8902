package pgexplain

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/tuning/queries"
)

// planned is a statement with its plan for any values of its parameters.
type planned struct {
	queries.Plan

	types []string // of the parameters
}

// prepare has a statement planned and does not run it. PostgreSQL 15 tells a plan without
// values only of a prepared statement. All is in a transaction that cannot write.
func prepare(ctx context.Context, conn *pgx.Conn, statement string, types []string) (p planned, err error) {
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{AccessMode: pgx.ReadOnly})
	if err != nil {
		return p, err
	}
	defer func() {
		err = errors.Join(err, tx.Rollback(context.WithoutCancel(ctx)))
		if conn.PgConn().IsClosed() {
			return
		}
		_, left := one(context.WithoutCancel(ctx), conn, "DEALLOCATE ALL")
		err = errors.Join(err, left)
	}()
	if _, err := one(ctx, conn, "SET LOCAL plan_cache_mode = force_generic_plan"); err != nil {
		return p, err
	}
	declared := ""
	if len(types) > 0 {
		declared = " (" + strings.Join(types, ", ") + ")"
	}
	if _, err := one(ctx, conn, "PREPARE xpd_tune"+declared+" AS "+statement); err != nil {
		return p, err
	}
	const typesSQL = "SELECT parameter_types::text[] FROM pg_catalog.pg_prepared_statements WHERE name = 'xpd_tune'"
	if err := conn.QueryRow(ctx, typesSQL, pgx.QueryExecModeExec).Scan(&p.types); err != nil {
		return p, err
	}
	arguments := ""
	if n := len(p.types); n > 0 {
		arguments = "(" + strings.Repeat("NULL, ", n-1) + "NULL)"
	}
	answer, err := one(ctx, conn, "EXPLAIN (FORMAT JSON, VERBOSE) EXECUTE xpd_tune"+arguments)
	if err != nil {
		return p, err
	}
	p.Plan, err = queries.ParsePlan(answer)
	return p, err
}

// one runs a single statement, whatever its text holds, and returns the first value.
func one(ctx context.Context, conn *pgx.Conn, sql string) ([]byte, error) {
	answer := conn.PgConn().ExecParams(ctx, sql, nil, nil, nil, nil).Read()
	if answer.Err != nil || len(answer.Rows) == 0 {
		return nil, answer.Err
	}
	return answer.Rows[0][0], nil
}
