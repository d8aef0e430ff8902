package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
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

	// propertiesSQL adds the event's sender (experiment.Sender) and creation stamp to its properties, under names that no real property
	// can have. This keeps files and checksums compatible with earlier releases.
	propertiesSQL = `CASE WHEN e.sender IS NULL AND e.created_at IS NULL THEN e.properties ELSE coalesce(e.properties, '{}') ||
		jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at` + asTextSQL + `))) END`

	// eventColumnsSQL selects the columns of months.Row that follow the event ID and the unit.
	eventColumnsSQL = `e.type,
		to_char(e.occurred_at` + asTextSQL + `), to_char(e.received_at` + asTextSQL + `),
		coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
		coalesce(e.order_id, ''), coalesce(` + propertiesSQL + `::text, ''), e.unit_key::text`

	// hashSQL computes the same checksum as months.Of.
	hashSQL = `('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, ` + eventColumnsSQL + `], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint`

	// tallySQL counts the events and adds up their hashes modulo 2^60, which gives a month's checksum.
	tallySQL = `count(*), mod(sum(hash), 1152921504606846976)::bigint`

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
WITH event AS (
	DELETE FROM event e WHERE ` + inPartSQL + ` AND ` + monthSQL + ` = ANY ($3::text[]) RETURNING ` + monthSQL + ` AS month, ` + hashSQL + ` AS hash
)
SELECT month, ` + tallySQL + ` FROM event GROUP BY month ORDER BY month`

	// addMovedSQL adds counts and checksums to moved_month, the table of archived months. It updates only the months for which
	// Prepare allowed the removal (the column opened) within the interval $4.
	addMovedSQL = `
UPDATE moved_month m SET events = m.events + moved.events, checksum = (m.checksum + moved.checksum) & (1::bigint << 60) - 1
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) moved (month, events, checksum)
WHERE m.month = moved.month AND m.opened > now() - $4::text::interval`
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
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		out.Months, err = collectMonths(tx.Query(ctx, sumsOfPartSQL, from, to, cutoff))
		return err
	})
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

// errChecksumMismatch rolls back a removal.
var errChecksumMismatch = errors.New("the stored events do not match the caller's counts and checksums")

// Remove deletes the events of some months from one part of the event table, if they match the counts and checksums in
// expected exactly. Otherwise it deletes nothing and sets Changed. It succeeds if the events are already gone, so a retry
// is safe. Remove sets xpd.moves_out, so that the triggers do not pass the deletions to the sinks.
func (a Archive) Remove(ctx context.Context, part int, expected []months.Month) (months.Removed, error) {
	names := make([]string, len(expected))
	for i, m := range expected {
		names[i] = m.Month
	}
	if _, err := a.endOfMonths(names); err != nil {
		return months.Removed{}, err
	}
	from, to, err := partBounds(part)
	if err != nil {
		return months.Removed{}, err
	}
	expected = slices.SortedFunc(slices.Values(expected), func(a, b months.Month) int { return cmp.Compare(a.Month, b.Month) })
	var out months.Removed
	err = throttledWriter{a.DB}.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		out = months.Removed{}
		err := pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, plannerSettingsSQL+`, set_config('xpd.moves_out', 'on', true)`); err != nil {
				return err
			}
			removed, err := collectMonths(tx.Query(ctx, removePartSQL, from, to, names))
			if err != nil || len(removed) == 0 {
				return err
			}
			if !slices.Equal(removed, expected) {
				return errChecksumMismatch
			}
			for _, m := range removed {
				out.Events += m.Events
			}
			return addMoved(ctx, tx, removed)
		})
		if errors.Is(err, errChecksumMismatch) {
			out.Changed = true
			return nil
		}
		return err
	})
	if err != nil {
		return months.Removed{}, fmt.Errorf("remove events: %w", err)
	}
	return out, nil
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
	tag, err := tx.Exec(ctx, addMovedSQL, names, events, checksums, prepareValidity)
	if err != nil {
		return err
	}
	if int(tag.RowsAffected()) < len(moved) {
		return &experiment.InvalidError{Field: "months", Reason: "reports may still need the events of these months; call POST /v1/archive/prepare first"}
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
