package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// voidSQL marks an event as void by putting its type in parentheses, which no valid event type or metric can match. The
// event keeps its ID, so that sending the event again does not restore it.
const voidSQL = `UPDATE event SET type = '(' || type || ')' WHERE id = $1 AND type NOT LIKE '(%'`

// voidCopiesSQL voids the rows of files that repeat the voided event $1, which is the total of an order and comes from the API. The times
// may differ by $2.
const voidCopiesSQL = `
UPDATE event SET type = '(purchase)' WHERE id = ANY (ARRAY(
	SELECT e.id FROM (SELECT * FROM event WHERE id = $1 AND type = '(purchase)' AND items_total >= 0 AND ` + ordertable.NotFromFileSQL + `) voided
	CROSS JOIN LATERAL (
		SELECT e.id FROM event e
		WHERE e.order_id = voided.order_id AND ` + ordertable.IndexedSQL + ` AND NOT ` + ordertable.NotFromFileSQL + ` AND NOT ` + ordertable.FromTableSQL + `
			AND e.unit_key = ANY (` + mergedUnitsSQL + `) AND e.type = 'purchase' AND e.created_at IS NULL
			AND (e.items_total, coalesce(e.discounts, 0), e.currency) = (voided.items_total, coalesce(voided.discounts, 0), voided.currency)
			AND e.occurred_at BETWEEN voided.occurred_at - $2::interval AND voided.occurred_at + $2::interval
	) e
	WHERE coalesce(voided.sender, 1) = 1))`

// mergedUnitsSQL is an array with all IDs of the user of the event voided.
const mergedUnitsSQL = `ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = voided.unit_key) || voided.unit_key`

// voidCancellationsSQL voids the cancellations of the order of the voided event $1, if the order has no other total left. A single
// total of 0 would count as a free order.
const voidCancellationsSQL = `
WITH total AS MATERIALIZED (
	SELECT e.id, e.items_total FROM event voided
	JOIN event e ON e.order_id = voided.order_id AND e.type = 'purchase' AND e.items_total >= 0 AND e.unit_key = ANY (` + mergedUnitsSQL + `)
	WHERE voided.id = $1 AND voided.type = '(purchase)' AND voided.items_total > 0
)
UPDATE event SET type = '(purchase)' WHERE id = ANY (ARRAY(SELECT id FROM total)) AND NOT EXISTS (SELECT FROM total WHERE items_total > 0)`

// VoidEvent removes an event that was sent by mistake from all results. It is idempotent, and returns
// experiment.ErrNotFound for an unknown ID.
func (s *Store) VoidEvent(ctx context.Context, id experiment.EventID) error {
	err := pgtx.Write(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		var b pgx.Batch
		var isNew bool
		b.Queue(voidSQL, [16]byte(id)).Exec(func(tag pgconn.CommandTag) error {
			isNew = tag.RowsAffected() > 0
			return nil
		})
		b.Queue(voidCopiesSQL, [16]byte(id), experiment.ClockSkew)
		b.Queue(voidCancellationsSQL, [16]byte(id))
		if err := tx.SendBatch(ctx, &b).Close(); err != nil {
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
		if err = inputs.RecordEvents(ctx, tx); err == nil && isNew {
			err = inputs.RecordVoidedEvent(ctx, tx, id, experiment.ClockSkew)
		}
		if err != nil {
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
