// Package tables contains the statements, locks and row encodings that pgstore shares with its packages
// imports and leases. All writers must lock and sort in the same way, or their transactions can deadlock.
package tables

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Querier is a connection or a transaction.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// HasCode reports whether err is a PostgreSQL error with one of the SQLSTATE codes.
func HasCode(err error, codes ...string) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, pgErr.Code)
}

// ByKeySQL starts a transaction whose statements look up rows by key. It disables sequential scans,
// because a prepared plan that was made for a small table stays in use while the table grows. It also
// disables JIT compilation, which a wrong estimate can trigger and which costs 100 ms per execution.
const ByKeySQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`

// GenericPlanSQL is ByKeySQL for statements that have only one good plan. By default, PostgreSQL plans a
// statement with array arguments again for each execution, which takes longer than running the statement.
const GenericPlanSQL = ByKeySQL + `, set_config('plan_cache_mode', 'force_generic_plan', true)`

// AwaitStandbysSQL makes the commit wait until the synchronous standbys have everything that the transaction
// has read. A visible row can be missing on the standbys if another session's wait for replication was
// canceled, and a failover would lose that row. Run this statement before you acknowledge rows that the
// transaction found but did not write. The statement writes WAL, because a transaction ID alone does not
// make a commit wait.
const AwaitStandbysSQL = `SELECT pg_logical_emit_message(true, 'xpd', '')`

// AwaitStandbysIfUnwrittenSQL is AwaitStandbysSQL for the end of a transaction that may have written rows.
// If the transaction has written, its commit waits anyway.
const AwaitStandbysIfUnwrittenSQL = AwaitStandbysSQL + ` WHERE pg_current_xact_id_if_assigned() IS NULL`

// AttributeNamesSQL returns the names of the attributes that feeds (scheduled imports) have loaded.
const AttributeNamesSQL = `SELECT ARRAY(SELECT name FROM attribute_name)`
