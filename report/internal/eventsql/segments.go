package eventsql

import (
	"context"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Limits of a breakdown.
const (
	MaxSegmentUnits = 2_000_000 // maximum number of units without incremental aggregates
	maxValues       = 1000      // maximum number of values of a property among sampledUnits units
	sampledUnits    = 10_000    // sample size of CheckValues
	timingUnits     = 2000      // sample size of CheckBreakdown, which also runs for reports from incremental aggregates
)

// SegmentsSQL selects each exposed unit's value of each property. It uses the last value before the exposure, which no
// treatment can have changed, or else the first value after the exposure. If no event has the property, attributes from
// feeds (scheduled imports) are used in the same way, including attributes that arrived after the run. The value is empty
// for a unit that has neither. In the SQL, "found" has the values from events, and "fed" has the values from feeds.
func SegmentsSQL(q *Query, s Scope, properties []string) string {
	pop, names := s.population(), q.Arg(properties, "text[]")
	attributes := s
	attributes.events, attributes.until = attributesAsEventsSQL, nil
	return `
	SELECT unit_key, property, coalesce(found.value, fed.value, '') AS value
	FROM (SELECT a.unit_key FROM ` + pop.assigned + ` AND x.exposed_at IS NOT NULL` + countedUnitsSQL(q, s, pop) + `) unit
	CROSS JOIN unnest(` + names + `) property
	LEFT JOIN (` + nearestValuesSQL(q, s, names) + `
	) found USING (unit_key, property)
	LEFT JOIN (
		SELECT * FROM (` + nearestValuesSQL(q, attributes, names) + `
		) nearest WHERE EXISTS (SELECT FROM attribute_name WHERE name = ANY (` + names + `))
	) fed USING (unit_key, property)`
}

// attributesAsEventsSQL presents the stored attributes as if they were event properties, so that it can replace the event table.
const attributesAsEventsSQL = `(SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties, NULL::smallint AS sender FROM unit_attribute)`

// nearestValuesSQL selects each unit's last value of each property before its exposure, or else the first value after it.
// names is the SQL placeholder of the array of property names.
func nearestValuesSQL(q *Query, s Scope, names string) string {
	return `
		SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
		FROM (` + exposedEventsSQL(q, s, eventFilter{}, `, e.properties`) + ` AND e.properties ?| ` + names + `) seen
		CROSS JOIN unnest(` + names + `) property
		WHERE properties ->> property IS NOT NULL AND NOT late
		ORDER BY unit_key, property, occurred_at > exposed,
			CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value`
}

// CheckBreakdown counts, in a sample, the units that have a value of a property, and those whose value became known only
// after the exposure. An event that a metric counts is treated as after the exposure, even if its timestamp is shortly before.
func (s Scope) CheckBreakdown(ctx context.Context, e experiment.Experiment, property string, exposed int64) (*content.Breakdown, error) {
	s = s.sample(exposed, timingUnits)
	var outcomes []string
	for _, m := range analysis.MetricsOf(e) {
		outcomes = append(outcomes, m.Event)
	}
	q, pop, attributes := s.Query(), s.population(), s
	attributes.events, attributes.until = attributesAsEventsSQL, nil
	name := q.Arg(property, "text")
	firstKnown := func(s Scope, isOutcome string) string {
		return `
		SELECT unit_key, bool_and(occurred_at > exposed OR outcome AND occurred_at >= since) AS afterwards
		FROM (` + exposedEventsSQL(q, s, eventFilter{from: -s.tolerance}, `, `+isOutcome+` AS outcome`) + ` AND e.properties ->> ` + name + ` IS NOT NULL) seen
		WHERE NOT late
		GROUP BY unit_key`
	}
	sql := `
SELECT count(*), count(coalesce(found.afterwards, fed.afterwards)), count(*) FILTER (WHERE coalesce(found.afterwards, fed.afterwards))
FROM (SELECT a.unit_key FROM ` + pop.assigned + ` AND x.exposed_at IS NOT NULL` + countedUnitsSQL(q, s, pop) + `) unit
LEFT JOIN (` + firstKnown(s, `e.type = ANY (`+q.Arg(outcomes, "text[]")+`)`) + `) found USING (unit_key)
LEFT JOIN (
	SELECT * FROM (` + firstKnown(attributes, `false`) + `) known WHERE EXISTS (SELECT FROM attribute_name WHERE name = ` + name + `)
) fed USING (unit_key)`
	out := content.Breakdown{Property: property}
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&out.Units, &out.Known, &out.AfterExposure); err != nil {
		return nil, fmt.Errorf("cannot check when the property %q became known: %w", property, err)
	}
	return &out, nil
}

