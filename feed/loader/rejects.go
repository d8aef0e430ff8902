package loader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/tabular"
)

const (
	maxStoredRejects = 100_000             // per file
	retention        = 30 * 24 * time.Hour // of rejected lines, and of the records of past HTTP responses
)

// sanitize replaces invalid UTF-8 and NUL characters, which PostgreSQL rejects in text.
func sanitize(s string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s, "\ufffd"), "\x00", "\ufffd")
}

func sanitizeAll(texts []string) []string {
	out := make([]string, len(texts))
	for i, s := range texts {
		out[i] = sanitize(s)
	}
	return out
}

// storeRejects stores rejected lines. It replaces identical lines that were rejected from an earlier version of the
// file.
func storeRejects(ctx context.Context, tx pgx.Tx, feed int32, f file, rejects []convert.Reject) error {
	if len(rejects) == 0 {
		return nil
	}
	rows, raws := make([][]any, len(rejects)), make([]string, len(rejects))
	for i, r := range rejects {
		raws[i] = sanitize(r.Raw)
		names, cells := r.ListPresent()
		rows[i] = []any{feed, f.Name, f.Modified, f.Sum, r.No, sanitize(r.Reason), raws[i], sanitizeAll(names), sanitizeAll(cells), sanitize(r.Order), f.Began}
	}
	_, err := tx.Exec(ctx, `DELETE FROM feed_reject WHERE feed = $1 AND file = $2 AND sum <> $3 AND $3 <> '' AND raw IN (SELECT unnest($4::text[]))`, feed, f.Name, f.Sum, raws)
	if err == nil {
		columns := []string{"feed", "file", "modified", "sum", "line", "reason", "raw", "names", "cells", "order_id", "at"}
		_, err = tx.CopyFrom(ctx, pgx.Identifier{"feed_reject"}, columns, pgx.CopyFromRows(rows))
	}
	if err != nil {
		return fmt.Errorf("store the rejected rows: %w", err)
	}
	return nil
}

// Rejected rows can be large, so the node holds only a bounded size of them in memory.
const (
	rejectBytesSQL = `octet_length(raw) + octet_length(names::text) + octet_length(cells::text)`
	maxPageBytes   = 8 << 20  // for one call of Rejects
	maxRetryBytes  = 64 << 20 // for all lines that are queued for a retry
)

// Rejects returns the named feed's rejected lines with IDs above after: up to 1,000, or fewer if they are large.
func (s Store) Rejects(ctx context.Context, name string, after int64) ([]wire.FeedReject, error) {
	rejects, err := queryRows[wire.FeedReject](ctx, s.DB, `
		SELECT id, file, line, reason, raw, names, cells FROM (
			SELECT *, sum(`+rejectBytesSQL+`) OVER (ORDER BY id ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS bytes_before
			FROM (SELECT * FROM feed_reject WHERE feed = (SELECT id FROM feed WHERE name = $1) AND id > $2 ORDER BY id LIMIT 1000) candidates
		) page WHERE coalesce(bytes_before, 0) < $3 ORDER BY id`, name, after, maxPageBytes)
	if err == nil && len(rejects) == 0 {
		_, err = s.Get(ctx, name)
	}
	return rejects, err
}

// retryableSQL selects the rejected lines that can be retried. It excludes the lines of a refused file (sum is empty),
// because that whole file will be loaded again. If lines are summed ($2), it also excludes lines without an order ID.
const retryableSQL = `feed = $1 AND sum <> '' AND (NOT $2 OR order_id <> '')`

// correctRejectSQL stores the edited cells of a rejected row, and queues the row for a retry by setting the column "back".
// An export of rejected rows has the columns of all their files, so an optional column ($6) that the row never had is
// dropped if its cell is still empty.
const correctRejectSQL = `
UPDATE feed_reject SET (back, names, cells) = (
	SELECT true, coalesce(array_agg(name ORDER BY no), '{}'), coalesce(array_agg(cell ORDER BY no), '{}')
	FROM unnest($4::text[], $5::text[]) WITH ORDINALITY edited (name, cell, no)
	WHERE cell <> '' OR name = ANY (names) OR name <> ALL ($6::text[]))
WHERE ` + retryableSQL + ` AND id = $3`

// findOptionalNames returns the names, as a file spells them, of the feed's optional columns.
func findOptionalNames(names, optional []string) []string {
	header, found := tabular.Table{Header: names}, []string{}
	for _, name := range optional {
		if index, err := header.Column(name); err == nil {
			found = append(found, sanitize(names[index]))
		}
	}
	return found
}

