package imports

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// A trigger and a query feed both report the current state of a row in a table of orders. The code in this file turns such
// versions into purchases for which the rules for conflicting totals select the latest version.
// docs/internals/decisions/order-versions.md explains the design.

const anchorNamespace = "c3a1f0de-6b57-4a39-8f0c-52d7e94b1a68"

// deriveAnchorID returns the ID of an order's first event, its anchor. The ID does not depend on the buyer or the total, and so
// finds the order after a move or an erasure. The creation time separates two tables that use the same order IDs.
func deriveAnchorID(e *experiment.Event) experiment.EventID {
	name := fmt.Appendf(nil, "%s %d %s", e.Unit.Type, e.OccurredAt.UnixMicro(), e.Order)
	return experiment.EventID(uuid.NewSHA1(uuid.MustParse(anchorNamespace), name))
}

// orderUpdate is a version of an order, with the stored state of that order.
type orderUpdate struct {
	experiment.OrderVersion

	anchorID     experiment.EventID
	hasAnchor    bool
	from, to     experiment.UnitKey // the unit that has the order, and the unit that gets the order
	storedOrder  string             // the order ID of the stored events, which an erasure has replaced with a hash
	isUnitErased bool               // Unit was erased after the order was created
	isFromErased bool               // the same for PreviousUnit
	stored       []orderTotal
}

// listUpdates returns the newest version of each order, with the earliest known buyer as PreviousUnit.
func listUpdates(versions []experiment.OrderVersion) []*orderUpdate {
	versions = slices.Clone(versions)
	slices.SortStableFunc(versions, func(a, b experiment.OrderVersion) int { return a.CreatedAt.Compare(b.CreatedAt) })
	updates, positions := make([]*orderUpdate, len(versions)), map[experiment.EventID]int{}
	for i, v := range versions {
		u := &orderUpdate{OrderVersion: v, anchorID: deriveAnchorID(&v.Event), storedOrder: v.Order}
		u.PreviousUnit = cmp.Or(v.PreviousUnit, v.Unit)
		if older, ok := positions[u.anchorID]; ok {
			u.PreviousUnit, updates[older] = updates[older].PreviousUnit, nil
		}
		if u.OccurredAt = u.OccurredAt.Truncate(time.Microsecond); *u.ItemsTotal == 0 {
			u.Discounts = nil
		}
		u.from, u.to = u.PreviousUnit.Key(), u.Unit.Key()
		updates[i], positions[u.anchorID] = u, i
	}
	return slices.DeleteFunc(updates, func(u *orderUpdate) bool { return u == nil })
}

// isOutdated reports whether a trigger has already reported this version or a later version. A feed's version has no creation
// stamp, and is at least as new as everything that was stored before the time readAt.
func (u *orderUpdate) isOutdated(readAt time.Time) bool {
	return slices.ContainsFunc(u.stored, func(t orderTotal) bool {
		if u.CreatedAt.IsZero() {
			return !t.CreatedAt.IsZero() && !t.ReceivedAt.Before(readAt)
		}
		return !t.CreatedAt.Before(u.CreatedAt)
	})
}

func sequenceTime(t orderTotal) time.Time { return cmp.Or(t.CreatedAt, t.ReceivedAt) }

// findLastSent returns the stored total that was sent last, or the zero value.
func (u *orderUpdate) findLastSent() orderTotal {
	if len(u.stored) == 0 {
		return orderTotal{}
	}
	return slices.MaxFunc(u.stored, func(a, b orderTotal) int { return sequenceTime(a).Compare(sequenceTime(b)) })
}

// chooseTime returns the earliest timestamp with which the version wins against the stored totals, if the version is sent last.
func (u *orderUpdate) chooseTime() time.Time {
	at := u.OccurredAt
	for _, t := range u.stored {
		earliest := t.OccurredAt
		if t.ItemsTotal == 0 && *u.ItemsTotal > 0 { // A cancellation would win a tie.
			earliest = earliest.Add(time.Microsecond)
		}
		if earliest.After(at) {
			at = earliest
		}
	}
	return at
}

// orderWrites collects the changes that store some versions.
type orderWrites struct {
	events                  tables.Events
	restampIDs              [][16]byte
	restampTimes            []time.Time
	added, corrected, moved []*orderUpdate
	changed                 int // the number of versions that have an effect
}

// add plans the changes for one version.
func (w *orderWrites) add(u *orderUpdate, readAt, now time.Time) {
	last, isFromFeed := u.findLastSent(), u.CreatedAt.IsZero()
	hasNewAmount := !last.hasSameAmount(newOrderTotal(&u.Event, now))
	switch {
	case !u.hasAnchor && (u.isUnitErased || u.isFromErased), u.isOutdated(readAt):
		return
	case isFromFeed && u.hasAnchor && !hasNewAmount && u.from == u.to:
		return // A trigger's version is stored anyway, because its stamp makes earlier versions outdated.
	}
	w.changed++
	if hasNewAmount && len(u.stored) > 0 {
		w.corrected = append(w.corrected, u)
	}
	if u.from != u.to {
		w.moved = append(w.moved, u)
	}
	if isFromFeed && !now.After(sequenceTime(last)) {
		now = sequenceTime(last).Add(time.Microsecond)
	}
	for _, t := range u.stored {
		if !isFromFeed && !sequenceTime(t).Before(u.CreatedAt) { // A feed has overtaken the trigger's queue.
			w.restampIDs, w.restampTimes = append(w.restampIDs, t.id), append(w.restampTimes, u.CreatedAt.Add(-time.Microsecond))
		}
	}
	e := u.Event
	e.ID, e.Order, e.OccurredAt = u.anchorID, u.storedOrder, u.chooseTime()
	if u.hasAnchor {
		e.ID = newVersionID()
	} else {
		w.added = append(w.added, u)
	}
	w.events.Append(&e, u.to, now)
	if *e.ItemsTotal == 0 && !slices.ContainsFunc(u.stored, func(t orderTotal) bool { return t.eventType == experiment.EventPurchase }) {
		e.ID = newVersionID() // A single total of 0 would count as a free order.
		w.events.Append(&e, u.to, now)
	}
}

