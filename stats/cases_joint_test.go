package stats_test

import (
	"encoding/json"
	"math/big"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

func checkRatio(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		NumC  []json.Number `json:"num_c"`
		DenC  []json.Number `json:"den_c"`
		NumT  []json.Number `json:"num_t"`
		DenT  []json.Number `json:"den_t"`
		Alpha float64       `json:"alpha"`
	}
	var out struct {
		RatioC *float64  `json:"ratio_c"`
		SEC    float64   `json:"se_c"`
		RatioT *float64  `json:"ratio_t"`
		Diff   *float64  `json:"diff"`
		SE     *float64  `json:"se"`
		Z      *float64  `json:"z"`
		P      *float64  `json:"p_value"`
		CI     []float64 `json:"ci"`
		Lift   *float64  `json:"lift"`
		LiftCI []float64 `json:"lift_ci"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	control, treatment := parseJoint(t, in.NumC, in.DenC), parseJoint(t, in.NumT, in.DenT)
	got, err := stats.Ratios(control, treatment, in.Alpha)
	if err != nil {
		t.Fatal(err)
	}
	ratioC, varianceC := control.Ratio()
	ratioT, _ := treatment.Ratio()
	wantVariance := out.SEC * out.SEC * float64(control.N)
	c.Tolerance.check(t,
		want{"control ratio", ratioC, out.RatioC},
		want{"control variance", varianceC, &wantVariance},
		want{"treatment ratio", ratioT, out.RatioT},
		want{"difference", got.Difference.Estimate, out.Diff},
		want{"se", got.SE, out.SE},
		want{"z", got.Z, out.Z},
		want{"lift", got.Lift.Estimate, out.Lift})
	tolerance{Rel: c.Tolerance.Rel}.check(t, want{"p", got.P, out.P})
	c.Tolerance.checkInterval(t, "difference", got.Difference.Interval, out.CI)
	c.Tolerance.checkInterval(t, "lift", got.Lift.Interval, out.LiftCI)
}

func checkAdjusted(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		Arms []struct {
			Y []json.Number `json:"y"`
			X []json.Number `json:"x"`
		} `json:"arms"`
		Alpha float64 `json:"alpha"`
	}
	var out struct {
		Theta       *float64 `json:"theta_total"`
		Comparisons []struct {
			Diff      *float64  `json:"diff"`
			SE        *float64  `json:"se"`
			Z         *float64  `json:"z"`
			P         *float64  `json:"p_value"`
			CI        []float64 `json:"ci"`
			Reduction *float64  `json:"variance_reduction"`
		} `json:"comparisons_total"`
		Lift   *float64 `json:"lift_total"` // of the first comparison
		LiftSE float64  `json:"lift_se_total"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	arms := make([]stats.Joint, len(in.Arms))
	for i, arm := range in.Arms {
		arms[i] = parseJoint(t, arm.Y, arm.X) // The test data call the covariate x, but in a Joint the covariate is y.
	}
	got, err := stats.Adjusted(arms, in.Alpha)
	if err != nil || len(got) != len(out.Comparisons) {
		t.Fatalf("%d comparisons, %v; want %d", len(got), err, len(out.Comparisons))
	}
	for i, comparison := range out.Comparisons {
		c.Tolerance.check(t,
			want{"theta", got[i].Theta, out.Theta},
			want{"difference", got[i].Difference.Estimate, comparison.Diff},
			want{"se", got[i].SE, comparison.SE},
			want{"z", got[i].Z, comparison.Z},
			want{"reduction", got[i].Reduction, comparison.Reduction})
		tolerance{Rel: c.Tolerance.Rel}.check(t, want{"p", got[i].P, comparison.P})
		c.Tolerance.checkInterval(t, "difference", got[i].Difference.Interval, comparison.CI)
	}
	const z = 1.959963984540054
	lift := got[0].Lift
	c.Tolerance.check(t, want{"lift", lift.Estimate, out.Lift})
	c.Tolerance.checkInterval(t, "lift", lift.Interval, []float64{*out.Lift - z*out.LiftSE, *out.Lift + z*out.LiftSE})
}

func checkCorrections(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		P []stats.Number `json:"p"`
	}
	var out struct {
		Holm []float64 `json:"holm"`
		BH   []float64 `json:"bh"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	// An undefined p-value at any position does not change the other adjusted p-values.
	for at := range len(in.P) + 1 {
		p := slices.Insert(slices.Clone(in.P), at, stats.Number{})
		for name, correction := range map[string]struct {
			got  []stats.Number
			want []float64
		}{"Holm": {stats.Holm(p), out.Holm}, "BenjaminiHochberg": {stats.BenjaminiHochberg(p), out.BH}} {
			c.Tolerance.check(t, want{name, correction.got[at], nil})
			for i, got := range slices.Delete(correction.got, at, at+1) {
				c.Tolerance.check(t, want{name, got, &correction.want[i]})
			}
		}
	}
}

func checkSequence(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		Diff  float64 `json:"diff"`
		SE    float64 `json:"se"`
		N     int64   `json:"n"`
		Alpha float64 `json:"alpha"`
		Tuned int64   `json:"n_star"`
	}
	var out struct {
		CI []float64 `json:"ci"`
		P  *float64  `json:"p_value"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	ends, p, err := stats.Sequence(in.Diff, in.SE, in.N, in.Tuned, in.Alpha)
	if err != nil {
		t.Fatal(err)
	}
	c.Tolerance.checkInterval(t, "interval", ends, out.CI)
	tolerance{Rel: c.Tolerance.Rel}.check(t, want{"p", p, out.P})
}

// parseJoint returns the sums of paired values. It parses the decimals exactly, without rounding them to float64.
func parseJoint(t *testing.T, x, y []json.Number) stats.Joint {
	t.Helper()
	if len(x) != len(y) {
		t.Fatalf("%d and %d values", len(x), len(y))
	}
	var j stats.Joint
	for i := range x {
		a, okX := new(big.Rat).SetString(x[i].String())
		b, okY := new(big.Rat).SetString(y[i].String())
		if !okX || !okY {
			t.Fatalf("%s or %s is not a number", x[i], y[i])
		}
		j = j.Merge(newUnitJoint(a, b))
	}
	return j
}

func newUnitJoint(x, y *big.Rat) stats.Joint {
	product := func(a, b *big.Rat) *big.Rat { return new(big.Rat).Mul(a, b) }
	return stats.ExactJoint(1, x, y, product(x, x), product(x, y), product(y, y))
}
