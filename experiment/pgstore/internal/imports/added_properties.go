package imports

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/internal/words"
)

const (
	// readOtherPropertiesSQL returns the zero-based index and the stored properties of each row that its stored event does not contain.
	// An erased event has another unit, and a voided event has another type. A file cannot vouch for the event of a browser.
	readOtherPropertiesSQL = `
SELECT batch.i - 1, stored.properties
FROM unnest($1::uuid[], $2::uuid[], $3::text[], $4::text[]) WITH ORDINALITY batch (id, unit_key, type, properties, i)
CROSS JOIN LATERAL (
	SELECT e.properties FROM event e
	WHERE e.id = batch.id AND e.unit_key = batch.unit_key AND e.type = batch.type AND coalesce(e.sender, 1) = 1
		AND (e.properties @> batch.properties::jsonb) IS NOT TRUE
	OFFSET 0
) stored
ORDER BY 1`

	// addPropertiesSQL keeps the stored values, including those that a concurrent import has just added.
	addPropertiesSQL = `
UPDATE event SET properties = batch.properties::jsonb || coalesce(event.properties, '{}')
FROM unnest($1::uuid[], $2::uuid[], $3::text[]) batch (id, unit_key, properties)
WHERE event.id = ANY ($1) AND event.id = batch.id AND event.unit_key = batch.unit_key`
)

const (
	addedPropertiesNote   = "added properties to %s: %s"
	ignoredPropertiesNote = "reports ignore the file's values for %s, because an import cannot change a stored property: %s; " +
		"import the values under a new property name, or correct orders with --changed-at-column"
)

// propertyChanges counts the events to which one kind of change applies.
type propertyChanges struct {
	events int
	names  []string
}

func (c *propertyChanges) add(names []string) {
	if len(names) > 0 {
		c.events++
		c.names = slices.Compact(slices.Sorted(slices.Values(append(c.names, names...))))
	}
}

// describe formats the number of events and the names, or returns nothing if there are no events.
func (c *propertyChanges) describe(format string) []string {
	if c.events == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, words.CountNoun(c.events, "stored event"), strings.Join(c.names, ", "))}
}

// findNewProperties returns the properties of a row that its stored event lacks and has room for, and the names of the row's other
// properties that the event will not have with the row's value.
func findNewProperties(row, stored map[string]experiment.Value) (added map[string]experiment.Value, ignored []string) {
	added = map[string]experiment.Value{}
	for _, name := range slices.Sorted(maps.Keys(row)) {
		old, isStored := stored[name]
		if !isStored && len(stored)+len(added) < experiment.MaxProperties {
			added[name] = row[name]
		} else if !isStored || property.Format(old.Any()) != property.Format(row[name].Any()) {
			ignored = append(ignored, name)
		}
	}
	return added, ignored
}

// propertyComparison describes how the properties of some rows differ from those of their stored events.
type propertyComparison struct {
	added, ignored propertyChanges

	ids, units [][16]byte // of the events that lack properties
	additions  []string
}

func compareProperties(ctx context.Context, tx pgx.Tx, rows []eventRow) (c propertyComparison, err error) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r eventRow) bool { return len(r.event.Properties) == 0 })
	if len(rows) == 0 {
		return c, nil
	}
	units, types, texts := make([][16]byte, len(rows)), make([]string, len(rows)), make([]string, len(rows))
	for i, r := range rows {
		units[i], types[i], texts[i] = r.unit, r.event.Type, tables.EncodeProperties(r.event.Properties)
	}
	var i int
	var stored map[string]experiment.Value
	found, _ := tx.Query(ctx, readOtherPropertiesSQL, idsOfEvents(rows), units, types, texts) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err = pgx.ForEachRow(found, []any{&i, &stored}, func() error {
		missing, differing := findNewProperties(rows[i].event.Properties, stored)
		if len(missing) > 0 {
			c.ids, c.units, c.additions = append(c.ids, rows[i].id), append(c.units, rows[i].unit), append(c.additions, tables.EncodeProperties(missing))
		}
		c.added.add(slices.Collect(maps.Keys(missing)))
		c.ignored.add(differing)
		stored = nil // The next row must not reuse the map.
		return nil
	})
	if err != nil {
		return c, fmt.Errorf("compare the properties of rows with the stored events: %w", err)
	}
	return c, nil
}

// apply gives the stored events the properties that they lack.
func (c *propertyComparison) apply(ctx context.Context, tx pgx.Tx) error {
	if len(c.ids) == 0 {
		return nil
	}
	if _, err := tx.Exec(ctx, addPropertiesSQL, c.ids, c.units, c.additions); err != nil {
		return fmt.Errorf("add properties to stored events: %w", err)
	}
	return nil
}

// addProperties gives stored events the properties that only their rows have, and returns notes on the result. A stored value never
// changes, because two different events can have the same ID if that ID is derived from the content.
func addProperties(ctx context.Context, tx pgx.Tx, rows []eventRow) ([]string, error) {
	c, err := compareProperties(ctx, tx, rows)
	if err == nil {
		err = c.apply(ctx, tx)
	}
	return slices.Concat(c.added.describe(addedPropertiesNote), c.ignored.describe(ignoredPropertiesNote)), err
}
