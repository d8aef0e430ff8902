// Package pgtx runs transactions on the current primary. The database decides when to retry, so a
// transaction function must be idempotent: it can run again after a failover, even if its first commit succeeded.
package pgtx

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// Writer runs fn on the primary, and runs fn again if the outcome of an attempt is unknown.
type Writer interface {
	Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// Reader runs a read-only fn on the primary, and can run fn again.
type Reader interface {
	Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// DB is a Writer and a Reader.
type DB interface { //nolint:iface // several packages need both methods
	Writer
	Reader
}

// Func is the body of a transaction. It must use the context that it receives, because the database
// chooses a context for each attempt.
type Func = func(ctx context.Context, tx pgx.Tx) error

// Write runs fn in a transaction. It commits if fn returns nil, and otherwise rolls back. The commit
// waits for the synchronous standbys only if fn wrote something.
func Write(ctx context.Context, db Writer, fn Func) error {
	if j, ok := db.(Joined); ok {
		return pgx.BeginFunc(ctx, j.Tx, func(tx pgx.Tx) error { return fn(ctx, tx) })
	}
	return db.Do(ctx, inTransaction(pgx.TxOptions{}, fn))
}

// Read runs fn in a read-only transaction.
func Read(ctx context.Context, db Reader, fn Func) error {
	return read(ctx, db, pgx.TxOptions{AccessMode: pgx.ReadOnly}, fn)
}

// ReadSnapshot runs fn in a read-only transaction whose statements all see the same snapshot.
func ReadSnapshot(ctx context.Context, db Reader, fn Func) error {
	return read(ctx, db, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, fn)
}

func read(ctx context.Context, db Reader, options pgx.TxOptions, fn Func) error {
	if j, ok := db.(Joined); ok {
		return j.read(ctx, fn)
	}
	return db.Read(ctx, inTransaction(options, fn))
}

// ReadLong runs an expensive fn on a standby that has all earlier commits if db supports that, and otherwise on the primary.
// tables lists the tables that fn reads, separated by commas.
func ReadLong(ctx context.Context, db Reader, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if standbys, ok := db.(interface {
		ReadLong(ctx context.Context, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error
	}); ok {
		return standbys.ReadLong(ctx, tables, fn)
	}
	return db.Read(ctx, fn)
}

func inTransaction(options pgx.TxOptions, fn Func) func(context.Context, *pgx.Conn) error {
	return func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, c, options, func(tx pgx.Tx) error { return fn(ctx, tx) })
	}
}
