package kept

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// touches bounds one transaction.
const touches = 20_000

// unitsOf are the units of which something changed, by the type of event, which is empty if it
// was something else.
type unitsOf map[string][][16]byte

// takeTouched also returns how many rows there were.
func takeTouched(ctx context.Context, tx pgx.Tx) (touched unitsOf, n int, err error) {
	touched = unitsOf{}
	rows, err := tx.Query(ctx, `
WITH taken AS (
	DELETE FROM touched WHERE ctid = ANY (ARRAY(SELECT ctid FROM touched LIMIT $1)) RETURNING unit_key, type
)
SELECT t.unit_key, t.type, m.person FROM taken t LEFT JOIN alias m ON m.unit_key = t.unit_key`, touches)
	if err != nil {
		return nil, 0, err
	}
	type found struct {
		Unit   [16]byte
		Event  string
		Person *[16]byte
	}
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[found])
	for _, f := range all {
		touched[f.Event] = append(touched[f.Event], f.Unit)
		if f.Person != nil {
			touched[f.Event] = append(touched[f.Event], *f.Person)
		}
	}
	return touched, len(all), err
}

// by returns the units whose value of m may have changed, each once.
func (t unitsOf) by(m experiment.Metric) [][16]byte {
	events := []string{"", m.Event}
	if m.Per != "" {
		events = append(events, m.Per)
	}
	if m.Steps != nil {
		events = append(events, *m.Steps...)
	}
	slices.Sort(events)
	return t.once(slices.Compact(events)...)
}

func (t unitsOf) once(events ...string) [][16]byte {
	seen := map[[16]byte]bool{}
	for _, event := range events {
		for _, unit := range t[event] {
			seen[unit] = true
		}
	}
	return slices.Collect(maps.Keys(seen))
}

// update works out anew what touched units come to.
func (u upkeep) update(ctx context.Context, touched unitsOf) error {
	moved, err := u.moved(ctx, touched)
	if err != nil {
		return err
	}
	touched = maps.Clone(touched)
	touched[""] = append(moved, touched[""]...)
	if u.events.Only = touched.once(""); len(u.events.Only) > 0 {
		if err := u.takeMembers(ctx); err != nil {
			return err
		}
		if err := u.addMembers(ctx); err != nil {
			return err
		}
	}
	for no, m := range u.metrics {
		if u.events.Only = touched.by(m); len(u.events.Only) == 0 || !keepable(m) {
			continue
		}
		if err := u.takeUnits(ctx, no, m); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
		if err := u.addUnits(ctx, no, m); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
	}
	return nil
}

// moved returns the units that are in other segments now, because of any event.
func (u upkeep) moved(ctx context.Context, touched unitsOf) ([][16]byte, error) {
	u.events.Only = touched.once(slices.Collect(maps.Keys(touched))...)
	if len(u.By) == 0 || len(u.events.Only) == 0 {
		return nil, nil
	}
	q := u.events.Query()
	members := u.segmentedSQL(q)
	rows, err := u.events.Tx.Query(ctx, `
SELECT unit_key FROM (`+members+`) now JOIN kept_unit was USING (unit_key)
WHERE was.run_id = $1::integer AND was.segments IS DISTINCT FROM now.segments`, q.Args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[[16]byte])
}
