package analysis

import (
	"context"
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// CellQuantile holds the quantile of a cell, and the number of the cell's units that have a value. A cell is one treatment
// within one period of constant treatment weights. Its JSON form is stored.
type CellQuantile struct {
	Points stats.QuantilePoints `json:"points"` // Earlier releases store and read only this interval, at the level QuantileAlpha.
	Units  int64                `json:"units"`

	Distribution *robust.Distribution `json:"distribution,omitempty"` // nil if the cell has no values, or if an earlier release stored it
}

// NewCellQuantile returns the quantile of a cell that has values.
func NewCellQuantile(d robust.Distribution) CellQuantile {
	points := stats.QuantilePoints{N: max(1, int64(d.HighSize)), Q: d.Quantile, At: d.At}
	points.Low, points.High = d.Interval(QuantileAlpha)
	return CellQuantile{points, d.Units, &d}
}

// symmetricPoints returns points whose interval is wide enough to derive a standard error from. If the quantile is tied with one
// end of its interval, the next sample may as well jump by the whole width.
func (q CellQuantile) symmetricPoints() stats.QuantilePoints {
	p := q.Points
	if width := p.High - p.Low; p.At == p.Low || p.At == p.High {
		p.Low, p.High = p.At-width, p.At+width
	}
	return p
}

// measureQuantile compares the treatments on a quantile of event values.
func (d *Design) measureQuantile(ctx context.Context, s Source, m experiment.Metric, arms []Arm, out content.Metric) (content.Metric, error) {
	rows, err := s.Sums(ctx, m, nil)
	if err != nil {
		return out, err
	}
	describeEvents(&out, m, rows)
	for i, currency := range currencies(m, rows) {
		results, err := d.compareQuantilesIn(ctx, s, m, arms, currency)
		if err != nil {
			return out, err
		}
		if unsigned := unsignedShare(currency, rows); i == 0 {
			out.Currency, out.Results, out.Unsigned = currency, results, withoutAmount(unsigned)
		} else {
			out.Others = append(out.Others, content.InCurrency{Currency: currency, Results: results, Unsigned: withoutAmount(unsigned)})
		}
	}
	hasValues := slices.ContainsFunc(out.Results, func(r content.Result) bool { return r.Units > 0 })
	if out.Problem = describeMissingValues(m, rows, arms); !hasValues && out.Problem == "" {
		out.Problem, err = s.NeverReceived(ctx, m)
	}
	return out, err
}

// withoutAmount removes the amount of money, because the sums of a quantile count events.
func withoutAmount(u *content.Unsigned) *content.Unsigned {
	if u != nil {
		u.Amount = 0
	}
	return u
}

// compareQuantilesIn returns the results of a quantile in one currency, which is empty unless m measures money.
func (d *Design) compareQuantilesIn(ctx context.Context, s Source, m experiment.Metric, arms []Arm, currency string) ([]content.Result, error) {
	quantiles, err := s.Quantiles(ctx, m, currency)
	if err != nil {
		return nil, err
	}
	byStratum := make([]map[int16]sums, len(arms[0].unitsByStratum))
	for stratum := range byStratum {
		byStratum[stratum] = map[int16]sums{}
		for _, a := range arms {
			if a.unitsByStratum[stratum] == 0 {
				continue
			}
			q := quantiles[cell(stratum, a.No)]
			byStratum[stratum][a.No] = sums{summary: stats.Summary{N: q.Points.N}, quantile: q, converted: q.Units}
		}
	}
	metricMethod, _ := methodOf(m)
	metricMethod.weighsByExposure = weighsByExposure(s, m)
	results, err := d.compare(metricMethod, m, arms, byStratum)
	for i, r := range results {
		if r.Weighted != nil { // the quantiles of strata cannot be merged into an overall quantile
			results[i].Value = *r.Weighted
		}
	}
	return results, err
}

func quantileOf(s sums) (value, variance stats.Number) {
	if s.quantile.Points.N == 0 {
		return stats.Number{}, stats.Number{}
	}
	return stats.Number{Value: s.quantile.Points.At, Defined: true}, stats.Number{}
}

// useDistributions replaces the p-value and the intervals of a quantile's test with those of robust.QuantileTest. A result that an
// earlier release has stored lacks the distributions, and keeps the test that is based on standard errors.
func useDistributions(t *testSpec, strata []robust.Stratum[sums]) {
	distributions := make([]robust.Stratum[robust.Distribution], len(strata))
	for i, s := range strata {
		control, treatment := s.Control.quantile.Distribution, s.Treatment.quantile.Distribution
		if control == nil || treatment == nil {
			return
		}
		distributions[i] = robust.Stratum[robust.Distribution]{Weight: s.Weight, Control: *control, Treatment: *treatment}
	}
	if len(strata) == 0 {
		return
	}
	estimate, test := t.test, robust.NewQuantileTest(distributions)
	t.isQuantile = true
	t.test = func(alpha float64) (*content.Comparison, error) {
		c, err := estimate(alpha)
		if err != nil {
			return nil, err
		}
		r := test.Compare(alpha)
		c.P, c.Difference.Interval, c.Lift.Interval = r.P, r.Difference, r.Lift
		if c.Statistic = (stats.Number{}); r.P.Defined {
			c.Statistic = figure.Of(math.Copysign(zFromP(r.P.Value), c.Difference.Estimate.Value))
		}
		return c, nil
	}
}

// compareQuantiles derives a standard error from each quantile's interval; see useDistributions.
func compareQuantiles(control, treatment sums, alpha float64) (*content.Comparison, error) {
	if control.quantile.Points.N == 0 || treatment.quantile.Points.N == 0 {
		return &content.Comparison{Test: content.TestRanks}, nil
	}
	t, err := stats.Quantiles(rescaleInterval(control.quantile.symmetricPoints(), alpha), rescaleInterval(treatment.quantile.symmetricPoints(), alpha), alpha)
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
