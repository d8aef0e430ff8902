package pgexplain

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/tuning/queries"
)

// genericPlan is a statement's plan for arbitrary parameter values.
type genericPlan struct {
	queries.Plan

	types []string // the parameter types
}

// explainGeneric returns the generic plan of a statement without executing it. PostgreSQL 15 can explain a generic plan
// only for a prepared statement. Everything runs in a read-only transaction. If types is empty, PostgreSQL infers the
// parameter types.
func explainGeneric(ctx context.Context, conn *pgx.Conn, statement string, types []string) (p genericPlan, err error) {
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{AccessMode: pgx.ReadOnly})
	if err != nil {
		return p, err
	}
	defer func() {
		err = errors.Join(err, tx.Rollback(context.WithoutCancel(ctx)))
		if conn.PgConn().IsClosed() {
			return
		}
		_, cleanupErr := execSingle(context.WithoutCancel(ctx), conn, "DEALLOCATE ALL")
		err = errors.Join(err, cleanupErr)
	}()
	if _, err := execSingle(ctx, conn, "SET LOCAL plan_cache_mode = force_generic_plan"); err != nil {
		return p, err
	}
	declared := ""
	if len(types) > 0 {
		declared = " (" + strings.Join(types, ", ") + ")"
	}
	if _, err := execSingle(ctx, conn, "PREPARE xpd_tune"+declared+" AS "+statement); err != nil {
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
	output, err := execSingle(ctx, conn, "EXPLAIN (FORMAT JSON, VERBOSE) EXECUTE xpd_tune"+arguments)
	if err != nil {
		return p, err
	}
	p.Plan, err = queries.ParsePlan(output)
	return p, err
}

// execSingle runs sql and returns the first value of the result. It uses the extended protocol, which rejects a text
// with several statements.
func execSingle(ctx context.Context, conn *pgx.Conn, sql string) ([]byte, error) {
	result := conn.PgConn().ExecParams(ctx, sql, nil, nil, nil, nil).Read()
	if result.Err != nil || len(result.Rows) == 0 {
		return nil, result.Err
	}
	return result.Rows[0][0], nil
}
