package eventsql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// funnelSQL is the equivalent of unitsSQL for a funnel. The currency column holds the number of the last step that the
// unit reached.
func funnelSQL(q *Query, s Scope, m experiment.Metric) string {
	return `
	SELECT unit_key, treatment, max(step)::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value,
		` + eachTally(`0 AS @`) + `, 0 AS period, 1 AS volume, bool_or(unsigned)::int AS unsigned
	FROM (` + stepsSQL(q, s, m) + `) taken
	GROUP BY unit_key, treatment`
}

// lastStepTalliesSQL returns a UNION ALL branch for funnelSQL that counts the excluded events of the last step. Its rows belong to no step.
func lastStepTalliesSQL(q *Query, s Scope, m experiment.Metric) string {
	s.isGrouped, m.Window = true, nil // The sums need no single row for each unit.
	return `
	UNION ALL
	SELECT unit_key, treatment, NULL::text, false, 0, 0, ` + eachTally(`@`) + `, 0, 0, 0
	FROM (
		SELECT unit_key, treatment, ` + talliesSQL(s, m) + `
		FROM (` + classifiedEventsSQL(q, s, s.filterFor(m), m.Kind.Traits()) + `) act
		WHERE fate <> 'counts' OR cancelled
	) tallied`
}

// stepsSQL selects each step that a unit reached, and when. A step uses the first event of its type that is not earlier
// than the previous step and was not used for another step. The metric's where and filter apply to the last step. The
// column entered is the time from which the step counts. Within the query, began is the time of the first step, and used lists
// the IDs of the events that earlier steps have taken. A timestamp in whole seconds stands for any time within its second.
//
// With a window, all steps of a unit count only once that window has closed, so that a faster treatment has no advantage. The first
// step can precede the exposure by the tolerance, and must then wait until Mature counts the unit.
func stepsSQL(q *Query, s Scope, m experiment.Metric) string {
	window, closed, entered := "", "", `greatest(exposed, reached)`
	if m.Window != nil {
		length := analysis.Hours(m.Window.ToHours)
		plusLastMoment := ` + ` + q.Arg(lastMomentOf(length), "interval")
		window, entered = ` AND e.occurred_at <= s.began`+plusLastMoment, `greatest(exposed, began)`+plusLastMoment
		closed = ` HAVING greatest(min(exposed), min(occurred_at)) < ` + q.Arg(s.WindowCutoff(length), "timestamptz")
	}
	var with, reached []string
	steps := analysis.StepsOf(m)
	for i, event := range steps {
		events, used, unused := stepEventsSQL(q, s, s.stepFilter(m, i)), `NULL::uuid[]`, ""
		if slices.Contains(steps[i+1:], event) {
			events, used = withDemandSQL(q, s, m, i, events), `(array_agg(e.id ORDER BY e.occurred_at, e.demand, e.id))[:1]`
		}
		if slices.Contains(steps[:i], event) {
			unused = ` AND array_position(s.used, e.id) IS NULL`
		}
		if i == 0 {
			with = append(with, `step1 AS (
		SELECT unit_key, treatment, min(exposed) AS exposed, min(occurred_at) AS reached, min(occurred_at) AS began, bool_and(unsigned) AS unsigned,
			`+used+` AS used
		FROM (`+events+`) e
		GROUP BY unit_key, treatment`+closed+`)`)
		} else {
			with = append(with, fmt.Sprintf(`step%d AS (
		SELECT s.unit_key, s.treatment, s.exposed, greatest(s.reached, min(e.occurred_at)) AS reached, s.began, bool_and(e.unsigned) AS unsigned,
			array_cat(s.used, %s) AS used
		FROM step%d s JOIN (%s) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
		WHERE (e.occurred_at >= s.reached OR e.occurred_at = %s)%s
		GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used)`, i+1, used, i, events, q.secondSQL(`s.reached`), window+unused))
		}
		reached = append(reached, fmt.Sprintf(`SELECT unit_key, treatment, %d AS step, %s AS entered, unsigned FROM step%d`, i+1, entered, i+1))
	}
	return `WITH ` + strings.Join(with, ", ") + " " + strings.Join(reached, " UNION ALL ")
}

// stepFilter returns the filter for the events of a step, counted from 0.
func (s Scope) stepFilter(m experiment.Metric, step int) eventFilter {
	steps := analysis.StepsOf(m)
	c := eventFilter{event: steps[step], from: -s.tolerance, statusBeforeWindow: "before", skipUnsigned: m.SkipUnsigned}
	if c.rule = parseRule(m.StepFilter(step)); step == len(steps)-1 {
		c.where, c.rule = m.Where, parseRule(m.Filter)
	}
	return c
}

// withDemandSQL adds the column demand to the events of a step. Among events with the same time, the step takes the event with the lowest
// demand, and so leaves the events that the filters of later steps select. A nearer step outweighs all steps after it.
func withDemandSQL(q *Query, s Scope, m experiment.Metric, step int, events string) string {
	const columns = `SELECT unit_key, treatment, exposed, occurred_at, id, unsigned, `
	steps, later := analysis.StepsOf(m), ""
	for i := step + 1; i < len(steps); i++ {
		if c := s.stepFilter(m, i); steps[i] == steps[step] && (c.where != nil || c.rule != nil) {
			later += fmt.Sprintf(` UNION ALL %s%d FROM (%s) later`, columns, 1<<(len(steps)-i), stepEventsSQL(q, s, c))
		}
	}
	if later == "" {
		return `SELECT *, 0 AS demand FROM (` + events + `) own`
	}
	return `
		` + columns + `sum(weight) AS demand
		FROM (` + columns + `0 AS weight FROM (` + events + `) own` + later + `) wanted
		GROUP BY unit_key, treatment, exposed, occurred_at, id, unsigned HAVING min(weight) = 0`
}

// stepEventsSQL selects the events that can complete a step. For purchases, it selects the event with the effective
// total (the column stands) of each order that was not cancelled.
func stepEventsSQL(q *Query, s Scope, c eventFilter) string {
	if c.event == experiment.EventPurchase {
		return `
		SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
		FROM (` + classifiedPurchasesSQL(q, s, c, experiment.MetricFunnel.Traits()) + `) judged
		WHERE fate = 'counts' AND stands AND NOT cancelled`
	}
	return `SELECT * FROM (` + exposedEventsSQL(q, s, c, `, e.id`) + `) seen WHERE NOT late AND occurred_at >= exposed + ` + q.Arg(c.from, "interval")
}
