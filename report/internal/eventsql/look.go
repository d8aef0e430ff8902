package eventsql

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Look returns the last one that a planned run has reached, or nil. It counts what a stop would have
// at the exposure of its last unit; a past that was imported is all known when the run begins.
func (s Scope) Look(ctx context.Context, e experiment.Experiment) (*analysis.Look, error) {
	if e.PlannedUnits == 0 {
		return nil, nil //nolint:nilnil // there is none
	}
	counts, err := s.Counts(ctx)
	no := analysis.LookDue(e, counts)
	if err != nil || no == 0 {
		return nil, err
	}
	q, of := s.Query(), s.population()
	sql := `SELECT greatest(` + exposedSQL + `, ` + q.Arg(e.Run.StartedAt, "timestamptz") + `) FROM ` + of.assigned + ` AND x.exposed_at IS NOT NULL` + counted(q, s, of) + `
ORDER BY 1 LIMIT 1 OFFSET ` + q.Arg(analysis.UnitsAt(e, no)-1, "bigint")
	var at time.Time
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&at); err != nil {
		return nil, fmt.Errorf("find the time of look %d: %w", no, err)
	}
	if s.exposedUntil != nil && s.exposedUntil.Before(at) {
		at = *s.exposedUntil
	}
	s.exposedUntil, s.until, s.Horizon, s.Open = &at, &at, at, false
	return analysis.TakeLook(ctx, s, e, no, at)
}
