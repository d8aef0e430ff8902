package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/months"
)

// restoreSQL restores the rows in the JSON array $1. For each event, it returns the row's index, whether the event was already
// stored, whether its user is erased, and whether the statement has changed anything for the event.
//
// A row that was stored before its unit's erasure is skipped. An event that was imported again after its removal is replaced
// with the archived original while its month is incomplete, but stays void or anonymous.
func restoreSQL() string {
	return `
WITH parsed AS (
	SELECT DISTINCT ON (id) no, (r ->> 0)::uuid AS id, r ->> 1 AS unit_type, r ->> 2 AS unit_id, r ->> 3 AS type,
		(r ->> 4)::timestamptz AS occurred_at, (r ->> 5)::timestamptz AS received_at, nullif(r ->> 6, '')::float8 AS value,
		nullif(r ->> 7, '')::bigint AS items_total, nullif(r ->> 8, '')::bigint AS discounts, nullif(r ->> 9, '') AS currency,
		nullif(r ->> 10, '') AS order_id, nullif(r ->> 11, '')::jsonb AS properties, (r ->> 12)::uuid AS unit_key
	FROM jsonb_array_elements($1::jsonb) WITH ORDINALITY sent (r, no)
	ORDER BY id, no
), archived AS (
	SELECT *, ` + unpackFieldsSQL() + `, ` + monthSQL + ` AS month,
		EXISTS (SELECT FROM event WHERE id = e.id OFFSET 0) AS is_stored,
		received_at <= (SELECT latest FROM erasure_state) AND received_at <= erased_at(unit_key) AS is_erased
	FROM parsed e
), units AS (
	INSERT INTO unit (key, type, id) SELECT DISTINCT unit_key, unit_type, unit_id FROM archived WHERE unit_type <> '' AND NOT is_erased AND NOT is_stored
	ORDER BY 1
	ON CONFLICT DO NOTHING
), inserted AS (
	INSERT INTO event_intake (` + eventfields.ListSQL(eventfields.All(), "") + `)
	SELECT ` + unpackedValuesSQL(eventfields.All(), "") + `
	FROM archived WHERE NOT is_stored AND NOT is_erased
	ORDER BY id
	ON CONFLICT DO NOTHING
	RETURNING id
), anonymized AS (
	DELETE FROM erased_event x USING archived a WHERE x.id = a.id AND x.received_at = a.received_at AND a.unit_type = '' AND NOT a.is_stored
), skipped AS (
	INSERT INTO erased_event (id, erased_at, received_at, month)
	SELECT id, erased_at(unit_key), received_at, month FROM archived WHERE is_erased AND NOT is_stored
	ON CONFLICT DO NOTHING
	RETURNING id
), reverted AS (
	UPDATE event e SET (type, occurred_at, received_at, sender, created_at, unit_key, ` + eventfields.ListSQL(eventfields.Plain(), "") + `) = (
		CASE WHEN e.type LIKE '(%' THEN e.type ELSE a.type END, a.occurred_at, a.received_at, a.sender, a.created_at, a.unit_key,
		` + unpackedValuesSQL(eventfields.Plain(), "a.") + `)
	FROM archived a
	WHERE a.is_stored AND NOT a.is_erased AND e.id = a.id AND e.received_at > a.received_at AND EXISTS (SELECT FROM unit WHERE key = e.unit_key OFFSET 0)
		AND a.month = ANY (ARRAY(SELECT month FROM incomplete_month WHERE is_restorable))
	RETURNING e.id
)
SELECT no - 1, is_stored, is_erased, id IN (TABLE inserted UNION ALL TABLE skipped UNION ALL TABLE reverted) FROM archived`
}

// subtractMovedSQL undoes addMovedSQL for restored events.
const subtractMovedSQL = `
UPDATE moved_month m SET events = greatest(m.events - back.events, 0),
	listed = CASE WHEN m.events > back.events THEN m.listed - back.events ELSE 0 END,
	checksum = CASE WHEN m.events > back.events THEN (m.checksum - back.checksum) & (1::bigint << 60) - 1 ELSE 0 END
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) back (month, events, checksum)
WHERE m.month = back.month`

