package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/months"
)

// plannerSettingsSQL makes PostgreSQL plan each statement for its specific block range, and join other tables by key
// lookups.
const plannerSettingsSQL = `
SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
	set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true)`

const (
	monthSQL = `to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM')`

	// asTextSQL completes the arguments of to_char for a time.
	asTextSQL = ` AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'`

	// countPartsSQL returns the number of parts of $1 blocks in the largest partition.
	countPartsSQL = `SELECT ceil(max(heap_bytes) / current_setting('block_size')::float8 / $1)::bigint FROM event_partition`

	// inPartSQL restricts a query to one part, which has the same blocks of each partition. $1 is the part's first block,
	// and $2 is the first block of the next part.
	inPartSQL = `e.ctid >= $1::text::tid AND e.ctid < $2::text::tid`

	// tallySQL counts the events and adds up their hashes modulo 2^60, which gives a month's checksum.
	tallySQL = `count(*), mod(sum(hash), 1152921504606846976)::bigint`

	// addMovedSQL adds counts and checksums to moved_month, the table of archived months. It updates only the months for which
	// Prepare allowed the removal (the column opened) within the interval $4. For each, it returns whether the preparation is up to date.
	addMovedSQL = `
UPDATE moved_month m SET events = m.events + moved.events, checksum = (m.checksum + moved.checksum) & (1::bigint << 60) - 1
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) moved (month, events, checksum)
WHERE m.month = moved.month AND m.opened > now() - $4::text::interval
RETURNING m.prepared_for IS NOT DISTINCT FROM ` + revisionSQL
)

//nolint:gochecknoglobals // These statements are built once from the list of fields.
var (
	// eventColumnsSQL selects the columns of months.Row that follow the event ID and the unit.
	eventColumnsSQL = `e.type,
		to_char(e.occurred_at` + asTextSQL + `), to_char(e.received_at` + asTextSQL + `),
		coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
		coalesce(e.order_id, ''), coalesce(` + propertiesSQL() + `::text, ''), e.unit_key::text`

	// hashSQL computes the same checksum as months.Of.
	hashSQL = `('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, ` + eventColumnsSQL + `], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint`

	sumsOfPartSQL = `
SELECT month, ` + tallySQL + `
FROM (SELECT ` + monthSQL + ` AS month, ` + hashSQL + ` AS hash FROM event e WHERE ` + inPartSQL + ` AND e.occurred_at < $3) event
GROUP BY month
ORDER BY month`

	eventsOfPartSQL = `
SELECT ARRAY[e.id::text, coalesce(u.type, ''), coalesce(u.id, ''), ` + eventColumnsSQL + `]
FROM event e
LEFT JOIN unit u ON u.key = e.unit_key
WHERE ` + inPartSQL + ` AND ` + monthSQL + ` = ANY ($3::text[])`

	removePartSQL = `
WITH removed AS (
	DELETE FROM event e WHERE ` + inPartSQL + ` AND ` + monthSQL + ` = ANY ($3::text[])
	RETURNING ` + monthSQL + ` AS month, ` + hashSQL + ` AS hash, e.*
), ` + gaps.RecordSQL + `
SELECT month, ` + tallySQL + ` FROM removed GROUP BY month ORDER BY month`
)

// partBounds returns the arguments of inPartSQL for a part, which is a range of partBlocks blocks of the event table.
func partBounds(part int) (from, to string, err error) {
	if part < 0 || part > maxPart {
		return "", "", &experiment.InvalidError{Field: "part", Reason: fmt.Sprintf("must be a number from 0 to %d", maxPart)}
	}
	tid := func(block int) string { return "(" + strconv.Itoa(block) + ",0)" }
	return tid(part * partBlocks), tid((part + 1) * partBlocks), nil
}

// Sums returns the monthly counts and checksums of the events that precede the given month, in one part of the event table.
func (a Archive) Sums(ctx context.Context, before string, part int) (months.Found, error) {
	cutoff, err := a.parseCutoff("before", before)
	if err != nil {
		return months.Found{}, err
	}
	from, to, err := partBounds(part)
	if err != nil {
		return months.Found{}, err
	}
	var out months.Found
	var orders map[int32]time.Time
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if out.Months, err = collectMonths(tx.Query(ctx, sumsOfPartSQL, from, to, cutoff)); err == nil && len(out.Months) > 0 {
			orders, err = collectRunTimes(tx.Query(ctx, correctedOrdersSQL, from, to, cutoff, content.DefaultTolerance))
		}
		return err
	})
	if err == nil {
		out.Experiments, err = a.describeOrderNeeds(ctx, orders)
	}
	if err != nil {
		return months.Found{}, fmt.Errorf("compute the monthly event counts and checksums: %w", err)
	}
	return out, nil
}

