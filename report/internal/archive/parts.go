package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/months"
)

// plannedSQL has statements planned for the part that they are about, and other tables read by key.
const plannedSQL = `
SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
	set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true)`

const (
	monthSQL = `to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM')`

	// inPartSQL keeps to a part, whose first block is $1, and the one of the next $2.
	inPartSQL = `e.ctid >= $1::text::tid AND e.ctid < $2::text::tid`

	// propertiesSQL adds what kind of token sent an event (experiment.Sender), under a name that no
	// property can have: so files, checksums and the programs of earlier releases keep their form.
	propertiesSQL = `CASE WHEN e.sender IS NOT NULL THEN coalesce(e.properties, '{}') || jsonb_build_object('(sender)', e.sender) ELSE e.properties END`

	// factsSQL are the columns of months.Row but for the id and the unit, which come first.
	factsSQL = `e.type,
		to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
		coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
		coalesce(e.order_id, ''), coalesce(` + propertiesSQL + `::text, ''), e.unit_key::text`

	// hashSQL is the checksum that months.Of has.
	hashSQL = `('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, ` + factsSQL + `], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint`

	tallySQL = `count(*), mod(sum(hash), 1152921504606846976)::bigint`

	sumsOfPartSQL = `
SELECT month, ` + tallySQL + `
FROM (SELECT ` + monthSQL + ` AS month, ` + hashSQL + ` AS hash FROM event e WHERE ` + inPartSQL + ` AND e.occurred_at < $3) event
GROUP BY month
ORDER BY month`

	eventsOfPartSQL = `
SELECT ARRAY[e.id::text, coalesce(u.type, ''), coalesce(u.id, ''), ` + factsSQL + `]
FROM event e
LEFT JOIN unit u ON u.key = e.unit_key
WHERE ` + inPartSQL + ` AND ` + monthSQL + ` = ANY ($3::text[])`

	removePartSQL = `
WITH event AS (
	DELETE FROM event e WHERE ` + inPartSQL + ` AND ` + monthSQL + ` = ANY ($3::text[]) RETURNING ` + monthSQL + ` AS month, ` + hashSQL + ` AS hash
)
SELECT month, ` + tallySQL + ` FROM event GROUP BY month ORDER BY month`

	addMovedSQL = `
UPDATE moved_month m SET events = m.events + moved.events, checksum = (m.checksum + moved.checksum) & (1::bigint << 60) - 1
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) moved (month, events, checksum)
WHERE m.month = moved.month AND m.opened > now() - $4::text::interval`
)

// part returns the bounds of a part of the table, as inPartSQL wants them.
func part(no int) (from, to string, err error) {
	if no < 0 || no > maxPart {
		return "", "", &experiment.InvalidError{Field: "part", Reason: fmt.Sprintf("must be a number from 0 to %d", maxPart)}
	}
	place := func(block int) string { return "(" + strconv.Itoa(block) + ",0)" }
	return place(no * partBlocks), place((no + 1) * partBlocks), nil
}

// Sums tells what a part of the table has from before a month.
func (a Archive) Sums(ctx context.Context, before string, no int) (months.Found, error) {
	cut, err := a.cut("before", before)
	if err != nil {
		return months.Found{}, err
	}
	from, to, err := part(no)
	if err != nil {
		return months.Found{}, err
	}
	var out months.Found
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		out.Months, err = collectMonths(tx.Query(ctx, sumsOfPartSQL, from, to, cut))
		return err
	})
	if err != nil {
		return months.Found{}, fmt.Errorf("add up events: %w", err)
	}
	return out, nil
}