// Restore inserts archived events unchanged. It skips events that are already stored, and the events of erased users.
func (a Archive) Restore(ctx context.Context, rows []months.Row) (out months.Restored, err error) {
	for i, r := range rows {
		if err := checkRow(r); err != nil {
			return months.Restored{}, &experiment.InvalidError{Field: fmt.Sprintf("rows[%d]", i), Reason: err.Error()}
		}
	}
	err = pgtx.Write(ctx, throttledWriter{a.DB}, func(ctx context.Context, tx pgx.Tx) error {
		err := pgstore.RestoreOrders(ctx, tx, listOrders(rows), func() (err error) {
			out, err = restoreRows(ctx, tx, rows)
			return err
		})
		if err != nil {
			return err
		}
		return inputs.RecordEvents(ctx, tx)
	})
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgerrcode.IsDataException(pgErr.Code) {
		return months.Restored{}, &experiment.InvalidError{Field: "rows", Reason: pgErr.Message}
	}
	if err != nil {
		return months.Restored{}, fmt.Errorf("restore archived events: %w", err)
	}
	return out, a.closeGaps(ctx)
}

func restoreRows(ctx context.Context, tx pgx.Tx, rows []months.Row) (out months.Restored, err error) {
	if _, err := tx.Exec(ctx, plannerSettingsSQL); err != nil {
		return out, err
	}
	distinct, err := separateAnchors(ctx, tx, rows)
	if err != nil {
		return out, err
	}
	text, err := json.Marshal(distinct)
	if err != nil {
		return out, err
	}
	var i int
	var wasStored, isErased, isChanged bool
	back := map[string]months.Month{}
	outcomes, _ := tx.Query(ctx, restoreSQL(), string(text)) //nolint:rowserrcheck // ForEachRow returns the errors of Query and of the rows.
	_, err = pgx.ForEachRow(outcomes, []any{&i, &wasStored, &isErased, &isChanged}, func() error {
		switch {
		case wasStored:
		case isErased:
			out.Erased++
		case isChanged:
			out.Inserted++
		}
		if month := rows[i].Month(); isChanged {
			back[month] = months.Month{Month: month, Tally: back[month].Plus(months.Of(rows[i]))}
		}
		return nil
	})
	if err != nil {
		return out, err
	}
	out.Present = len(rows) - out.Inserted - out.Erased
	names, events, checksums := columnsOf(slices.Collect(maps.Values(back)))
	if _, err = tx.Exec(ctx, subtractMovedSQL, names, events, checksums); err != nil {
		return out, err
	}
	return out, replacePlaceholders(ctx, tx, rows)
}

// closeGaps takes the events that are back off the list of removed events. It leaves the work that exceeds its time budget to the next call.
func (a Archive) closeGaps(ctx context.Context) error {
	for started := a.Now(); a.Now().Sub(started) < stepBudget; {
		var group gaps.Group
		var found bool
		err := a.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
			group, found, err = gaps.FindReturned(ctx, c)
			return err
		})
		if err != nil || !found {
			return err
		}
		err = pgtx.Write(ctx, throttledWriter{a.DB}, func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, plannerSettingsSQL); err != nil {
				return err
			}
			return group.Prune(ctx, tx)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRow returns an error if r is not a valid archived event.
func checkRow(r months.Row) error {
	if err := r.Check(); err != nil {
		return err
	}
	unitType, id := r.Unit()
	if unitType == "" && id == "" {
		return nil // the unit was erased
	}
	unit, err := experiment.ParseUnit(unitType, id)
	if err != nil {
		return err
	}
	if experiment.EventID(unit.Key()).String() != r.Key() {
		return errors.New("the unit key does not match the row's unit type and unit ID")
	}
	return nil
}
