package imports

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/inputs"
)

// NameAttributes registers attribute names, so that all nodes look up the stored values when a targeting rule uses these
// names.
func (f Feeds) NameAttributes(ctx context.Context, names []string) error {
	var known bool
	err := f.imp.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT ARRAY(SELECT name FROM attribute_name) @> $1`, names).Scan(&known)
	})
	if err != nil || known {
		return err
	}
	return f.imp.change(ctx, tables.Change{Apply: func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `INSERT INTO attribute_name SELECT unnest($1::text[]) ON CONFLICT DO NOTHING`, names)
		return tag.RowsAffected() == 0, err
	}})
}

// mergeAttributesSQL applies a JSON patch ($2) to the latest attributes of each unit ($1), and stores the result as a new
// row if it differs. A null removes an attribute. If a patch has an as-of time ($4), it is skipped when any of its
// attributes has changed since that time. In the SQL, "told" is the input row and "was" is the unit's latest stored row.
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

// Attributes stores the rows that change a unit's attributes, and counts the other rows as Present (already stored). If several
// rows of one unit set an attribute, the last row wins. around wraps the write in its transaction, to record the feed's progress.
func (f Feeds) Attributes(ctx context.Context, rows []experiment.UnitAttributes, around Around) error {
	f.imp.names.MarkUnitAttributes(rows)
	sorted := make([]loadRow, len(rows))
	for i, r := range rows {
		sorted[i] = loadRow{r.Unit.Key(), int32(i)}
	}
	sortRows(sorted)
	var units tables.Units
	var patches []string
	var times []pgtype.Timestamptz
	values, named := map[string]experiment.Value{}, map[string]experiment.Value{}
	for i, r := range sorted {
		if maps.Copy(values, rows[r.row].Values); i+1 < len(sorted) && sorted[i+1].key == r.key {
			continue
		}
		row := rows[r.row]
		maps.Copy(named, values)
		patch, err := json.Marshal(values)
		if clear(values); err != nil {
			return fmt.Errorf("encode attributes: %w", err)
		}
		units.Append(r.key, row.Unit.Type, row.Unit.ID)
		patches, times = append(patches, string(patch)), append(times, pgtype.Timestamptz{Time: row.AsOf, Valid: !row.AsOf.IsZero()})
	}
	return f.transact(ctx, around, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		if _, err := tx.Exec(ctx, tables.InsertUnitsSQL, units.Keys, units.Types, units.IDs); err != nil {
			return experiment.ImportResult{}, fmt.Errorf("insert units: %w", err)
		}
		tag, err := tx.Exec(ctx, mergeAttributesSQL, units.Keys, patches, f.imp.now().UTC().Truncate(time.Microsecond), times)
		if err == nil {
			err = inputs.RecordAttributes(ctx, tx, slices.Collect(maps.Keys(named)))
		}
		return experiment.ImportResult{Inserted: int(tag.RowsAffected()), Present: len(rows) - int(tag.RowsAffected())}, err
	})
}
