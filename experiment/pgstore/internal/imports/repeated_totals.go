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
	erasedOrderWarning       = "the row was skipped, because xpd has the order under an erased buyer; to correct the order, load the row with --changed-at-column"
	keptDiscountsNote        = "the row has no discounts, so the order keeps those of its purchase event; to remove the discounts, give the row discounts of 0"
	lostDiscountsWarning     = "the row has another total and no discounts, so the order loses the discounts of its purchase event; to keep them, load the discounts too"
	versionPropertiesWarning = "the file's properties do not fully apply to %s, whose versions come from a trigger, a query or a file with times of change " +
		"and lack %s; stopped runs and changed orders get these properties only if the versions have them"
)

// sentOrder is a total of a batch, with the events that a server has sent for the order at about the same time.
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

// findRepeated returns the application's last total that the row repeats.
func (o sentOrder) findRepeated() (repeated twin, found bool) {
	for _, t := range o.totals {
		if t.fields.matchAmountsOf(o.row.event) {
			repeated, found = t, true
		}
	}
	return repeated, found
}

// isCurrent reports whether the row repeats the application's effective total. The order must have a total.
func (o sentOrder) isCurrent() bool {
	totals := make([]experiment.OrderTotal, len(o.totals))
	for i, t := range o.totals {
		totals[i] = experiment.OrderTotal{ItemsTotal: t.fields.itemsTotal, Discounts: t.fields.discounts, OccurredAt: t.at, ReceivedAt: t.receivedAt, CreatedAt: t.createdAt}
	}
	return o.totals[slices.Index(totals, experiment.Standing(totals))].fields.matchAmountsOf(o.row.event)
}

// hasOnlyDate reports whether all events of the order are so much later than the row that the row would change the time of placing.
func (o sentOrder) hasOnlyDate() bool {
	events := slices.Concat(o.totals, o.versions)
	return len(events) > 0 && !slices.ContainsFunc(events, func(t twin) bool { return t.at.Sub(o.row.event.OccurredAt) <= experiment.ClockSkew })
}

// totalsPlan says what a batch does with its totals. The lists of rows have the keys of the events that are to get the rows' properties.
type totalsPlan struct {
	repeated, corrections, ofVersions []eventRow

	isSkipped map[experiment.EventID]bool
	discounts map[experiment.EventID]int64 // for the rows that state none

	undone, discounted, undiscounted []string // order IDs
}

func (p *totalsPlan) add(o sentOrder, isVersion, isCounted bool) {
	r := o.row
	sent, isRepeated := o.findRepeated()
	if isRepeated && r.event.Discounts == nil && sent.fields.discounts != 0 {
		if p.discounts[r.id] = sent.fields.discounts; isVersion {
			p.discounted = append(p.discounted, r.event.Order)
		}
	}
	switch {
	case isVersion:
		return
	case isRepeated:
		p.repeated, p.isSkipped[r.id] = append(p.repeated, r.asTwin(o.totals[0])), !o.isCurrent() || *r.event.ItemsTotal == 0
		if !o.isCurrent() && !isCounted {
			p.undone = append(p.undone, r.event.Order)
		}
	case len(o.totals) > 0:
		p.corrections = append(p.corrections, r.asTwin(o.totals[0]))
		if r.event.Discounts == nil && o.totals[len(o.totals)-1].fields.discounts != 0 && *r.event.ItemsTotal > 0 {
			p.undiscounted = append(p.undiscounted, r.event.Order)
		}
	case len(o.versions) > 0:
		p.ofVersions = append(p.ofVersions, r.asTwin(o.versions[0]))
	}
	if o.hasOnlyDate() {
		p.isSkipped[r.id] = true
	}
}

// applyTo returns the batch without the skipped rows, and with the discounts.
func (p *totalsPlan) applyTo(b eventBatch) eventBatch {
	if len(p.isSkipped)+len(p.discounts) == 0 {
		return b
	}
	events := slices.DeleteFunc(slices.Clone(b.events), func(e experiment.Event) bool { return p.isSkipped[e.ID] })
	for i := range events {
		if discounts, ok := p.discounts[events[i].ID]; ok {
			events[i].Discounts = &discounts
		}
	}
	return b.withEvents(events)
}

// reconcileTotals compares the batch's totals with the purchases that xpd has from other sources, and returns notes on the result.
//
//   - A twin without an order ID gets the row's ID, so that the order counts once.
//   - The application's first total gets the row's new properties, because a report with an earlier cutoff does not read the row.
//   - A row without discounts gets those of the total that it repeats.
//   - A plain row is removed from the batch if it would undo a correction, turn a free order into a cancelled order, replace the time of
//     placing with a date, or copy the order of an erased buyer.
func reconcileTotals(ctx context.Context, tx pgx.Tx, b *eventBatch) (notes []string, err error) {
	plan := totalsPlan{isSkipped: map[experiment.EventID]bool{}, discounts: map[experiment.EventID]int64{}}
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
	for _, r := range b.rows {
		if len(twins.byOrder) > 0 && tables.IsOrderTotal(r.event) {
			plan.add(newSentOrder(r, twins), b.file.isVersion(r.event), twins.isCounted[r.id])
		}
	}
	erased, err := b.findErasedOrders(ctx, tx, plan.isSkipped)
	if err != nil {
		return nil, err
	}
	*b = plan.applyTo(*b)
	added, err := addOrderProperties(ctx, tx, plan.repeated, plan.corrections, plan.ofVersions)
	return slices.Concat(notes, warnOfTwins(found), describeOrders(plan.undone, correctedTotalWarning), describeOrders(erased, erasedOrderWarning),
		describeOrders(plan.discounted, keptDiscountsNote), describeOrders(plan.undiscounted, lostDiscountsWarning), added), err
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
