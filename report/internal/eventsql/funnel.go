package eventsql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// funnelSQL is UnitsSQL of a funnel: a unit has the number of its last step in the place of a
// currency.
func funnelSQL(q *Query, s Scope, m experiment.Metric) string {
	return `
	SELECT unit_key, treatment, max(step)::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value,
		0::bigint AS before_exposure, 0::bigint AS after_stop, 0::bigint AS without_value, 0::bigint AS corrected,
		0::bigint AS cancelled, 0::bigint AS without_order, 0::bigint AS out_of_range, 1 AS volume, bool_or(unsigned)::int AS unsigned
	FROM (` + stepsSQL(q, s, m) + `) taken
	GROUP BY unit_key, treatment`
}

// stepsSQL returns each step that a unit took, and since when. Of each type the first event counts
// that is not earlier than the step before it, and has not served for another step. The last of the
// steps has the filter of the metric.
func stepsSQL(q *Query, s Scope, m experiment.Metric) string {
	window := ""
	if m.Window != nil {
		window = ` AND e.occurred_at < s.began + ` + q.Arg(analysis.Hours(m.Window.ToHours), "interval")
	}
	var with, taken []string
	steps := analysis.StepsOf(m)
	for i, event := range steps {
		c := choice{event: event, from: -s.tolerance, early: "before", skipUnsigned: m.SkipUnsigned}
		if i == len(steps)-1 {
			c.where = m.Where
		}
		used, unused := `'{}'::uuid[]`, ""
		if slices.Contains(steps[i+1:], event) {
			used = `(array_agg(e.id ORDER BY e.occurred_at, e.id))[:1]`
		}
		if slices.Contains(steps[:i], event) {
			unused = ` AND e.id <> ALL (s.used)`
		}
		if i == 0 {
			with = append(with, `step1 AS (
		SELECT unit_key, treatment, min(exposed) AS exposed, min(occurred_at) AS at, min(occurred_at) AS began, bool_and(unsigned) AS unsigned,
			`+used+` AS used
		FROM (`+happenedSQL(q, s, c)+`) e
		GROUP BY unit_key, treatment)`)
		} else {
			with = append(with, fmt.Sprintf(`step%d AS (
		SELECT s.unit_key, s.treatment, s.exposed, min(e.occurred_at) AS at, s.began, bool_and(e.unsigned) AS unsigned,
			s.used || %s AS used
		FROM step%d s JOIN (%s) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
		WHERE e.occurred_at >= s.at%s
		GROUP BY s.unit_key, s.treatment, s.exposed, s.began, s.used)`, i+1, used, i, happenedSQL(q, s, c), window+unused))
		}
		taken = append(taken, fmt.Sprintf(`SELECT unit_key, treatment, %d AS step, greatest(exposed, at) AS entered, unsigned FROM step%d`, i+1, i+1))
	}
	return `WITH ` + strings.Join(with, ", ") + " " + strings.Join(taken, " UNION ALL ")
}

// happenedSQL returns the events that can take a step: of purchases, the orders that stand.
func happenedSQL(q *Query, s Scope, c choice) string {
	if c.event == experiment.EventPurchase {
		return `
		SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
		FROM (` + judgedPurchasesSQL(q, s, c, experiment.MetricFunnel.Traits()) + `) judged
		WHERE fate = 'counts' AND stands AND NOT cancelled`
	}
	return `SELECT * FROM (` + exposedEventsSQL(q, s, c, `, e.id`) + `) seen WHERE NOT late AND occurred_at >= since`
}
