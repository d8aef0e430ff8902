package pgtx

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

// Joined is a DB whose work is part of an open transaction. Write, Read and ReadSnapshot use savepoints of that transaction. A function
// that is passed to the methods Do and Read must not begin a transaction itself.
type Joined struct{ Tx pgx.Tx }

// Do implements Writer. It runs fn once, because only the whole transaction can be retried.
func (j Joined) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return fn(ctx, j.Tx.Conn())
}

// Read implements Reader.
func (j Joined) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return j.Do(ctx, fn)
}

// read runs fn in a savepoint that it rolls back, so that neither an error nor a local setting of fn outlasts fn.
func (j Joined) read(ctx context.Context, fn Func) error {
	savepoint, err := j.Tx.Begin(ctx)
	if err != nil {
		return err
	}
	return errors.Join(fn(ctx, savepoint), savepoint.Rollback(ctx))
}
