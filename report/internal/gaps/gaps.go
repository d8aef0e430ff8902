// Package gaps knows which periods lack events because of archiving or retention, and which results need those events.
package gaps

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// Tables lists the tables that reports read through this package.
const Tables = `erased_event, moved_month, removed_event, split_order`

// Gap is the part of one month in which events are missing.
type Gap struct {
	Month        string
	First, Last  time.Time  // No event is missing outside this range, which includes both times.
	RemovedAt    time.Time  // the latest removal
	IsRestorable bool       // If false, only the events of erased users are missing.
	ErasedAt     *time.Time // the latest erasure of such a user, or nil
}

// List holds gaps in the order of their months.
type List []Gap

// Read returns all gaps.
func Read(ctx context.Context, tx pgx.Tx) (List, error) {
	rows, _ := tx.Query(ctx, `SELECT month, first_at, last_at, removed_at, is_restorable, erased_at FROM incomplete_month ORDER BY month`)
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Gap]) // CollectRows also returns the error of Query.
	if err != nil {
		return nil, fmt.Errorf("list the months whose events were removed: %w", err)
	}
	return all, nil
}

const hasErasedUnitsSQL = `SELECT EXISTS (SELECT FROM exposure x WHERE run_id = $1 AND NOT EXISTS (SELECT FROM unit WHERE key = x.unit_key))`

// ReadForRun returns the gaps that can affect the units of a run. The run 0 stands for all units.
func ReadForRun(ctx context.Context, tx pgx.Tx, run experiment.Run) (List, error) {
	all, err := Read(ctx, tx)
	if err != nil || run.ID == 0 {
		return all, err
	}
	all = all.filter(func(g Gap) bool { return g.IsRestorable || !g.ErasedAt.Before(run.StartedAt) })
	if len(all.Restorable()) == len(all) {
		return all, nil
	}
	var hasErasedUnits bool
	if err := tx.QueryRow(ctx, hasErasedUnitsSQL, run.ID).Scan(&hasErasedUnits); err != nil {
		return nil, fmt.Errorf("cannot check whether the run has erased units: %w", err)
	}
	if !hasErasedUnits {
		return all.Restorable(), nil
	}
	return all, nil
}

func (l List) filter(keep func(Gap) bool) List {
	return slices.DeleteFunc(slices.Clone(l), func(g Gap) bool { return !keep(g) })
}

// Within returns the gaps that overlap the range, which includes both times.
func (l List) Within(from, to time.Time) List {
	return l.filter(func(g Gap) bool { return !g.Last.Before(from) && !g.First.After(to) })
}

// Restorable returns the gaps that a restore can reduce.
func (l List) Restorable() List { return l.filter(func(g Gap) bool { return g.IsRestorable }) }

// RemovedSince returns the gaps that have grown since the given time.
func (l List) RemovedSince(at time.Time) List {
	return l.filter(func(g Gap) bool { return !g.RemovedAt.Before(at) })
}

// Months returns the names of the months.
func (l List) Months() (names []string) {
	for _, g := range l {
		names = append(names, g.Month)
	}
	return names
}

// Summarize returns the gaps in the form that results show. Restorable months take precedence, because a user can act on them.
func (l List) Summarize() content.MissingMonths {
	if restorable := l.Restorable(); len(restorable) > 0 || len(l) == 0 {
		return content.MissingMonths{Months: restorable.Months()}
	}
	return content.MissingMonths{Months: l.Months(), OnlyErased: true}
}
