package imports

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// A trigger, a query and a file with times of change all report the state of a row in a table of orders. The code in this file decides
// which events store such a version, and does no I/O. docs/internals/decisions/order-versions.md explains the design.

// orderUpdate is a version of an order, with the stored state of that order. A version from a query has no creation stamp.
type orderUpdate struct {
	experiment.OrderVersion

	isRestatement bool // the row replaces the order's whole history, which was loaded from a wrong file
	isPartial     bool // the row's file need not have a column for each property of the order
	hasPlainTotal bool // the buyer has sent the order as a plain purchase, which candidates does not list

	sharesID     bool // other rows of the same query have the order ID, so the ID does not identify the order
	isUnitErased bool // Unit was erased after the order was placed
	isFromErased bool // the same for PreviousUnit
	isRemoved    bool // totals of the order were archived or deleted
	isAnonymous  bool // an erased user has had the order, in the database or in an archive

	candidates storedOrder
	holder     *orderHolder // the unit that has the order, or nil if the order is not stored
}

func (u *orderUpdate) isStamped() bool { return !u.CreatedAt.IsZero() }

// listRounds sorts versions by their time of change, and divides them into rounds. A round has each order ID at most once, so that
// each version sees the earlier versions in the database.
func listRounds(updates []*orderUpdate) (rounds [][]*orderUpdate) {
	slices.SortStableFunc(updates, func(a, b *orderUpdate) int { return a.CreatedAt.Compare(b.CreatedAt) })
	seen := make(map[tables.OrderKey]int, len(updates))
	for _, u := range updates {
		key := tables.OrderKey{Unit: experiment.Unit{Type: u.Unit.Type}, Order: u.Order}
		if u.sharesID {
			key.Unit = u.Unit
		}
		if seen[key] == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[seen[key]] = append(rounds[seen[key]], u)
		seen[key]++
	}
	return rounds
}

func newOrderUpdate(v experiment.OrderVersion) *orderUpdate {
	v.PreviousUnit = cmp.Or(v.PreviousUnit, v.Unit)
	v.OccurredAt, v.CreatedAt = v.OccurredAt.Truncate(time.Microsecond), v.CreatedAt.Truncate(time.Microsecond)
	if *v.ItemsTotal == 0 {
		v.Discounts = nil
	}
	return &orderUpdate{OrderVersion: v}
}

// findHolder returns the unit that has the version's order, or nil. isReused is true if another order seems to have the same ID.
func (u *orderUpdate) findHolder() (holder *orderHolder, isReused bool) {
	if own := cmp.Or(u.candidates.find(u.PreviousUnit.Key()), u.candidates.find(u.Unit.Key())); own != nil {
		return own, u.isOtherRow(own) && own.findLastSent().ItemsTotal > 0
	}
	others := slices.DeleteFunc(slices.Clone(u.candidates.holders), func(h *orderHolder) bool { return !h.isCounted() })
	if u.sharesID {
		others = slices.DeleteFunc(others, func(h *orderHolder) bool { return !h.isAnonymous || !u.isUnitErased })
	}
	if i := slices.IndexFunc(others, func(h *orderHolder) bool { return h.wasPlacedAt(u.OccurredAt) }); i >= 0 {
		return others[i], false
	}
	if len(others) != 1 || u.isOtherRow(others[0]) || !others[0].hasVersions(u.Unit.Type) {
		return nil, len(others) > 0
	}
	// Only a trigger can tell an order with a new buyer and a new time from another table's order.
	return others[0], u.Previous == nil && !u.IsInsert && !others[0].isAnonymous
}

// isOtherRow reports whether the version is a new row, although an earlier row has stored an order with another time.
func (u *orderUpdate) isOtherRow(h *orderHolder) bool {
	return u.IsInsert && sequenceTime(h.findLastSent()).Before(u.CreatedAt) && !h.wasPlacedAt(u.OccurredAt)
}

// findMissingVersion returns the version that an update has replaced, if the order predates its trigger. Reports with a cutoff before the
// update need that version.
func (u *orderUpdate) findMissingVersion() *orderUpdate {
	if u.holder != nil || u.isRemoved || u.isFromErased || u.Previous == nil || valueOrZero(u.Previous.ItemsTotal) <= 0 {
		return nil
	}
	v := experiment.OrderVersion{Event: *u.Previous}
	v.Unit, v.Order = u.PreviousUnit, u.Order
	if v.CreatedAt = v.OccurredAt.Add(-ordertable.RebuiltStampLead); !v.CreatedAt.Before(u.CreatedAt) {
		v.CreatedAt = u.CreatedAt.Add(-time.Microsecond)
	}
	return newOrderUpdate(v)
}

