package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// voidSQL marks an event as void by putting its type in parentheses, which no valid event type or metric can match. The
// event keeps its ID, so that sending the event again does not restore it.
const voidSQL = `UPDATE event SET type = '(' || type || ')' WHERE id = $1 AND type NOT LIKE '(%'`

// VoidEvent removes an event that was sent by mistake from all results. It is idempotent, and returns
// experiment.ErrNotFound for an unknown ID.
func (s *Store) VoidEvent(ctx context.Context, id experiment.EventID) error {
	err := pgtx.Write(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, voidSQL, [16]byte(id)); err != nil {
			return err
		}
		var one int
		err := tx.QueryRow(ctx, `SELECT 1 FROM event WHERE id = $1`, [16]byte(id)).Scan(&one)
		if errors.Is(err, pgx.ErrNoRows) {
			return experiment.ErrNotFound
		}
		if err != nil {
			return err
		}
		if err := inputs.RecordEvents(ctx, tx); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, tables.AwaitStandbysSQL) // Wait even if the event was already void.
		return err
	})
	if err != nil {
		return fmt.Errorf("void event %v: %w", id, err)
	}
	return nil
}
