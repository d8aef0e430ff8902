package eventsql

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfilter"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// The checks in this file test whether a treatment changes which of its units' events a metric can count.

// FindRetriedFunnels returns the keys of the funnels whose window treats the groups unevenly. The window starts at a unit's first attempt.
// A treatment that only causes an earlier attempt therefore loses the units that complete a later attempt in time.
func (s Scope) FindRetriedFunnels(ctx context.Context, e experiment.Experiment) (keys []string, err error) {
	s.breakdown, s.segment = nil, 0
	for _, m := range analysis.MetricsOf(e) {
		if !m.Kind.Traits().Steps || m.Window == nil {
			continue
		}
		exposed, err := s.countExposed(ctx)
		if err != nil {
			return nil, err
		}
		retried, err := s.sample(exposed, checkedUnits).countRetries(ctx, m)
		if err != nil {
			return nil, err
		} else if analysis.AreSharesUneven(retried) {
			keys = append(keys, m.Key)
		}
	}
	return keys, nil
}

// countRetries counts the units that completed the funnel m only within the window of a later first step.
func (s Scope) countRetries(ctx context.Context, m experiment.Metric) ([]analysis.CellShare, error) {
	q, unlimited := s.query(), m
	unlimited.Window = nil
	plusWindow := ` + ` + q.Arg(analysis.Hours(m.Window.ToHours), "interval")
	return collect[analysis.CellShare](ctx, q, "count the units that completed a later attempt of a funnel", `
SELECT unit.cell, count(*) AS units, count(retry.unit_key) AS matching
FROM (`+unitCellsSQL(q, s)+`) unit
LEFT JOIN (
	SELECT done.unit_key FROM (`+stepsSQL(q, s, unlimited)+`) done
	JOIN (`+stepEventsSQL(q, s, s.stepFilter(m, 0))+`) attempt ON attempt.unit_key = done.unit_key AND attempt.occurred_at <= done.entered
	WHERE done.step = `+strconv.Itoa(len(analysis.StepsOf(m)))+`
	GROUP BY done.unit_key, done.entered
	HAVING min(attempt.occurred_at)`+plusWindow+` <= done.entered AND max(attempt.occurred_at)`+plusWindow+` > done.entered
) retry ON retry.unit_key = unit.unit_key
GROUP BY unit.cell`)
}

// HasUnevenMerges reports whether a treatment changes how many units are merged with another ID. An account's events reach a visitor only
// through the merge, so more sign-ins also reveal events that the treatment has not caused. If conversions explain the difference, as at a
// checkout with the same sign-in in all treatments, neither the converted nor the other units differ, and the result is false.
func (s Scope) HasUnevenMerges(ctx context.Context, e experiment.Experiment) (bool, error) {
	if !s.Aliased {
		return false, nil
	}
	exposed, err := s.countExposed(ctx)
	if err != nil {
		return false, err
	}
	s = s.sample(exposed, checkedUnits)
	s.breakdown, s.segment = nil, 0
	q, c := s.query(), eventFilter{event: analysis.MetricsOf(e)[0].Event, from: -s.tolerance}
	type group struct {
		analysis.CellShare

		HasEvent bool
	}
	groups, err := collect[group](ctx, q, "count the merged units", `
SELECT unit.cell, active.unit_key IS NOT NULL AS has_event, count(*) AS units, count(m.person) AS matching
FROM (`+unitCellsSQL(q, s)+`) unit
LEFT JOIN alias m ON m.unit_key = unit.unit_key
LEFT JOIN (
	SELECT DISTINCT unit_key FROM (`+exposedEventsSQL(q, s, c, ``)+`) seen WHERE NOT late AND occurred_at >= exposed + `+q.Arg(c.from, "interval")+`
) active ON active.unit_key = unit.unit_key
GROUP BY 1, 2`)
	byEvent := map[bool][]analysis.CellShare{}
	for _, g := range groups {
		byEvent[g.HasEvent] = append(byEvent[g.HasEvent], g.CellShare)
	}
	isUnexplained := analysis.AreSharesUneven(byEvent[false]) || analysis.AreSharesUneven(byEvent[true])
	return isUnexplained && analysis.AreSharesUneven(slices.Concat(byEvent[false], byEvent[true])), err
}

