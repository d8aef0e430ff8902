package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/words"
)

// EventFile describes the file that a batch of events comes from.
type EventFile struct {
	// IDs says how the event IDs were derived. If xpd derived them, a row can correct the total or the buyer of a stored purchase
	// order. With experiment.IDsFromSender, the rows are not from a file, and correct no orders.
	IDs experiment.IDOrigin
	// Reload is set if an old file is loaded again on request. Rows that are already stored then
	// correct no order, and archived events stay archived.
	Reload bool
	// IsQuery is set if the rows come from a query, so that each purchase with an order ID is an experiment.OrderVersion.
	IsQuery bool
	// ReadAt is a time before the query began. The rows do not overrule the versions that triggers have reported since then.
	ReadAt time.Time
}

// eventBatch is a batch of an import or a feed. A transaction may be retried, so store changes no field.
type eventBatch struct {
	file   EventFile
	part   experiment.ImportPart
	guess  *allNewGuess       // predicts whether all events are new
	events []experiment.Event // in the order of the file
	rows   []eventRow         // as sortEvents returns them

	hasUnits bool // the units of the events are stored already
}

// isVersion reports whether a row of the file describes the current state of its order.
func (f EventFile) isVersion(e *experiment.Event) bool {
	return tables.IsOrderTotal(e) && (!e.ChangedAt.IsZero() || f.IsQuery && f.IDs == experiment.IDsFromContent)
}

// withEvents returns the batch with other events.
func (b eventBatch) withEvents(events []experiment.Event) eventBatch {
	b.events = events
	b.rows, _ = sortEvents(events)
	return b
}

// withChangesAfterPlacing returns the batch with a later time for each change that has only the date of the day on which its order was placed.
// At midnight, the change would precede the order's first version or purchase event, which can follow the placing by minutes.
func (b eventBatch) withChangesAfterPlacing(now time.Time) eventBatch {
	isTooEarly := func(e experiment.Event) bool {
		lead := e.OccurredAt.Sub(e.ChangedAt)
		return lead > experiment.ClockSkew && lead < sameDayWithin && !isPrecise(e.ChangedAt)
	}
	if !slices.ContainsFunc(b.events, isTooEarly) {
		return b
	}
	events := slices.Clone(b.events)
	for i, e := range events {
		if isTooEarly(e) {
			events[i].ChangedAt = e.OccurredAt.Add(min(max(now.Sub(e.OccurredAt), time.Second), experiment.ClockSkew))
		}
	}
	return b.withEvents(events)
}

// store stores the versions of orders and the new events. The caller holds the lock on imports.
func (b eventBatch) store(ctx context.Context, tx pgx.Tx, now time.Time) (result experiment.ImportResult, err error) {
	total, now := len(b.events), now.Truncate(time.Microsecond)
	var archiveWarning string
	if b.file.IDs != experiment.IDsFromSender {
		if b, archiveWarning, err = b.checkArchivedMonths(ctx, tx); err != nil {
			return result, err
		}
	}
	b = b.withChangesAfterPlacing(now)
	notes, err := reconcileTotals(ctx, tx, &b)
	if err != nil {
		return result, err
	}
	if versions, others := b.file.splitVersions(b.events); len(versions) > 0 {
		if result, err = storeFileVersions(ctx, tx, b.file, versions, others, now); err != nil {
			return result, err
		}
		b = b.withEvents(others)
	} else if !b.hasUnits {
		_, units := sortEvents(b.events)
		if _, err := tx.Exec(ctx, tables.InsertUnitsSQL, units.Keys, units.Types, units.IDs); err != nil {
			return result, fmt.Errorf("insert units: %w", err)
		}
	}
	if len(b.events) > 0 {
		rest, err := b.storePlainEvents(ctx, tx, now)
		if err != nil {
			return result, err
		}
		result.Inserted, result.Corrected, result.Moved = result.Inserted+rest.Inserted, result.Corrected+rest.Corrected, result.Moved+rest.Moved
		result.Remarks = append(result.Remarks, rest.Remarks...)
	}
	result.Inserted, result.Remarks = min(result.Inserted, total), append(result.Remarks, notes...)
	result.Present = total - result.Inserted
	if archiveWarning != "" && (b.file.Reload || result.Inserted > 0) {
		result.Remarks = append(result.Remarks, archiveWarning)
	}
	return result, nil
}

