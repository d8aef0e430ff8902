package eventsql

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/power"
)

// membersSQL selects the units of a run. An exposure time that is stored as earlier than the assignment is clamped to the
// assignment time. The column excluded marks manually excluded units, and counts marks the units that the report includes.
func membersSQL(q *Query, s Scope) string {
	segment, join := s.breakdown.joinSQL(q, `LEFT JOIN`)
	sql := `
		SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN ` + exposedSQL + ` END AS exposed_at,
			a.unit_key IN (` + excludedSQL(s) + `) AS excluded,
			a.unit_key IN (` + conflictingSQL(q, s) + `) AS conflicting, ` + segment + ` AS segment
		FROM ` + assignedSQL(q, s) + ` a` + join + `
		WHERE true` + unitSubsetSQL(q, s) + inDateRangeSQL(q, s)
	if s.asOf != nil {
		sql += ` AND a.assigned_at <= ` + q.Arg(*s.asOf, "timestamptz")
	}
	return `SELECT *, NOT excluded AND (` + q.Arg(s.conflicting, "boolean") + ` OR NOT conflicting) AS counts FROM (` + sql + `) found`
}

// Counts implements analysis.Source.
func (s Scope) Counts(ctx context.Context) ([]analysis.Count, error) {
	q := s.query()
	until := q.Arg(s.exposedUntil, "timestamptz")
	late := "exposed_at > " + until
	if !countsLateUnits(s) {
		late = "false"
	}
	s.day = 0
	return s.readCounts(ctx, q, "count units", `
SELECT treatment, version, segment,
	count(*) FILTER (WHERE counts) AS assigned,
	count(*) FILTER (WHERE counts AND exposed_at <= coalesce(`+until+`, 'infinity')) AS exposed,
	count(*) FILTER (WHERE counts AND `+late+`) AS late,
	count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
	count(*) FILTER (WHERE excluded) AS excluded
FROM (`+membersSQL(q, s)+`) unit
GROUP BY 1, 2, 3
ORDER BY 1, 2, 3`)
}

// readCounts runs a query that counts the units of all segments or days, and returns the counts that belong to the scope.
func (s Scope) readCounts(ctx context.Context, q *Query, operation, sql string) (out []analysis.Count, err error) {
	type partialCount struct {
		analysis.Count

		Segment, CompletedDays int
	}
	rows, err := collectOnce[partialCount](ctx, s, q, operation, sql)
	for _, r := range rows {
		if s.includesSegment(r.Segment) && r.CompletedDays >= s.day {
			out = append(out, r.Count)
		}
	}
	return out, err
}

// isMatureSQL returns an AND condition for the units whose metric window has ended.
func isMatureSQL(q *Query, s Scope, window time.Duration) string {
	return ` AND ` + exposedSQL + ` < ` + q.Arg(s.WindowCutoff(window), "timestamptz")
}

// Mature implements analysis.Source. It counts the exposed units whose metric window has ended.
func (s Scope) Mature(ctx context.Context, window time.Duration) ([]analysis.Count, error) {
	q, days := s.query(), `0`
	if s.day > 0 {
		days, window = completedDaysSQL(q, s, exposedSQL), 0
	}
	segment, join := s.breakdown.joinSQL(q, `JOIN`)
	return s.readCounts(ctx, q, "count the units whose metric window has ended", `
SELECT a.treatment, a.version, `+segment+` AS segment, `+days+` AS completed_days, count(*) AS exposed
FROM `+assignedSQL(q, s)+` a`+join+`
WHERE `+isCountedSQL(q, s)+isMatureSQL(q, s, window)+`
GROUP BY 1, 2, 3, 4
ORDER BY 1, 2, 3, 4`)
}

const weightsSQL = `
SELECT v.version, v.at, (t.value ->> 'no')::smallint AS treatment, (t.value ->> 'weight')::bigint AS weight
FROM experiment_version v
CROSS JOIN jsonb_array_elements(v.definition -> 'treatments') t
WHERE v.experiment_id = $1`

// Weights returns the treatment weights of all versions of an experiment.
func (v View) Weights(ctx context.Context, experimentID int32) ([]analysis.Weight, error) {
	return collect[analysis.Weight](ctx, v.postgresQuery(experimentID), "read the treatment weights", weightsSQL)
}

// FirstExposure returns the time of the run's first exposure, or the end of the data (s.Horizon) if no unit was exposed by then.
func (s Scope) FirstExposure(ctx context.Context) (time.Time, error) {
	q := s.query()
	row, err := collectOne[struct{ Earliest *time.Time }](ctx, q, "find the run's first exposure",
		`SELECT min(`+exposedSQL+`) AS earliest FROM `+assignedSQL(q, s)+` a WHERE a.exposed_at IS NOT NULL AND `+isFiniteSQL(exposedSQL))
	if row.Earliest == nil || row.Earliest.After(s.Horizon) {
		return s.Horizon, err
	}
	return *row.Earliest, nil
}

// Newcomers counts the units by the hour of their exposure.
func (s Scope) Newcomers(ctx context.Context) ([]power.Newcomers, error) {
	q := s.query()
	return collect[power.Newcomers](ctx, q, "count newly exposed units by hour", `
SELECT `+q.hourSQL(exposedSQL)+` AS hour, count(*) AS units
`+fromExposedSQL(q, s)+` AND `+isFiniteSQL(exposedSQL)+`
GROUP BY 1
ORDER BY 1`)
}
