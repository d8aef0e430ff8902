package eventsql

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// View is a transaction, together with the facts about its snapshot that report queries depend on.
type View struct {
	Tx      pgx.Tx
	Aliased bool // at least one merged identity exists

	Offset *pipeline.Place // the export offset that matches the snapshot exactly; nil if there is none
}

// limitsSQL makes the server cancel a query that the client no longer waits for, and raises work_mem because reports
// aggregate by unit. It forces custom plans, so that each report is planned for the current table sizes. It also
// returns whether any alias exists.
const limitsSQL = `
SELECT set_config('statement_timeout', $1, true) || set_config('client_connection_check_interval', '1s', true), set_config('work_mem', '64MB', true),
	set_config('plan_cache_mode', 'force_custom_plan', true), EXISTS (SELECT FROM alias)`

// NewView prepares a transaction for the statements of a report.
func NewView(ctx context.Context, tx pgx.Tx, timeout time.Duration) (View, error) {
	v := View{Tx: tx}
	if err := tx.QueryRow(ctx, limitsSQL, strconv.FormatInt(timeout.Milliseconds(), 10)).Scan(nil, nil, nil, &v.Aliased); err != nil {
		return v, fmt.Errorf("cannot set the timeout and planner settings for the report's queries: %w", err)
	}
	return v, nil
}

// Scope selects the units and events that a report counts. It implements analysis.Source on raw events.
type Scope struct {
	View

	Run                int32
	conflicting        bool          // include units seen in two treatments
	exposedUntil       *time.Time    // the latest exposure time that counts; nil means no limit
	until              *time.Time    // the latest event time that counts; nil means no limit
	asOf               *time.Time    // include only data received by this time; nil means all data
	Horizon            time.Time     // the time up to which the data are complete
	tolerance          time.Duration // how long before the exposure an event may occur and still count
	Only               [][16]byte    // restricts the scope to these unit keys; nil means all units
	domain             string        // if set, a query for a domain's units, which replace the run's units
	events             string        // if set, an SQL expression that replaces the event table
	IncludeOpenWindows bool          // include units whose metric window has not ended yet
	Daily              bool          // group each unit's totals by days since exposure

	strata      analysis.Strata
	maxKey      *[16]byte // restricts the scope to lower unit keys, for sampling; nil means all units
	preExposure bool      // metrics count the events before exposure instead of after it

	Among func(*Query) string // if set, returns a subquery that selects the units, as an alternative to Only
}

// NewScope returns the scope of a run's report with the given settings, as of now.
func NewScope(v View, run experiment.Run, s content.Settings, now time.Time) Scope {
	out := Scope{View: v, Run: run.ID, conflicting: s.Conflicting, tolerance: analysis.Tolerance(s), asOf: s.AsOf, Horizon: now}
	if s.AsOf != nil {
		out.Horizon, out.exposedUntil = *s.AsOf, s.AsOf
	}
	if !run.StoppedAt.IsZero() {
		until := run.StoppedAt.Add(s.AfterStop)
		out.until = &until
		if out.exposedUntil == nil || run.StoppedAt.Before(*out.exposedUntil) {
			out.exposedUntil = &run.StoppedAt
		}
		if until.Before(out.Horizon) {
			out.Horizon = until
		}
	}
	return out
}

// Stratified returns a copy of s whose sums are also grouped by strata, the periods between changes of the treatment
// weights.
func (s Scope) Stratified(strata analysis.Strata) Scope {
	s.strata = strata
	return s
}

// Strata implements analysis.Source.
func (s Scope) Strata() analysis.Strata { return s.strata }

// cellSQL returns the treatment column for the assignment a. With strata, the column holds the cell number (see
// analysis.CellsPerStratum).
func cellSQL(q *Query, s Scope) string {
	if len(s.strata) == 0 {
		return `a.treatment`
	}
	return fmt.Sprintf(`(a.treatment + %d * width_bucket(a.version, %s))::smallint AS treatment`, analysis.CellsPerStratum, q.Arg([]int64(s.strata), "bigint[]"))
}

// WindowCutoff returns the cutoff for a window of the given length: the window has closed for the units that were exposed
// before the cutoff. While a run continues, a window whose length is a multiple of an hour closes only at the next full
// hour, so that incremental aggregates can be stored by hour.
func (s Scope) WindowCutoff(window time.Duration) time.Time {
	end := s.Horizon
	if s.until == nil && s.asOf == nil && window%time.Hour == 0 {
		end = end.Truncate(time.Hour)
	}
	return end.Add(-window)
}

// HourSQL returns an SQL expression for the hourly bucket of a time. The buckets are aligned so that the cutoff from
// WindowCutoff falls on a bucket boundary.
func (s Scope) HourSQL(q *Query, at string) string {
	begin := time.Unix(0, 0)
	if s.until != nil {
		begin = begin.Add(s.until.Sub(s.until.Truncate(time.Hour)))
	}
	return `date_bin('1 hour', ` + at + `, ` + q.Arg(begin, "timestamptz") + `)`
}
