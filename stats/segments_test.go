package stats_test

import (
	"math"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// vaccineTrialEstimates returns the log risk ratios of the 13 trials of BCG against tuberculosis (Colditz et al. 1994, JAMA 271:698).
// Each row has the numbers of ill and healthy participants with the vaccine, and then without the vaccine.
func vaccineTrialEstimates() []stats.Estimate {
	var estimates []stats.Estimate
	for _, trial := range [][4]float64{
		{4, 119, 11, 128},
		{6, 300, 29, 274},
		{3, 228, 11, 209},
		{62, 13536, 248, 12619},
		{33, 5036, 47, 5761},
		{180, 1361, 372, 1079},
		{8, 2537, 10, 619},
		{505, 87886, 499, 87892},
		{29, 7470, 45, 7232},
		{17, 1699, 65, 1600},
		{186, 50448, 141, 27197},
		{5, 2493, 3, 2338},
		{27, 16886, 29, 17825},
	} {
		with, without := trial[0]+trial[1], trial[2]+trial[3]
		estimates = append(estimates, stats.Estimate{
			Value: stats.Number{Value: math.Log(trial[0] / with / (trial[2] / without)), Defined: true},
			SE:    stats.Number{Value: math.Sqrt(1/trial[0] - 1/with + 1/trial[2] - 1/without), Defined: true},
		})
	}
	return estimates
}

// The expected values are the output of the R package metafor for these trials.
func TestHeterogeneous(t *testing.T) {
	t.Parallel()
	got := stats.Heterogeneous(append(vaccineTrialEstimates(), stats.Estimate{}))
	q, share, common, se := 152.2330, 0.9212, -0.4303, 0.0405
	tolerance{Abs: 0.00005}.check(t,
		want{"q", got.Test.Statistic, &q}, want{"share", got.Share, &share},
		want{"common effect", got.Common.Value, &common}, want{"common effect se", got.Common.SE, &se})
	if got.Test.DF != 12 || !(got.Test.P.Value < 1e-20) || got.Test.P.Value == 0 {
		t.Errorf("%+v", got.Test)
	}
	// With the trials as the levels of one factor, the Wald test of Factorial must give the same statistic.
	effects, err := stats.Factorial([]int{13}, vaccineTrialEstimates(), 0.05)
	if err != nil {
		t.Fatal(err)
	}
	exact.check(t, want{"wald", effects[0].Test.Statistic, &got.Test.Statistic.Value})
	if effects[0].Test.DF != 12 || len(effects[0].Contrasts) != 12 {
		t.Errorf("%+v", effects[0].Test)
	}
}

func TestHeterogeneous_undefined(t *testing.T) {
	t.Parallel()
	if got := stats.Heterogeneous(nil); got != (stats.Heterogeneity{}) {
		t.Errorf("%+v", got)
	}
	one := stats.Heterogeneous(vaccineTrialEstimates()[:1])
	checkDefined(t, "common effect of one", one.Common.Value.Defined, true)
	checkDefined(t, "test of one", one.Test.P.Defined || one.Share.Defined, false)
}

// The kidney stone data of Charig et al. (1986, BMJ 292:879) show Simpson's paradox. Surgery is better for both small and large stones,
// but looks worse overall because it was mostly used for large stones.
func TestPostStratified(t *testing.T) {
	t.Parallel()
	healed := func(x, n int64) stats.Summary { return stats.Proportion{Successes: x, N: n}.Summary() }
	other := []stats.Summary{healed(234, 270), healed(55, 80)}
	surgery := []stats.Summary{healed(81, 87), healed(192, 263)}
	plain := mustWelch(t, other[0].Merge(other[1]), surgery[0].Merge(surgery[1]))
	got, err := stats.PostStratified(other, surgery, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	// 357 stones were small and 343 large.
	difference := (357*(81./87-234./270) + 343*(192./263-55./80)) / 700
	exact.check(t, want{"difference", got.Difference.Estimate, &difference})
	if plain.Difference.Estimate.Value >= 0 {
		t.Errorf("the plain difference is %+v", plain.Difference)
	}
	if checkConsistency(t, got.P, got.Difference, got.Lift) != 2 {
		t.Errorf("%+v lacks an interval", got)
	}
}

// With one segment, the post-stratified comparison equals the unstratified comparison.
func TestPostStratified_singleSegment(t *testing.T) {
	t.Parallel()
	control, treatment := summarize([]float64{1, 4, 2}), summarize([]float64{3, 9, 5, 5})
	plain := mustWelch(t, control, treatment)
	got, err := stats.PostStratified([]stats.Summary{control, {}}, []stats.Summary{treatment, {}}, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	exact.check(t,
		want{"difference", got.Difference.Estimate, &plain.Difference.Estimate.Value},
		want{"se", got.SE, &plain.SE.Value}, want{"lift se", got.LiftSE, &plain.LiftSE.Value}, want{"df", got.DF, nil})
	single := summarize([]float64{7})
	for name, tt := range map[string]struct {
		treatment  stats.Summary
		difference bool
	}{"no unit": {stats.Summary{}, false}, "a single unit": {single, true}} {
		got, err := stats.PostStratified([]stats.Summary{control, control}, []stats.Summary{treatment, tt.treatment}, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		checkDefined(t, name+": difference", got.Difference.Estimate.Defined, tt.difference)
		checkDefined(t, name+": test", got.P.Defined || got.SE.Defined || got.Difference.Interval.Defined, false)
	}
}

// With the weights 1000 and 900 the difference is (1000·0.05 + 900·0.01) / 1900.
func TestStratified(t *testing.T) {
	t.Parallel()
	of := func(value, se float64) stats.Estimate {
		return stats.Estimate{Value: stats.Number{Value: value, Defined: true}, SE: stats.Number{Value: se, Defined: true}}
	}
	got, err := stats.Stratified([]stats.Stratum{
		{Weight: 1000, Control: of(0.2, 0.009), Treatment: of(0.25, 0.012)},
		{Weight: 900, Control: of(0.04, 0.003), Treatment: of(0.05, 0.004)},
	}, 0.05)
	if err != nil || math.Abs(got.Difference.Estimate.Value-59./1900) > 1e-12 || math.Abs(got.SE.Value-math.Hypot(15, 4.5)/1900) > 1e-12 {
		t.Errorf("Stratified() = %+v, %v", got, err)
	}
	if _, err := stats.Stratified([]stats.Stratum{{Control: of(1, 1), Treatment: of(1, 1)}}, 0.05); err == nil {
		t.Error("Stratified accepted a stratum without a weight")
	}
}