// newVersionID returns a random UUID of version 5, which the index event_file_order covers.
func newVersionID() experiment.EventID { return experiment.EventID(uuid.NewSHA1(uuid.New(), nil)) }

// storeVersions stores prepared updates. It returns the numbers of changed orders, and the warnings for a feed.
func storeVersions(ctx context.Context, tx pgx.Tx, updates []*orderUpdate, file EventFile, now time.Time) (result experiment.ImportResult, err error) {
	for len(updates) > 0 {
		// Versions that differ in their creation time can still share their stored events, so each must see the earlier version.
		var round, later []*orderUpdate
		seen := make(map[tables.OrderKey]bool, len(updates))
		for _, u := range updates {
			if key := (tables.OrderKey{Unit: u.Unit, Order: u.Order}); seen[key] {
				later = append(later, u)
			} else {
				round, seen[key] = append(round, u), true
			}
		}
		if err := readOrderStates(ctx, tx, round); err != nil {
			return result, err
		}
		var w orderWrites
		for _, u := range round {
			w.add(u, file.ReadAt, now.Truncate(time.Microsecond))
		}
		if err := w.execute(ctx, tx); err != nil {
			return result, err
		}
		result.Inserted, result.Corrected, result.Moved = result.Inserted+w.changed, result.Corrected+len(w.corrected), result.Moved+len(w.moved)
		if file.IsQuery {
			warnings, err := w.listWarnings(ctx, tx)
			if err != nil {
				return result, err
			}
			result.Remarks = append(result.Remarks, warnings...)
		}
		updates = later
	}
	return result, nil
}

// RecordOrders stores the versions from a trigger, which have creation stamps. The versions can arrive repeatedly and in any order.
func (imp *Importer) RecordOrders(ctx context.Context, versions []experiment.OrderVersion) error {
	if len(versions) == 0 {
		return nil
	}
	err := pgtx.Write(ctx, imp.db, func(ctx context.Context, tx pgx.Tx) error {
		updates := listUpdates(versions)
		if err := prepareUpdates(ctx, tx, updates, nil); err != nil {
			return err
		}
		if _, err := storeVersions(ctx, tx, updates, EventFile{}, imp.now()); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, tables.AwaitStandbysIfUnwrittenSQL)
		return err
	})
	if err != nil {
		return fmt.Errorf("record orders: %w", err)
	}
	events := make([]experiment.Event, len(versions))
	for i, v := range versions {
		events[i] = v.Event
	}
	imp.names.MarkEvents(events)
	return nil
}

// splitVersions separates the versions of orders from the other rows of a query. If several units have the same order ID and time,
// these values do not identify a row, and the rows are not versions.
func splitVersions(events []experiment.Event) (versions []experiment.OrderVersion, others []experiment.Event) {
	anchors, units, isShared := make([]experiment.EventID, len(events)), map[experiment.EventID]experiment.Unit{}, map[experiment.EventID]bool{}
	for i := range events {
		if e := &events[i]; tables.IsOrderTotal(e) {
			anchors[i] = deriveAnchorID(e)
			if unit, ok := units[anchors[i]]; ok && unit != e.Unit {
				isShared[anchors[i]] = true
			}
			units[anchors[i]] = e.Unit
		}
	}
	for i, e := range events {
		if tables.IsOrderTotal(&e) && !isShared[anchors[i]] {
			versions = append(versions, experiment.OrderVersion{Event: e})
		} else {
			others = append(others, e)
		}
	}
	return versions, others
}

// storeQueryRows stores the rows of a feed's query. The caller holds the lock on imports.
func storeQueryRows(ctx context.Context, tx pgx.Tx, file EventFile, events []experiment.Event, now time.Time) (experiment.ImportResult, error) {
	all, archiveWarning, err := eventBatch{file: file, events: events}.checkArchivedMonths(ctx, tx)
	if err != nil {
		return experiment.ImportResult{}, err
	}
	versions, others := splitVersions(all.events)
	updates := listUpdates(versions)
	if err := prepareUpdates(ctx, tx, updates, others); err != nil {
		return experiment.ImportResult{}, err
	}
	result, err := storeVersions(ctx, tx, updates, file, now)
	if err == nil && len(others) > 0 {
		var rest experiment.ImportResult
		rows, _ := sortEvents(others)
		rest, err = eventBatch{file: file, guess: new(allNewGuess), events: others, rows: rows}.store(ctx, tx, now)
		result.Inserted, result.Corrected, result.Moved = result.Inserted+rest.Inserted, result.Corrected+rest.Corrected, result.Moved+rest.Moved
		result.Remarks = append(result.Remarks, rest.Remarks...)
	}
	result.Present = len(events) - result.Inserted
	if archiveWarning != "" && (file.Reload || result.Inserted > 0) && !slices.Contains(result.Remarks, archiveWarning) {
		result.Remarks = append(result.Remarks, archiveWarning)
	}
	return result, err
}
