package analysis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// pastSource is a Source that also knows its figures at the ends of past periods, of which the
// second and all later ones begin at the given times.
type pastSource interface {
	Source
	CountsSoFar(ctx context.Context, begins []time.Time) ([][]Count, error)
	MatureSoFar(ctx context.Context, window time.Duration, begins []time.Time) ([][]Count, error)
	SumsSoFar(ctx context.Context, m experiment.Metric, caps Caps, begins []time.Time) ([][]SumsRow, error)
}

// History works out how the results of a run came about.
type History struct {
	*Design

	Source  pastSource
	Metrics []experiment.Metric // that are told
}

// maxPoints bounds how many days of a run a history tells.
const maxPoints = 100

// point is a day that is told.
type point struct {
	date string
	arms []Arm // with the units that were exposed by its end
}

// Fill works out what out says of some days, which begin at these times.
func (p History) Fill(ctx context.Context, days, begins []time.Time, out *content.History) error {
	points, told, err := p.count(ctx, days, begins, out)
	if err != nil {
		return err
	}
	// A goal is corrected for all others, also for those that nobody asks for.
	past, untold := map[string]pastMetric{}, []stats.Number(nil)
	for _, m := range MetricsOf(p.e) {
		if !m.IsGoal() && !slices.ContainsFunc(p.Metrics, func(o experiment.Metric) bool { return o.Key == m.Key }) {
			continue
		}
		if past[m.Key], err = p.measure(ctx, m, points, told); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
		if m.IsGoal() && m.Kind.Traits().Quantile {
			untold = append(untold, slices.Repeat([]stats.Number{figure.Of(1)}, len(p.e.Treatments)-1)...)
		}
	}
	for i := range points {
		if _, err := p.judgeGoals(p.onDay(past, i), untold); err != nil {
			return err
		}
	}
	out.Metrics = make([]content.MetricHistory, 0, len(p.Metrics))
	for _, m := range p.Metrics {
		out.Metrics = append(out.Metrics, past[m.Key].tell(m, points)...)
	}
	return nil
}

// onDay returns all metrics as they stood at the end of the ith day that is told.
func (p History) onDay(past map[string]pastMetric, i int) []content.Metric {
	var day []content.Metric
	for _, m := range MetricsOf(p.e) {
		if days := past[m.Key].days; days != nil {
			day = append(day, days[i])
			if p.e.PlannedUnits != 0 && m.IsGoal() { // a day's end is none of their looks
				p.judgeBy(days[i], nil)
			}
		}
	}
	return day
}

// count checks the split at the end of every day, and returns those that are told, with the times
// at which all but the first of these periods begin.
func (p History) count(ctx context.Context, days, begins []time.Time, out *content.History) (points []point, told []time.Time, err error) {
	counts, err := p.Source.CountsSoFar(ctx, begins[1:])
	if err != nil {
		return nil, nil, err
	}
	out.EveryDays, out.SplitBroke, out.Days = every(len(days)), "", nil
	told = []time.Time{} // nil would be NULL to PostgreSQL, and a single day no period at all
	before := make([]int64, len(p.e.Treatments))
	for i, day := range days {
		split, err := checkSplits(p.e.Treatments, counts[i], p.weights)
		if err != nil {
			return nil, nil, err
		}
		date := day.Format(time.DateOnly)
		if split.Mismatch && out.SplitBroke == "" {
			out.SplitBroke = date
		}
		if (len(days)-1-i)%out.EveryDays != 0 {
			continue
		}
		now := content.HistoryDay{Date: date, Split: split.Watched, Mismatch: split.Mismatch}
		for j, t := range p.countTreatments(counts[i]) {
			now.Treatments = append(now.Treatments, content.HistoryUnits{Treatment: t.Treatment, New: t.Exposed - before[j], Exposed: t.Exposed})
			before[j] = t.Exposed
		}
		out.Days = append(out.Days, now)
		points = append(points, point{date, p.arms(p.Source.Strata(), counts[i])})
		if i+1 < len(days) {
			told = append(told, begins[i+1])
		}
	}
	return points, told, nil
}

// every returns how many days are between those that are told: whole weeks, which all have the
// same weekdays.
func every(days int) int {
	switch {
	case days <= maxPoints:
		return 1
	case days <= 7*maxPoints:
		return 7
	}
	return 28
}

// pastMetric is a metric as the report of each day would have had it.
type pastMetric struct {
	problem    string
	currencies []string // that it has in the end
	days       []content.Metric
}

// measure works out a metric at the end of each period as a report does, in every currency.
func (p History) measure(ctx context.Context, m experiment.Metric, points []point, begins []time.Time) (pastMetric, error) {
	out := pastMetric{currencies: []string{""}}
	by, known := methodOf(m)
	switch {
	case !known:
		out.problem = unknownKind(m)
	case m.Kind.Traits().Quantile:
		out.problem = "a quantile is told as it is now, in the report, and not for past days"
	}
	if out.problem != "" {
		return out, nil
	}
	points, err := p.mature(ctx, m, points, begins)
	if err != nil {
		return out, err
	}
	last := len(points) - 1
	caps, err := p.Source.Caps(ctx, m, ExposedOf(points[last].arms))
	if err != nil {
		return out, err
	}
	rows, err := p.Source.SumsSoFar(ctx, m, caps, begins)
	if err != nil {
		return out, err
	}
	if len(rows[last]) == 0 {
		if out.problem, err = p.Source.NeverReceived(ctx, m); err != nil {
			return out, err
		}
	} else if m.CapQuantile != 0 && len(caps) == 0 {
		out.problem = cutsAll(m)
	}
	out.currencies = currencies(m, rows[last])
	for i, point := range points {
		day, in := newMetric(m), currencies(m, rows[i])
		for _, later := range out.currencies {
			if !slices.Contains(in, later) {
				in = append(in, later)
			}
		}
		if err := p.fill(&day, by, in, rows[i], caps, point.arms); err != nil || day.Problem != "" {
			return pastMetric{problem: day.Problem, currencies: out.currencies}, err
		}
		out.days = append(out.days, day)
	}
	return out, nil
}

// tell returns a history for each currency, of days that were judged.
func (p pastMetric) tell(m experiment.Metric, points []point) []content.MetricHistory {
	var all []content.MetricHistory
	for _, currency := range p.currencies {
		out := content.MetricHistory{
			Metric: m.Key, Kind: m.Kind, LowerIsBetter: m.LowerIsBetter, Currency: currency, Problem: p.problem, Days: []content.MetricDay{},
		}
		for i, day := range p.days {
			told := content.MetricDay{Date: points[i].date}
			for _, r := range day.In(currency).Results {
				told.Results = append(told.Results, r.InHistory())
			}
			out.Days = append(out.Days, told)
		}
		all = append(all, out)
	}
	return all
}

// mature leaves out the units whose window was still open then.
func (p History) mature(ctx context.Context, m experiment.Metric, points []point, begins []time.Time) ([]point, error) {
	if !WaitsForWindow(m) {
		return points, nil
	}
	units, err := p.Source.MatureSoFar(ctx, Hours(m.Window.ToHours), begins)
	if err != nil {
		return nil, err
	}
	points = slices.Clone(points)
	for i := range points {
		points[i].arms = p.arms(p.Source.Strata(), units[i])
	}
	return points, nil
}
