package eventsql

import (
	"context"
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
	q := l.query()
	return collect[analysis.Milestone](ctx, q, "find when the run reached the sample sizes of its interim analyses", `
SELECT reached AS "at", last_exposure, units
FROM (
	SELECT reached, max(exposed) AS last_exposure, count(*) AS joined, (sum(count(*)) OVER (ORDER BY reached))::bigint AS units
	FROM (
		SELECT `+exposedSQL+` AS exposed, greatest(`+exposedSQL+`, `+q.Arg(l.StartedAt, "timestamptz")+`) AS reached
		`+fromExposedSQL(q, l.Scope)+`
	) unit
	GROUP BY reached
) moment
WHERE `+bucketSQL(q, `units`, sizes, "bigint")+` > `+bucketSQL(q, `units - joined`, sizes, "bigint")+`
ORDER BY reached`)
}

// Through implements analysis.InterimSource. It returns a Source with the units exposed by exposedUntil, and their events
// up to eventsUntil.
func (l InterimSource) Through(exposedUntil, eventsUntil time.Time) analysis.Source {
	return l.through(exposedUntil, eventsUntil)
}

func (l InterimSource) through(exposedUntil, eventsUntil time.Time) Scope {
	s := l.Scope
	s.exposedUntil, s.until, s.Horizon = &exposedUntil, &eventsUntil, eventsUntil
	return s
}

// ReceivedSince implements analysis.InterimSource. It reports whether any exposure or event that Through selects was
// imported or received after since.
func (l InterimSource) ReceivedSince(ctx context.Context, exposedUntil, eventsUntil, since time.Time) (received bool, err error) {
	s := l.through(exposedUntil, eventsUntil)
	q := s.query()
	after := q.Arg(since, "timestamptz")
	sql := `
SELECT EXISTS (SELECT 1 FROM exposure WHERE run_id = $1 AND imported_at > ` + after + ` AND exposed_at <= ` + q.Arg(exposedUntil, "timestamptz") + `)
	OR EXISTS (SELECT 1 FROM (` + exposedEventsSQL(q, s, eventFilter{}, "") + ` AND e.received_at > ` + after + `) seen WHERE NOT late) AS received`
	row, err := collectOne[struct{ Received bool }](ctx, q, "cannot check for data that arrived late", sql)
	return row.Received, err
}
