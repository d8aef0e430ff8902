package eventsql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Limits of a breakdown.
const (
	MaxSegmentUnits = 2_000_000 // maximum number of units whose keys xpd holds in memory
	maxValues       = 1000      // maximum number of values of a property among sampledUnits units
	sampledUnits    = 10_000    // sample size of CheckValues
	timingUnits     = 2000      // sample size of CheckBreakdown
)

// cellsPerSegment is greater than the number of every cell. Queries add cellsPerSegment times a unit's segment number to the
// column treatment, so that every grouping by treatment also separates the segments.
const cellsPerSegment = 1 << 15

// breakdown assigns the counted units to segments.
type breakdown struct {
	segments []analysis.Segment  // largest first; the last segment includes all further values
	units    func(*Query) string // returns a FROM item with the columns of segmentsSQL
}

// joinSQL returns a join for the unit a, and the number of the unit's segment. The number is 0 if b is nil or the unit does not count.
func (b *breakdown) joinSQL(q *Query, kind string) (number, join string) {
	if b == nil {
		return `0`, ""
	}
	cases := []string{`CASE WHEN g.value IS NULL THEN 0`}
	for i, segment := range b.segments {
		cases = append(cases, fmt.Sprintf(`WHEN g.value = %s THEN %d`, q.Arg(segment.Values[0], "text"), i+1))
	}
	return fmt.Sprintf(`%s ELSE %d END`, strings.Join(cases, " "), len(b.segments)), ` ` + kind + ` ` + b.units(q) + ` g ON g.unit_key = a.unit_key`
}

func (s Scope) includesSegment(number int) bool { return s.segment == 0 || s.segment == number }

// inSegmentSQL returns an AND condition on the column treatment that selects the scope's segment, or "".
func inSegmentSQL(q *Query, s Scope) string {
	if s.segment == 0 {
		return ""
	}
	return ` AND treatment - ` + q.Arg(s.segment*cellsPerSegment, "integer") + ` BETWEEN 0 AND ` + strconv.Itoa(cellsPerSegment-1)
}

// segmentsSQL selects each exposed unit's value of the dimensions. The value of one dimension is empty for a unit that has none, and
// analysis.ValueSeparator separates the values of two dimensions.
func segmentsSQL(q *Query, s Scope, dimensions []dimension) string {
	var values []string
	from := `FROM (SELECT a.unit_key ` + fromExposedSQL(q, s) + `) unit`
	for _, d := range dimensions {
		value, joins := d.joinSQL(len(values), func(source valueSource) string { return source.values(q, s) })
		values, from = append(values, `coalesce(`+value+`, `+q.Arg(d.fallback, "text")+`)`), from+joins
	}
	value := values[0]
	if len(values) > 1 {
		value += ` || ` + q.Arg(analysis.ValueSeparator, "text") + ` || ` + values[1]
	}
	return `SELECT unit_key, ` + value + ` AS value ` + from
}

// CheckBreakdown counts, in a sample, the units that have a value of a dimension, and those whose value became known only
// after the exposure. Of two dimensions, it describes the one with more such units, if any.
func (s Scope) CheckBreakdown(ctx context.Context, e experiment.Experiment, by string, exposed int64) (*content.Breakdown, error) {
	s = s.sample(exposed, timingUnits).Keeping(e)
	var outcomes []string
	for _, m := range analysis.MetricsOf(e) {
		outcomes = append(outcomes, m.Event)
	}
	goal := outcomes[max(0, slices.IndexFunc(analysis.MetricsOf(e), experiment.Metric.IsGoal))]
	dimensions, err := s.findDimensions(ctx, by)
	if err != nil {
		return nil, err
	}
	var latest *content.Breakdown
	for _, d := range dimensions {
		q := s.query()
		isLate, joins := d.joinSQL(0, func(source valueSource) string { return source.isLate(q, s, outcomes) })
		out, err := collectOne[content.Breakdown](ctx, q, fmt.Sprintf("cannot check when the property %q became known", d.name), `
SELECT count(*) AS units, count(value) AS known, count(*) FILTER (WHERE value) AS after_exposure,
	count(buyer) AS converted, count(buyer) FILTER (WHERE value) AS late_converted
FROM (SELECT unit_key, `+isLate+` AS value FROM (SELECT a.unit_key `+fromExposedSQL(q, s)+`) unit`+joins+`) timing
LEFT JOIN (
	SELECT DISTINCT unit_key AS buyer FROM (`+exposedEventsSQL(q, s, eventFilter{event: goal}, ``)+`) outcome
	WHERE NOT late AND occurred_at >= exposed + `+q.Arg(-s.tolerance, "interval")+`
) converted ON buyer = timing.unit_key`)
		if err != nil {
			return nil, err
		}
		if out.Property = d.name; latest == nil || out.AfterExposure > latest.AfterExposure {
			latest = &out
		}
	}
	if latest.AfterExposure == 0 { // Either dimension can make the segments uneven.
		latest.Property = by
	}
	return latest, nil
}

