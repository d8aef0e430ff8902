package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/extsort"
	"github.com/xpd-platform/xpd/internal/ignored"
	"github.com/xpd-platform/xpd/internal/property"
)

// orderSums adds up the lines of each order, wherever they are in a file. A purchase event carries the total of its
// whole order. An order with a rejected line is therefore rejected entirely, because a retry of that line alone would
// replace the total of the other lines.
//
// Memory does not grow with the file: the lines are sorted by order on disk, and the results are sorted back by position.
type orderSums struct {
	target *eventTarget

	lines      extsort.Sorter // an encoded orderLine for each line with an order ID
	purchases  extsort.Sorter // for each valid sum, its position and its encoded orderLine
	rejections extsort.Sorter // for each valid line of a rejected order, its position and the reason
	record     []byte         // a buffer for the records of the sorters

	rejectedLines int64 // the number of records in rejections
	refunds       int64 // the number of negative sums
	repeated      int64 // the number of orders with several versions
	joined        int64 // the number of sums whose lines have several parents
	copied        int64 // the number of sums that have identical lines
	ignored       ignored.Tally
}

func (c *Converter) newOrderSums(target *eventTarget) *orderSums {
	sorter := extsort.Sorter{Dir: c.TempDir, RunBytes: c.sortRunBytes}
	return &orderSums{target: target, lines: sorter, purchases: sorter, rejections: sorter}
}

func (o *orderSums) close() error {
	return errors.Join(o.lines.Close(), o.purchases.Close(), o.rejections.Close())
}

// store adds o.record to a sorter.
func (o *orderSums) store(to *extsort.Sorter) error {
	if err := to.Add(o.record); err != nil {
		return fmt.Errorf("cannot sort the orders for sum_lines: %w: split the export into several files, or free disk space on the node", err)
	}
	return nil
}

// buildKey returns the key of a valid line, whose event is e.
func (o *orderSums) buildKey(l Line, fields []string, e experiment.Event) orderKey {
	key := orderKey{order: e.Order, valid: true, unit: e.Unit.ID, currency: e.Currency, load: l.Shape.Met.UnixMicro()}
	if o.target.isRefund(fields) {
		key.refund = e.OccurredAt.UnixMicro() + 1
	} else if o.isParentTheOrder(l) {
		key.version = l.parent
	}
	return key
}

// addLine records the purchase of the line at a position, which is events[0]. If the line is rejected, so is its whole order.
func (o *orderSums) addLine(position int64, l Line, fields []string, events []experiment.Event, isRejected bool) error {
	const maxOrderBytes = 1024 // No valid line has such a long order ID, so the rest of the ID does not matter.
	line := orderLine{position: position, parent: l.parent, digest: digestCells(l.Cells)}
	if isRejected {
		order := o.target.order(fields)
		line.order, line.no = order[:min(len(order), maxOrderBytes)], l.No
	} else if e := events[0]; e.Order != "" {
		line.orderKey, line.at, line.total, line.discounts = o.buildKey(l, fields, e), e.OccurredAt, e.ItemsTotal, e.Discounts
		line.changedAt, line.hasPurchase = changeTimeOf(e), e.ItemsTotal != nil && *e.ItemsTotal > 0
		line.shared, line.properties = o.findSharedAmounts(l, e), encodeProperties(e.Properties)
		line.cleared = strings.Join(e.ClearedProperties, clearedSeparator)
	}
	if line.order == "" {
		return nil
	}
	o.record = line.appendTo(o.record[:0])
	return o.store(&o.lines)
}

func digestCells(cells []string) int64 {
	digest := fnv.New64a()
	for _, cell := range cells {
		_, _ = digest.Write(append([]byte(cell), 0)) // A hash returns no errors.
	}
	return int64(digest.Sum64() >> 1)
}

// lineReader reads the lines in the order of their keys.
type lineReader struct {
	in   *extsort.Reader
	line orderLine // the current line; its order is empty at the end and after an error
	err  error
}

func (o *orderSums) readLines() *lineReader {
	r := &lineReader{}
	r.in, r.err = o.lines.Read()
	r.decodeLine()
	return r
}

func (r *lineReader) decodeLine() {
	if r.line = (orderLine{}); r.err == nil && r.in.Record() != nil {
		r.line = (&decoder{r.in.Record()}).readLine()
	}
}

func (r *lineReader) advance() {
	r.err = r.in.Advance()
	r.decodeLine()
}

// readSum adds up the lines that have the key of the current line. The sum has the properties of the first line. Unless
// tally is nil, readSum counts the other values of properties in tally. Copies are found only among an order's first lines.
func (r *lineReader) readSum(tally *ignored.Tally) orderLine {
	const maxDigests = 200
	sum, previous, digests := r.line, r.line, []int64{r.line.digest}
	for r.advance(); r.line.orderKey == sum.orderKey; r.advance() {
		l := &r.line
		sum.hasCopies = sum.hasCopies || slices.Contains(digests, l.digest)
		if len(digests) < maxDigests {
			digests = append(digests, l.digest)
		}
		sum.addToHistory(l)
		sum.total, sum.discounts = addAmounts(sum.total, l.total), addAmounts(sum.discounts, l.discounts)
		sum.addSharedAmounts(&previous, l)
		sum.changedAt, sum.hasPurchase = sum.changedAt.merge(l.changedAt), sum.hasPurchase || l.hasPurchase
		if l.at.Before(sum.at) {
			sum.at = l.at
		}
		if tally != nil && l.properties != sum.properties {
			countLostProperties(tally, decodeProperties(sum.properties), decodeProperties(l.properties))
		}
		previous = *l
	}
	return sum
}

