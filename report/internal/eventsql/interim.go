package eventsql

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Looks implements analysis.LookSource, which provides the data for a run's interim analyses.
type Looks struct {
	Scope

	StartedAt time.Time // when the run started
}

// Cuts implements analysis.LookSource. Units that were imported from before the start of the run
// count as exposed at the start, because all of them are known then.
func (l Looks) Cuts(ctx context.Context, sizes []int64) ([]analysis.Cut, error) {
	q, of := l.Query(), l.population()
	return Collect[analysis.Cut](ctx, q, "find when the run reached its planned sizes", `
SELECT at, last_exposure, units
FROM (
	SELECT at, max(exposed) AS last_exposure, count(*) AS joined, (sum(count(*)) OVER (ORDER BY at))::bigint AS units
	FROM (
		SELECT `+exposedSQL+` AS exposed, greatest(`+exposedSQL+`, `+q.Arg(l.StartedAt, "timestamptz")+`) AS at
		FROM `+of.assigned+` AND x.exposed_at IS NOT NULL`+countedUnitsSQL(q, l.Scope, of)+`
	) unit
	GROUP BY at
) moment
WHERE width_bucket(units, `+q.Arg(sizes, "bigint[]")+`) > width_bucket(units - joined, `+q.Arg(sizes, "bigint[]")+`)
ORDER BY at`)
}

// Through implements analysis.LookSource.
func (l Looks) Through(exposures, events time.Time) analysis.Source {
	return l.through(exposures, events)
}

func (l Looks) through(exposures, events time.Time) Scope {
	s := l.Scope
	// A window excludes its end, so a window that ends with the events is complete.
	s.exposedUntil, s.until, s.Horizon, s.Open = &exposures, &events, events.Add(time.Microsecond), false
	return s
}

// ReceivedSince implements analysis.LookSource.
func (l Looks) ReceivedSince(ctx context.Context, exposures, events, since time.Time) (received bool, err error) {
	s := l.through(exposures, events)
	q := s.Query()
	after := q.Arg(since, "timestamptz")
	sql := `
SELECT EXISTS (SELECT FROM exposure WHERE run_id = $1 AND imported_at > ` + after + ` AND exposed_at <= ` + q.Arg(exposures, "timestamptz") + `)
	OR EXISTS (SELECT FROM (` + exposedEventsSQL(q, s, eventFilter{}, "") + ` AND e.received_at > ` + after + `) seen WHERE NOT late)`
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&received); err != nil {
		return false, fmt.Errorf("check for data that arrived late: %w", err)
	}
	return received, nil
}
