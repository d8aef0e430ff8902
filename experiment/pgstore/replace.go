package pgstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// senderOf takes an event that came by no route for a server's.
func senderOf(e *experiment.Event) experiment.Sender {
	return cmp.Or(e.Sender, experiment.SenderServer)
}

// Events of unknown senders, and voided ones, stay.
const replaceSQL = `
UPDATE event old
SET (unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, properties, sender) =
	(e.unit_key, e.type, e.occurred_at, e.received_at, e.value, e.items_total, e.discounts, e.currency, e.order_id, e.properties::jsonb, e.sender)
FROM ` + unnestEventsSQL + `
WHERE old.id = e.id AND old.sender > e.sender AND old.type NOT LIKE '(%'`

const replaceEventsSQL = replaceSQL + ` RETURNING old.id`

// A copy of a page's event, as an export has it, is no more to be trusted than the page.
const replaceImportedSQL = replaceSQL + ` AND (old.type <> e.type OR abs(extract(epoch FROM old.occurred_at - e.occurred_at)) >= 1)`

// replaceImported is replaceEventsSQL for an import, and returns how many it replaced. It
// looks first, since a file that is imported again seldom has any.
func replaceImported(ctx context.Context, tx pgx.Tx, rows []eventRow, now time.Time) (int64, error) {
	ofPages, err := found(ctx, tx, `SELECT id FROM event WHERE id = ANY ($1::uuid[]) AND sender > $2`, idsOfEvents(rows), int16(experiment.SenderServer))
	if err != nil || len(ofPages) == 0 {
		return 0, err
	}
	r := recording{receivedAt: now}
	for _, row := range rows {
		if ofPages[row.id] {
			r.events = append(r.events, *row.event)
		}
	}
	columns, _ := newEventColumns([]recording{r})
	tag, err := tx.Exec(ctx, replaceImportedSQL, columns.args()...)
	if err != nil {
		return 0, fmt.Errorf("replace events of pages: %w", err)
	}
	return tag.RowsAffected(), nil
}
