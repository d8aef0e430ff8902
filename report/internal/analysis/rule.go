package analysis

import (
	"math"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/stats"
)

// QuantileAlpha is the significance level of the interval in CellQuantile.Points. Stored results contain such intervals, so the
// level is the same for all experiments.
const QuantileAlpha = 0.05

// TunedUnits is the sample size for which always-valid intervals are optimized in a run that release 0.5 or an earlier
// release started, unless the experiment specifies its expected size.
const TunedUnits = 5000

// rule is a decision rule. It converts a nominal (fixed-horizon) test into a test that is valid for a particular way of
// monitoring the results.
type rule interface {
	// p converts the nominal p-value of a test over the given number of units.
	p(nominal float64, units int64) float64
	// alpha is the inverse of p. It returns the nominal significance level whose intervals are valid at the given
	// level.
	alpha(level float64, units int64) float64
}

// fixedHorizonRule is the rule for a single analysis.
type fixedHorizonRule struct{}

func (fixedHorizonRule) p(nominal float64, _ int64) float64 { return nominal }

func (fixedHorizonRule) alpha(level float64, _ int64) float64 { return level }

// sequentialRule is the always-valid rule, for any number of analyses. It uses a confidence sequence that is optimized
// for a sample size of tunedUnits and for the run's significance level.
type sequentialRule struct {
	tunedUnits int64
	runAlpha   float64
}

func (a sequentialRule) p(nominal float64, units int64) float64 {
	_, p, err := stats.Sequence(zFromP(nominal), 1, max(units, 1), a.tunedUnits, a.runAlpha)
	if err != nil {
		return 1 // unreachable: all arguments are valid
	}
	return p.Value
}

func (a sequentialRule) alpha(level float64, units int64) float64 {
	return pFromZ(stats.SequenceBound(units, a.tunedUnits, a.runAlpha, level))
}

// PlannedAnalyses is the number of equally spaced analyses in a planned run (a group sequential test).
const PlannedAnalyses = 4

// equalInformationRule is the rule for the given analysis, counted from 1, of a group sequential test with four equally
// informative analyses. Releases without a follow-up period used this rule.
type equalInformationRule struct {
	number   int
	runAlpha float64
}

func (l equalInformationRule) p(nominal float64, units int64) float64 {
	return smallestLevel(l, nominal, units, l.runAlpha)
}

func (l equalInformationRule) alpha(level float64, units int64) float64 {
	shares := make([]float64, l.number)
	for i := range shares {
		shares[i] = float64(i+1) / PlannedAnalyses
	}
	return spendingRule{shares, shares, l.runAlpha}.alpha(level, units)
}

// spendingRule is the alpha-spending rule for the last of the given analyses of a group sequential test. For each analysis,
// schedule has its planned fraction of the sample size, and information its observed information fraction.
type spendingRule struct {
	schedule, information []float64
	runAlpha              float64
}

func (s spendingRule) p(nominal float64, units int64) float64 {
	return smallestLevel(s, nominal, units, s.runAlpha)
}

func (s spendingRule) alpha(level float64, _ int64) float64 {
	bounds, err := stats.SpendingBounds(s.schedule, s.information, level)
	if err != nil || !bounds[len(bounds)-1].Defined {
		return minP // no result can cross the boundary
	}
	return pFromZ(bounds[len(bounds)-1].Value)
}

// smallestLevel returns the smallest significance level at which a nominal p-value crosses the boundary of a rule, with
// a relative precision of 0.001. The result is below runAlpha exactly when the p-value crosses the boundary for runAlpha.
func smallestLevel(decisionRule rule, nominal float64, units int64, runAlpha float64) float64 {
	low, high := math.Log(1e-12), 0.0 // bisect the logarithm of the level
	for range 15 {
		if middle := (low + high) / 2; nominal < decisionRule.alpha(math.Exp(middle), units) {
			high = middle
		} else {
			low = middle
		}
	}
	if nominal < decisionRule.alpha(runAlpha, units) {
		return min(math.Exp(high), math.Nextafter(runAlpha, 0))
	}
	return max(math.Exp(high), runAlpha)
}

// overrunShare is the share of alpha that a run may add to its error rate after its last planned analysis.
const overrunShare = 0.02

// overrunRule evaluates the data that arrive after the last planned analysis, which has spent all of alpha. It is an
// always-valid test at a much smaller level, so users may monitor it and stop at any time.
type overrunRule struct{ alwaysValid rule }

func (o overrunRule) p(nominal float64, units int64) float64 {
	return min(1, o.alwaysValid.p(nominal, units)/overrunShare)
}

func (o overrunRule) alpha(level float64, units int64) float64 {
	return o.alwaysValid.alpha(level*overrunShare, units)
}

// minP is the lower limit for p-values. It keeps z finite, and is far too small to affect a displayed result.
const minP = 1e-300

// zFromP returns the |z| that has the two-sided p-value p.
func zFromP(p float64) float64 { return -mathext.NormalQuantile(max(p, minP) / 2) }

// pFromZ is the inverse of zFromP.
func pFromZ(z float64) float64 { return max(math.Erfc(z/math.Sqrt2), minP) }