// storePlainEvents stores the new events, and applies the file's corrections of orders.
func (b eventBatch) storePlainEvents(ctx context.Context, tx pgx.Tx, now time.Time) (result experiment.ImportResult, err error) {
	var corrections orderCorrections
	if b.file.IDs != experiment.IDsFromSender {
		if corrections, result, err = correctOrders(ctx, tx, b.events, b.file, now); err != nil {
			return result, fmt.Errorf("correct orders: %w", err)
		}
		if len(corrections.outdated) > 0 {
			b.rows = slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool { return corrections.outdated[r.id] })
		}
		b.rows = mergeRows(b.rows, corrections.copies)
	}
	if b.rows, err = anonymizeRefunds(ctx, tx, b.rows); err != nil {
		return result, err
	}
	voided, repeated, err := skipRepeatedRows(ctx, tx, &b)
	if err != nil {
		return result, err
	}
	refundNotes, err := b.describeRepeatedRefunds(ctx, tx)
	if err != nil {
		return result, err
	}
	timeless, err := b.warnOfTimelessRows(ctx, tx, now)
	if err != nil {
		return result, err
	}
	result.Remarks = slices.Concat(result.Remarks, repeated, refundNotes, timeless)
	inserted, err := loadEvents(ctx, tx, b.guess, b.part, mergeRows(b.rows, voided), now)
	if err == nil {
		err = finishMovedOrders(ctx, tx, corrections.moved, now)
	}
	if err == nil {
		err = replaceMovedRefunds(ctx, tx, b.rows)
	}
	if err != nil {
		return result, err
	}
	free, err := b.warnOfFreeOrders(ctx, tx)
	if err != nil {
		return result, err
	}
	result.Remarks = append(result.Remarks, free...)
	if result.Inserted = max(0, int(inserted)-len(voided)); result.Inserted < len(b.rows) && b.file.IDs != experiment.IDsFromSender {
		notes, err := b.compareSkippedRows(ctx, tx, corrections.copies)
		if err != nil {
			return result, fmt.Errorf("cannot compare skipped rows with the stored events: %w", err)
		}
		result.Remarks = append(notes, result.Remarks...)
	}
	return result, nil
}

// compareSkippedRows adds the new properties of rows whose IDs were stored already, and returns notes on the differences.
func (b eventBatch) compareSkippedRows(ctx context.Context, tx pgx.Tx, copies []eventRow) (notes []string, err error) {
	var others map[[16]byte]bool
	if b.file.IDs == experiment.IDsFromColumn { // An ID that is derived from a row's content cannot belong to a different event.
		others, notes, err = findReusedIDs(ctx, tx, b.rows, b.part.DefaultTime)
	} else {
		notes, err = detachStoredRefunds(ctx, tx, b.rows)
	}
	if err != nil {
		return nil, err
	}
	isCopied := map[tables.OrderKey]bool{} // The row is a later correction, and says nothing about the stored total with its ID.
	for _, r := range copies {
		isCopied[tables.OrderKey{Unit: r.event.Unit, Order: r.event.Order}] = true
	}
	added, err := addProperties(ctx, tx, slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool {
		return others[r.id] || isCopied[tables.OrderKey{Unit: r.event.Unit, Order: r.event.Order}]
	}))
	return append(notes, added...), err
}

// detachStoredRefunds removes the order IDs of the refunds that a feed has stored before it had the setting own_refunds.
func detachStoredRefunds(ctx context.Context, tx pgx.Tx, rows []eventRow) ([]string, error) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r eventRow) bool { return !isDetachedRefund(r.event) })
	if len(rows) == 0 {
		return nil, nil
	}
	tag, err := tx.Exec(ctx, `UPDATE event SET order_id = NULL WHERE id = ANY ($1::uuid[]) AND order_id IS NOT NULL`, idsOfEvents(rows))
	if err != nil || tag.RowsAffected() == 0 {
		return nil, err
	}
	return []string{"removed the order IDs of " + words.CountNoun(int(tag.RowsAffected()), "stored refund") + ", because the feed sets own_refunds"}, nil
}

// checkArchivedMonths returns a warning if the batch has events of months that xpd archive has
// removed. For a reload, the returned batch excludes those events. Any other load keeps them, because
// an event that arrives late cannot be distinguished from an archived event.
func (b eventBatch) checkArchivedMonths(ctx context.Context, tx pgx.Tx) (eventBatch, string, error) {
	var months []string
	if err := tx.QueryRow(ctx, `SELECT ARRAY(SELECT month FROM incomplete_month WHERE is_restorable)`).Scan(&months); err != nil {
		return b, "", fmt.Errorf("list the archived months: %w", err)
	}
	isArchived := func(e experiment.Event) bool {
		return len(months) > 0 && slices.Contains(months, e.OccurredAt.UTC().Format("2006-01"))
	}
	if !slices.ContainsFunc(b.events, isArchived) {
		return b, "", nil
	}
	if !b.file.Reload {
		return b, "some events belong to months that xpd archive has removed, so archived events may be in the database again", nil
	}
	unarchived := slices.DeleteFunc(slices.Clone(b.events), isArchived)
	warning := "the reload skipped " + words.CountNoun(len(b.events)-len(unarchived), "event") +
		" in months that xpd archive has removed; use xpd import archived to restore those months"
	return b.withEvents(unarchived), warning, nil
}
