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

// View is a transaction, and what statements have to know of the tables as it sees them.
type View struct {
	Tx      pgx.Tx
	Aliased bool // somebody has several ids

	Place *pipeline.Place // of just what it sees; nil if it has none
}

// limitsSQL lets the server end a query that the client no longer waits for, and
// gives its hash tables room: a report aggregates by unit. Each report is planned anew,
// for the tables as they are now. It tells whether anybody has several ids.
const limitsSQL = `
SELECT set_config('statement_timeout', $1, true) || set_config('client_connection_check_interval', '1s', true), set_config('work_mem', '64MB', true),
	set_config('plan_cache_mode', 'force_custom_plan', true), EXISTS (SELECT FROM alias)`

// Limit prepares a transaction for the statements of a report.
func Limit(ctx context.Context, tx pgx.Tx, timeout time.Duration) (View, error) {
	v := View{Tx: tx}
	if err := tx.QueryRow(ctx, limitsSQL, strconv.FormatInt(timeout.Milliseconds(), 10)).Scan(nil, nil, nil, &v.Aliased); err != nil {
		return v, fmt.Errorf("limit the queries: %w", err)
	}
	return v, nil
}

// Scope is the units and events that a report counts. It is an analysis.Source.
type Scope struct {
	View

	Run          int32
	conflicting  bool       // also units seen in two treatments
	exposedUntil *time.Time // nil: no end
	until        *time.Time // the same of events
	asOf         *time.Time // only what was received by then; nil: all
	Horizon      time.Time  // until when everything that counts is known
	tolerance    time.Duration
	Only         [][16]byte // these units; nil: all
	domain       string     // SQL of the units of a domain, in the place of those of the run; may be empty
	events       string     // SQL that stands in for the table of events; may be empty
	Open         bool       // also units whose window is still open
	Daily        bool       // what units did is told apart by days since their exposure

	strata analysis.Strata
	below  *[16]byte // only units with lower keys; nil: all
	before bool      // metrics count what units did before their exposure

	Among func(*Query) string // SQL that selects the units, in the place of a list; may be nil
}

// NewScope returns what counts of a run by now.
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

// Stratified returns s with its sums told apart by strata.
func (s Scope) Stratified(by analysis.Strata) Scope {
	s.strata = by
	return s
}

// Strata implements analysis.Source.
func (s Scope) Strata() analysis.Strata { return s.strata }

// cellSQL is what the sums of the unit a are added up by, in the place of its treatment.
func cellSQL(q *Query, s Scope) string {
	if len(s.strata) == 0 {
		return `a.treatment`
	}
	return fmt.Sprintf(`(a.treatment + %d * width_bucket(a.version, %s))::smallint AS treatment`, analysis.CellsPerStratum, q.Arg([]int64(s.strata), "bigint[]"))
}

// Closed returns before when units were exposed whose window of this length is over. While a run
// goes on, one of whole hours is over from the next full hour on: so sums can be kept by the hour.
func (s Scope) Closed(window time.Duration) time.Time {
	over := s.Horizon
	if s.until == nil && s.asOf == nil && window%time.Hour == 0 {
		over = over.Truncate(time.Hour)
	}
	return over.Add(-window)
}

// HourSQL returns the hour of a time, such that closed is never within one.
func (s Scope) HourSQL(q *Query, at string) string {
	begin := time.Unix(0, 0)
	if s.until != nil {
		begin = begin.Add(s.until.Sub(s.until.Truncate(time.Hour)))
	}
	return `date_bin('1 hour', ` + at + `, ` + q.Arg(begin, "timestamptz") + `)`
}
