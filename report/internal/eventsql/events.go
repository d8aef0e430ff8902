package eventsql

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// eventFilter selects the events from which a unit's value of a metric is computed.
type eventFilter struct {
	event              string // event type; empty means any
	where              *experiment.Conditions
	from               time.Duration // start of the window, relative to the exposure; may be negative
	to                 time.Duration // end of the window, if hasEnd is set
	hasEnd             bool
	statusBeforeWindow string        // the status of events before from: "before" (reported as before the exposure) or "outside" (ignored)
	maturesAfter       time.Duration // a unit counts only this long after its exposure

	skipUnsigned bool // exclude events from browser clients without a signed user token
}

// countsFromSQL returns an SQL expression for the time from which an event is part of the result. at is the SQL
// expression for the time at which the event occurred.
func (c eventFilter) countsFromSQL(q *Query, at string) string {
	if c.maturesAfter > 0 {
		return `exposed + ` + q.Arg(c.maturesAfter, "interval")
	}
	return `greatest(exposed, ` + at + `)`
}

// filterFor returns the filter for the events that m counts.
func (s Scope) filterFor(m experiment.Metric) eventFilter {
	c := eventFilter{event: m.Event, where: m.Where, from: -s.tolerance, statusBeforeWindow: "before", skipUnsigned: m.SkipUnsigned}
	if w := m.Window; analysis.WaitsForWindow(m) {
		c.to, c.hasEnd = analysis.Hours(w.ToHours), true
		if !s.IncludeOpenWindows {
			c.maturesAfter = c.to
		}
		if w.FromHours > 0 {
			c.from, c.statusBeforeWindow = analysis.Hours(w.FromHours), "outside"
		}
	}
	if s.preExposure {
		c.from, c.to, c.hasEnd = -content.BeforeDays*24*time.Hour, -s.tolerance, true
	}
	return c
}

// exposedSQL is the time of a unit's exposure, clamped so that it is never before the assignment.
const exposedSQL = `greatest(x.exposed_at, a.assigned_at)`

// exposedEventsSQL selects the events of exposed units, with the exposure time and the window (since, till) in which
// the events count. The column late is true for an event after the scope's end, and unsigned is true for an event from a browser
// client without a signed user token. columns lists additional columns of the event e, with a leading comma.
func exposedEventsSQL(q *Query, s Scope, c eventFilter, columns string) string {
	pop := s.population()
	till := `'infinity'::timestamptz`
	if c.hasEnd {
		till = exposedSQL + ` + ` + q.Arg(c.to, "interval")
	}
	sql := `
		SELECT a.unit_key, ` + cellSQL(q, s) + `, ` + exposedSQL + ` AS exposed, ` + exposedSQL + ` + ` + q.Arg(c.from, "interval") + ` AS since,
			` + till + ` AS till, e.occurred_at, e.occurred_at > coalesce(` + q.Arg(s.until, "timestamptz") + `, 'infinity') AS late,
			` + unsignedSQL() + ` AS unsigned` + columns + `
		FROM ` + pop.exposed + countedUnitsSQL(q, s, pop)
	if c.event != "" {
		sql += ` AND e.type = ` + q.Arg(c.event, "text")
	}
	if c.maturesAfter > 0 {
		sql += ` AND ` + exposedSQL + ` < ` + q.Arg(s.WindowCutoff(c.maturesAfter), "timestamptz")
	}
	if c.skipUnsigned {
		sql += ` AND NOT ` + unsignedSQL()
	}
	if c.where != nil {
		sql += ` AND e.properties @> ` + q.Arg(*c.where, "jsonb")
	}
	if s.asOf != nil {
		sql += ` AND e.received_at <= ` + q.Arg(*s.asOf, "timestamptz")
	}
	return sql
}

// countedUnitsSQL returns AND conditions that drop manually excluded units and the units that are outside the scope.
func countedUnitsSQL(q *Query, s Scope, pop population) string {
	sql := unitSubsetSQL(q, s) + ` AND a.unit_key NOT IN (` + pop.excluded + `)`
	if !s.conflicting {
		sql += ` AND a.unit_key NOT IN (` + pop.conflicting + `)`
	}
	if s.exposedUntil != nil {
		sql += ` AND ` + exposedSQL + ` <= ` + q.Arg(*s.exposedUntil, "timestamptz")
	}
	return sql
}

// classifiedEventsSQL selects each event of the exposed units with the value that it adds, the time from which it counts
// (entered), and whether it makes the unit a converted unit (acted). The column fate is the event's status:
//
//   - 'counts': the event is included in the metric.
//   - 'before': the event occurred before the exposure.
//   - 'after': the event occurred after the scope's end, such as the stop of the run.
//   - 'outside': the event occurred outside the metric's window.
//   - 'out of range': the event's number is too large.
//
// Purchases have two further statuses; see classifiedPurchasesSQL.
func classifiedEventsSQL(q *Query, s Scope, c eventFilter, kind experiment.MetricTraits) string {
	if c.event == experiment.EventPurchase {
		return purchasesSQL(q, s, c, kind)
	}
	return `
	SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, ` + kind.Adds + ` AS value,
		exposed, ` + c.countsFromSQL(q, "occurred_at") + ` AS entered, unsigned
	FROM (
		SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
			WHEN occurred_at < since THEN '` + c.statusBeforeWindow + `'
			WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
		FROM (` + exposedEventsSQL(q, s, c, `, e.value, `+outOfRangeSQL(kind)+` AS out_of_range`) + `) seen
	) judged`
}

// unitSubsetSQL returns an AND condition that restricts a query to the scope's subset of units, or "".
func unitSubsetSQL(q *Query, s Scope) string {
	switch {
	case s.Only != nil:
		return ` AND a.unit_key = ANY (` + q.Arg(s.Only, "uuid[]") + `)`
	case s.Among != nil:
		return ` AND a.unit_key IN (` + s.Among(q) + `)`
	case s.maxKey != nil:
		return ` AND a.unit_key < ` + q.Arg(*s.maxKey, "uuid")
	}
	return ""
}