// Events returns the events of some months that a part of the table has.
func (a Archive) Events(ctx context.Context, names []string, no int) (months.Rows, error) {
	if _, err := a.after(names); err != nil {
		return months.Rows{}, err
	}
	from, to, err := part(no)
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

// errOthers takes a removal back.
var errOthers = errors.New("the events are others")

// Remove deletes the events of some months from a part of the table, if they are the ones that the
// caller has: these, and no more. That there are none any more is fine, as after an earlier try.
func (a Archive) Remove(ctx context.Context, no int, has []months.Month) (months.Removed, error) {
	names := make([]string, len(has))
	for i, m := range has {
		names[i] = m.Month
	}
	if _, err := a.after(names); err != nil {
		return months.Removed{}, err
	}
	from, to, err := part(no)
	if err != nil {
		return months.Removed{}, err
	}
	has = slices.SortedFunc(slices.Values(has), func(a, b months.Month) int { return cmp.Compare(a.Month, b.Month) })
	var out months.Removed
	err = a.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		out = months.Removed{}
		err := pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, plannedSQL+`, set_config('xpd.moves_out', 'on', true)`); err != nil {
				return err
			}
			found, err := collectMonths(tx.Query(ctx, removePartSQL, from, to, names))
			if err != nil || len(found) == 0 {
				return err
			}
			if !slices.Equal(found, has) {
				return errOthers
			}
			for _, m := range found {
				out.Events += m.Events
			}
			return addMoved(ctx, tx, found)
		})
		if errors.Is(err, errOthers) {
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

// columnsOf returns months as arrays.
func columnsOf(all []months.Month) (names []string, events, checksums []int64) {
	for _, m := range all {
		names, events = append(names, m.Month), append(events, m.Events)
		checksums = append(checksums, int64(m.Checksum)) //nolint:gosec // it has 60 bits
	}
	return names, events, checksums
}

func addMoved(ctx context.Context, tx pgx.Tx, moved []months.Month) error {
	names, events, checksums := columnsOf(moved)
	tag, err := tx.Exec(ctx, addMovedSQL, names, events, checksums, openFor)
	if err != nil {
		return err
	}
	if int(tag.RowsAffected()) < len(moved) {
		return &experiment.InvalidError{Field: "months", Reason: "reports may need the events: POST /v1/archive/prepare makes sure that none does"}
	}
	return nil
}

const (
	// cameSQL are rows as JSON.
	cameSQL = `FROM jsonb_array_elements($1::jsonb) r`

	restoreUnitsSQL = `
INSERT INTO unit (key, type, id)
SELECT DISTINCT (r ->> 12)::uuid, r ->> 1, r ->> 2 ` + cameSQL + `
WHERE r ->> 1 <> ''
ORDER BY 1
ON CONFLICT DO NOTHING`

	restoreEventsSQL = `
WITH back AS (
	INSERT INTO event AS e (id, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, properties, sender, unit_key)
	SELECT (r ->> 0)::uuid, r ->> 3, (r ->> 4)::timestamptz, (r ->> 5)::timestamptz, nullif(r ->> 6, '')::float8, nullif(r ->> 7, '')::bigint,
		nullif(r ->> 8, '')::bigint, nullif(r ->> 9, ''), nullif(r ->> 10, ''),
		nullif(nullif(r ->> 11, '')::jsonb - '(sender)', '{}'), (nullif(r ->> 11, '')::jsonb ->> '(sender)')::smallint, (r ->> 12)::uuid ` + cameSQL + `
	ORDER BY 1
	ON CONFLICT DO NOTHING
	RETURNING ` + monthSQL + ` AS month, ` + hashSQL + ` AS hash
)
SELECT month, ` + tallySQL + ` FROM back GROUP BY month ORDER BY month`

	takeMovedSQL = `
UPDATE moved_month m SET events = greatest(m.events - back.events, 0),
	checksum = CASE WHEN m.events > back.events THEN (m.checksum - back.checksum) & (1::bigint << 60) - 1 ELSE 0 END
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) back (month, events, checksum)
WHERE m.month = back.month`
)

// Restore stores events that were moved out, as they were. Those that are there stay as they are.
func (a Archive) Restore(ctx context.Context, rows []months.Row) (months.Restored, error) {
	for i, r := range rows {
		if err := checkRow(r); err != nil {
			return months.Restored{}, &experiment.InvalidError{Field: fmt.Sprintf("rows[%d]", i), Reason: err.Error()}
		}
	}
	text, err := json.Marshal(rows)
	if err != nil {
		return months.Restored{}, err
	}
	inserted := 0
	err = a.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		inserted = 0
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, plannedSQL); err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, restoreUnitsSQL, string(text)); err != nil {
				return err
			}
			back, err := collectMonths(tx.Query(ctx, restoreEventsSQL, string(text)))
			if err != nil {
				return err
			}
			for _, m := range back {
				inserted += int(m.Events)
			}
			names, events, checksums := columnsOf(back)
			_, err = tx.Exec(ctx, takeMovedSQL, names, events, checksums)
			return err
		})
	})
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgerrcode.IsDataException(pgErr.Code) {
		return months.Restored{}, &experiment.InvalidError{Field: "rows", Reason: pgErr.Message}
	}
	if err != nil {
		return months.Restored{}, fmt.Errorf("bring events back: %w", err)
	}
	return months.Restored{Inserted: inserted, Present: len(rows) - inserted}, nil
}

// checkRow returns an error if r is no event that was moved out.
func checkRow(r months.Row) error {
	if err := r.Check(); err != nil {
		return err
	}
	unitType, id := r.Unit()
	if unitType == "" && id == "" {
		return nil // nobody
	}
	unit, err := experiment.ParseUnit(unitType, id)
	if err != nil {
		return err
	}
	if experiment.EventID(unit.Key()).String() != r.Key() {
		return errors.New("has the key of another unit")
	}
	return nil
}
