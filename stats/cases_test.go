package stats_test

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// workedCase holds the fields that this package needs from one case in testdata/cases.json.
type workedCase struct {
	ID        string          `json:"id"`
	Method    string          `json:"method"`
	Inputs    json.RawMessage `json:"inputs"`
	Expected  json.RawMessage `json:"expected"`
	Tolerance tolerance       `json:"tolerance"`
}

type tolerance struct {
	Rel float64 `json:"rel"`
	Abs float64 `json:"abs"`
}

// want pairs a computed number with its expected value. A nil value means that the number must be undefined.
type want struct {
	name string
	got  stats.Number
	want *float64
}

func (tol tolerance) check(t *testing.T, wants ...want) {
	t.Helper()
	for _, w := range wants {
		switch {
		case w.want == nil:
			if w.got.Defined {
				t.Errorf("%s = %g, want it undefined", w.name, w.got.Value)
			}
		case !w.got.Defined:
			t.Errorf("%s is undefined, want %g", w.name, *w.want)
		case !(math.Abs(w.got.Value-*w.want) <= max(tol.Abs, tol.Rel*math.Abs(*w.want))): // The negated comparison also fails for NaN.
			t.Errorf("%s = %.17g, want %.17g", w.name, w.got.Value, *w.want)
		}
	}
}

// checkInterval compares an interval with the expected bounds. If ends is nil, the interval must be undefined.
func (tol tolerance) checkInterval(t *testing.T, name string, got stats.Interval, ends []float64) {
	t.Helper()
	if len(ends) != 2 {
		if got.Defined {
			t.Errorf("%s = %+v, want it undefined", name, got)
		}
		return
	}
	if got.Low > got.High {
		t.Errorf("%s = %+v, want Low <= High", name, got)
	}
	tol.check(t,
		want{name + ".low", stats.Number{Value: got.Low, Defined: got.Defined}, &ends[0]},
		want{name + ".high", stats.Number{Value: got.High, Defined: got.Defined}, &ends[1]})
}

// TestWorkedCases compares the results with reference values on which Python and R agree. P-values must meet the relative tolerance,
// because the absolute tolerance would accept zero for a very small p-value.
func TestWorkedCases(t *testing.T) {
	t.Parallel()
	checks := map[string]func(*testing.T, workedCase){
		"two_proportion":       checkTwoProportion,
		"welch_t":              checkWelch,
		"relative_lift_means":  checkLift,
		"srm_chisq":            checkSRM,
		"ratio_metric":         checkRatio,
		"cuped":                checkAdjusted,
		"p_adjust":             checkCorrections,
		"asymptotic_cs":        checkSequence,
		"sample_size_two_prop": checkSampleSize,
		"ols_factorial":        checkFactorial,
		"beta_binomial":        checkBeliefs,
	}
	seen := map[string]int{}
	for _, c := range loadCases(t) {
		check, ours := checks[c.Method]
		if !ours {
			continue
		}
		seen[c.Method]++
		t.Run(c.ID, func(t *testing.T) {
			t.Parallel()
			check(t, c)
		})
	}
	for method := range checks {
		if seen[method] == 0 {
			t.Errorf("no case for %s", method)
		}
	}
}

func loadCases(t *testing.T) []workedCase {
	t.Helper()
	data, err := os.ReadFile("testdata/cases.json")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Cases []workedCase `json:"cases"`
	}
	decode(t, data, &file)
	return file.Cases
}

func decode(t *testing.T, data []byte, to any) {
	t.Helper()
	if err := json.Unmarshal(data, to); err != nil {
		t.Fatal(err)
	}
}