// findPreviousTime returns the order's time of placing before the change, as far as it is known.
func (u *orderUpdate) findPreviousTime() time.Time {
	if u.Previous != nil && !u.Previous.OccurredAt.IsZero() {
		return u.Previous.OccurredAt
	}
	return u.OccurredAt
}

// inheritProperties adds the properties of the preceding version for which the row's file has no column, as far as they fit into an event.
func (u *orderUpdate) inheritProperties() {
	var earlier map[string]experiment.Value
	for _, t := range u.listTotals() {
		if !u.isStamped() || !t.CreatedAt.After(u.CreatedAt) {
			earlier = t.properties
		}
	}
	merged := map[string]experiment.Value{}
	maps.Copy(merged, u.Properties)
	for _, name := range slices.Sorted(maps.Keys(earlier)) {
		_, isSet := merged[name]
		isCleared := slices.Contains(u.ClearedProperties, name) || slices.Contains(u.ClearedProperties, experiment.AllProperties)
		if !isSet && !isCleared && len(merged) < experiment.MaxProperties {
			merged[name] = earlier[name]
		}
	}
	u.Properties = merged
}

// hasValuesOf reports whether the version changes nothing of a stored total, apart from the buyer.
func (u *orderUpdate) hasValuesOf(t storedTotal) bool {
	hasProperties := u.Properties == nil || tables.EncodeProperties(u.Properties) == tables.EncodeProperties(t.properties)
	return hasProperties && isSameTime(t.OccurredAt, u.OccurredAt) && t.hasSameAmount(newOrderTotal(&u.Event, time.Time{}))
}

// isStored reports whether the version tells nothing new. A query's version is at least as new as everything that was stored before the
// time readAt. A stamped version is stored even if it changes nothing, because its stamp overrules earlier versions that arrive late.
func (u *orderUpdate) isStored(readAt time.Time) bool {
	h := u.holder
	if u.isStamped() {
		return slices.ContainsFunc(h.totals, func(t storedTotal) bool {
			return t.CreatedAt.Equal(u.CreatedAt) && (!u.ChangedAt.Equal(u.CreatedAt) || u.hasValuesOf(t) && !u.changesBuyer())
		})
	}
	if u.isRestatement {
		last := h.findLastSent()
		return u.hasValuesOf(last) && !u.changesBuyer() && last.ValidFrom.Equal(u.findStart(EventFile{}, time.Time{}))
	}
	isOvertaken := slices.ContainsFunc(h.totals, func(t storedTotal) bool { return !t.CreatedAt.IsZero() && !t.ReceivedAt.Before(readAt) })
	return isOvertaken || u.hasValuesOf(h.findLastSent()) && isSameTime(h.findPlacing(), u.OccurredAt) && !u.changesBuyer()
}

// isSkipped reports whether the version is not to be stored.
func (u *orderUpdate) isSkipped(readAt time.Time) bool {
	if u.holder == nil {
		return (u.isUnitErased || u.isFromErased) && !u.isAnonymous
	}
	hasStamp := func(t storedTotal) bool { return t.CreatedAt.Equal(u.CreatedAt) }
	return u.isStored(readAt) || u.namesEarlierBuyer() && slices.ContainsFunc(u.holder.totals, hasStamp)
}

// namesEarlierBuyer reports whether the version has arrived after a later version with another buyer. The order may have returned to
// the version's buyer since.
func (u *orderUpdate) namesEarlierBuyer() bool {
	if !u.isOutdated() || u.holder.isAnonymous || u.isUnitErased {
		return false
	}
	return u.changesBuyer() || u.CreatedAt.Before(u.candidates.movedAt)
}

// findNextStamp returns the stamp of the stored version that follows this version, or the zero time. A stamped total without valid_from
// comes from the events API, unless release 0.5 has stored the order's versions.
func (u *orderUpdate) findNextStamp() time.Time {
	for _, t := range u.listTotals() {
		if t.CreatedAt.After(u.CreatedAt) && (!t.ValidFrom.IsZero() || u.candidates.hasAnchor(orderLookup{unitType: u.Unit.Type, order: u.Order})) {
			return t.CreatedAt
		}
	}
	return time.Time{}
}

