package eventsql

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfilter"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// eventFilter selects the events from which a unit's value of a metric is computed.
type eventFilter struct {
	event              string // event type; empty means any
	where              *experiment.Conditions
	rule               *eventfilter.Filter // a further condition, or nil
	allowsMissing      bool                // an event that lacks a property of where or rule still matches
	from               time.Duration       // start of the window, relative to the exposure; may be negative
	to                 time.Duration       // end of the window, if hasEnd is set
	hasEnd             bool
	statusBeforeWindow string        // the status of events before from: "before" (reported as before the exposure) or "outside" (ignored)
	maturesAfter       time.Duration // a unit counts only this long after its exposure

	// A baseline counts orders as they were at the exposure, and only the events of the exposed ID. A treatment can cause later changes of
	// orders, and the sign-ins that bring the history of other IDs.
	isBaseline   bool
	cutoffOffset time.Duration // moves that cutoff for orders away from the exposure
	skipUnsigned bool          // exclude events from browser clients without a signed user token

	// The history of the automatic adjustment reads no event before from or since, so that removing such events changes nothing.
	isHistory bool
	since     time.Time

	property string // if set, this property replaces the event's value
	distinct experiment.Distinction
}

// lookback returns the time, relative to the exposure, from which events are read. Without this limit, counting the events before the
// window would make every report read the whole history. Purchases have no limit, because an order can have much earlier events. The
// exception is the history of the automatic adjustment; see isHistory.
func (c eventFilter) lookback() (from time.Duration, isLimited bool) {
	return min(c.from, -content.BeforeDays*24*time.Hour), c.isHistory || c.event != "" && c.event != experiment.EventPurchase
}

// listProperties returns the names of the filtered properties.
func (c eventFilter) listProperties() []string {
	if c.where == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(*c.where))
}

// propertiesSQL returns the condition that the properties of the event e match c.where, which must not be nil.
func (c eventFilter) propertiesSQL(q *Query) string {
	if !c.allowsMissing {
		return q.matchesSQL(*c.where)
	}
	conditions := []string{`true`}
	for _, name := range c.listProperties() {
		isMissing := q.hasAnyPropertySQL([]string{name}) + ` IS NOT TRUE`
		conditions = append(conditions, `(`+isMissing+` OR `+q.matchesSQL(experiment.Conditions{name: (*c.where)[name]})+`)`)
	}
	return `(` + strings.Join(conditions, ` AND `) + `)`
}

// windowSQL returns the branches of a CASE expression for the status of an event outside the window. at is the event's time.
func (c eventFilter) windowSQL(q *Query, at string) string {
	sql := `WHEN ` + at + ` < exposed + ` + q.Arg(c.from, "interval") + ` THEN '` + c.statusBeforeWindow + `'`
	if c.hasEnd {
		sql += ` WHEN ` + at + ` >= exposed + ` + q.Arg(c.to, "interval") + ` THEN 'outside'`
	}
	return sql
}

// periodSQL returns the period, counted from 0, in which an event at the given time becomes part of the result. For a scope of
// one day, the periods are the days since the exposure, and a day that the unit has not completed is null.
func periodSQL(q *Query, s Scope, c eventFilter, at string) string {
	entered := `greatest(exposed, ` + at + `)`
	switch {
	case s.day > 0:
		day := q.daysSQL(q.differenceSQL(entered, `exposed`))
		return `CASE WHEN ` + day + ` < ` + completedDaysSQL(q, s, `exposed`) + ` THEN ` + day + ` END`
	case s.periodStarts == nil:
		return `0`
	case c.maturesAfter > 0:
		entered = `exposed + ` + q.Arg(lastMomentOf(c.maturesAfter), "interval")
	}
	return bucketSQL(q, entered, s.periodStarts, "timestamptz")
}

// completedDaysSQL returns how many of the report's days have ended for a unit, given the time of its exposure.
func completedDaysSQL(q *Query, s Scope, exposed string) string {
	last := q.Arg(s.WindowCutoff(0).Add(-time.Microsecond), "timestamptz")
	return `least(` + q.daysSQL(q.differenceSQL(last, `least(`+exposed+`, `+last+`)`)) + `, ` + q.Arg(s.days, "integer") + `)`
}

// filterFor returns the filter for the events that m counts. A funnel has its own filters; see stepsSQL.
func (s Scope) filterFor(m experiment.Metric) eventFilter {
	c := eventFilter{event: m.Event, where: m.Where, from: -s.tolerance, statusBeforeWindow: "before", skipUnsigned: m.SkipUnsigned}
	c.rule, c.property, c.distinct = parseRule(m.Filter), m.Property, m.Kind.Traits().Distinct
	if w := m.Window; w != nil {
		c.to, c.hasEnd = analysis.Hours(w.ToHours), true
		if s.day == 0 { // Otherwise periodSQL decides for each day.
			c.maturesAfter = c.to
		}
		if w.FromHours > 0 {
			c.from, c.statusBeforeWindow = analysis.Hours(w.FromHours), "outside"
		}
	}
	if s.preExposure {
		c.from, c.to, c.hasEnd, c.isBaseline = -content.BeforeDays*24*time.Hour, -s.tolerance, true, true
	}
	return c
}

