package eventsql

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// InterimSource implements analysis.InterimSource, which provides the data for a run's interim analyses.
type InterimSource struct {
	Scope

	StartedAt time.Time // when the run started
}

// Milestones implements analysis.InterimSource. It returns when the run reached each of the sample sizes. Units that were
// imported from before the start of the run count as exposed at the start, because all of them are known then.
func (l InterimSource) Milestones(ctx context.Context, sizes []int64) ([]analysis.Milestone, error) {
	q, pop := l.Query(), l.population()
	return Collect[analysis.Milestone](ctx, q, "find when the run reached the sample sizes of its interim analyses", `
SELECT at, last_exposure, units
FROM (
	SELECT at, max(exposed) AS last_exposure, count(*) AS joined, (sum(count(*)) OVER (ORDER BY at))::bigint AS units
	FROM (
		SELECT `+exposedSQL+` AS exposed, greatest(`+exposedSQL+`, `+q.Arg(l.StartedAt, "timestamptz")+`) AS at
		FROM `+pop.assigned+` AND x.exposed_at IS NOT NULL`+countedUnitsSQL(q, l.Scope, pop)+`
	) unit
	GROUP BY at
) moment
WHERE width_bucket(units, `+q.Arg(sizes, "bigint[]")+`) > width_bucket(units - joined, `+q.Arg(sizes, "bigint[]")+`)
ORDER BY at`)
}

// Through implements analysis.InterimSource. It returns a Source with the units exposed by exposedUntil, and their events
// up to eventsUntil.
func (l InterimSource) Through(exposedUntil, eventsUntil time.Time) analysis.Source {
	return l.through(exposedUntil, eventsUntil)
}

func (l InterimSource) through(exposedUntil, eventsUntil time.Time) Scope {
	s := l.Scope
	// A metric window excludes its end, so a window that ends exactly at eventsUntil is complete.
	s.exposedUntil, s.until, s.Horizon, s.IncludeOpenWindows = &exposedUntil, &eventsUntil, eventsUntil.Add(time.Microsecond), false
	return s
}

// ReceivedSince implements analysis.InterimSource. It reports whether any exposure or event that Through selects was
// imported or received after since.
func (l InterimSource) ReceivedSince(ctx context.Context, exposedUntil, eventsUntil, since time.Time) (received bool, err error) {
	s := l.through(exposedUntil, eventsUntil)
	q := s.Query()
	after := q.Arg(since, "timestamptz")
	sql := `
SELECT EXISTS (SELECT FROM exposure WHERE run_id = $1 AND imported_at > ` + after + ` AND exposed_at <= ` + q.Arg(exposedUntil, "timestamptz") + `)
	OR EXISTS (SELECT FROM (` + exposedEventsSQL(q, s, eventFilter{}, "") + ` AND e.received_at > ` + after + `) seen WHERE NOT late)`
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&received); err != nil {
		return false, fmt.Errorf("cannot check for data that arrived late: %w", err)
	}
	return received, nil
}
