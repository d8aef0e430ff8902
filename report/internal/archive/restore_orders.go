package archive

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/report/months"
)

// listOrders returns the orders of the rows, except for anonymous orders.
func listOrders(rows []months.Row) (orders []pgstore.OrderKey) {
	for _, r := range rows {
		if unitType, id := r.Unit(); r.OrderID() != "" && unitType != "" {
			orders = append(orders, pgstore.OrderKey{Unit: experiment.Unit{Type: unitType, ID: id}, Order: r.OrderID()})
		}
	}
	return orders
}

// replacePlaceholders gives the later events of anonymous orders to the orders' own unit keys. ordertable.PlaceholderKey describes these events.
func replacePlaceholders(ctx context.Context, tx pgx.Tx, rows []months.Row) error {
	var orders []string
	for _, r := range rows {
		if unitType, _ := r.Unit(); unitType == "" && uuid.Validate(r.OrderID()) == nil {
			orders = append(orders, r.OrderID())
		}
	}
	_, err := tx.Exec(ctx, `
UPDATE event SET unit_key = own.unit_key
FROM unnest($1::text[]) anonymous (order_id)
CROSS JOIN LATERAL (
	SELECT e.unit_key FROM event e WHERE e.order_id = anonymous.order_id AND `+ordertable.IndexedSQL+` AND e.unit_key <> anonymous.order_id::uuid LIMIT 1
) own
WHERE event.unit_key = anonymous.order_id::uuid`, orders)
	return err
}

// anchorVersion is an event that has an order's anchor ID, which ordertable.AnchorID describes.
type anchorVersion struct {
	id         uuid.UUID
	receivedAt time.Time
}

// deriveOwnID returns the ID of a version that cannot keep the anchor ID.
func (v anchorVersion) deriveOwnID() uuid.UUID {
	return ordertable.LaterAnchorID(v.id, v.receivedAt)
}

// renameLaterAnchorsSQL gives the later versions $1 the IDs $2. The first versions arrived at the times $3. If a later version has the first
// version's values, package gaps may have taken it for a repeated import, and given it the first version's stamp. The statement removes that stamp.
const renameLaterAnchorsSQL = `
UPDATE event SET id = later.new_id, created_at = CASE WHEN created_at > later.first_at THEN created_at END
FROM unnest($1::uuid[], $2::uuid[], $3::timestamptz[]) later (old_id, new_id, first_at) WHERE id = later.old_id`

// separateAnchors returns the rows with distinct IDs for distinct versions of orders. If an order changed while its first version was
// archived, release 0.5 gave the new version the same ID. The earliest version keeps that ID, in the database and in the result.
func separateAnchors(ctx context.Context, tx pgx.Tx, rows []months.Row) ([]months.Row, error) {
	archived, ids := map[int]anchorVersion{}, [][16]byte{}
	for i, r := range rows {
		unitType, _ := r.Unit()
		if r.OrderID() == "" {
			continue
		}
		id := uuid.UUID(ordertable.AnchorID(unitType, r.OrderID(), r.OccurredAt()))
		if at, err := time.Parse(time.RFC3339Nano, r.ReceivedAt()); err == nil && id.String() == r.ID() {
			archived[i], ids = anchorVersion{id, at}, append(ids, id)
		}
	}
	if len(ids) == 0 {
		return rows, nil
	}
	stored, earliest := map[uuid.UUID]anchorVersion{}, map[uuid.UUID]time.Time{}
	var found anchorVersion
	result, _ := tx.Query(ctx, `SELECT id, received_at FROM event WHERE id = ANY ($1::uuid[])`, ids) //nolint:rowserrcheck // ForEachRow returns the errors.
	if _, err := pgx.ForEachRow(result, []any{(*[16]byte)(&found.id), &found.receivedAt}, func() error {
		stored[found.id], earliest[found.id] = found, found.receivedAt
		return nil
	}); err != nil {
		return nil, err
	}
	for _, v := range archived {
		if at, ok := earliest[v.id]; !ok || v.receivedAt.Before(at) {
			earliest[v.id] = v.receivedAt
		}
	}
	rows = slices.Clone(rows)
	for i, v := range archived {
		if v.receivedAt.After(earliest[v.id]) {
			rows[i] = rows[i].WithID(v.deriveOwnID().String())
		}
	}
	var oldIDs, newIDs [][16]byte
	var firstAt []time.Time
	for _, v := range stored {
		if v.receivedAt.After(earliest[v.id]) {
			oldIDs, newIDs, firstAt = append(oldIDs, v.id), append(newIDs, v.deriveOwnID()), append(firstAt, earliest[v.id])
		}
	}
	_, err := tx.Exec(ctx, renameLaterAnchorsSQL, oldIDs, newIDs, firstAt)
	return rows, err
}
