// Package logical uses logical replication to keep a target server (To) in sync with a source server (From), so that
// the target can take over without losing writes. Both servers start from the same data, and their major versions may
// differ.
//
// PostgreSQL streams the rows of tables that have a key, as long as their columns do not change. A published table
// without a key would reject updates, and a table whose columns change would block the stream permanently. Tables
// without a key are therefore not published, and an altered table leaves the publication in the transaction that alters
// it. [Stream.Finalize] copies these tables in full after writes have stopped, and also transfers sequences and schema
// changes. Differences that cannot be transferred are reported as a [GapError]. User-defined triggers and rules do not
// fire on To until [Stream.Unsubscribe].
//
// A database has the same OID on both servers, as it does after pg_upgrade. When a database is renamed or dropped on
// From, the same happens on To. These commands succeed only while [Stream.YieldDatabases] runs.
//
// All state of a stream is stored in the two servers, so any process can repeat any step.
package logical

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// SlotPrefix is the name prefix of the slots, schemas, publications and subscriptions that a stream creates.
const SlotPrefix = "xpd_upgrade_"

// Server opens a superuser session in the given database of one PostgreSQL server.
type Server func(ctx context.Context, database string) (*pgx.Conn, error)

// Stream replicates all databases from the server From to the server To.
type Stream struct {
	Name     string // lower-case letters
	From, To Server
	Source   func(database string) string // returns the conninfo with which To connects to From as a superuser
	Failover bool                         // create failover slots, which From's standbys synchronize (PostgreSQL 17 and later)
}

// ErrBroken means that the stream has lost changes or will lose changes. The stream cannot be repaired.
var ErrBroken = errors.New("logical replication is broken")

// GapError lists the gaps: differences between From and To that cannot be replicated.
type GapError struct{ Gaps []string }

func (e *GapError) Error() string {
	return "logical replication cannot transfer these changes: " + strings.Join(e.Gaps, "; ")
}

// Settings returns the minimum settings that both servers need to replicate the given number of databases.
func Settings(databases int) map[string]string {
	const reserved = 8 // PostgreSQL's default number of workers, and xpd's minimum number of walsenders
	return map[string]string{
		"max_logical_replication_workers": strconv.Itoa(max(4, databases)),
		"max_worker_processes":            strconv.Itoa(max(reserved, databases+4)),
		"max_wal_senders":                 strconv.Itoa(databases + reserved),
		"max_replication_slots":           strconv.Itoa(databases + 2*reserved),
	}
}

// name returns the name of the stream's schema, publication and subscription in each database.
func (s Stream) name() string { return SlotPrefix + s.Name }

// sql replaces each @@ in text with the stream's name.
func (s Stream) sql(text string) string { return strings.ReplaceAll(text, "@@", s.name()) }

// slotSQL evaluates to the name of the current database's replication slot on From.
const slotSQL = `('@@_' || (SELECT oid FROM pg_database WHERE datname = current_database()))`

// sessionSQL makes both servers format values identically, keeps commits from waiting for a standby, and disables
// triggers and foreign keys for copied rows.
const sessionSQL = `
SET search_path = pg_catalog; SET synchronous_commit = local; SET default_transaction_read_only = off; SET session_replication_role = replica;
SET datestyle = ISO; SET intervalstyle = postgres; SET extra_float_digits = 3; SET timezone = UTC; SET bytea_output = hex; SET row_security = off;
SET xmloption = content; SET statement_timeout = 0; SET check_function_bodies = off; SET jit = off`

// withConn runs do in a new session in the given database.
func (srv Server) withConn(ctx context.Context, database string, do func(*pgx.Conn) error) error {
	conn, err := srv(ctx, database)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = conn.Close(ctx) // If Close fails, the server ends the session eventually.
	}()
	if _, err := conn.Exec(ctx, sessionSQL); err != nil {
		return err
	}
	return do(conn)
}

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

func queryStrings(ctx context.Context, q querier, sql string, args ...any) ([]string, error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

func queryValue[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) (T, error) {
	var value T
	err := conn.QueryRow(ctx, sql, args...).Scan(&value)
	return value, err
}

func collectRows[T any](ctx context.Context, q querier, sql string) ([]T, error) {
	rows, err := q.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[T])
}
