package eventsql

import (
	"context"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Bounds of what a report tells apart.
const (
	MaxSegmentUnits = 2_000_000 // without kept sums
	maxValues       = 1000      // of a property, among so many units
	sampledUnits    = 10_000
)

// SegmentsSQL tells the exposed units apart by properties of their events: by the last value
// before the exposure, which no treatment can have changed, or else by the first one after it.
// Where events do not tell, attributes from feeds do in the same way, also those that came after
// the run. That of units without one is empty.
func SegmentsSQL(q *Query, s Scope, properties []string) string {
	of, names := s.population(), q.Arg(properties, "text[]")
	fed := s
	fed.events, fed.until = attributesAsEventsSQL, nil
	return `
	SELECT unit_key, property, coalesce(found.value, fed.value, '') AS value
	FROM (SELECT a.unit_key FROM ` + of.assigned + ` AND x.exposed_at IS NOT NULL` + counted(q, s, of) + `) unit
	CROSS JOIN unnest(` + names + `) property
	LEFT JOIN (` + nearestValuesSQL(q, s, names) + `
	) found USING (unit_key, property)
	LEFT JOIN (
		SELECT * FROM (` + nearestValuesSQL(q, fed, names) + `
		) nearest WHERE EXISTS (SELECT FROM attribute_name WHERE name = ANY (` + names + `))
	) fed USING (unit_key, property)`
}

const attributesAsEventsSQL = `(SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties, NULL::smallint AS sender FROM unit_attribute)`

func nearestValuesSQL(q *Query, s Scope, names string) string {
	return `
		SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
		FROM (` + exposedEventsSQL(q, s, choice{}, `, e.properties`) + ` AND e.properties ?| ` + names + `) seen
		CROSS JOIN unnest(` + names + `) property
		WHERE properties ->> property IS NOT NULL AND NOT late
		ORDER BY unit_key, property, occurred_at > exposed,
			CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value`
}

// IsAttribute reports whether a feed has brought one of that name.
func IsAttribute(ctx context.Context, v View, name string) (is bool, err error) {
	err = v.Tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM attribute_name WHERE name = $1)`, name).Scan(&is)
	return is, err
}

// Segments implements analysis.Source.
func (s Scope) Segments(ctx context.Context, property string) ([]analysis.Segment, error) {
	if err := s.CheckValues(ctx, property); err != nil {
		return nil, err
	}
	return readUnits(ctx, s, property)
}

// OfSegment implements analysis.Source.
func (s Scope) OfSegment(_ string, of analysis.Segment) analysis.Source {
	s.Only = of.Units
	return s
}

// OnDay implements analysis.Source. The window of the metric picks the day's events.
func (s Scope) OnDay(int) analysis.Source { return s }

// CheckValues refuses a property that is another one for nearly every unit, such as a session:
// nobody could read the report, and its sums would be as many as the events. One value that a
// hundredth of the units share is enough, so that made-up values of some visitors refuse nobody.
func (s Scope) CheckValues(ctx context.Context, property string) error {
	if err := s.Tx.QueryRow(ctx, `SELECT ARRAY(SELECT unit_key FROM exposure WHERE run_id = $1 LIMIT $2)`, s.Run, sampledUnits).Scan(&s.Only); err != nil {
		return err
	}
	found, err := readUnits(ctx, s, property)
	common := func(of analysis.Segment) bool { return of.Values[0] != "" && 100*of.Count >= len(s.Only) }
	if err == nil && len(found) > maxValues && !slices.ContainsFunc(found, common) {
		err = &experiment.InvalidError{Field: "by", Reason: fmt.Sprintf("the property %q has more than %d values, and none that 1 %% of the units share", property, maxValues)}
	}
	return err
}

func readUnits(ctx context.Context, s Scope, property string) ([]analysis.Segment, error) {
	q := s.Query()
	sql := `SELECT unit_key, value FROM (` + SegmentsSQL(q, s, []string{property}) + `) found LIMIT ` + q.Arg(MaxSegmentUnits+1, "bigint")
	type found struct {
		UnitKey [16]byte
		Value   string
	}
	all, err := Collect[found](ctx, q, "list units", sql)
	if err != nil {
		return nil, err
	}
	units := map[string][][16]byte{}
	for _, f := range all {
		units[f.Value] = append(units[f.Value], f.UnitKey)
	}
	if len(all) > MaxSegmentUnits {
		return nil, fmt.Errorf("more than %d units: %w", MaxSegmentUnits, context.DeadlineExceeded) // from now on they are kept
	}
	out := make([]analysis.Segment, 0, len(units))
	for value, of := range units {
		out = append(out, analysis.Segment{Values: []string{value}, Count: len(of), Units: of})
	}
	return out, nil
}
