package aggregates

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/outbox"
)

// withSessionLock runs fn while holding, at session level, the advisory lock that serializes all changes to the aggregates.
// A transaction in fn therefore takes its snapshot after the lock is acquired.
func withSessionLock(ctx context.Context, db Writer, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return db.Do(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		if _, err := c.Exec(ctx, `SELECT pg_advisory_lock(`+dblock.Aggregates+`)`); err != nil {
			return err
		}
		defer func() {
			_, unlockErr := c.Exec(ctx, `SELECT pg_advisory_unlock(`+dblock.Aggregates+`)`)
			err = errors.Join(err, unlockErr)
		}()
		return fn(ctx, c)
	})
}

// inLockedTxAtOffset is like inLockedTx, for work that changes aggregates. If export sinks exist, the transaction uses a
// single snapshot, so that aggregates that have caught up correspond to exactly one offset in the export stream. That offset
// is passed to fn in state.Offset, and the previously stored offset is deleted.
func (k Keeper) inLockedTxAtOffset(ctx context.Context, fn func(ctx context.Context, tx pgx.Tx, state txState) error) error {
	sinks, err := outbox.Any(ctx, k.DB)
	if err != nil {
		return err
	}
	if !sinks {
		return k.inLockedTx(ctx, fn)
	}
	return withSessionLock(ctx, k.DB, func(ctx context.Context, c *pgx.Conn) error {
		return outbox.At(ctx, c, pgx.ReadWrite, k.DB, func(tx pgx.Tx, offset *pipeline.Place) error {
			state, err := lockAndReadState(ctx, tx)
			if err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, `DELETE FROM kept_place`); err != nil {
				return err
			}
			state.Offset = offset
			return fn(ctx, tx, state)
		})
	})
}

// storeOffset records that the aggregates, which include all commits before the time through, match an export offset
// (a pipeline.Place). It does nothing if offset is nil.
func storeOffset(ctx context.Context, tx pgx.Tx, through time.Time, offset *pipeline.Place) error {
	if offset == nil {
		return nil
	}
	_, err := tx.Exec(ctx, `INSERT INTO kept_place (through, generation, position) VALUES ($1, $2, $3)`, through, offset.Generation, offset.Position)
	return err
}

// readOffset returns the export offset of the aggregates that include all commits before the time through. It returns nil if
// they are between two offsets, for example while they catch up with an import.
func readOffset(ctx context.Context, tx pgx.Tx, through time.Time) (*pipeline.Place, error) {
	var p pipeline.Place
	err := tx.QueryRow(ctx, `SELECT generation, position FROM kept_place WHERE through = $1`, through).Scan(&p.Generation, &p.Position)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil //nolint:nilnil // nil means that there is no offset
	}
	return &p, err
}