func countLostProperties(tally *ignored.Tally, kept, other map[string]experiment.Value) {
	for _, name := range slices.Sorted(maps.Keys(other)) {
		if value, isKept := kept[name]; !isKept || property.Format(value.Any()) != property.Format(other[name].Any()) {
			tally.Add("the property "+name, ignored.Reason{Because: "sum_lines keeps only the properties of an order's first line"}, "")
		}
	}
}

// keepIfEqual returns a if both amounts are equal, and nil otherwise.
func keepIfEqual(a, b *int64) *int64 {
	if a == nil || b == nil || *a != *b {
		return nil
	}
	return a
}

// addAmounts adds two optional amounts. The sum saturates far above the limit for an event, so it cannot overflow.
func addAmounts(a, b *int64) *int64 {
	const limit = 1000 * experiment.MaxAmount
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return new(min(max(*a+*b, -limit), limit))
}

// finish adds up the recorded lines, and rejects the orders whose sums are invalid at the time now. One order can be larger
// than the memory, so a first reader checks each order before a second reader stores the order's result.
func (o *orderSums) finish(ctx context.Context, now time.Time) (err error) {
	checked, stored := o.readLines(), o.readLines()
	for err == nil && checked.line.order != "" && stored.err == nil {
		order := checked.line.order
		if reason := o.checkOrder(checked, now); reason != "" {
			err = o.storeRejections(stored, order, reason)
		} else {
			err = o.storePurchases(stored, order)
		}
		err = cmp.Or(err, ctx.Err())
	}
	return errors.Join(checked.err, stored.err, err, o.lines.Close())
}

// checkOrder reads all lines of the current order, and returns the reason to reject the order, or "".
func (o *orderSums) checkOrder(r *lineReader, now time.Time) (reason string) {
	for order := r.line.order; r.line.order == order; {
		switch sum := r.readSum(nil); {
		case reason != "":
		case !sum.valid:
			reason = fmt.Sprintf("line %d of the same order was rejected", sum.no)
		case sum.changedAt == mixedChangeTimes: // The lines may be one version, or several versions that must not be added up.
			reason = "the order's lines differ in " + o.target.mapping.ChangedAtColumn + ": with sum_lines, a file must have one version of each order"
		case sum.hasMixedAmounts:
			reason = "the order is in several objects that differ in an amount of the whole order: with sum_lines, a file must have one version of each order"
		default:
			e := o.buildPurchase(sum)
			e.ID[0] = 1 // Any ID will do for the validation.
			if err := e.Validate(now); err != nil {
				reason = "the sum of the order's lines is invalid: " + err.Error()
			}
		}
	}
	return reason
}

// storeRejections reads the lines of an order, and records the reason for each line that was valid by itself.
func (o *orderSums) storeRejections(r *lineReader, order, reason string) (err error) {
	for ; err == nil && r.line.order == order; r.advance() {
		if r.line.valid {
			o.rejectedLines++
			o.record = append(appendPosition(o.record[:0], r.line.position), reason...)
			err = o.store(&o.rejections)
		}
	}
	return err
}

// storePurchases reads the lines of an order, and records their sums.
func (o *orderSums) storePurchases(r *lineReader, order string) (err error) {
	var version int64
	var isRepeated bool
	for err == nil && r.line.order == order {
		sum := r.readSum(&o.ignored)
		if sum.valid && *sum.total < 0 {
			o.refunds++
		}
		if sum.hasSeveralParents {
			o.joined++
		} else if sum.hasCopies && sum.parent == 0 { // One object lists each of its lines once.
			o.copied++
		}
		if version = cmp.Or(version, sum.version); sum.version != 0 && sum.version != version && !isRepeated {
			o.repeated, isRepeated = o.repeated+1, true
		}
		o.record = sum.appendTo(appendPosition(o.record[:0], sum.position))
		err = o.store(&o.purchases)
	}
	return err
}

// buildPurchase returns the event for a sum, with its shared amounts counted once. The caller sets the ID and the properties.
func (o *orderSums) buildPurchase(sum orderLine) experiment.Event {
	return experiment.Event{
		Unit: experiment.Unit{Type: o.target.mapping.UnitType, ID: sum.unit}, Type: experiment.EventPurchase, OccurredAt: sum.at,
		ItemsTotal: cmp.Or(sum.shared.total, sum.total), Discounts: o.findDiscounts(sum),
		Currency: sum.currency, Order: sum.order, ChangedAt: sum.resolveChangeTime(), Sender: experiment.SenderServer,
	}
}

