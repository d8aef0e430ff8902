package analysis

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// historySource is a Source that also returns cumulative aggregates at the end of each past period. starts has the
// start times of all periods except the first.
type historySource interface {
	Source
	CountsSoFar(ctx context.Context, starts []time.Time) ([][]Count, error)
	MatureSoFar(ctx context.Context, window time.Duration, starts []time.Time) ([][]Count, error)
	SumsSoFar(ctx context.Context, m experiment.Metric, caps Caps, starts []time.Time) ([][]SumsRow, error)
}

// History computes the cumulative daily results of a run.
type History struct {
	*Design

	Source  historySource
	Metrics []experiment.Metric    // the metrics to report
	Missing *content.MissingEvents // A metric that lacks events has no history.
}

// maxPoints is the number of reported days above which a history switches to a longer interval.
const maxPoints = 100

// point is a day that the history reports.
type point struct {
	date string
	arms []Arm // with the units that were exposed by the end of the day
}

// Fill computes the history into out. days has the dates, and starts has the time at which each of those days starts.
func (p History) Fill(ctx context.Context, days, starts []time.Time, out *content.History) error {
	points, periodStarts, err := p.countUnits(ctx, days, starts, out)
	if err != nil {
		return err
	}
	// The multiple comparison correction covers all goals, including goals that were not requested.
	byMetric, omittedPs := map[string]dailyMetric{}, []stats.Number(nil)
	for _, m := range MetricsOf(p.e) {
		if !m.IsGoal() && !slices.ContainsFunc(p.Metrics, func(o experiment.Metric) bool { return o.Key == m.Key }) {
			continue
		}
		if byMetric[m.Key], err = p.measure(ctx, m, points, periodStarts); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
		if m.IsGoal() && (m.Kind.Traits().Quantile || p.Missing.Affects(m.Key)) {
			omittedPs = append(omittedPs, slices.Repeat([]stats.Number{figure.Of(1)}, len(p.e.Treatments)-1)...)
		}
	}
	for i := range points {
		if _, err := p.evaluateGoals(p.metricsOnDay(byMetric, i), omittedPs); err != nil {
			return err
		}
	}
	out.Metrics = make([]content.MetricHistory, 0, len(p.Metrics))
	for _, m := range p.Metrics {
		out.Metrics = append(out.Metrics, byMetric[m.Key].histories(m, points)...)
	}
	return nil
}

// MetricSoFar is a metric as it was at some time during a run.
type MetricSoFar struct {
	Metric  content.Metric
	Exposed int64
}

// MeasureSoFar returns m in one currency at each of the ascending times ends, without verdicts. The result is nil if m has no history.
func (p History) MeasureSoFar(ctx context.Context, m experiment.Metric, currency string, ends []time.Time) (out []MetricSoFar, err error) {
	counts, err := p.Source.CountsSoFar(ctx, ends)
	if err != nil {
		return nil, err
	}
	points := make([]point, len(counts))
	for i := range points {
		points[i].arms = p.arms(p.Source.Strata(), counts[i])
	}
	measured, err := p.measure(ctx, m, points, ends)
	if err != nil || measured.days == nil {
		return nil, err
	}
	for i := range ends {
		out = append(out, MetricSoFar{measured.days[i].In(currency), ExposedOf(points[i].arms)})
	}
	return out, nil
}

// metricsOnDay returns all metrics as of the end of the ith reported day. In a run with a group sequential test, it also
// clears the decision rule of the goals, so that they get no verdict.
func (p History) metricsOnDay(byMetric map[string]dailyMetric, i int) []content.Metric {
	var day []content.Metric
	for _, m := range MetricsOf(p.e) {
		if days := byMetric[m.Key].days; days != nil {
			day = append(day, days[i])
			if p.e.PlannedUnits != 0 && m.IsGoal() { // the end of a day is not a planned analysis
				p.setRule(days[i], nil)
			}
		}
	}
	return day
}

// countUnits runs the sample ratio mismatch (SRM) check for the end of every day and fills out.Days. It returns the
// reported days, and the start times of all reported periods except the first.
func (p History) countUnits(ctx context.Context, days, starts []time.Time, out *content.History) (points []point, periodStarts []time.Time, err error) {
	counts, err := p.Source.CountsSoFar(ctx, starts[1:])
	if err != nil {
		return nil, nil, err
	}
	out.EveryDays, out.SplitBroke, out.Days = reportingInterval(len(days)), "", nil
	periodStarts = []time.Time{} // nil would be NULL in PostgreSQL, and a single day would then have no period
	before := make([]int64, len(p.e.Treatments))
	for i, day := range days {
		srm, err := checkSRM(p.e.Treatments, counts[i], p.weights)
		if err != nil {
			return nil, nil, err
		}
		date := day.Format(time.DateOnly)
		if srm.Mismatch && out.SplitBroke == "" {
			out.SplitBroke = date
		}
		if (len(days)-1-i)%out.EveryDays != 0 {
			continue
		}
		entry := content.HistoryDay{Date: date, Split: srm.Watched, Mismatch: srm.Mismatch}
		for j, t := range p.countTreatments(counts[i]) {
			entry.Treatments = append(entry.Treatments, content.HistoryUnits{Treatment: t.Treatment, New: t.Exposed - before[j], Exposed: t.Exposed})
			before[j] = t.Exposed
		}
		out.Days = append(out.Days, entry)
		points = append(points, point{date, p.arms(p.Source.Strata(), counts[i])})
		if i+1 < len(days) {
			periodStarts = append(periodStarts, starts[i+1])
		}
	}
	return points, periodStarts, nil
}