// IsAttribute reports whether a feed has imported an attribute with the given name.
func IsAttribute(ctx context.Context, v View, name string) (is bool, err error) {
	err = v.Tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM attribute_name WHERE name = $1)`, name).Scan(&is)
	return is, err
}

// BrokenDownBy returns a copy of s that provides the segments of the dimensions in content.Settings.By. It returns s if there is no dimension.
func (s Scope) BrokenDownBy(ctx context.Context, property string) (Scope, error) {
	if property == "" {
		return s, nil
	}
	b, err := s.readBreakdown(ctx, property)
	if err == nil && b.countValues() > maxValues {
		err = s.CheckValues(ctx, property)
	}
	if err == nil {
		err = s.rejectUnknown(ctx, property)
	}
	if err != nil {
		return s, fmt.Errorf("group the units by the property %q: %w", property, err)
	}
	s.breakdown = b
	return s, nil
}

func (b *breakdown) countValues() (n int) {
	for _, segment := range b.segments {
		n += 1 + segment.Unlisted
	}
	return n
}

// Segments implements analysis.Source for a scope from BrokenDownBy.
func (s Scope) Segments(context.Context, string) ([]analysis.Segment, error) {
	return slices.Clone(s.breakdown.segments), nil
}

// OfSegment implements analysis.Source.
func (s Scope) OfSegment(_ string, segment analysis.Segment) analysis.Source {
	s.segment = 1 + slices.IndexFunc(s.breakdown.segments, func(o analysis.Segment) bool { return o.Values[0] == segment.Values[0] })
	return s
}

// CheckValues rejects a property that has a different value for nearly every unit, such as a session ID. Such a
// breakdown would be unreadable. A property is accepted if 1 % of the units share one value, so that a few visitors cannot
// block a breakdown by sending made-up values.
func (s Scope) CheckValues(ctx context.Context, property string) error {
	if err := s.Tx.QueryRow(ctx, `SELECT ARRAY(SELECT unit_key FROM exposure WHERE run_id = $1 LIMIT $2)`, s.Run, sampledUnits).Scan(&s.Only); err != nil {
		return err
	}
	b, err := s.readBreakdown(ctx, property)
	common := func(segment analysis.Segment) bool {
		return strings.Trim(segment.Values[0], analysis.ValueSeparator) != "" && 100*segment.Count >= len(s.Only)
	}
	if err == nil && b.countValues() > maxValues && !slices.ContainsFunc(b.segments, common) {
		err = &experiment.InvalidError{Field: "by", Reason: fmt.Sprintf(
			"the property %q has more than %d distinct values, and no value is shared by 1 %% of the units; choose a property with fewer values",
			property, maxValues)}
	}
	return err
}

func (s Scope) readBreakdown(ctx context.Context, property string) (*breakdown, error) {
	dimensions, err := s.findDimensions(ctx, property)
	if err != nil {
		return nil, err
	}
	b := &breakdown{units: func(q *Query) string { return q.shared(segmentsSQL(q, s, dimensions)) }}
	if s.duck == nil {
		if err := b.loadUnits(ctx, s.query()); err != nil {
			return nil, err
		}
	}
	type valueRow struct {
		Value        string
		Units, Total int
	}
	q := s.query()
	rows, err := collect[valueRow](ctx, q, "list the segments", `
SELECT value, count(*) AS units, count(*) OVER () AS total FROM `+b.units(q)+` g WHERE $1::integer IS NOT NULL
GROUP BY value ORDER BY units DESC, value COLLATE "C" LIMIT `+strconv.Itoa(analysis.MaxSegments))
	for i, r := range rows {
		if b.segments = append(b.segments, analysis.Segment{Values: []string{r.Value}, Count: r.Units}); i == len(rows)-1 {
			b.segments[i].Unlisted = r.Total - len(rows)
		}
	}
	return b, err
}

// loadUnits reads the units' values into memory if they fit, so that PostgreSQL does not derive them again for each metric.
func (b *breakdown) loadUnits(ctx context.Context, q *Query) error {
	type arrays struct {
		Keys  [][16]byte
		Texts []string
	}
	found, err := collectOne[arrays](ctx, q, "list the segment of each unit", `
SELECT array_agg(unit_key) AS keys, array_agg(value) AS texts FROM (SELECT * FROM `+b.units(q)+` g LIMIT `+strconv.Itoa(MaxSegmentUnits)+`) listed`)
	if err == nil && len(found.Keys) < MaxSegmentUnits {
		b.units = func(q *Query) string {
			return `(SELECT * FROM unnest(` + q.Arg(found.Keys, "uuid[]") + `, ` + q.Arg(found.Texts, "text[]") + `) loaded (unit_key, value))`
		}
	}
	return err
}