// deriveID returns the event ID for a sum. The ID depends on the plain sums of the lines, even for shared
// amounts, so that an order keeps the ID under which an earlier release stored the order.
func (o *orderSums) deriveID(sum orderLine) experiment.EventID {
	id, _ := experiment.ParseEventID(o.target.mapping.ID(client.ImportedEvent{ // The ID is always a valid UUID.
		Unit: sum.unit, Type: experiment.EventPurchase, OccurredAt: sum.at, ItemsTotal: sum.total, Discounts: sum.discounts, Currency: sum.currency, OrderID: sum.order,
		ChangedAt: sum.resolveChangeTime(),
	}))
	return id
}

// forEachPurchase calls do with each sum that was not rejected and with its event, in the order of their first lines.
func (o *orderSums) forEachPurchase(do func(orderLine, experiment.Event) error) error {
	r, err := o.purchases.Read()
	for ; err == nil && r.Record() != nil; err = r.Advance() {
		d := decoder{r.Record()}
		d.readPosition()
		sum := d.readLine()
		if err := do(sum, o.buildEvent(sum)); err != nil {
			return err
		}
	}
	return err
}

// buildEvent returns the complete event for a sum.
func (o *orderSums) buildEvent(sum orderLine) experiment.Event {
	e := o.buildPurchase(sum)
	e.ID, e.Properties = o.deriveID(sum), decodeProperties(sum.properties)
	if sum.cleared != "" {
		e.ClearedProperties = strings.Split(sum.cleared, clearedSeparator)
	}
	if sum.isRepaid(sum.history.accumulate()) {
		e.ItemsTotal = new(int64)
	}
	o.target.detachRefund(&e)
	return e
}

// offerCancellation adds to Part.Cancellations if the part's last event is a sum whose refunds exceed its purchases.
func (o *orderSums) offerCancellation(part *Part, sum orderLine) {
	e := part.Events[len(part.Events)-1]
	if !sum.hasPurchase || e.Order == "" || *e.ItemsTotal >= 0 {
		return
	}
	cancelled := sum
	if cancelled.total, cancelled.shared, cancelled.history = new(int64), (sharedAmounts{}), nil; sum.discounts != nil {
		cancelled.discounts = new(int64)
	}
	if part.Cancellations == nil {
		part.Cancellations = map[experiment.EventID]experiment.Event{}
	}
	part.Cancellations[e.ID] = o.buildEvent(cancelled)
	o.offerHistory(part, sum, part.Cancellations[e.ID])
}

// takeRejection returns the reason why the order of the line at a position was rejected, or "". r is a reader of
// orderSums.rejections. Call takeRejection for every position, in ascending order.
func takeRejection(r *extsort.Reader, position int64) (reason string, err error) {
	d := decoder{r.Record()}
	if d.rest == nil || d.readPosition() != position {
		return "", nil
	}
	reason = string(d.rest)
	return reason, r.Advance()
}

// listRemarks returns notes on ignored properties, repeated orders and refunds.
func (o *orderSums) listRemarks() []string {
	notes := o.ignored.Remarks()
	if o.repeated > 0 {
		notes = append(notes, fmt.Sprintf("some orders (%d) occur several times in the file: each occurrence is a version of its order, and only one version counts", o.repeated))
	}
	if o.joined > 0 {
		notes = append(notes, fmt.Sprintf("the lines of some orders or refunds (%d) are in several objects, and are added up: "+
			"if these objects are copies or versions, export each of them once", o.joined))
	}
	if o.copied > 0 {
		notes = append(notes, fmt.Sprintf("some orders or refunds (%d) have identical lines, which are added up: "+
			"if these lines are copies, export each line once", o.copied))
	}
	if o.refunds > 0 && !o.target.ownRefunds {
		notes = append(notes, fmt.Sprintf("refunds (%d) are subtracted from the orders that they name, and are not counted if those orders are unknown: "+
			"if refunds have their own order numbers, set own_refunds: true", o.refunds))
	}
	return notes
}

// VisitOrderLines calls visit with each valid line that has an order ID, and with the ID of the event that Parts returns
// for the line. With sum_lines, all lines of an order have the same event ID, and the IDs of all orders are held in memory.
func (p *Plan) VisitOrderLines(ctx context.Context, visit func(Line, experiment.EventID)) error {
	ids := map[orderKey]experiment.EventID{}
	if p.orders != nil {
		if err := p.orders.forEachPurchase(func(sum orderLine, e experiment.Event) error { ids[sum.orderKey] = e.ID; return nil }); err != nil {
			return err
		}
	}
	_, err := p.forEachLine(ctx, func(l Line, reason error) error {
		var part Part
		valid := reason == nil && p.target.add(&part, l, p.cursor.fields, p.now) == nil
		if !valid || len(part.Events) == 0 || part.Events[0].Order == "" {
			return nil
		}
		id := part.Events[0].ID
		if p.orders != nil {
			id, valid = ids[p.orders.buildKey(l, p.cursor.fields, part.Events[0])]
		}
		if valid {
			visit(l, id)
		}
		return nil
	})
	return err
}