// reportingInterval returns the number of days between two reported days. Longer intervals are whole weeks, so that all
// periods contain the same weekdays.
func reportingInterval(days int) int {
	switch {
	case days <= maxPoints:
		return 1
	case days <= 7*maxPoints:
		return 7
	}
	return 28
}

// dailyMetric holds a metric as the report would have shown it at the end of each reported day.
type dailyMetric struct {
	problem    string   // why the metric has no history; empty if it has one
	currencies []string // the currencies on the last day
	days       []content.Metric
}

// measure computes a metric at the end of each period, in every currency, in the same way as a report.
func (p History) measure(ctx context.Context, m experiment.Metric, points []point, starts []time.Time) (dailyMetric, error) {
	out := dailyMetric{currencies: []string{""}}
	metricMethod, known := methodOf(m)
	switch {
	case !known:
		out.problem = unknownKindProblem(m)
	case p.Missing.Affects(m.Key):
		out.problem = p.Missing.Describe()
	case m.Kind.Traits().Quantile:
		out.problem = "quantile metrics have no daily history; the report shows the current value"
	}
	if out.problem != "" {
		return out, nil
	}
	points, err := p.maturePoints(ctx, m, points, starts)
	if err != nil {
		return out, err
	}
	last := len(points) - 1
	caps, err := p.Source.Caps(ctx, m, ExposedOf(points[last].arms))
	if err != nil {
		return out, err
	}
	rows, err := p.Source.SumsSoFar(ctx, m, caps, starts)
	if err != nil {
		return out, err
	}
	if out.problem, err = p.findProblem(ctx, m, caps, rows[last], points[last].arms); err != nil {
		return out, err
	}
	out.currencies = currencies(m, rows[last])
	for i, point := range points {
		day, dayCurrencies := newMetric(m), currencies(m, rows[i])
		for _, later := range out.currencies {
			if !slices.Contains(dayCurrencies, later) {
				dayCurrencies = append(dayCurrencies, later)
			}
		}
		if err := p.addResults(&day, metricMethod, dayCurrencies, rows[i], caps, point.arms); err != nil || day.Problem != "" {
			return dailyMetric{problem: day.Problem, currencies: out.currencies}, err
		}
		out.days = append(out.days, day)
	}
	return out, nil
}

// findProblem returns why m has no result, given its sums on the last day, or "".
func (p History) findProblem(ctx context.Context, m experiment.Metric, caps Caps, rows []SumsRow, arms []Arm) (string, error) {
	if mayLackAType(m, rows) {
		return p.Source.NeverReceived(ctx, m)
	}
	mayLackValues := func(r SumsRow) bool { return r.Counted > 0 && strings.Trim(r.Sum, "0.") == "" }
	if m.Kind.Traits().NeedsValue && slices.ContainsFunc(rows, mayLackValues) {
		current, err := p.Source.Sums(ctx, m, caps) // Only these sums count the events without a value.
		if problem := describeMissingValues(m, current, arms); err != nil || problem != "" {
			return problem, err
		}
	}
	if m.CapQuantile != 0 && len(caps) == 0 {
		return zeroCapProblem(m, rows), nil
	}
	return "", nil
}

// histories returns one history per currency. The days must already have been evaluated.
func (p dailyMetric) histories(m experiment.Metric, points []point) []content.MetricHistory {
	var histories []content.MetricHistory
	for _, currency := range p.currencies {
		out := content.MetricHistory{
			Metric: m.Key, Kind: m.Kind, LowerIsBetter: m.LowerIsBetter, Currency: currency, Problem: p.problem, Days: []content.MetricDay{},
		}
		for i, day := range p.days {
			entry := content.MetricDay{Date: points[i].date}
			for _, r := range day.In(currency).Results {
				entry.Results = append(entry.Results, r.InHistory())
			}
			out.Days = append(out.Days, entry)
		}
		histories = append(histories, out)
	}
	return histories
}

// maturePoints returns the points without the units whose metric window had not ended by that day.
func (p History) maturePoints(ctx context.Context, m experiment.Metric, points []point, starts []time.Time) ([]point, error) {
	if m.Window == nil {
		return points, nil
	}
	units, err := p.Source.MatureSoFar(ctx, Hours(m.Window.ToHours), starts)
	if err != nil {
		return nil, err
	}
	points = slices.Clone(points)
	for i := range points {
		points[i].arms = p.arms(p.Source.Strata(), units[i])
	}
	return points, nil
}
