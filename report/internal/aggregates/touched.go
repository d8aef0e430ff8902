package aggregates

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// touchedUnits holds the keys of the units whose data changed, by event type. The empty type stands for changes other
// than events, such as assignments.
type touchedUnits map[string][][16]byte

// discardTouchedSQL runs before a full build of a run's aggregates, which includes all pending changes. It deletes the
// pending changes that affect no other run. Otherwise they would be processed again, which can take half an hour after
// an import.
const discardTouchedSQL = `
WITH other AS (SELECT run_id FROM kept_run WHERE run_id <> $1 AND scope <> '' AND NOT frozen)
DELETE FROM touched t
WHERE NOT EXISTS (SELECT FROM kept_unit k WHERE k.unit_key = t.unit_key AND k.run_id IN (TABLE other))
	AND NOT EXISTS (SELECT FROM assignment a WHERE a.unit_key = t.unit_key AND a.run_id IN (TABLE other))
	AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = t.unit_key)
	AND NOT EXISTS (SELECT FROM alias m WHERE m.person = t.unit_key)`

// takeTouched removes up to limit rows from the touched table. It returns their units and the number of rows.
func takeTouched(ctx context.Context, tx pgx.Tx, limit int) (touched touchedUnits, n int, err error) {
	touched = touchedUnits{}
	rows, err := tx.Query(ctx, `
WITH taken AS (
	DELETE FROM touched WHERE ctid = ANY (ARRAY(SELECT ctid FROM touched LIMIT $1)) RETURNING unit_key, type
)
SELECT t.unit_key, t.type, m.person FROM taken t LEFT JOIN alias m ON m.unit_key = t.unit_key`, limit)
	if err != nil {
		return nil, 0, err
	}
	type touchedRow struct {
		Unit   [16]byte
		Event  string
		Person *[16]byte
	}
	batch, err := pgx.CollectRows(rows, pgx.RowToStructByPos[touchedRow])
	for _, f := range batch {
		touched[f.Event] = append(touched[f.Event], f.Unit)
		if f.Person != nil {
			touched[f.Event] = append(touched[f.Event], *f.Person)
		}
	}
	return touched, len(batch), err
}

// forMetric returns the distinct units whose value of m may have changed.
func (t touchedUnits) forMetric(m experiment.Metric) [][16]byte {
	events := []string{"", m.Event}
	if m.Per != "" {
		events = append(events, m.Per)
	}
	if m.Steps != nil {
		events = append(events, *m.Steps...)
	}
	slices.Sort(events)
	return t.distinct(slices.Compact(events)...)
}

// distinct returns the units that are listed under any of the given event types, without duplicates.
func (t touchedUnits) distinct(events ...string) [][16]byte {
	seen := map[[16]byte]bool{}
	for _, event := range events {
		for _, unit := range t[event] {
			seen[unit] = true
		}
	}
	return slices.Collect(maps.Keys(seen))
}

// update recomputes the totals of the touched units and applies the differences to the aggregates.
func (a aggregator) update(ctx context.Context, touched touchedUnits) error {
	touched, err := a.filterTouched(ctx, touched)
	if err != nil {
		return err
	}
	moved, err := a.unitsWithChangedSegment(ctx, touched)
	if err != nil {
		return err
	}
	touched[""] = append(moved, touched[""]...)
	if a.events.Only = touched.distinct(""); len(a.events.Only) > 0 {
		if err := a.removeMembers(ctx); err != nil {
			return err
		}
		if err := a.addMembers(ctx); err != nil {
			return err
		}
	}
	for metricIndex, m := range a.metrics {
		if a.events.Only = touched.forMetric(m); len(a.events.Only) == 0 || !isAggregatable(m) {
			continue
		}
		if err := a.removeTotals(ctx, metricIndex, m); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
		if err := a.addTotals(ctx, metricIndex, m); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
	}
	return nil
}

// filterTouched drops the units that only have new events and are not enrolled in the run. After a large import, this
// drops nearly all units.
func (a aggregator) filterTouched(ctx context.Context, touched touchedUnits) (touchedUnits, error) {
	keys, out := touched.distinct(slices.Collect(maps.Keys(touched))...), touchedUnits{"": touched[""]}
	if len(keys) == 0 {
		return out, nil
	}
	var members [][16]byte
	err := a.events.Tx.QueryRow(ctx, `SELECT ARRAY(SELECT unit_key FROM kept_unit WHERE run_id = $1 AND unit_key = ANY ($2::uuid[]))`, a.events.Run, keys).Scan(&members)
	enrolled := make(map[[16]byte]bool, len(members))
	for _, unit := range members {
		enrolled[unit] = true
	}
	for event, units := range touched {
		if event != "" {
			out[event] = slices.DeleteFunc(slices.Clone(units), func(unit [16]byte) bool { return !enrolled[unit] })
		}
	}
	return out, err
}

// unitsWithChangedSegment returns the touched units whose segment has changed, which an event of any type can cause.
func (a aggregator) unitsWithChangedSegment(ctx context.Context, touched touchedUnits) ([][16]byte, error) {
	a.events.Only = touched.distinct(slices.Collect(maps.Keys(touched))...)
	if len(a.By) == 0 || len(a.events.Only) == 0 {
		return nil, nil
	}
	q := a.events.Query()
	members := a.segmentedSQL(q)
	rows, err := a.events.Tx.Query(ctx, `
SELECT unit_key FROM (`+members+`) now JOIN kept_unit was USING (unit_key)
WHERE was.run_id = $1::integer AND was.segments IS DISTINCT FROM now.segments`, q.Args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[[16]byte])
}
