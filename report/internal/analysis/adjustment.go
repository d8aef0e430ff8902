package analysis

import (
	"math"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/regression"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// The periods before a unit's exposure from which its covariates come. Runs depend on these values, so they cannot change.
const (
	HistoryPeriod = 90 * 24 * time.Hour
	RecentPeriod  = 14 * 24 * time.Hour

	// HistoryGap is left out before the exposure. An effect of the treatment can have a time in that period, if the event has only a date
	// or the wrong time zone. The adjustment would subtract that effect.
	HistoryGap = 24 * time.Hour
)

// UsesHistory reports whether a run adjusts m automatically. A metric with baseline_days has the CUPED method instead.
func UsesHistory(method experiment.RunMethod, m experiment.Metric) bool {
	return method.IsAdjusted && m.BaselineDays == 0 && !m.Kind.Traits().Quantile
}

// CountCovariates returns the number of covariates of m. A ratio with other events in its denominator also has their number.
func CountCovariates(m experiment.Metric) int {
	const ofOwnEvents = 6 // see eventsql.CovariatesSQL
	if m.Per != "" && !IsAverage(m) {
		return ofOwnEvents + 1
	}
	return ofOwnEvents
}

// HistorySums has the exact decimal sums that correspond to regression.Sums. Its JSON form is stored.
type HistorySums struct {
	Moments   []string `json:"moments,omitempty"` // only in a cell's row without a currency
	WithValue []string `json:"with_value,omitempty"`
	WithOther []string `json:"with_other,omitempty"` // only for a ratio
}

// parseHistory returns the sums of a cell in one currency, given the cell's rows.
func parseHistory(m experiment.Metric, withoutCurrency, primary, secondary SumsRow) (out regression.Sums) {
	parse := func(texts []string) (numbers []float64) {
		for _, text := range texts {
			n, _ := strconv.ParseFloat(text, 64) // An overflow gives an infinity, which regression.Fit rejects.
			numbers = append(numbers, n)
		}
		return numbers
	}
	if out.Moments = parse(withoutCurrency.History.Moments); out.Moments == nil {
		return out
	}
	out.WithNumerator, out.WithDenominator = parse(primary.History.WithValue), out.Moments[:CountCovariates(m)]
	if m.Per != "" {
		out.WithDenominator = parse(secondary.History.WithOther)
	}
	return out
}

// regress sets the adjustment of all sums, unless the covariates explain too little.
func regress(metricMethod method, m experiment.Metric, arms []Arm, byStratum []map[int16]sums) {
	group := func(s sums) regression.Group {
		g := regression.Group{Sums: s.history, Units: float64(s.summary.N), Numerator: s.summary.Sum, Denominator: float64(s.summary.N)}
		if m.Kind.Traits().Share {
			g.Numerator = float64(s.converted)
		} else if m.Per != "" {
			g.Denominator = s.secondary.Sum
		}
		_, variance := metricMethod.value(s)
		g.SquaredError = variance.Value / float64(max(metricMethod.units(s), 1))
		return g
	}
	if !hasHistory(byStratum) {
		return
	}
	strata := make([]regression.Group, len(byStratum))
	for i, byTreatment := range byStratum {
		var all sums
		for _, a := range arms {
			all = all.merge(byTreatment[a.No])
		}
		strata[i] = group(all)
	}
	slopes := regression.Fit(CountCovariates(m), strata)
	if slopes == nil {
		return
	}
	for _, byTreatment := range byStratum {
		for no, s := range byTreatment {
			s.adjustment = new(slopes.Adjust(group(s)))
			byTreatment[no] = s
		}
	}
}

func hasHistory(byStratum []map[int16]sums) bool {
	for _, byTreatment := range byStratum {
		for _, s := range byTreatment {
			if s.history.Moments != nil {
				return true
			}
		}
	}
	return false
}

// minAdjustedContributors is the result of countContributors from which a comparison is adjusted. With fewer units, the residuals are too far
// from normal, and rates have an exact test instead.
const minAdjustedContributors = 30

// isRegressed reports whether a comparison uses the result of regress. The result does not depend on the units' treatments.
//
// The converted units limit the contributors, because countContributors overestimates their number if values are capped or cancel each other.
func isRegressed(m experiment.Metric, strata []robust.Stratum[sums]) bool {
	var converted, unconverted float64
	for _, s := range strata {
		if s.Control.adjustment == nil || s.Treatment.adjustment == nil {
			return false
		}
		c, t := float64(s.Control.summary.N), float64(s.Treatment.summary.N)
		converted += float64(s.Control.converted+s.Treatment.converted) * min(c, t) / (c + t)
		unconverted += (1 - float64(s.Control.converted+s.Treatment.converted)/(c+t)) * min(c, t)
	}
	return min(countContributors(m, strata), converted) >= minAdjustedContributors && (!m.Kind.Traits().Share || unconverted >= minAdjustedContributors)
}

// testRegressed compares two adjusted values with a z-test. As in stats.Adjusted, the lift is relative to the control's unadjusted value.
func (f method) testRegressed(control, treatment sums, alpha float64) stats.AdjustedTest {
	c, varianceC := f.value(control)
	t, varianceT := f.value(treatment)
	unitsC, unitsT, a, b := float64(f.units(control)), float64(f.units(treatment)), control.adjustment, treatment.adjustment
	if !varianceC.Defined || !varianceT.Defined {
		return stats.AdjustedTest{}
	}
	effect := func(estimate, squaredError float64) figure.Effect {
		half := zFromP(alpha) * math.Sqrt(squaredError)
		return figure.Effect{Estimate: figure.Of(estimate), Interval: figure.Between(estimate-half, estimate+half)}
	}
	difference, squaredError := t.Value-b.Predicted-(c.Value-a.Predicted), a.SquaredError+b.SquaredError
	out := stats.AdjustedTest{
		Difference: effect(difference, squaredError), SE: figure.Of(math.Sqrt(squaredError)), Z: figure.Of(difference / math.Sqrt(squaredError)),
		Reduction: figure.Of(1 - squaredError/(varianceC.Value/unitsC+varianceT.Value/unitsT)),
		Variances: [2]float64{a.SquaredError * unitsC, b.SquaredError * unitsT},
	}
	if out.Z.Defined {
		out.P = figure.Of(pFromZ(math.Abs(out.Z.Value)))
	}
	if share := difference / c.Value; c.Value != 0 { // The control's value is in both the numerator and the denominator of the lift.
		out.Lift = effect(difference/math.Abs(c.Value), (squaredError+2*share*a.SquaredError+share*share*varianceC.Value/unitsC)/(c.Value*c.Value))
	}
	return out
}

// measureReduction returns the share of one treatment's variance that regress has removed.
func measureReduction(metricMethod method, byStratum []map[int16]sums, treatment int16) figure.Number {
	var plain, adjusted float64
	for _, byTreatment := range byStratum {
		s := byTreatment[treatment]
		if _, variance := metricMethod.value(s); s.adjustment != nil && variance.Defined {
			units := float64(metricMethod.units(s))
			plain, adjusted = plain+variance.Value*units, adjusted+s.adjustment.SquaredError*units*units
		}
	}
	return figure.Of(1 - adjusted/plain)
}

// countSavedUnits returns how many more units an unadjusted comparison would need for the same precision.
func countSavedUnits(units int64, reduction stats.Number) int64 {
	if !reduction.Defined || reduction.Value <= 0 || reduction.Value >= 1 {
		return 0
	}
	return int64(min(math.Round(float64(units)*reduction.Value/(1-reduction.Value)), 1e15))
}
