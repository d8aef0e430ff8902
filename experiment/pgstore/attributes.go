package pgstore

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/experiment"
)

// fedNames are those of the attributes that feeds have brought, as of a version of the definitions.
type fedNames struct {
	version int64
	names   []string
}

// attributesOfSQL has those of all ids of a person. Of two that differ the id that is asked about wins.
const attributesOfSQL = `
SELECT latest.attributes
FROM (` + idsOfSQL + `) id
CROSS JOIN LATERAL (SELECT since, attributes FROM unit_attribute WHERE unit_key = id.unit_key ORDER BY since DESC LIMIT 1) latest
ORDER BY id.unit_key = $1, latest.since`

func queueAttributes(b *pgx.Batch, u experiment.Unit, all *map[string]experiment.Value) {
	b.Queue(attributesOfSQL, [16]byte(u.Key())).Query(func(r pgx.Rows) error {
		found, err := pgx.CollectRows(r, pgx.RowTo[map[string]experiment.Value])
		for _, some := range found {
			if *all == nil {
				*all = map[string]experiment.Value{}
			}
			maps.Copy(*all, some)
		}
		return err
	})
}

// storedAttributes reads those of one unit when a rule first asks for a name that a feed has
// brought. They are not cached: nothing tells a node of a change.
type storedAttributes struct {
	read   func(queue func(*pgx.Batch)) error
	s      *Store
	of     int64 // version
	unit   experiment.Unit
	values map[string]experiment.Value // nil: not read yet
	err    error                       // if there is one, decisions that asked are void
}

// withAttributes returns q with a way to them, and what tells whether that has failed.
func withAttributes(ctx context.Context, s *Store, snap *experiment.Snapshot, q experiment.Question) (experiment.Question, func() error) {
	if known := s.fed.Load(); known != nil && known.version == snap.Version() && len(known.names) == 0 {
		return q, func() error { return nil }
	}
	stored := &storedAttributes{s: s, of: snap.Version(), unit: q.Unit, read: func(queue func(*pgx.Batch)) error {
		return s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
			var b pgx.Batch
			b.Queue(byKeySQL)
			queue(&b)
			return c.SendBatch(ctx, &b).Close()
		})
	}}
	q.Stored = stored
	return q, func() error { return stored.err }
}

// Attribute implements experiment.StoredAttributes.
func (a *storedAttributes) Attribute(name string) (any, bool) {
	if a.err != nil || !slices.Contains(a.names(), name) {
		return nil, false
	}
	if a.values == nil {
		a.err = a.read(func(b *pgx.Batch) {
			a.values = map[string]experiment.Value{}
			queueAttributes(b, a.unit, &a.values)
		})
	}
	v, ok := a.values[name]
	return v.Any(), ok
}

const fedNamesSQL = `SELECT ARRAY(SELECT name FROM attribute_name)`

func (a *storedAttributes) names() []string {
	if known := a.s.fed.Load(); known != nil && known.version == a.of {
		return known.names
	}
	found := fedNames{version: a.of}
	a.err = a.read(func(b *pgx.Batch) {
		b.Queue(fedNamesSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&found.names) })
	})
	if a.err == nil {
		a.s.fed.Store(&found)
	}
	return found.names
}

// NameAttributes has all nodes look for attributes of these names from now on.
func (f Feeding) NameAttributes(ctx context.Context, names []string) error {
	var known bool
	err := f.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT ARRAY(SELECT name FROM attribute_name) @> $1`, names).Scan(&known)
	})
	if err != nil || known {
		return err
	}
	return f.s.change(ctx, func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `INSERT INTO attribute_name SELECT unnest($1::text[]) ON CONFLICT DO NOTHING`, names)
		return tag.RowsAffected() == 0, err
	})
}

const mergeAttributesSQL = `
INSERT INTO unit_attribute (unit_key, since, attributes)
SELECT told.key, greatest($3, was.since + interval '1 microsecond'), merged
FROM unnest($1::uuid[], $2::text[], $4::timestamptz[]) told (key, patch, as_of)
LEFT JOIN LATERAL (SELECT since, attributes FROM unit_attribute WHERE unit_key = told.key ORDER BY since DESC LIMIT 1) was ON true
CROSS JOIN jsonb_strip_nulls(coalesce(was.attributes, '{}') || told.patch::jsonb) merged
WHERE merged <> coalesce(was.attributes, '{}') AND (told.as_of IS NULL OR NOT EXISTS (
	SELECT FROM jsonb_object_keys(told.patch::jsonb) name
	WHERE was.attributes -> name IS DISTINCT FROM
		(SELECT attributes -> name FROM unit_attribute WHERE unit_key = told.key AND since <= told.as_of ORDER BY since DESC LIMIT 1)))`

// Attributes stores those that differ from what units have; the others are Present. Of two rows of
// one unit the last counts.
func (f Feeding) Attributes(ctx context.Context, rows []experiment.UnitAttributes, around Around) error {
	sorted := make([]loadRow, len(rows))
	for i, r := range rows {
		sorted[i] = loadRow{r.Unit.Key(), int32(i)}
	}
	sortRows(sorted)
	var units unitColumns
	var patches []string
	var times []pgtype.Timestamptz
	for i, r := range sorted {
		if i+1 < len(sorted) && sorted[i+1].key == r.key {
			continue
		}
		row := rows[r.row]
		patch, err := json.Marshal(row.Values)
		if err != nil {
			return fmt.Errorf("encode attributes: %w", err)
		}
		units.keys, units.types, units.ids = append(units.keys, r.key), append(units.types, row.Unit.Type), append(units.ids, row.Unit.ID)
		patches, times = append(patches, string(patch)), append(times, pgtype.Timestamptz{Time: row.AsOf, Valid: !row.AsOf.IsZero()})
	}
	return f.transact(ctx, around, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		if _, err := tx.Exec(ctx, insertUnitsSQL, units.keys, units.types, units.ids); err != nil {
			return experiment.ImportResult{}, fmt.Errorf("insert units: %w", err)
		}
		tag, err := tx.Exec(ctx, mergeAttributesSQL, units.keys, patches, f.s.stamp(), times)
		return experiment.ImportResult{Inserted: int(tag.RowsAffected()), Present: len(rows) - int(tag.RowsAffected())}, err
	})
}
