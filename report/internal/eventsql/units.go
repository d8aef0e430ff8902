package eventsql

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/power"
)

// MembersSQL selects the units of a run. An exposure time that is stored as earlier than the assignment is clamped to
// the assignment time. The column excluded marks manually excluded units, and conflicting marks units seen in two treatments.
func MembersSQL(q *Query, s Scope) string {
	pop := s.population()
	sql := `
		SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
			CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
			a.unit_key IN (` + pop.excluded + `) AS excluded,
			a.unit_key IN (` + pop.conflicting + `) AS conflicting
		FROM ` + pop.assigned + unitSubsetSQL(q, s)
	if s.asOf != nil {
		sql += ` AND a.assigned_at <= ` + q.Arg(*s.asOf, "timestamptz")
	}
	return sql
}

// CountsSQL aggregates members, a query with the columns of MembersSQL, into one row per treatment and version. groupBy lists
// additional grouping columns, each followed by a comma. The result's columns correspond to the fields of analysis.Count: late
// counts the units that were exposed after the stop.
func CountsSQL(q *Query, s Scope, members, groupBy string) string {
	until := q.Arg(s.exposedUntil, "timestamptz")
	late := "exposed_at > " + until
	if !countsLateUnits(s) {
		late = "false"
	}
	return `
SELECT ` + groupBy + `treatment, version,
	count(*) FILTER (WHERE counts) AS assigned,
	count(*) FILTER (WHERE counts AND exposed_at <= coalesce(` + until + `, 'infinity')) AS exposed,
	count(*) FILTER (WHERE counts AND ` + late + `) AS late,
	count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
	count(*) FILTER (WHERE excluded) AS excluded
FROM (
	SELECT ` + groupBy + `treatment, version, exposed_at, excluded, NOT excluded AND (` + q.Arg(s.conflicting, "boolean") + ` OR NOT conflicting) AS counts
	FROM (` + members + `) found
) unit
GROUP BY ` + groupBy + `treatment, version`
}

// Counts implements analysis.Source.
func (s Scope) Counts(ctx context.Context) ([]analysis.Count, error) {
	q := s.Query()
	return Collect[analysis.Count](ctx, q, "count units", CountsSQL(q, s, MembersSQL(q, s), ""))
}

// matureSQL returns an expression for the end of a unit's metric window, and a FROM clause for the mature units: the
// exposed units whose window has ended.
func matureSQL(q *Query, s Scope, window time.Duration) (ended, from string) {
	pop := s.population()
	ended = exposedSQL + ` + ` + q.Arg(window, "interval")
	return ended, `FROM ` + pop.assigned + ` AND x.exposed_at IS NOT NULL` + countedUnitsSQL(q, s, pop) + ` AND ` + ended + ` < ` + q.Arg(s.WindowCutoff(window).Add(window), "timestamptz")
}

// Mature implements analysis.Source. It counts the exposed units whose metric window has ended.
func (s Scope) Mature(ctx context.Context, window time.Duration) ([]analysis.Count, error) {
	q := s.Query()
	_, from := matureSQL(q, s, window)
	return Collect[analysis.Count](ctx, q, "count the units whose metric window has ended",
		`SELECT a.treatment, a.version, count(*) AS exposed `+from+` GROUP BY a.treatment, a.version`)
}

const weightsSQL = `
SELECT v.version, v.at, (t.value ->> 'no')::smallint AS treatment, (t.value ->> 'weight')::bigint AS weight
FROM experiment_version v
CROSS JOIN jsonb_array_elements(v.definition -> 'treatments') t
WHERE v.experiment_id = $1`

// Weights returns the treatment weights of all versions of an experiment.
func (v View) Weights(ctx context.Context, experimentID int32) ([]analysis.Weight, error) {
	return Collect[analysis.Weight](ctx, &Query{v.Tx, []any{experimentID}}, "read the treatment weights", weightsSQL)
}

// FirstExposure returns the time of the run's first exposure, or the end of the data (s.Horizon) if no unit was exposed by then.
func (s Scope) FirstExposure(ctx context.Context) (time.Time, error) {
	var first *time.Time
	sql := `SELECT min(` + exposedSQL + `) FROM ` + s.population().assigned + ` AND x.exposed_at IS NOT NULL`
	if err := s.Tx.QueryRow(ctx, sql, s.Run).Scan(&first); err != nil {
		return time.Time{}, fmt.Errorf("find the run's first exposure: %w", err)
	}
	if first == nil || first.After(s.Horizon) {
		return s.Horizon, nil
	}
	return *first, nil
}

// Newcomers counts the units by the hour of their exposure.
func (s Scope) Newcomers(ctx context.Context) ([]power.Newcomers, error) {
	q, pop := s.Query(), s.population()
	return Collect[power.Newcomers](ctx, q, "count newly exposed units by hour", `
SELECT date_bin('1 hour', `+exposedSQL+`, 'epoch') AS hour, count(*) AS units
FROM `+pop.assigned+` AND x.exposed_at IS NOT NULL`+countedUnitsSQL(q, s, pop)+`
GROUP BY 1
ORDER BY 1`)
}