// Events returns the events of the named months in one part of the event table.
func (a Archive) Events(ctx context.Context, names []string, part int) (months.Rows, error) {
	if _, err := a.endOfMonths(names); err != nil {
		return months.Rows{}, err
	}
	from, to, err := partBounds(part)
	if err != nil {
		return months.Rows{}, err
	}
	var out months.Rows
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, eventsOfPartSQL, from, to, names)
		if err != nil {
			return err
		}
		out.Rows, err = pgx.CollectRows(rows, pgx.RowTo[months.Row])
		return err
	})
	if err != nil {
		return months.Rows{}, fmt.Errorf("read events: %w", err)
	}
	return out, nil
}

// These errors roll back a removal.
var (
	errChecksumMismatch = errors.New("the stored events do not match the caller's counts and checksums")
	errRunsChanged      = errors.New("the experiments have changed since their final results were saved")
)

// Remove deletes the events of some months from one part of the event table, if they match the counts and checksums in
// expected exactly. Otherwise it deletes nothing and sets Changed. It succeeds if the events are already gone, so a retry
// is safe. If experiments have changed since Prepare, Remove first prepares the months again.
func (a Archive) Remove(ctx context.Context, part int, expected []months.Month) (months.Removed, error) {
	names, _, _ := columnsOf(expected)
	cutoff, err := a.endOfMonths(names)
	if err != nil {
		return months.Removed{}, err
	}
	from, to, err := partBounds(part)
	if err != nil {
		return months.Removed{}, err
	}
	if err := a.recordOrderNeeds(ctx, from, to, cutoff); err != nil {
		return months.Removed{}, fmt.Errorf("cannot find the experiments that need earlier orders: %w", err)
	}
	expected = slices.SortedFunc(slices.Values(expected), func(a, b months.Month) int { return cmp.Compare(a.Month, b.Month) })
	for {
		var out months.Removed
		err := pgtx.Write(ctx, throttledWriter{a.DB}, func(ctx context.Context, tx pgx.Tx) (err error) {
			out.Events, err = removeMatching(ctx, tx, from, to, expected)
			return err
		})
		switch {
		case err == nil:
			return out, nil
		case errors.Is(err, errChecksumMismatch):
			return months.Removed{Changed: true}, nil
		case errors.Is(err, errRunsChanged):
			err = a.prepareAll(ctx, names)
		}
		if err != nil {
			return months.Removed{}, fmt.Errorf("remove events: %w", err)
		}
	}
}

// removeMatching deletes the expected events from a range of blocks, and returns their number. It sets xpd.moves_out, so that
// the triggers do not pass the deletions to the sinks.
func removeMatching(ctx context.Context, tx pgx.Tx, from, to string, expected []months.Month) (events int64, err error) {
	if _, err := tx.Exec(ctx, plannerSettingsSQL+`, set_config('xpd.moves_out', 'on', true)`); err != nil {
		return 0, err
	}
	names, _, _ := columnsOf(expected)
	removed, err := collectMonths(tx.Query(ctx, removePartSQL, from, to, names))
	if err != nil || len(removed) == 0 {
		return 0, err
	}
	if !slices.Equal(removed, expected) {
		return 0, errChecksumMismatch
	}
	for _, m := range removed {
		events += m.Events
	}
	return events, addMoved(ctx, tx, removed)
}

// columnsOf converts months to parallel slices, for use as SQL array arguments.
func columnsOf(tallies []months.Month) (names []string, events, checksums []int64) {
	for _, m := range tallies {
		names, events = append(names, m.Month), append(events, m.Events)
		checksums = append(checksums, int64(m.Checksum)) //nolint:gosec // a checksum has 60 bits
	}
	return names, events, checksums
}

// addMoved adds removed events to the counts and checksums in moved_month. It fails unless Prepare has allowed the removal
// of each month within prepareValidity.
func addMoved(ctx context.Context, tx pgx.Tx, moved []months.Month) error {
	names, events, checksums := columnsOf(moved)
	rows, _ := tx.Query(ctx, addMovedSQL, names, events, checksums, prepareValidity)
	isCurrent, err := pgx.CollectRows(rows, pgx.RowTo[bool]) // CollectRows also returns the error of Query.
	if err != nil {
		return err
	}
	if len(isCurrent) < len(moved) {
		return &experiment.InvalidError{Field: "months", Reason: "reports may still need the events of these months; call POST /v1/archive/prepare first"}
	}
	if slices.Contains(isCurrent, false) {
		return errRunsChanged
	}
	return nil
}

// jobName identifies the archiving of events in the throttle of background jobs.
const jobName = "event_archive"

// throttledWriter runs each function as one batch of a background job.
type throttledWriter struct{ db pgtx.Writer }

func (w throttledWriter) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return throttle.Run(ctx, jobName, func(ctx context.Context) error { return w.db.Do(ctx, fn) })
}