// GiveBack queues rejected lines for a retry and requests a run. It queues the lines in corrected or, if corrected is
// empty, all rejected lines unchanged. If the feed sums lines, the other lines of the same orders are queued too.
// GiveBack returns the number of queued lines.
func (s Store) GiveBack(ctx context.Context, name string, corrected []wire.FeedReject) (int64, error) {
	queued := new(int64) // A pointer, because an abandoned attempt may still write the value.
	err := s.edit(ctx, name, func(ctx context.Context, tx pgx.Tx, r *feedRow) error {
		f := parseDefinition(r.Name, r.Text, s.Now())
		sumsLines := f.To.Events != nil && f.To.Events.SumLines
		var b pgx.Batch
		for _, m := range corrected {
			if len(m.Cells) == 0 || len(m.Cells) != len(m.Names) {
				return newInvalidError("cannot retry the rejected row %d, which has %d cells and %d column names: send one cell for each name", m.ID, len(m.Cells), len(m.Names))
			}
			b.Queue(correctRejectSQL, r.ID, sumsLines, m.ID, sanitizeAll(m.Names), sanitizeAll(m.Cells), findOptionalNames(m.Names, f.Read.Optional))
		}
		b.Queue(`UPDATE feed_reject SET back = true WHERE `+retryableSQL+` AND cells <> '{}' AND NOT back
			AND ($3 OR $2 AND (file, sum, order_id) IN (SELECT file, sum, order_id FROM feed_reject WHERE feed = $1 AND back))`, r.ID, sumsLines, len(corrected) == 0)
		var bytes int64
		b.Queue(`SELECT count(*), coalesce(sum(`+rejectBytesSQL+`), 0) FROM feed_reject WHERE feed = $1 AND back`, r.ID).
			QueryRow(func(r pgx.Row) error { return r.Scan(queued, &bytes) })
		if err := tx.SendBatch(ctx, &b).Close(); err != nil {
			return err
		}
		if *queued > wire.MaxGivenBack {
			return newInvalidError("cannot retry %d rejected rows at once, because the limit is %d: retry fewer rows, or reload their files", *queued, wire.MaxGivenBack)
		}
		if bytes > maxRetryBytes {
			return newInvalidError("cannot retry %d MiB of rejected rows at once, because the limit is %d MiB: retry fewer rows, or reload their files", bytes>>20, maxRetryBytes>>20)
		}
		return r.requestRun()
	})
	if err != nil {
		return 0, err
	}
	return *queued, nil
}

// retryBatch holds the rejected lines that are queued for a retry, and their IDs in feed_reject.
type retryBatch struct {
	lines []convert.Line
	ids   map[lineKey]int64
}

// lineKey identifies a retried line by its file and header (shape) and its line number.
type lineKey struct {
	shape *convert.Shape
	no    int64
}

// readRetryBatch reads the rejected lines that are queued for a retry, which have the column "back" set. It sets Shape.Met to the
// time at which a line's file began to load.
func (r *run) readRetryBatch(ctx context.Context) (retryBatch, error) {
	rows, err := queryRows[struct {
		ID, Line       int64
		File, Sum, Raw string
		Modified, At   time.Time
		Names, Cells   []string
	}](ctx, r.o.Store.DB, `SELECT id, line, file, sum, raw, modified, at, names, cells FROM feed_reject WHERE feed = $1 AND back ORDER BY id`, r.id)
	batch := retryBatch{ids: map[lineKey]int64{}}
	var shape *convert.Shape
	for i, row := range rows {
		if i == 0 || row.File != shape.File || row.Sum != rows[i-1].Sum || !slices.Equal(row.Names, shape.Names) {
			shape = &convert.Shape{File: row.File, Modified: row.Modified, Met: row.At, Names: row.Names}
		}
		batch.lines, batch.ids[lineKey{shape, row.Line}] = append(batch.lines, convert.Line{Shape: shape, No: row.Line, Raw: row.Raw, Cells: row.Cells}), row.ID
	}
	return batch, err
}

// retryRejects loads the queued rejected lines, and deletes the accepted lines from feed_reject in the same
// transaction.
func (r *run) retryRejects(ctx context.Context) error {
	batch, err := r.readRetryBatch(ctx)
	if err != nil || len(batch.lines) == 0 {
		return err
	}
	ids := make([]int64, 0, len(batch.lines))
	for _, l := range batch.lines {
		ids = append(ids, batch.ids[lineKey{l.Shape, l.No}])
	}
	const dequeue = `UPDATE feed_reject SET back = false WHERE id = ANY ($1) AND back`
	plan, err := r.converter.Survey(ctx, convert.Lines(batch.lines), r.o.Store.Now())
	if err != nil {
		return errors.Join(fmt.Errorf("the retry failed, so the rows stay rejected: %w", err), pgtx.Write(ctx, r.o.Store.DB, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, dequeue, ids)
			return err
		}))
	}
	defer plan.Close()
	// The part size exceeds the number of lines plus the number of their orders, so there is exactly one part.
	return plan.Parts(ctx, 2*len(ids)+1, 0, func(_ int, part *convert.Part, _ bool) error {
		if err := r.rejectOutdatedTotals(ctx, plan, part); err != nil {
			return err
		}
		return r.storePart(ctx, part, false, func(ctx context.Context, tx pgx.Tx, st *state, store func() (experiment.ImportResult, error)) error {
			if tag, err := tx.Exec(ctx, dequeue, ids); err != nil || tag.RowsAffected() == 0 {
				return err
			}
			result, err := store()
			if err != nil {
				return err
			}
			counts, rejects := countOutcomes(part, result)
			st.recordPart(counts, r.o.Store.Now())
			return batch.finalize(ctx, tx, ids, rejects)
		})
	})
}

