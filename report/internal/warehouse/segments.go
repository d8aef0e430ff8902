package warehouse

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// findSegments assigns each unit a part, which is its segment number. The largest segments are numbered from 1, and all
// remaining segments share part 0. It stores the segments in r.segments, and points r.exposed to a new table with the parts.
func (r *session) findSegments(ctx context.Context) error {
	if r.By == "" {
		return nil
	}
	if err := r.Events.CheckValues(ctx, r.By); err != nil {
		return fmt.Errorf("break down the report by %q: %w", r.By, err)
	}
	// The query prefixes each value with a 19-digit sort key. The minimum is then the last value before the exposure,
	// or else the first value after it.
	err := r.exec(ctx, createTempTableSQL("xpd_segments", `
SELECT id, person, own, is_first, treatment, version, exposed, cell, segment
FROM (SELECT id, person, own, is_first, treatment, version, exposed, cell FROM xpd_exposed) AS x
ALL LEFT JOIN (
	SELECT person, substring(min(concat(toString(if(at > exposed, 2000000000000000000 + (at - exposed), 1000000000000000000 + (exposed - at))), told)), 20) AS segment
	FROM `+r.propertyValuesSQL()+`
	GROUP BY person
) AS s USING (person)`), `DROP TEMPORARY TABLE xpd_exposed`)
	if err != nil {
		return err
	}
	err = r.query(ctx, `SELECT segment, count() FROM xpd_segments WHERE own GROUP BY segment`, func(fields []string) error {
		n, err := strconv.Atoi(fields[1])
		if r.segments = append(r.segments, analysis.Segment{Values: fields[:1], Count: n}); len(r.segments) > eventsql.MaxSegmentUnits {
			return fmt.Errorf("property %q has too many distinct values for a breakdown", r.By)
		}
		return err
	})
	if err != nil {
		return err
	}
	analysis.SortSegments(r.segments)
	part := `0`
	if named := r.numberedValues(); named != nil {
		part = `indexOf([` + clickhouse.Quote(named...) + `], segment)`
	}
	r.exposed = "xpd_parts"
	return r.exec(ctx, createTempTableSQL(r.exposed, `SELECT id, person, own, is_first, treatment, version, exposed, cell, toUInt8(`+part+`) AS part FROM xpd_segments`),
		`DROP TEMPORARY TABLE xpd_segments`)
}

// numberedValues returns the property values of the largest segments. The value at index i has the part (segment number) i+1.
func (r *session) numberedValues() (values []string) {
	for _, s := range r.segments[:min(len(r.segments), analysis.MaxSegments)] {
		values = append(values, s.Values[0])
	}
	return values
}

// propertyValuesSQL is the equivalent of the function of the same name in package eventsql. The columns are person, exposed, told (the
// value) and at (the time from which the value was known).
func (r *session) propertyValuesSQL() string {
	cutoff, told := microsSQL(r.bounds.Until), propertySQL(r.By)+` AS told`
	others := r.exposedEventsSQL(`isNull(order_id) AND substring(type, 1, 1) != '(' AND `+hasPropertySQL(r.By), told, false)
	purchases := r.exposedEventsSQL(r.eventTypeSQL(experiment.EventPurchase, false)+` AND isNotNull(order_id)`,
		told+`, `+hasPropertySQL(r.By)+` AS tells, materialize(toUInt8(0)) AS beyond, `+orderColumnsSQL(), false)
	purchases += ` WHERE held_until > least(` + cutoff + `, ` + microsSQL(r.bounds.AsOf) + `)`
	dated := `
		SELECT person, exposed, order_name, told, sent, if(name IN (` + lateChangesSQL(purchases, `0`) + `), sent, t) AS known,
			if(` + isVersionSQL() + `, t, toInt64(` + itoa(farFuture) + `)) AS start
		FROM ` + purchases + ` AND tells AND told != '' AND NOT after_cutoff`
	return `(
	SELECT person, exposed, told, t AS at FROM ` + others + ` WHERE NOT after_cutoff AND told != ''
	UNION ALL
	SELECT person, exposed, value AS told, known_at AS at FROM (
		SELECT person, exposed, value, known_at, sent_at, sents, starts FROM (
			SELECT person, exposed, groupArray(told) AS tolds, groupArray(known) AS knowns, groupArray(sent) AS sents, groupArray(start) AS starts
			FROM (` + dated + `) WHERE known <= ` + cutoff + `
			GROUP BY person, exposed, order_name
		)
		ARRAY JOIN tolds AS value, knowns AS known_at, sents AS sent_at
	)
	WHERE NOT arrayExists((r, x) -> r > sent_at AND x <= known_at, sents, starts) AND ` + forceReadSQL(`sent_at, known_at`) + `
)`
}

// Segments implements analysis.Source. It always returns the segments of the property Request.By.
func (s source) Segments(context.Context, string) ([]analysis.Segment, error) {
	out := slices.Clone(s.r.segments)
	for i := range out {
		out[i].Values = slices.Clone(out[i].Values)
	}
	return out, nil
}

// OfSegment implements analysis.Source.
func (s source) OfSegment(_ string, segment analysis.Segment) analysis.Source {
	named := s.r.numberedValues()
	for _, value := range segment.Values {
		if part := int64(slices.Index(named, value) + 1); !slices.Contains(s.parts, part) {
			s.parts = append(s.parts, part)
		}
	}
	return s
}

// postgresScope returns a PostgreSQL scope with the same units, and records that PostgreSQL computes the metric.
func (s source) postgresScope(ctx context.Context, metric string) (eventsql.Scope, error) {
	if !slices.Contains(s.r.fallbackMetrics, metric) {
		s.r.fallbackMetrics = append(s.r.fallbackMetrics, metric)
	}
	pg := s.scope()
	if s.parts == nil {
		return pg, nil
	}
	err := s.r.query(ctx, `SELECT UUIDNumToString(person) `+s.fromUnitsSQL(), func(fields []string) error {
		id, err := uuid.Parse(fields[0])
		if pg.Only = append(pg.Only, id); len(pg.Only) > eventsql.MaxSegmentUnits {
			return fmt.Errorf("a segment has too many units to compute metric %s in PostgreSQL", metric)
		}
		return err
	})
	return pg, err
}
