// Package logical keeps one server up with another that began with the same data, by logical
// replication, so that it can take over with all that was written: whatever their versions.
//
// PostgreSQL streams the rows of tables that have a key, as long as their columns stay as they are.
// A table that lacks a key would refuse updates if it were published, and one that changes would
// hold the stream up for good. So these are not published, or leave the publication in the
// transaction that changes them, and are copied whole once writes have stopped ([Stream.Settle]).
// Sequences and changes of the schema are carried over then, too. What cannot be carried is
// noticed: a [GapError]. People's triggers and rules do not fire on To until [Stream.Unsubscribe].
//
// All that a stream knows is in the two servers, so that every step may be repeated, by anybody.
package logical

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// SlotPrefix begins the names of all that a stream makes: slots, schemas, publications and subscriptions.
const SlotPrefix = "xpd_upgrade_"

// Server opens a superuser's session in one of its databases.
type Server func(ctx context.Context, database string) (*pgx.Conn, error)

// Stream is the way of all databases of one server to another.
type Stream struct {
	Name     string // lower-case letters
	From, To Server
	Source   func(database string) string // the conninfo by which To's PostgreSQL reaches From, as a superuser
	Failover bool                         // standbys of From keep the slots, which PostgreSQL can from 17 on
}

// ErrBroken says that changes have been missed, or will be. No step mends that.
var ErrBroken = errors.New("the stream of changes is broken")

// GapError lists what From has that To lacks and cannot be given.
type GapError struct{ Gaps []string }

func (e *GapError) Error() string {
	return "logical replication does not carry this over: " + strings.Join(e.Gaps, "; ")
}

// Settings returns the least that both servers need for a stream of so many databases.
func Settings(databases int) map[string]string {
	const others = 8 // PostgreSQL's default for its own workers, and xpd's least for its walsenders
	return map[string]string{
		"max_logical_replication_workers": strconv.Itoa(max(4, databases)),
		"max_worker_processes":            strconv.Itoa(max(others, databases+4)),
		"max_wal_senders":                 strconv.Itoa(databases + others),
		"max_replication_slots":           strconv.Itoa(databases + 2*others),
	}
}

// name is that of the stream's schema, publication and subscription in each database.
func (s Stream) name() string { return SlotPrefix + s.Name }

// sql puts the stream's name into statements, for each @@.
func (s Stream) sql(text string) string { return strings.ReplaceAll(text, "@@", s.name()) }

// slotSQL is the name of the current database's slot, on From.
const slotSQL = `('@@_' || (SELECT oid FROM pg_database WHERE datname = current_database()))`

// sessionSQL makes both servers write the same for the same, lets nothing wait for a standby, and
// keeps triggers and foreign keys out of what is copied.
const sessionSQL = `
SET search_path = pg_catalog; SET synchronous_commit = local; SET default_transaction_read_only = off; SET session_replication_role = replica;
SET datestyle = ISO; SET intervalstyle = postgres; SET extra_float_digits = 3; SET timezone = UTC; SET bytea_output = hex; SET row_security = off;
SET xmloption = content; SET statement_timeout = 0; SET check_function_bodies = off; SET jit = off`

// within runs do in a session of its own.
func (srv Server) within(ctx context.Context, database string, do func(*pgx.Conn) error) error {
	conn, err := srv(ctx, database)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = conn.Close(ctx) // the server drops it sooner or later
	}()
	if _, err := conn.Exec(ctx, sessionSQL); err != nil {
		return err
	}
	return do(conn)
}

// DatabasesSQL lists those that a stream is for. A session in a template would keep people from making databases.
const DatabasesSQL = `SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 ORDER BY 1`

func (srv Server) databases(ctx context.Context) (names []string, err error) {
	for _, database := range []string{"postgres", "template1"} { // people may have dropped either
		var listed error
		listed = srv.within(ctx, database, func(conn *pgx.Conn) error {
			names, listed = texts(ctx, conn, DatabasesSQL)
			return listed
		})
		if listed == nil {
			return names, nil
		}
		if err == nil {
			err = listed
		}
	}
	return nil, fmt.Errorf("list databases: %w", err)
}

// each runs do in one database after the other.
func (srv Server) each(ctx context.Context, do func(database string, conn *pgx.Conn) error) error {
	names, err := srv.databases(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := srv.within(ctx, name, func(conn *pgx.Conn) error { return do(name, conn) }); err != nil {
			return fmt.Errorf("database %s: %w", name, err)
		}
	}
	return nil
}

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

func texts(ctx context.Context, q querier, sql string, args ...any) ([]string, error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

func ask[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) (T, error) {
	var answer T
	err := conn.QueryRow(ctx, sql, args...).Scan(&answer)
	return answer, err
}