// outdatedTotalsSQL finds the retried purchases whose order changed after their file began to load: the unit has another total
// that is at most $8 (the allowed clock skew) older, or a file has moved the order to another unit. The test
// for version 5 UUIDs repeats the predicate of the partial index event_file_order, so that the query can use that index.
const outdatedTotalsSQL = `
SELECT retried.id FROM unnest($1::uuid[], $2::text[], $3::uuid[], $4::bigint[], $5::bigint[], $6::timestamptz[], $7::timestamptz[])
	retried (id, order_id, unit_key, items_total, discounts, occurred_at, rejected_at)
WHERE EXISTS (
	SELECT FROM event e
	WHERE e.unit_key = retried.unit_key AND e.occurred_at >= retried.occurred_at - $8::interval AND e.order_id = retried.order_id
		AND e.received_at > retried.rejected_at AND e.type = 'purchase' AND e.items_total >= 0 AND coalesce(e.sender, 1) = 1
		AND (e.items_total, coalesce(e.discounts, 0)) <> (retried.items_total, retried.discounts)
) OR EXISTS (
	SELECT FROM event e
	WHERE e.order_id = retried.order_id AND ` + ordertable.IndexedSQL + ` AND e.unit_key <> retried.unit_key
		AND e.received_at > retried.rejected_at AND e.type = 'purchase' AND e.items_total >= 0
		AND (e.occurred_at = retried.occurred_at OR EXISTS (
			SELECT FROM event own WHERE own.unit_key = retried.unit_key AND own.order_id = retried.order_id AND own.type = '(moved purchase)')))`

const outdatedTotalReason = "the retry could overwrite a newer total or buyer of this order; if this row is the latest version, load it in a new file"

// rejectOutdatedTotals removes from a part the retried rows that could overwrite a newer version of their order, and rejects them again.
func (r *run) rejectOutdatedTotals(ctx context.Context, plan *convert.Plan, part *convert.Part) error {
	if len(part.Events) == 0 || r.To.Events.Order == "" {
		return nil
	}
	lines := map[experiment.EventID][]convert.Line{}
	if err := plan.VisitOrderLines(ctx, func(l convert.Line, id experiment.EventID) { lines[id] = append(lines[id], l) }); err != nil {
		return err
	}
	var (
		ids, units         [][16]byte
		orders             []string
		totals, discounts  []int64
		occurred, rejected []time.Time
	)
	for _, e := range part.Events {
		isDated := e.ChangedAt.After(e.OccurredAt) // The version takes its own place in the order's history.
		if orderLines := lines[e.ID]; len(orderLines) > 0 && e.ItemsTotal != nil && *e.ItemsTotal >= 0 && !isDated {
			ids, units, orders = append(ids, e.ID), append(units, e.Unit.Key()), append(orders, e.Order)
			totals, discounts = append(totals, *e.ItemsTotal), append(discounts, *cmp.Or(e.Discounts, new(int64)))
			occurred, rejected = append(occurred, e.OccurredAt), append(rejected, orderLines[len(orderLines)-1].Shape.Met)
		}
	}
	found, err := queryRows[struct{ ID [16]byte }](ctx, r.o.Store.DB, outdatedTotalsSQL, ids, orders, units, totals, discounts, occurred, rejected, experiment.ClockSkew)
	if err != nil {
		return fmt.Errorf("cannot look for newer versions of the retried orders: %w", err)
	}
	outdated := map[experiment.EventID]bool{}
	for _, row := range found {
		for _, l := range lines[row.ID] {
			part.Rejects = append(part.Rejects, convert.Reject{Line: l, Reason: outdatedTotalReason})
		}
		outdated[row.ID], lines[row.ID] = true, nil
	}
	part.Events = slices.DeleteFunc(part.Events, func(e experiment.Event) bool { return outdated[e.ID] })
	return nil
}

// finalize deletes the rejects in ids that were accepted, and updates the reasons of those that were rejected again.
func (batch retryBatch) finalize(ctx context.Context, tx pgx.Tx, ids []int64, rejects []convert.Reject) error {
	rejectedIDs, reasons := []int64{}, []string{}
	for _, r := range rejects {
		rejectedIDs, reasons = append(rejectedIDs, batch.ids[lineKey{r.Shape, r.No}]), append(reasons, sanitize(r.Reason))
	}
	var b pgx.Batch
	b.Queue(`UPDATE feed_reject r SET reason = told.reason FROM unnest($1::bigint[], $2::text[]) told (id, reason) WHERE r.id = told.id`, rejectedIDs, reasons)
	b.Queue(`DELETE FROM feed_reject WHERE id IN (SELECT unnest($1::bigint[]) EXCEPT SELECT unnest($2::bigint[]))`, ids, rejectedIDs)
	return tx.SendBatch(ctx, &b).Close()
}
