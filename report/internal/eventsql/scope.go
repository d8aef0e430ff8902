package eventsql

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// View is a transaction, together with the facts about its snapshot that report queries depend on.
type View struct {
	Tx      pgx.Tx
	Aliased bool // at least one merged identity exists

	Offset *pipeline.Place // the export offset that matches the snapshot exactly; nil if there is none

	// OnSums is optional. It is called for each metric whose sums have been read, to show the progress of a report.
	OnSums func()

	duck    *columnarSession        // the same snapshot in the report engine, or nil
	results map[string][]cachedRows // see collectOnce
}

// OnEngine returns a copy of v that reads units and events from a session of the report engine with the same snapshot.
// onProgress is called after each statement.
func (v View) OnEngine(s *engine.Session, onProgress func()) View {
	v.duck = &columnarSession{Session: s, onProgress: onProgress, tables: map[string]string{}}
	return v
}

// OnPostgreSQL undoes OnEngine.
func (v View) OnPostgreSQL() View {
	v.duck = nil
	return v
}

// Engine returns the name of the database from which v reads events.
func (v View) Engine() string {
	if v.duck != nil {
		return content.FromDuckDB
	}
	return content.FromPostgreSQL
}

// limitsSQL makes the server cancel a query only if the client has gone, and raises work_mem because reports
// aggregate by unit. It forces custom plans, so that each report is planned for the current table sizes. It also
// returns whether any alias exists.
const limitsSQL = `
SELECT set_config('statement_timeout', '0', true) || set_config('idle_in_transaction_session_timeout', '0', true) || set_config('jit', 'off', true)
	|| set_config('client_connection_check_interval', '1s', true), set_config('work_mem', '64MB', true),
	set_config('plan_cache_mode', 'force_custom_plan', true), EXISTS (SELECT FROM alias)`

// NewView prepares a transaction for the statements of a report.
func NewView(ctx context.Context, tx pgx.Tx) (View, error) {
	v := View{Tx: tx, results: map[string][]cachedRows{}}
	if err := tx.QueryRow(ctx, limitsSQL).Scan(nil, nil, nil, &v.Aliased); err != nil {
		return v, fmt.Errorf("cannot set the timeout and planner settings for the report's queries: %w", err)
	}
	return v, nil
}

// Scope selects the units and events that a report counts. It implements analysis.Source on raw events.
type Scope struct {
	View

	Run          int32
	conflicting  bool          // include units seen in two treatments
	exposedUntil *time.Time    // the latest exposure time that counts; nil means no limit
	until        *time.Time    // the latest event time that counts; nil means no limit
	asOf         *time.Time    // include only data received by this time; nil means all data
	Horizon      time.Time     // the time up to which the data are complete
	tolerance    time.Duration // how long before the exposure an event may occur and still count
	Only         [][16]byte    // restricts the scope to these unit keys; nil means all units
	domain       *domainUnits  // if set, the units of a domain replace the run's units
	events       string        // if set, an SQL expression that replaces the event table

	dateRange   content.DateRange // restricts the scope to the units that were first exposed in the range
	strata      analysis.Strata
	maxKey      *[16]byte // restricts the scope to lower unit keys, for sampling; nil means all units
	preExposure bool      // metrics count the events before exposure instead of after it
	fixed       fixedPoint
	currency    string // of a quantile of money
	isGrouped   bool   // each unit has at most one row of counted events in a period; see withoutRegrouping

	hasOrdinaryAmounts bool // no purchase has an amount that is out of range; see checkAmounts

	method         experiment.RunMethod
	keptAttributes []string // the attributes that the run's assignments may have
	historyTypes   []string // the event types whose histories the report engine reads together; see SharingHistories

	endsAtExposure bool          // each unit's exposure replaces until as the cutoff for its orders
	cutoffOffset   time.Duration // added to the exposure for that cutoff

	breakdown *breakdown // if set, the sums are also grouped by segment
	segment   int        // restricts the scope to one segment of the breakdown, counted from 1; 0 means all units

	days         int         // the number of days after exposure that the report lists
	day          int         // restricts the scope to one of these days, counted from 1; 0 means all events
	periodStarts []time.Time // if not nil, the totals are grouped by the period in which an event starts to count

	// Totals is optional. It returns a query for the stored totals of each unit, which then replaces unitsSQL.
	Totals func(*Query, experiment.Metric) string
}

// NewScope returns the scope of a run's report with the given settings, as of now.
func NewScope(v View, run experiment.Run, s content.Settings, now time.Time) Scope {
	out := Scope{View: v, Run: run.ID, conflicting: s.Conflicting, tolerance: analysis.Tolerance(s), asOf: s.AsOf, Horizon: now, days: s.Days, method: run.Method}
	if s.AsOf != nil {
		if out.exposedUntil = s.AsOf; s.AsOf.Before(now) { // A future time closes no window.
			out.Horizon = *s.AsOf
		}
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
	return out.inDateRange(s.DateRange)
}

// inDateRange restricts s to the units that were first exposed in the range, and to their events before its end.
func (s Scope) inDateRange(r content.DateRange) Scope {
	if s.dateRange = r; r.To.IsZero() {
		return s
	}
	if last := r.To.Add(-time.Microsecond); s.until == nil || last.Before(*s.until) {
		s.until = &last
	}
	if r.To.Before(s.Horizon) {
		s.Horizon = r.To
	}
	return s
}

// Stratified returns a copy of s whose sums are also grouped by strata, the periods between changes of the treatment
// weights.
func (s Scope) Stratified(strata analysis.Strata) Scope {
	s.strata = strata
	return s
}

// Strata implements analysis.Source.
func (s Scope) Strata() analysis.Strata { return s.strata }

// cellSQL returns the number of the cell (see analysis.CellsPerStratum) for an assignment, given the alias of its table.
func cellSQL(q *Query, strata analysis.Strata, assignment string) string {
	if len(strata) == 0 {
		return assignment + `.treatment`
	}
	return fmt.Sprintf(`%s.treatment + %d * %s`, assignment, analysis.CellsPerStratum, bucketSQL(q, assignment+`.version`, strata, "bigint"))
}

// WindowCutoff returns the cutoff for a window of the given length: the window has closed for the units that were exposed
// before the cutoff. A window excludes its end, so a window that ends exactly at the horizon has closed. While a run continues, a
// window whose length is a multiple of an hour closes only at the next full hour, so that the results of repeated requests agree.
func (s Scope) WindowCutoff(window time.Duration) time.Time {
	end := s.Horizon
	if s.until == nil && s.asOf == nil && window%time.Hour == 0 {
		end = end.Truncate(time.Hour)
	} else if s.asOf != nil && s.asOf.Equal(end) && !end.Equal(s.dateRange.To) { // The data of that very moment count too.
		end = end.Add(time.Microsecond)
	}
	return end.Add(-lastMomentOf(window))
}

// lastMomentOf returns the offset of a window's last microsecond. The unit joins the results of the period that has this moment.
func lastMomentOf(window time.Duration) time.Duration { return window - time.Microsecond }
