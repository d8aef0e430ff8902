package eventsql

import (
	"context"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// FindRetriedFunnels returns the keys of the funnels whose window treats the groups unevenly. The window starts at a unit's first attempt.
// A treatment that only causes an earlier attempt therefore loses the units that complete a later attempt in time.
func (s Scope) FindRetriedFunnels(ctx context.Context, e experiment.Experiment) (keys []string, err error) {
	s.breakdown, s.segment, s.strata = nil, 0, nil
	for _, m := range analysis.MetricsOf(e) {
		if !m.Kind.Traits().Steps || m.Window == nil {
			continue
		}
		exposed, err := s.countExposed(ctx)
		if err != nil {
			return nil, err
		}
		retried, others, err := s.sample(exposed, checkedUnits).countRetries(ctx, m)
		if err != nil {
			return nil, err
		} else if analysis.AreSharesUneven(retried, others) {
			keys = append(keys, m.Key)
		}
	}
	return keys, nil
}

// countRetries returns, for each treatment, the units that completed the funnel m only within the window of a later first step, and the other units.
func (s Scope) countRetries(ctx context.Context, m experiment.Metric) (retried, others []float64, err error) {
	q, unlimited := s.query(), m
	unlimited.Window = nil
	plusWindow := ` + ` + q.Arg(analysis.Hours(m.Window.ToHours), "interval")
	rows, err := collect[struct{ Units, Retried int64 }](ctx, q, "count the units that completed a later attempt of a funnel", `
SELECT count(*) AS units, count(retry.unit_key) AS retried
FROM (SELECT a.unit_key, a.treatment `+fromExposedSQL(q, s)+`) unit
LEFT JOIN (
	SELECT done.unit_key FROM (`+stepsSQL(q, s, unlimited)+`) done
	JOIN (`+stepEventsSQL(q, s, s.stepFilter(m, 0))+`) attempt ON attempt.unit_key = done.unit_key AND attempt.occurred_at <= done.entered
	WHERE done.step = `+strconv.Itoa(len(analysis.StepsOf(m)))+`
	GROUP BY done.unit_key, done.entered
	HAVING min(attempt.occurred_at)`+plusWindow+` <= done.entered AND max(attempt.occurred_at)`+plusWindow+` > done.entered
) retry ON retry.unit_key = unit.unit_key
GROUP BY unit.treatment`)
	for _, r := range rows {
		retried, others = append(retried, float64(r.Retried)), append(others, float64(r.Units-r.Retried))
	}
	return retried, others, err
}