// changesBuyer reports whether the version gives a stored order to another unit. An anonymized order stays anonymous, and an erased
// user gets no order.
func (u *orderUpdate) changesBuyer() bool {
	return u.holder != nil && u.holder.unit != u.Unit.Key() && !u.holder.isAnonymous && !u.isUnitErased
}

// isOutdated reports whether a version with a later stamp is stored.
func (u *orderUpdate) isOutdated() bool { return u.isStamped() && !u.findNextStamp().IsZero() }

func (u *orderUpdate) listTotals() []storedTotal {
	if u.holder == nil {
		return nil
	}
	return u.holder.totals
}

// findStart returns when the version takes effect. An order's first version dates from the placing, so that backfills count.
func (u *orderUpdate) findStart(file EventFile, now time.Time) time.Time {
	if u.isRestatement {
		start := u.OccurredAt
		for _, t := range u.listTotals() {
			start = slices.MinFunc([]time.Time{start, t.OccurredAt}, time.Time.Compare)
		}
		return start
	}
	isEarlier := func(t storedTotal) bool { return !u.IsInsert || sequenceTime(t).Before(u.CreatedAt) }
	if u.isOutdated() {
		isEarlier = func(t storedTotal) bool { return !t.CreatedAt.After(u.CreatedAt) }
	}
	mayHaveEarlier := u.Previous != nil || u.hasPlainTotal || u.isRemoved && !u.IsInsert || slices.ContainsFunc(u.listTotals(), isEarlier)
	if !mayHaveEarlier {
		return u.OccurredAt
	}
	start := cmp.Or(u.CreatedAt, u.ChangedAt, now)
	followsVersion := slices.ContainsFunc(u.listTotals(), func(t storedTotal) bool { return !t.ValidFrom.IsZero() })
	if !followsVersion && u.isRemoved && start.Equal(u.OccurredAt) {
		return start.Add(time.Microsecond) // A restore must not take the version for the first version of another order.
	} else if u.holder == nil {
		return start
	}
	if u.namesEarlierBuyer() {
		return start
	}
	return latestOf(u.correctStart(start, file, now), u.candidates.movedAt)
}

// correctStart handles a row that has other values, although its time of change says that the row has not changed since the last load. If
// a user has loaded the row again, the earlier load was wrong, and its version is replaced. Otherwise the row has changed at an unknown time.
func (u *orderUpdate) correctStart(start time.Time, file EventFile, now time.Time) time.Time {
	last := u.holder.findLastSent()
	replaced := cmp.Or(last.ValidFrom, last.OccurredAt)
	precedesLastLoad := !u.isStamped() && start.Before(sequenceTime(last))
	switch {
	case precedesLastLoad && !file.Reload && start.After(replaced): // The source lags, as a replica or a nightly copy does.
		return start
	case precedesLastLoad && !file.Reload:
		return now
	case (precedesLastLoad || last.CreatedAt.Equal(start)) && replaced.Before(start):
		return replaced
	}
	return start
}

// chooseTime returns the version's time of placing, but one microsecond after a cancellation with that time. An older node, or a reader of an
// export, knows only the rules for plain purchases, under which a cancellation wins a tie.
func (u *orderUpdate) chooseTime() time.Time {
	at := u.OccurredAt
	for _, t := range u.listTotals() {
		// The versions of release 0.5 look like plain totals, but follow their order to the new buyer.
		isForEarlierBuyer := t.ValidFrom.IsZero() && u.changesBuyer() && !u.candidates.hasAnchor(orderLookup{unitType: u.Unit.Type, order: u.Order})
		if t.ItemsTotal == 0 && *u.ItemsTotal > 0 && !u.isOutdated() && !isForEarlierBuyer && isSameTime(t.OccurredAt, u.OccurredAt) {
			at = latestOf(at, t.OccurredAt.Add(time.Microsecond))
		}
	}
	return at
}

func latestOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// orderWrites collects the changes that store one round of versions.
type orderWrites struct {
	events    tables.Events
	validFrom []time.Time // for each of events
	moves     orderMoves
	redatings orderRedatings
	handovers orderHandovers // to run after the insert, for the versions that name earlier buyers
	restated  orderRestatements
	reunions  []tables.OrderKey

	changed          int // the number of versions that have an effect
	corrected, moved []*orderUpdate
	misdated         []string // the orders whose file has another time of placing, but only in an outdated version
}

