package eventsql

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// earlyEventsSQL selects the types in $2 of which over a quarter of the counted events precede the exposure, within the tolerance $3. It reads
// the first events of a sample of the units of the run $1, up to the time $4.
const earlyEventsSQL = `
SELECT type FROM ` + exposureSampleSQL + ` unit_sample
CROSS JOIN LATERAL (SELECT exposed_at FROM exposure WHERE unit_key = unit_sample.unit_key AND run_id = $1 OFFSET 0) x
CROSS JOIN LATERAL (
	SELECT type, occurred_at FROM event
	WHERE unit_key = unit_sample.unit_key AND occurred_at BETWEEN exposed_at - $3::interval AND $4 AND type = ANY ($2)
	ORDER BY occurred_at LIMIT 100
) e
GROUP BY type HAVING count(*) FILTER (WHERE occurred_at < exposed_at) > greatest(20, count(*) / 4)
ORDER BY type`

// FindEarlyEvents returns the event types of e's goals and guardrails whose counted events often precede the exposure. The tolerance is meant for
// clock skew, but also admits the event that has led to the exposure, such as the order before a confirmation page.
func (s Scope) FindEarlyEvents(ctx context.Context, e experiment.Experiment) (types []string, err error) {
	measured := slices.DeleteFunc(listDecisiveEvents(analysis.MetricsOf(e)), func(event string) bool {
		return event == experiment.EventSession // A visit always begins before its exposure.
	})
	if s.tolerance != analysis.Tolerance(content.Settings{}) { // The request has chosen which early events count.
		return nil, nil
	}
	q := s.postgresQuery(s.Run, measured, s.tolerance, s.Horizon)
	rows, err := collect[struct{ Type string }](ctx, q, "look for counted events before the exposure", earlyEventsSQL)
	for _, r := range rows {
		types = append(types, r.Type)
	}
	return types, err
}

// earlyEntriesSQL tests a sample of the run $1. A quarter of the units must have an event of the type $2 in the hour before the
// exposure, but none within the tolerance $3.
const earlyEntriesSQL = `
SELECT count(*) FILTER (WHERE e.latest < exposed_at - $3::interval) > greatest(20, count(*) / 4) AS found FROM ` + exposureSampleSQL + ` unit_sample
CROSS JOIN LATERAL (SELECT exposed_at FROM exposure WHERE unit_key = unit_sample.unit_key AND run_id = $1 OFFSET 0) x
CROSS JOIN LATERAL (
	SELECT max(occurred_at) AS latest FROM event
	WHERE unit_key = unit_sample.unit_key AND occurred_at BETWEEN exposed_at - interval '1 hour' AND exposed_at AND type = $2
) e`

// FindEarlyFunnels returns the keys of the funnels whose first step often leads to the exposure, and so does not count.
func (s Scope) FindEarlyFunnels(ctx context.Context, e experiment.Experiment) (keys []string, err error) {
	for _, m := range analysis.MetricsOf(e) {
		if !m.Kind.Traits().Steps {
			continue
		}
		q := s.postgresQuery(s.Run, analysis.StepsOf(m)[0], s.tolerance)
		row, err := collectOne[struct{ Found bool }](ctx, q, "look for a funnel's first step before the exposure", earlyEntriesSQL)
		if err != nil {
			return nil, err
		} else if row.Found {
			keys = append(keys, m.Key)
		}
	}
	return keys, nil
}

// FindDisorderedFunnels returns the keys of the funnels that many units fail only because a step is dated shortly before the preceding step.
// Two clocks can cause that, and so can a transaction that dates an order by its start, or a step that has only a date.
func (s Scope) FindDisorderedFunnels(ctx context.Context, e experiment.Experiment) (keys []string, err error) {
	s.breakdown, s.segment = nil, 0
	for _, m := range analysis.MetricsOf(e) {
		if !m.Kind.Traits().Steps {
			continue
		}
		exposed, err := s.countExposed(ctx)
		if err != nil {
			return nil, err
		}
		if found, err := s.sample(exposed, filterCheckUnits).hasDisorderedSteps(ctx, m); err != nil {
			return nil, err
		} else if found {
			keys = append(keys, m.Key)
		}
	}
	return keys, nil
}

// hasDisorderedSteps reports whether a step of m loses at least ten units in that way, and at least one for every ten units that reach the step.
func (s Scope) hasDisorderedSteps(ctx context.Context, m experiment.Metric) (bool, error) {
	const within, minUnits, oneIn = 10 * time.Second, 10, 10
	m.Window = nil
	steps := analysis.StepsOf(m)
	for i := 1; i < len(steps); i++ {
		if slices.Contains(steps[:i], steps[i]) { // An earlier step has used such an event.
			continue
		}
		q, previous := s.query(), strconv.Itoa(i)
		row, err := collectOne[struct{ Lost, Reached int64 }](ctx, q, "look for a funnel's steps in the wrong order", `
SELECT count(DISTINCT early.unit_key) AS lost, count(DISTINCT CASE WHEN unit.step > `+previous+` THEN unit.unit_key END) AS reached
FROM (SELECT unit_key, max(step) AS step, max(entered) AS entered FROM (`+stepsSQL(q, s, m)+`) taken GROUP BY unit_key) unit
LEFT JOIN (`+stepEventsSQL(q, s, s.stepFilter(m, i))+`) early
	ON early.unit_key = unit.unit_key AND unit.step = `+previous+` AND early.occurred_at > unit.entered + CASE WHEN `+q.mayBeDateSQL(`early.occurred_at`)+`
		THEN `+q.Arg(-24*time.Hour, "interval")+` ELSE `+q.Arg(-within-time.Microsecond, "interval")+` END`)
		if err != nil || row.Lost >= max(minUnits, row.Reached/oneIn) {
			return err == nil, err
		}
	}
	return false, nil
}
