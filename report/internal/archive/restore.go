package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/months"
)

const (
	// fromRowsSQL is a FROM clause for the rows in the JSON array $1.
	fromRowsSQL = `FROM jsonb_array_elements($1::jsonb) r`

	restoreUnitsSQL = `
INSERT INTO unit (key, type, id)
SELECT DISTINCT (r ->> 12)::uuid, r ->> 1, r ->> 2 ` + fromRowsSQL + `
WHERE r ->> 1 <> ''
ORDER BY 1
ON CONFLICT DO NOTHING`

	restoreEventsSQL = `
WITH back AS (
	INSERT INTO event_intake AS e (id, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, properties, sender, created_at, unit_key)
	SELECT (r ->> 0)::uuid, r ->> 3, (r ->> 4)::timestamptz, (r ->> 5)::timestamptz, nullif(r ->> 6, '')::float8, nullif(r ->> 7, '')::bigint,
		nullif(r ->> 8, '')::bigint, nullif(r ->> 9, ''), nullif(r ->> 10, ''),
		nullif(nullif(r ->> 11, '')::jsonb - '(sender)' - '(created_at)', '{}'), (nullif(r ->> 11, '')::jsonb ->> '(sender)')::smallint,
		(nullif(r ->> 11, '')::jsonb ->> '(created_at)')::timestamptz, (r ->> 12)::uuid ` + fromRowsSQL + `
	WHERE NOT EXISTS (SELECT FROM event WHERE id = (r ->> 0)::uuid OFFSET 0)
	ORDER BY 1
	ON CONFLICT DO NOTHING
	RETURNING ` + monthSQL + ` AS month, ` + hashSQL + ` AS hash
)
SELECT month, ` + tallySQL + ` FROM back GROUP BY month ORDER BY month`

	// subtractMovedSQL undoes addMovedSQL for restored events.
	subtractMovedSQL = `
UPDATE moved_month m SET events = greatest(m.events - back.events, 0),
	checksum = CASE WHEN m.events > back.events THEN (m.checksum - back.checksum) & (1::bigint << 60) - 1 ELSE 0 END
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) back (month, events, checksum)
WHERE m.month = back.month`
)

// Restore inserts archived events unchanged. It skips events that are already stored.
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
	err = pgtx.Write(ctx, throttledWriter{a.DB}, func(ctx context.Context, tx pgx.Tx) error {
		inserted = 0
		if _, err := tx.Exec(ctx, plannerSettingsSQL); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, restoreUnitsSQL, string(text)); err != nil {
			return err
		}
		restored, err := collectMonths(tx.Query(ctx, restoreEventsSQL, string(text)))
		if err != nil {
			return err
		}
		for _, m := range restored {
			inserted += int(m.Events)
		}
		names, events, checksums := columnsOf(restored)
		_, err = tx.Exec(ctx, subtractMovedSQL, names, events, checksums)
		return err
	})
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgerrcode.IsDataException(pgErr.Code) {
		return months.Restored{}, &experiment.InvalidError{Field: "rows", Reason: pgErr.Message}
	}
	if err != nil {
		return months.Restored{}, fmt.Errorf("restore archived events: %w", err)
	}
	return months.Restored{Inserted: inserted, Present: len(rows) - inserted}, nil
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