// exposedEventsSQL selects the events of exposed units, with the exposure time. The column late is true for an event after the
// scope's end, and unsigned is true for an event from a browser client without a signed user token. columns lists additional
// columns of the event e, with a leading comma. Callers can append further conditions.
func exposedEventsSQL(q *Query, s Scope, c eventFilter, columns string) string {
	effectiveAt, hasType := `e.occurred_at`, `true`
	switch c.event {
	case "":
	case experiment.EventPurchase:
		effectiveAt, hasType = effectiveTimeSQL, isPurchaseSQL(q, s)
	default:
		hasType = `e.type = ` + q.Arg(c.event, "text")
	}
	ids := exposedIDsSQL(q, s)
	if c.isBaseline && s.Aliased && s.domain == nil {
		ids = firstExposedIDsSQL(q, s, ids)
	}
	if q.duck != nil && c.event == experiment.EventPurchase {
		ids = buyerIDsSQL(q, ids)
	}
	sql := `
		SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, ` + isAfterCutoffSQL(q, s, effectiveAt) + ` AS late, ` + unsignedSQL() + ` AS unsigned` + columns + `
		FROM ` + cmp.Or(s.events, q.eventTableSQL(c.event)) + ` e JOIN ` + ids + ` a ON a.id = e.unit_key
		WHERE ` + hasType
	if from, isLimited := c.lookback(); isLimited { // From this condition, DuckDB derives which row groups it can skip.
		sql += ` AND e.occurred_at >= a.exposed + ` + q.Arg(from, "interval")
	}
	if !c.since.IsZero() {
		sql += ` AND e.occurred_at >= ` + q.timeSQL(c.since)
	}
	if c.maturesAfter > 0 {
		sql += ` AND a.exposed < ` + q.Arg(s.WindowCutoff(c.maturesAfter), "timestamptz")
	}
	if c.skipUnsigned {
		sql += ` AND NOT ` + unsignedSQL()
	}
	if c.where != nil {
		sql += ` AND ` + c.propertiesSQL(q)
	}
	if c.rule != nil {
		sql += ` AND ` + c.eventRuleSQL(q)
	}
	if s.asOf != nil {
		sql += ` AND e.received_at <= ` + q.Arg(*s.asOf, "timestamptz")
	}
	return sql
}

// timedEventsSQL selects the events of a type other than purchase. The column timing is the status that follows from the time alone.
func timedEventsSQL(q *Query, s Scope, c eventFilter) string {
	var events string
	if c.property == "" {
		events = exposedEventsSQL(q, s, c, `, e.value, `+q.decimalColumnsSQL())
	} else {
		events = c.withPropertyValueSQL(q, exposedEventsSQL(q, s, c, `, `+c.propertyOrFieldSQL(q, c.property)+` AS property`))
	}
	return c.markNewSQL(q, s, `timing = 'counts'`, `occurred_at`, `
		SELECT *, CASE WHEN late THEN 'after' `+c.windowSQL(q, `occurred_at`)+` ELSE 'counts' END AS timing,
			`+valueAboveSQL(experiment.MaxValue)+` AS too_large, `+periodSQL(q, s, c, `occurred_at`)+` AS period
		FROM (`+events+`) seen`)
}

// classifiedEventsSQL selects the events of the exposed units, in groups that count in the same way. Each row has the number of
// its events, how many of them have a value (valued), the sum of the values and of their magnitudes, and whether the events make
// the unit a converted unit (acted). The column fate is the status of the events:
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
	fate, valued := `timing`, `events`
	if kind.NeedsValue {
		fate, valued = `CASE WHEN too_large AND timing <> 'after' THEN 'out of range' ELSE timing END`, `valued`
	}
	summed, value, magnitude := `digits`, s.fixed.convertSQL(`digits`), s.fixed.convertSQL(`magnitude`)
	switch kind.Adds {
	case addsValueSQL:
	case addsOneSQL, addsNothingSQL: // Only additive kinds use the sum.
		value, magnitude = `events`, `events`
	default:
		summed = `(` + kind.Adds + `)`
	}
	return `
	SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
		events, ` + valued + ` AS valued, ` + value + ` AS value, ` + magnitude + ` AS magnitude, scale
	FROM (SELECT *, ` + fate + ` AS fate FROM ` + groupedEventsSQL(q, s, c, summed) + ` grouped) judged`
}

// groupedEventsSQL returns a FROM item that groups timedEventsSQL by unit and by the properties that affect how an event counts. The
// groups depend only on the expression to sum, so that the metrics of the event type can share them.
func groupedEventsSQL(q *Query, s Scope, c eventFilter, summed string) string {
	return q.shared(`
		SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
			count(*)::integer AS events, count(value)::integer AS valued, sum(` + summed + `) AS digits, sum(abs(` + summed + `)) AS magnitude
		FROM (` + timedEventsSQL(q, s, c) + `) timed
		GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale`)
}

// amountColumns are the last columns of classifiedEventsSQL.
const amountColumns = `period, unsigned, events, valued, value, magnitude, scale`