// add plans the changes for one version.
func (w *orderWrites) add(u *orderUpdate, file EventFile, now time.Time) {
	if h := u.holder; h != nil && h.isAnonymous { // Release 0.5 has anonymized an order with a hash that later versions cannot derive.
		if id := ordertable.AnonymousID(u.Unit.Type, u.Order); h.order != id {
			w.moves.add(orderMove{from: h.unit, order: h.order, to: h.unit, newOrder: id})
			h.order = id
		}
	}
	if u.isPartial {
		u.inheritProperties()
	}
	if u.isSkipped(file.ReadAt) {
		return
	}
	h, e, buyer, start := u.holder, u.Event, u.Unit.Key(), u.findStart(file, now)
	w.changed++
	e.ID = ordertable.NewEventID()
	switch {
	case h != nil:
		buyer = w.continueOrder(u, &e, start)
		now = latestOf(now, sequenceTime(h.findLastSent()).Add(time.Microsecond))
	case u.isAnonymous:
		buyer, e.Order = ordertable.PlaceholderKey(u.Unit.Type, u.Order), ordertable.AnonymousID(u.Unit.Type, u.Order)
	}
	w.append(&e, buyer, start, now)
	if *e.ItemsTotal == 0 && (h == nil || !h.isCounted()) {
		e.ID = ordertable.NewEventID()
		w.append(&e, buyer, start, now) // In an export, and for older nodes, a single total of 0 is a free order.
	}
}

// continueOrder adapts the event e of a version to the stored order, plans the changes of the stored events, and returns the order's unit.
func (w *orderWrites) continueOrder(u *orderUpdate, e *experiment.Event, start time.Time) experiment.UnitKey {
	h, last, buyer := u.holder, u.holder.findLastSent(), u.holder.unit
	if e.OccurredAt = u.chooseTime(); e.Properties == nil {
		e.Properties = last.properties
	}
	e.Order = h.order
	if !u.isOutdated() && !last.hasSameAmount(newOrderTotal(e, time.Time{})) {
		w.corrected = append(w.corrected, u)
	}
	if u.isPartial && u.isOutdated() && !isSameTime(last.OccurredAt, u.OccurredAt) {
		w.misdated = append(w.misdated, u.Order)
	}
	if u.changesBuyer() || u.namesEarlierBuyer() {
		w.reunions, buyer = append(w.reunions, tables.OrderKey{Unit: u.Unit, Order: u.Order}), u.Unit.Key()
	}
	if u.namesEarlierBuyer() {
		leftAt := u.findNextStamp()
		w.handovers.add(e.ID, h.unit, leftAt, latestOf(leftAt, u.candidates.movedAt))
	} else if u.changesBuyer() {
		w.moved = append(w.moved, u)
		w.moves.add(orderMove{from: h.unit, order: h.order, to: buyer, newOrder: h.order, leftAt: start, arrivedAt: start})
	}
	if u.isRestatement && !u.candidates.movedAt.IsZero() {
		w.restated.add(buyer, h.order, start)
		for earlier := range u.candidates.leftAt {
			w.restated.add(earlier, u.Order, start)
		}
	}
	w.redateStored(u)
	return buyer
}

func (w *orderWrites) append(e *experiment.Event, buyer experiment.UnitKey, validFrom, now time.Time) {
	w.events.AppendDerived(e, buyer, now)
	w.validFrom = append(w.validFrom, validFrom)
}

// redateStored places the stored totals before or after a stamped version, whichever arrived first.
func (w *orderWrites) redateStored(u *orderUpdate) {
	if !u.isStamped() {
		return
	}
	endAsFirstVersion := func(t storedTotal) {
		if t.CreatedAt.After(u.CreatedAt) && !t.ValidFrom.IsZero() && t.ValidFrom.Before(t.CreatedAt) {
			w.redatings.add(t.id, t.CreatedAt, t.CreatedAt)
		}
	}
	for _, c := range u.candidates.claims {
		isOfThisOrder := slices.ContainsFunc(u.holder.totals, func(t storedTotal) bool { return t.CreatedAt.Equal(c.CreatedAt) })
		if c.isCopy() && isOfThisOrder {
			endAsFirstVersion(c.storedTotal)
		}
	}
	stamp := u.CreatedAt
	for _, t := range slices.Backward(u.holder.totals) {
		endAsFirstVersion(t)
		if !t.CreatedAt.After(u.CreatedAt) && !sequenceTime(t).Before(stamp) {
			stamp = stamp.Add(-time.Microsecond) // A query or a file has overtaken the version.
			w.redatings.add(t.id, stamp, t.ValidFrom)
		}
	}
}