// FindUnevenTiming returns the event types of e's metrics that precede the exposure more often in one treatment. A treatment that reports
// its exposures later loses such events. The test covers only one day, because a longer history would hide them, and only the exposed IDs.
func (s Scope) FindUnevenTiming(ctx context.Context, e experiment.Experiment) (types []string, err error) {
	exposed, err := s.countExposed(ctx)
	if err != nil {
		return nil, err
	}
	s = s.sample(exposed, checkedUnits)
	s.breakdown, s.segment = nil, 0
	for _, event := range listDecisiveEvents(analysis.MetricsOf(e)) {
		q := s.query()
		shares, err := collect[analysis.CellShare](ctx, q, "count the units with events shortly before the exposure", `
SELECT unit.cell, count(*) AS units, count(early.unit_key) AS matching
FROM (`+unitCellsSQL(q, s)+`) unit
LEFT JOIN (
	SELECT DISTINCT unit_key FROM (`+exposedEventsSQL(q, s, eventFilter{event: event, isBaseline: true}, ``)+`) seen
	WHERE occurred_at >= exposed + `+q.Arg(-24*time.Hour, "interval")+` AND occurred_at < exposed + `+q.Arg(-s.tolerance, "interval")+`
) early ON early.unit_key = unit.unit_key
GROUP BY 1`)
		if err != nil {
			return nil, err
		} else if analysis.AreSharesUneven(shares) {
			types = append(types, event)
		}
	}
	return types, nil
}

// listDecisiveEvents returns the event types of the goals and guardrails that count events from the exposure on.
func listDecisiveEvents(metrics []experiment.Metric) (types []string) {
	for _, m := range metrics {
		if (m.IsGoal() || m.Guardrail) && (m.Window == nil || m.Window.FromHours == 0) {
			types = append(types, m.Event)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(types)))
}

// unitCellsSQL selects the counted units with their cells.
func unitCellsSQL(q *Query, s Scope) string {
	return `SELECT a.unit_key, (` + cellSQL(q, s.strata, "a") + `)::smallint AS cell ` + fromExposedSQL(q, s)
}

// lacksPropertyUnevenly reports whether a treatment seems to omit the property of a condition. An optional property such as a coupon can differ
// between treatments by their effect. The result is therefore true only if one treatment's events nearly always have the property, or if the
// treatment that lacks the property most often also has the fewest values that fail the condition. Each unit has the same weight, because a
// unit's events are correlated.
func (c filterCheck) lacksPropertyUnevenly(ctx context.Context, condition *eventfilter.Filter) (bool, error) {
	q := c.scope.query()
	type counts struct {
		Cell                    int16
		Units, Missing, Failing int64
	}
	rows, err := collectOnce[counts](ctx, c.scope, q, "count the units whose events lack a property", `
SELECT treatment::smallint AS cell, count(*) AS units, round(sum(missing))::bigint AS missing, round(sum(failing))::bigint AS failing
FROM (
	SELECT treatment, avg(CASE WHEN text IS NULL THEN 1 ELSE 0 END) AS missing,
		avg(CASE WHEN text IS NOT NULL AND NOT `+eventFilter{rule: condition}.ruleSQL(q, func(string) string { return `text` })+` THEN 1 ELSE 0 END) AS failing
	FROM (SELECT unit_key, treatment, `+c.events.propertyOrFieldSQL(q, condition.Property)+` AS text`+c.fromSQL(q)+` AND (e.items_total <= 0) IS NOT TRUE) listed
	GROUP BY unit_key, treatment
) unit
GROUP BY 1`)
	var missing, failing []analysis.CellShare
	for _, r := range rows {
		missing = append(missing, analysis.CellShare{Cell: r.Cell, Units: r.Units, Matching: r.Missing})
		failing = append(failing, analysis.CellShare{Cell: r.Cell, Units: r.Units, Matching: r.Failing})
	}
	if err != nil || !analysis.AreSharesUneven(missing) {
		return false, err
	}
	hasNearlyAll := func(s analysis.CellShare) bool { return s.Units >= 10*max(1, s.Matching) }
	byShare := func(a, b analysis.CellShare) int { return cmp.Compare(a.Matching*b.Units, b.Matching*a.Units) }
	losesAllValues := analysis.AreSharesUneven(failing) && slices.MaxFunc(missing, byShare).Cell == slices.MinFunc(failing, byShare).Cell
	return slices.ContainsFunc(missing, hasNearlyAll) || losesAllValues, nil
}
