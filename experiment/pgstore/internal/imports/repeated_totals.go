package imports

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

const (
	correctedTotalWarning = "the row was skipped, because it repeats a total that the application has corrected; " +
		"to restore that total, send it through the API"
	versionPropertiesWarning = "the file's properties do not fully apply to %s, whose versions come from a trigger, a query or a file with times of change " +
		"and lack %s; stopped runs and changed orders get these properties only if the versions have them"
)

// sentOrder is a plain total of a batch, with the events that a server has sent for the order at about the same time.
type sentOrder struct {
	row      eventRow
	totals   []twin // from the API, in the order of their timestamps
	versions []twin
}

func newSentOrder(r eventRow, twins storedTwins) sentOrder {
	o := sentOrder{row: r}
	for _, t := range twins.listOrderEvents(r) {
		if t.isVersion {
			o.versions = append(o.versions, t)
		} else if t.fields.itemsTotal >= 0 && !t.isFromBrowser {
			o.totals = append(o.totals, t)
		}
	}
	slices.SortFunc(o.totals, func(a, b twin) int { return a.at.Compare(b.at) })
	return o
}

// isRepeated reports whether the application has sent the row's amounts.
func (o sentOrder) isRepeated() bool {
	return slices.ContainsFunc(o.totals, func(t twin) bool { return t.fields == fieldsOf(o.row.event) })
}

// isCurrent reports whether the row has the amounts of the application's effective total. The order must have a total.
func (o sentOrder) isCurrent() bool {
	totals := make([]experiment.OrderTotal, len(o.totals))
	for i, t := range o.totals {
		totals[i] = experiment.OrderTotal{ItemsTotal: t.fields.itemsTotal, Discounts: t.fields.discounts, OccurredAt: t.at, ReceivedAt: t.receivedAt, CreatedAt: t.createdAt}
	}
	return o.totals[slices.Index(totals, experiment.Standing(totals))].fields == fieldsOf(o.row.event)
}

// reconcileTotals compares the batch's totals with the purchases that xpd has from other sources, and returns notes on the result.
//
//   - A twin without an order ID gets the row's ID, so that the order counts once.
//   - The application's first total gets the row's new properties, because a report with an earlier cutoff does not read the row.
//   - A row is removed from the batch if it would undo a correction, or would turn a free order into a cancelled order.
func reconcileTotals(ctx context.Context, tx pgx.Tx, b *eventBatch) (notes []string, err error) {
	found, twins, err := b.findRepetitions(ctx, tx, tables.IsOrderTotal)
	if err == nil {
		notes, err = completeTwins(ctx, tx, found)
	}
	if err != nil {
		return nil, fmt.Errorf("compare orders with the stored purchases: %w", err)
	}
	var repeated, corrections, ofVersions []eventRow
	for _, r := range found {
		if r.match == sameEvent && !b.file.isVersion(r.event) {
			repeated = append(repeated, r.asTwin(r.twin))
		}
	}
	var undone []string
	isSkipped := map[experiment.EventID]bool{}
	for _, r := range b.rows {
		if len(twins.byOrder) == 0 || !tables.IsOrderTotal(r.event) || b.file.isVersion(r.event) {
			continue
		}
		switch o := newSentOrder(r, twins); {
		case o.isRepeated():
			repeated, isSkipped[r.id] = append(repeated, r.asTwin(o.totals[0])), !o.isCurrent() || *r.event.ItemsTotal == 0
			if !o.isCurrent() && !twins.isCounted[r.id] {
				undone = append(undone, r.event.Order)
			}
		case len(o.totals) > 0:
			corrections = append(corrections, r.asTwin(o.totals[0]))
		case len(o.versions) > 0:
			ofVersions = append(ofVersions, r.asTwin(o.versions[0]))
		}
	}
	if len(isSkipped) > 0 {
		*b = b.withEvents(slices.DeleteFunc(slices.Clone(b.events), func(e experiment.Event) bool { return isSkipped[e.ID] }))
	}
	added, err := addOrderProperties(ctx, tx, repeated, corrections, ofVersions)
	return slices.Concat(notes, warnOfTwins(found), describeOrders(undone, correctedTotalWarning), added), err
}

// addOrderProperties is addProperties for three kinds of rows. A correction of the total also corrects the properties, so its other values
// need no note. A version gets no properties, because the next version would then seem to have removed them.
func addOrderProperties(ctx context.Context, tx pgx.Tx, repeated, corrections, ofVersions []eventRow) ([]string, error) {
	notes, err := addProperties(ctx, tx, repeated)
	if err != nil {
		return nil, err
	}
	corrected, err := compareProperties(ctx, tx, corrections)
	if err == nil {
		err = corrected.apply(ctx, tx)
	}
	if err != nil {
		return nil, err
	}
	versioned, err := compareProperties(ctx, tx, ofVersions)
	return slices.Concat(notes, corrected.added.describe(addedPropertiesNote), versioned.added.describe(versionPropertiesWarning)), err
}

// freeOrdersSQL returns the order IDs in $1 whose only total is 0, among the events of the units $2 and their merged IDs. Like ownTotalsSQL,
// it reads each unit once.
const freeOrdersSQL = `
WITH batch AS MATERIALIZED (
	SELECT order_id, coalesce(other.unit_key, own.unit_key) AS unit_key FROM unnest($1::text[], $2::uuid[]) own (order_id, unit_key)
	LEFT JOIN LATERAL (SELECT o.unit_key FROM alias m JOIN alias o USING (person) WHERE m.unit_key = own.unit_key OFFSET 0) other ON true
)
SELECT ARRAY(
	SELECT e.order_id FROM event e
	WHERE e.unit_key = ANY (ARRAY(SELECT unit_key FROM batch)) AND e.type = 'purchase' AND e.items_total >= 0 AND ((e.order_id, e.unit_key) IN (TABLE batch)) IS TRUE
	GROUP BY 1 HAVING count(*) = 1 AND max(e.items_total) = 0
	ORDER BY 1)`

// warnOfFreeOrders returns a warning on the stored batch's totals of 0 that cancel nothing. A table often gives its cancelled orders such a total.
func (b eventBatch) warnOfFreeOrders(ctx context.Context, tx pgx.Tx) ([]string, error) {
	var orders, free []string
	var units [][16]byte
	for _, r := range b.rows {
		if b.file.IDs != experiment.IDsFromSender && tables.IsOrderTotal(r.event) && *r.event.ItemsTotal == 0 {
			orders, units = append(orders, r.event.Order), append(units, r.unit)
		}
	}
	if len(orders) == 0 {
		return nil, nil
	}
	if err := tx.QueryRow(ctx, freeOrdersSQL, orders, units).Scan(&free); err != nil {
		return nil, fmt.Errorf("find the free orders: %w", err)
	}
	return describeOrders(free, "the only total is 0, so the order counts as a free order; if the order is cancelled, load it with --changed-at-column"), nil
}
