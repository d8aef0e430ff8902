package analysis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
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
	Source     pastSource
	Experiment experiment.Experiment
	Weights    []Weight
	Metrics    []experiment.Metric
}

// maxPoints bounds how many days of a run a history tells.
const maxPoints = 100

// point is a day that is told.
type point struct {
	date string
	arms []Arm // with the units that were exposed by its end
}

// Fill works out what out says of some days, which begin at these times. It may run again.
func (p History) Fill(ctx context.Context, days, begins []time.Time, out *content.History) error {
	points, told, err := p.count(ctx, days, begins, out)
	if err != nil {
		return err
	}
	out.Metrics = make([]content.MetricHistory, 0, len(p.Metrics))
	for _, m := range p.Metrics {
		found, err := p.measure(ctx, m, points, told)
		if err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
		out.Metrics = append(out.Metrics, found...)
	}
	return nil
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
	before := make([]int64, len(p.Experiment.Treatments))
	for i, day := range days {
		split, err := checkSplits(p.Experiment.Treatments, counts[i], p.Weights)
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
		counted := countTreatments(p.Experiment.Treatments, counts[i])
		for j, t := range counted {
			now.Treatments = append(now.Treatments, content.HistoryUnits{Treatment: t.Treatment, New: t.Exposed - before[j], Exposed: t.Exposed})
			before[j] = t.Exposed
		}
		out.Days = append(out.Days, now)
		points = append(points, point{date, newArms(p.Experiment.Treatments, counted)})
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

// measure works out a metric at the end of each period as a report does, in every currency.
func (p History) measure(ctx context.Context, m experiment.Metric, points []point, begins []time.Time) ([]content.MetricHistory, error) {
	out := content.MetricHistory{Metric: m.Key, Kind: m.Kind, LowerIsBetter: m.LowerIsBetter, Days: []content.MetricDay{}}
	by, known := methodOf(m)
	switch {
	case !known:
		out.Problem = unknownKind(m)
	case m.Kind.Traits().Quantile:
		out.Problem = "a quantile is told as it is now, in the report, and not for past days"
	}
	if out.Problem != "" {
		return []content.MetricHistory{out}, nil
	}
	points, err := p.mature(ctx, m, points, begins)
	if err != nil {
		return nil, err
	}
	last := len(points) - 1
	caps, err := p.Source.Caps(ctx, m, ExposedOf(points[last].arms))
	if err != nil {
		return nil, err
	}
	rows, err := p.Source.SumsSoFar(ctx, m, caps, begins)
	if err != nil {
		return nil, err
	}
	if len(rows[last]) == 0 {
		if out.Problem, err = p.Source.NeverReceived(ctx, m); err != nil {
			return nil, err
		}
	} else if m.CapQuantile != 0 && len(caps) == 0 {
		out.Problem = cutsAll(m)
	}
	var all []content.MetricHistory
	for _, currency := range currencies(m, rows[last]) {
		out.Currency, out.Days = currency, make([]content.MetricDay, 0, len(points))
		for i, point := range points {
			results, err := p.compare(by, m, currency, rows[i], point.arms)
			if errors.Is(err, errTooLarge) {
				out.Problem, out.Days = err.Error(), []content.MetricDay{}
				break
			}
			if err != nil {
				return nil, err
			}
			out.Days = append(out.Days, content.MetricDay{Date: point.date, Results: results})
		}
		all = append(all, out)
	}
	return all, nil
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
		points[i].arms = recounted(points[i].arms, units[i])
	}
	return points, nil
}

// compare returns errTooLarge where a report has a problem.
func (p History) compare(by method, m experiment.Metric, currency string, rows []SumsRow, arms []Arm) ([]content.HistoryResult, error) {
	found, ok := sumsIn(currency, m, rows, arms)
	if !ok {
		return nil, errTooLarge
	}
	results, err := compare(by, m, arms, found)
	if err != nil {
		return nil, err
	}
	out := make([]content.HistoryResult, len(results))
	for i, r := range results {
		out[i] = content.HistoryResult{Treatment: r.Treatment, Units: r.Units, Value: r.Value}
		if r.Comparison != nil {
			difference, lift, chance := r.Comparison.Shown(content.Method{FixedHorizon: p.Experiment.FixedHorizon})
			out[i].Difference, out[i].Lift, out[i].P = &difference, &lift, chance
		}
	}
	return out, nil
}
