package eventsql

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// missedConversionsSQL estimates how many units of a sample of the run $1 would have converted, if the events of the type $2 had continued.
// A unit's window is from $3 to $4 after its exposure, and must have closed by the time $5.
const missedConversionsSQL = `
WITH unit AS MATERIALIZED (
	SELECT exposed_at, e.* FROM ` + exposureSampleSQL + ` unit_sample
	CROSS JOIN LATERAL (SELECT exposed_at FROM exposure WHERE unit_key = unit_sample.unit_key AND run_id = $1 OFFSET 0) x
	CROSS JOIN LATERAL (
		SELECT max(occurred_at) AS latest, bool_or(occurred_at >= exposed_at + $3::interval AND occurred_at < exposed_at + $4::interval) IS TRUE AS converted
		FROM event WHERE occurred_at BETWEEN exposed_at AND $5 AND type = $2 AND unit_key = ANY (
			ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = unit_sample.unit_key) || unit_sample.unit_key)
	) e
)
SELECT coalesce(avg(converted::integer) FILTER (WHERE exposed_at + $4::interval <= ended), 0)::float8
	* count(*) FILTER (WHERE exposed_at + $3::interval > ended AND exposed_at + $4::interval <= $5) AS units
FROM unit, (SELECT max(latest) AS ended FROM unit) data`

// FindWindowsWithoutData returns the keys of the metrics that count units whose window began after the last event of the metric's type.
// The events of a past experiment's export, or of a broken tracker, end before the run does.
func (s Scope) FindWindowsWithoutData(ctx context.Context, e experiment.Experiment) (keys []string, err error) {
	const minMissed = 10 // So many conversions are almost never absent by chance.
	for _, m := range analysis.MetricsOf(e) {
		if m.Window == nil || m.Kind.Traits().Steps {
			continue
		}
		q := s.postgresQuery(s.Run, m.Event, analysis.Hours(m.Window.FromHours), analysis.Hours(m.Window.ToHours), s.Horizon)
		missed, err := collectOne[struct{ Units float64 }](ctx, q, "look for metric windows after the last event", missedConversionsSQL)
		if err != nil {
			return nil, err
		} else if missed.Units >= minMissed {
			keys = append(keys, m.Key)
		}
	}
	return keys, nil
}

// outlivedSQL tests a sample of the run $1. All exposures must be imported and precede the time $3 by $5. Over a quarter of the counted
// events of the types $2, up to the time $4, must follow the last exposure by $5.
const outlivedSQL = `
WITH unit AS MATERIALIZED (
	SELECT x.* FROM ` + exposureSampleSQL + ` unit_sample
	CROSS JOIN LATERAL (SELECT unit_key, exposed_at, imported_at FROM exposure WHERE unit_key = unit_sample.unit_key AND run_id = $1 OFFSET 0) x
), past AS (
	SELECT max(exposed_at) + $5::interval AS ended FROM unit HAVING count(imported_at) = count(*) AND max(exposed_at) + $5::interval < $3
)
SELECT count(*) FILTER (WHERE e.occurred_at > ended) > greatest(20, count(*) / 4) AS found
FROM past, unit CROSS JOIN LATERAL (
	SELECT occurred_at FROM event WHERE unit_key = unit.unit_key AND occurred_at BETWEEN exposed_at AND $4 AND type = ANY ($2)
	ORDER BY occurred_at DESC LIMIT 100
) e`

// CountsPastItsEnd reports whether the run is an imported past experiment whose results have many events from long after its last exposure.
func (s Scope) CountsPastItsEnd(ctx context.Context, e experiment.Experiment) (bool, error) {
	const followUp = 7 * 24 * time.Hour
	unlimited := slices.DeleteFunc(slices.Clone(analysis.MetricsOf(e)), func(m experiment.Metric) bool { return m.Window != nil })
	if !s.dateRange.To.IsZero() { // The request has chosen an end.
		return false, nil
	}
	q := s.postgresQuery(s.Run, listDecisiveEvents(unlimited), e.Run.StartedAt, s.Horizon, followUp)
	row, err := collectOne[struct{ Found bool }](ctx, q, "look for events long after the last imported exposure", outlivedSQL)
	return row.Found, err
}