// IsAttribute reports whether a feed has imported an attribute with the given name.
func IsAttribute(ctx context.Context, v View, name string) (is bool, err error) {
	err = v.Tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM attribute_name WHERE name = $1)`, name).Scan(&is)
	return is, err
}

// Segments implements analysis.Source.
func (s Scope) Segments(ctx context.Context, property string) ([]analysis.Segment, error) {
	if err := s.CheckValues(ctx, property); err != nil {
		return nil, err
	}
	return readSegments(ctx, s, property)
}

// OfSegment implements analysis.Source.
func (s Scope) OfSegment(_ string, segment analysis.Segment) analysis.Source {
	s.Only = segment.Units
	return s
}

// OnDay implements analysis.Source. It returns s unchanged, because the metric's window already selects the day's events.
func (s Scope) OnDay(int) analysis.Source { return s }

// CheckValues rejects a property that has a different value for nearly every unit, such as a session ID. Such a
// breakdown would be unreadable, and would need as many aggregates as there are events. A property is accepted if 1 %
// of the units share one value, so that a few visitors cannot block a breakdown by sending made-up values.
func (s Scope) CheckValues(ctx context.Context, property string) error {
	if err := s.Tx.QueryRow(ctx, `SELECT ARRAY(SELECT unit_key FROM exposure WHERE run_id = $1 LIMIT $2)`, s.Run, sampledUnits).Scan(&s.Only); err != nil {
		return err
	}
	segments, err := readSegments(ctx, s, property)
	common := func(segment analysis.Segment) bool {
		return segment.Values[0] != "" && 100*segment.Count >= len(s.Only)
	}
	if err == nil && len(segments) > maxValues && !slices.ContainsFunc(segments, common) {
		err = &experiment.InvalidError{Field: "by", Reason: fmt.Sprintf(
			"the property %q has more than %d distinct values, and no value is shared by 1 %% of the units; choose a property with fewer values",
			property, maxValues)}
	}
	return err
}

func readSegments(ctx context.Context, s Scope, property string) ([]analysis.Segment, error) {
	q := s.Query()
	sql := `SELECT unit_key, value FROM (` + SegmentsSQL(q, s, []string{property}) + `) found LIMIT ` + q.Arg(MaxSegmentUnits+1, "bigint")
	type unitRow struct {
		UnitKey [16]byte
		Value   string
	}
	rows, err := Collect[unitRow](ctx, q, "list the segment of each unit", sql)
	if err != nil {
		return nil, err
	}
	units := map[string][][16]byte{}
	for _, f := range rows {
		units[f.Value] = append(units[f.Value], f.UnitKey)
	}
	if len(rows) > MaxSegmentUnits {
		// No deadline has passed. The error poses as a timeout because package report treats a timeout as a reason to request
		// incremental aggregates, which have no such limit.
		return nil, fmt.Errorf("the run has more than %d units, too many for a breakdown from raw events: %w", MaxSegmentUnits, context.DeadlineExceeded)
	}
	out := make([]analysis.Segment, 0, len(units))
	for value, keys := range units {
		out = append(out, analysis.Segment{Values: []string{value}, Count: len(keys), Units: keys})
	}
	return out, nil
}