func checkTwoProportion(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		XC    int64   `json:"x_c"`
		NC    int64   `json:"n_c"`
		XT    int64   `json:"x_t"`
		NT    int64   `json:"n_t"`
		Alpha float64 `json:"alpha"`
	}
	var out struct {
		RateC    *float64  `json:"p_c"`
		RateT    *float64  `json:"p_t"`
		Diff     *float64  `json:"diff"`
		Z        *float64  `json:"z_pooled"`
		P        *float64  `json:"p_value_pooled"`
		Greater  *float64  `json:"p_value_pooled_greater"`
		Newcombe []float64 `json:"newcombe_ci"`
		Lift     *float64  `json:"lift"`
		Katz     []float64 `json:"lift_ci_log_ratio"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	control := stats.Proportion{Successes: in.XC, N: in.NC}
	treatment := stats.Proportion{Successes: in.XT, N: in.NT}
	got, err := stats.TwoProportions(control, treatment, in.Alpha)
	if err != nil {
		t.Fatal(err)
	}
	c.Tolerance.check(t,
		want{"control rate", control.Rate(), out.RateC},
		want{"treatment rate", treatment.Rate(), out.RateT},
		want{"difference", got.Difference.Estimate, out.Diff},
		want{"z", got.Z, out.Z},
		want{"lift", got.Lift.Estimate, out.Lift})
	tolerance{Rel: c.Tolerance.Rel}.check(t,
		want{"p", got.P, out.P},
		want{"one-sided p", stats.NonInferior(got.Z.Value, 1, 0, stats.Number{}), out.Greater})
	c.Tolerance.checkInterval(t, "difference", got.Difference.Interval, out.Newcombe)
	c.Tolerance.checkInterval(t, "lift", got.Lift.Interval, out.Katz)
}

func checkWelch(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		Control   []float64 `json:"control"`
		Treatment []float64 `json:"treatment"`
		Alpha     float64   `json:"alpha"`
	}
	var out struct {
		Diff  *float64  `json:"diff"`
		SE    *float64  `json:"se"`
		DF    *float64  `json:"df"`
		T     *float64  `json:"t"`
		P     *float64  `json:"p_value"`
		Less  *float64  `json:"p_value_less"`
		Least float64   `json:"lower_bound"`
		CI    []float64 `json:"ci"`
		MeanC *float64  `json:"mean_c"`
		VarC  *float64  `json:"var_c"`
		MeanT *float64  `json:"mean_t"`
		VarT  *float64  `json:"var_t"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	control, treatment := summarize(in.Control), summarize(in.Treatment)
	got, err := stats.WelchT(control, treatment, in.Alpha)
	if err != nil {
		t.Fatal(err)
	}
	c.Tolerance.check(t,
		want{"control mean", control.Mean(), out.MeanC},
		want{"control variance", control.Variance(), out.VarC},
		want{"treatment mean", treatment.Mean(), out.MeanT},
		want{"treatment variance", treatment.Variance(), out.VarT},
		want{"difference", got.Difference.Estimate, out.Diff},
		want{"se", got.SE, out.SE},
		want{"df", got.DF, out.DF},
		want{"t", got.T, out.T})
	diff, se := got.Difference.Estimate.Value, got.SE.Value
	tolerance{Rel: c.Tolerance.Rel}.check(t,
		want{"p", got.P, out.P},
		want{"p of less", stats.NonInferior(-diff, se, 0, got.DF), out.Less},
		want{"p at the one-sided bound", stats.NonInferior(diff, se, -out.Least, got.DF), &in.Alpha})
	c.Tolerance.checkInterval(t, "difference", got.Difference.Interval, out.CI)
}

func checkLift(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		NC    int64   `json:"n_c"`
		MeanC float64 `json:"mean_c"`
		VarC  float64 `json:"var_c"`
		NT    int64   `json:"n_t"`
		MeanT float64 `json:"mean_t"`
		VarT  float64 `json:"var_t"`
		Alpha float64 `json:"alpha"`
	}
	var out struct {
		Lift *float64 `json:"lift"`
		SE   *float64 `json:"se_delta"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	got, err := stats.WelchT(summarizeMoments(in.NC, in.MeanC, in.VarC), summarizeMoments(in.NT, in.MeanT, in.VarT), in.Alpha)
	if err != nil {
		t.Fatal(err)
	}
	c.Tolerance.check(t, want{"lift", got.Lift.Estimate, out.Lift}, want{"lift se", got.LiftSE, out.SE})
}

func checkSRM(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		Observed []int64   `json:"observed"`
		Weights  []float64 `json:"weights"`
	}
	var out struct {
		Statistic *float64 `json:"chi2"`
		DF        int      `json:"df"`
		P         *float64 `json:"p_value"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	got, err := stats.ChiSquareGOF(in.Observed, in.Weights)
	if err != nil {
		t.Fatal(err)
	}
	c.Tolerance.check(t, want{"statistic", got.Statistic, out.Statistic})
	tolerance{Rel: c.Tolerance.Rel}.check(t, want{"p", got.P, out.P})
	if got.DF != out.DF {
		t.Errorf("DF = %d, want %d", got.DF, out.DF)
	}
	// The order of the treatments does not affect the result.
	slices.Reverse(in.Observed)
	slices.Reverse(in.Weights)
	if reversed, err := stats.ChiSquareGOF(in.Observed, in.Weights); err != nil || reversed.DF != got.DF {
		t.Errorf("reversed: %+v, %v", reversed, err)
	} else {
		c.Tolerance.check(t, want{"reversed p", reversed.P, out.P})
	}
}

func summarize(values []float64) stats.Summary {
	var s stats.Summary
	for _, v := range values {
		s = s.Merge(stats.Summary{N: 1, Sum: v, SumSquares: v * v})
	}
	return s
}

func summarizeMoments(n int64, mean, variance float64) stats.Summary {
	units := float64(n)
	return stats.Summary{N: n, Sum: units * mean, SumSquares: (units-1)*variance + units*mean*mean}
}
