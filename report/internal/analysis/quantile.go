package analysis

import (
	"context"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// measureQuantile compares the treatments on a quantile of event values. A unit may have many events, and their values
// are correlated. The ranks that bound the quantile therefore use the effective sample size: the number of independent
// events that would give the same error (Deng, Knoblich and Lu 2018, KDD, section 4).
func (d *Design) measureQuantile(ctx context.Context, s Source, m experiment.Metric, arms []Arm, out content.Metric) (content.Metric, error) {
	rows, err := s.Sums(ctx, m, nil)
	if err != nil {
		return out, err
	}
	out.LeftOut.OutOfRange, out.Unsigned = excludedEvents(m.Kind.Traits(), rows).OutOfRange, unsignedShare("", rows)
	byStratum := make([]map[int16]sums, len(arms[0].unitsByStratum))
	values := int64(0)
	for stratum := range byStratum {
		byStratum[stratum] = map[int16]sums{}
		for _, a := range arms {
			if a.unitsByStratum[stratum] == 0 {
				continue
			}
			points, unitsWithValue, err := s.Quantile(ctx, m, cell(stratum, a.No))
			if err != nil {
				return out, err
			}
			values += points.N
			byStratum[stratum][a.No] = sums{summary: stats.Summary{N: points.N}, points: points, converted: unitsWithValue}
		}
	}
	if values == 0 {
		if out.Problem, err = s.NeverReceived(ctx, m); err != nil {
			return out, err
		}
	}
	metricMethod, _ := methodOf(m)
	out.Results, err = d.compare(metricMethod, m, arms, byStratum)
	for i, r := range out.Results {
		if r.Weighted != nil { // the quantiles of strata cannot be merged into an overall quantile
			out.Results[i].Value = *r.Weighted
		}
	}
	return out, err
}

func quantileOf(s sums) (value, variance stats.Number) {
	if s.points.N == 0 {
		return stats.Number{}, stats.Number{}
	}
	return stats.Number{Value: s.points.At, Defined: true}, stats.Number{}
}

func compareQuantiles(control, treatment sums, alpha float64) (*content.Comparison, error) {
	if control.points.N == 0 || treatment.points.N == 0 {
		return &content.Comparison{Test: content.TestRanks}, nil
	}
	t, err := stats.Quantiles(rescaleInterval(control.points, alpha), rescaleInterval(treatment.points, alpha), alpha)
	if err != nil {
		return nil, err
	}
	return &content.Comparison{Test: content.TestRanks, Difference: t.Difference, Lift: t.Lift, Statistic: t.T, P: t.P}, nil
}

// rescaleInterval rescales the interval of p, which was read at significance level QuantileAlpha, to the level to.
func rescaleInterval(p stats.QuantilePoints, to float64) stats.QuantilePoints {
	factor := mathext.NormalQuantile(to/2) / mathext.NormalQuantile(QuantileAlpha/2)
	p.Low, p.High = p.At-factor*(p.At-p.Low), p.At+factor*(p.High-p.At)
	return p
}
