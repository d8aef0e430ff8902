package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

const (
	correctedTotalWarning = "the row was skipped, because it repeats a total that the application has corrected; " +
		"to restore that total, send it through the API"
	voidedOrderWarning       = "the row was skipped, because it repeats a purchase that was voided; to count the order again, send it through the API"
	erasedOrderWarning       = "the row was skipped, because xpd has the order under an erased buyer; to correct the order, load the row with --changed-at-column"
	erasedBuyerWarning       = "the row was skipped, because xpd may have the order under an erased buyer; remove that user from the source"
	keptDiscountsNote        = "the row has no discounts, so the order keeps its stored discounts; to remove the discounts, give the row discounts of 0"
	lostDiscountsWarning     = "the row has another total and no discounts, so the order loses the discounts of its earlier total; to keep them, load the discounts too"
	versionPropertiesWarning = "the file's properties do not fully apply to %s, whose versions come from a trigger, a query or a file with times of change " +
		"and lack %s; stopped runs and changed orders get these properties only if the versions have them"
)

// totalsPlan says what a batch does with its totals. The lists of rows have the keys of the events that are to get the rows' properties.
type totalsPlan struct {
	repeated, corrections, ofVersions []eventRow

	isSkipped map[experiment.EventID]bool
	edited    map[experiment.EventID]*experiment.Event
	placedAt  map[datedOrder]time.Time // the times of placing for the versions that have only a date

	undone, voided, discounted, undiscounted []string // order IDs
}

// datedOrder is an order with the time of placing that a row states, in Unix microseconds.
type datedOrder struct {
	tables.OrderKey

	at int64
}

func newDatedOrder(e *experiment.Event) datedOrder {
	return datedOrder{tables.OrderKey{Unit: e.Unit, Order: e.Order}, e.OccurredAt.UnixMicro()}
}

func (p *totalsPlan) add(o knownOrder, isVersion, isCounted bool) {
	r := o.row
	if o.isVoided() {
		p.isSkipped[r.id], p.voided = true, append(p.voided, r.event.Order)
		return
	}
	e := *r.event
	switch discounts, last := o.findDiscounts(); {
	case e.Discounts != nil, *e.ItemsTotal == 0:
	case discounts != 0:
		e.Discounts, p.edited[r.id], p.discounted = &discounts, &e, append(p.discounted, e.Order)
	case last != 0 && !isCounted:
		p.undiscounted = append(p.undiscounted, e.Order)
	}
	if isVersion {
		if !o.timeOfDay.IsZero() {
			p.placedAt[newDatedOrder(&e)] = o.timeOfDay
		}
		return
	}
	if !o.at.Equal(e.OccurredAt) {
		e.OccurredAt, p.edited[r.id] = o.at, &e
	}
	switch {
	case o.isRepeated():
		p.repeated, p.isSkipped[r.id] = append(p.repeated, r.asTwin(o.sent[0])), !o.isCurrent() || len(o.rows) == 0 && o.isOnlyRow
		if !o.isCurrent() && !isCounted {
			p.undone = append(p.undone, e.Order)
		}
	case len(o.sent) > 0:
		p.corrections = append(p.corrections, r.asTwin(o.sent[0]))
	case len(o.versions) > 0:
		p.ofVersions = append(p.ofVersions, r.asTwin(o.versions[0]))
	}
}

// applyTo returns the batch without the skipped rows, and with the edited rows.
func (p *totalsPlan) applyTo(b eventBatch) eventBatch {
	if len(p.isSkipped)+len(p.edited)+len(p.placedAt) == 0 {
		return b
	}
	events := slices.DeleteFunc(slices.Clone(b.events), func(e experiment.Event) bool { return p.isSkipped[e.ID] })
	for i := range events {
		if e := p.edited[events[i].ID]; e != nil && e.ChangedAt.Equal(events[i].ChangedAt) {
			events[i].OccurredAt, events[i].Discounts = e.OccurredAt, e.Discounts
		}
		e := &events[i]
		if at, has := p.placedAt[newDatedOrder(e)]; has && b.file.isVersion(e) {
			if !e.ChangedAt.Before(e.OccurredAt) && e.ChangedAt.Before(at) {
				e.ChangedAt = at
			}
			e.OccurredAt = at
		}
	}
	return b.withEvents(events)
}

// reconcileTotals compares the batch's totals with the purchases that xpd has from other sources, and returns notes on the result.
//
//   - A twin without an order ID gets the row's ID, so that the order counts once.
//   - The application's first total gets the row's new properties, because a report with an earlier cutoff does not read the row.
//   - A row keeps the order's time of placing, and the discounts of the total that the row repeats.
//   - A row is removed from the batch if it repeats a voided order. So is a plain row that repeats a total of the application, unless the
//     row undoes the correction of another file, and a plain row of an order that may have stayed with an erased buyer.
func reconcileTotals(ctx context.Context, tx pgx.Tx, b *eventBatch) (notes []string, err error) {
	plan := totalsPlan{isSkipped: map[experiment.EventID]bool{}, edited: map[experiment.EventID]*experiment.Event{}, placedAt: map[datedOrder]time.Time{}}
	found, twins, err := b.findRepetitions(ctx, tx, tables.IsOrderTotal)
	if err == nil {
		notes, err = completeTwins(ctx, tx, found)
	}
	if err != nil {
		return nil, fmt.Errorf("compare orders with the stored purchases: %w", err)
	}
	for _, r := range found {
		if r.match == sameEvent && !b.file.isVersion(r.event) {
			plan.repeated = append(plan.repeated, r.asTwin(r.twin))
		}
	}
	for _, o := range b.listKnownOrders(twins) {
		plan.add(o, b.file.isVersion(o.row.event), twins.isCounted[o.row.id])
	}
	erased, err := b.findErasedOrders(ctx, tx, plan.isSkipped)
	if err != nil {
		return nil, err
	}
	forgotten, erasureNotes, err := b.findErasedRows(ctx, tx, plan.isSkipped)
	if err != nil {
		return nil, err
	}
	*b, notes = plan.applyTo(*b), slices.Concat(notes, erasureNotes, describeOrders(forgotten, erasedBuyerWarning))
	added, err := addOrderProperties(ctx, tx, plan.repeated, plan.corrections, plan.ofVersions)
	return slices.Concat(notes, warnOfTwins(found), describeOrders(plan.undone, correctedTotalWarning), describeOrders(plan.voided, voidedOrderWarning),
		describeOrders(erased, erasedOrderWarning), describeOrders(plan.discounted, keptDiscountsNote), describeOrders(plan.undiscounted, lostDiscountsWarning), added), err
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
