package eventsql

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// choice is the events that something is computed from.
type choice struct {
	event   string // empty: any
	where   *experiment.Conditions
	from    time.Duration // after the exposure; below 0 before it
	to      time.Duration // if it ends
	ends    bool
	early   string        // fate of what comes before from
	settled time.Duration // after the exposure: until then a unit is left out

	skipUnsigned bool
}

// enters is when something that happened at a time became a part of the result.
func (c choice) enters(q *Query, at string) string {
	if c.settled > 0 {
		return `exposed + ` + q.Arg(c.settled, "interval")
	}
	return `greatest(exposed, ` + at + `)`
}

// chosen returns what m counts.
func (s Scope) chosen(m experiment.Metric) choice {
	c := choice{event: m.Event, where: m.Where, from: -s.tolerance, early: "before", skipUnsigned: m.SkipUnsigned}
	if w := m.Window; analysis.WaitsForWindow(m) {
		c.to, c.ends = analysis.Hours(w.ToHours), true
		if !s.Open {
			c.settled = c.to
		}
		if w.FromHours > 0 {
			c.from, c.early = analysis.Hours(w.FromHours), "outside"
		}
	}
	if s.before {
		c.from, c.to, c.ends = -content.BeforeDays*24*time.Hour, -s.tolerance, true
	}
	return c
}

// exposedSQL is when a unit saw its treatment, which is never before it had one.
const exposedSQL = `greatest(x.exposed_at, a.assigned_at)`

// exposedEventsSQL returns the events of exposed units, with columns of e, the exposure, and from when to
// when they count.
func exposedEventsSQL(q *Query, s Scope, c choice, columns string) string {
	of := s.population()
	till := `'infinity'::timestamptz`
	if c.ends {
		till = exposedSQL + ` + ` + q.Arg(c.to, "interval")
	}
	sql := `
		SELECT a.unit_key, ` + cellSQL(q, s) + `, ` + exposedSQL + ` AS exposed, ` + exposedSQL + ` + ` + q.Arg(c.from, "interval") + ` AS since,
			` + till + ` AS till, e.occurred_at, e.occurred_at > coalesce(` + q.Arg(s.until, "timestamptz") + `, 'infinity') AS late,
			` + unsignedSQL() + ` AS unsigned` + columns + `
		FROM ` + of.exposed + counted(q, s, of)
	if c.event != "" {
		sql += ` AND e.type = ` + q.Arg(c.event, "text")
	}
	if c.settled > 0 {
		sql += ` AND ` + exposedSQL + ` < ` + q.Arg(s.Closed(c.settled), "timestamptz")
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

// counted leaves out the units that no report counts, or not this one.
func counted(q *Query, s Scope, of population) string {
	sql := only(q, s) + ` AND a.unit_key NOT IN (` + of.excluded + `)`
	if !s.conflicting {
		sql += ` AND a.unit_key NOT IN (` + of.mixed + `)`
	}
	if s.exposedUntil != nil {
		sql += ` AND ` + exposedSQL + ` <= ` + q.Arg(*s.exposedUntil, "timestamptz")
	}
	return sql
}

// judgedEventsSQL returns each event of exposed units with its fate, what it adds, and since when.
func judgedEventsSQL(q *Query, s Scope, c choice, kind experiment.MetricTraits) string {
	if c.event == experiment.EventPurchase {
		return purchasesSQL(q, s, c, kind)
	}
	return `
	SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, ` + kind.Adds + ` AS value,
		exposed, ` + c.enters(q, "occurred_at") + ` AS entered, unsigned
	FROM (
		SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
			WHEN occurred_at < since THEN '` + c.early + `'
			WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
		FROM (` + exposedEventsSQL(q, s, c, `, e.value, `+outOfRangeSQL(kind)+` AS out_of_range`) + `) seen
	) judged`
}

// only keeps to the units that are asked for.
func only(q *Query, s Scope) string {
	switch {
	case s.Only != nil:
		return ` AND a.unit_key = ANY (` + q.Arg(s.Only, "uuid[]") + `)`
	case s.Among != nil:
		return ` AND a.unit_key IN (` + s.Among(q) + `)`
	case s.below != nil:
		return ` AND a.unit_key < ` + q.Arg(*s.below, "uuid")
	}
	return ""
}
