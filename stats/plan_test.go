package stats_test

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// A shop with a conversion rate of 4 % wants to detect an increase to 4.4 %. The slice seen holds the cumulative number of distinct
// visitors at the end of each day.
func ExampleRuntime() {
	seen := []int64{9000, 16500, 23000, 29000, 34500, 39500, 44000, 48500, 52500, 56500, 60500, 64500, 68000, 71500, 75000, 78500, 82000}
	for _, correlation := range []float64{0, 0.5} {
		units, err := stats.SampleSize(
			stats.Design{Shares: []float64{50, 50}, Alpha: 0.05, Power: 0.8},
			stats.Baseline{Mean: 0.04, Converts: true, Correlation: correlation}, 0.004)
		if err != nil {
			fmt.Println(err)
			return
		}
		days, ok := stats.Runtime(units.Value, seen)
		fmt.Printf("correlation %g: %.0f visitors, %d days, %t\n", correlation, math.Ceil(units.Value), days, ok)
	}
	// Output:
	// correlation 0: 78950 visitors, 17 days, true
	// correlation 0.5: 59213 visitors, 11 days, true
}

// The textbook sample size for an effect of half a standard deviation is 63 units per arm.
func TestSampleSize_means(t *testing.T) {
	t.Parallel()
	half := stats.Baseline{Mean: 100, Variance: 400}
	size := func(d stats.Design, b stats.Baseline) float64 {
		t.Helper()
		d.Alpha, d.Power = 0.05, 0.8
		units, err := stats.SampleSize(d, b, 10)
		if err != nil {
			t.Fatal(err)
		}
		rise, lift, err := stats.Detectable(d, b, int64(math.Ceil(units.Value)))
		if err != nil {
			t.Fatal(err)
		}
		if !(rise.Value <= 10 && rise.Value > 9.9) || lift.Value != rise.Value/100 {
			t.Errorf("the minimum detectable effect of %g units is %+v, %+v", units.Value, rise, lift)
		}
		return units.Value
	}
	even := size(stats.Design{Shares: []float64{1, 1}}, half)
	if math.Ceil(even/2) != 63 {
		t.Errorf("%g units in each arm", even/2)
	}
	covariate := half
	covariate.Correlation = 0.7
	for name, tt := range map[string]struct {
		design   stats.Design
		baseline stats.Baseline
		factor   float64
	}{
		"a quarter treated":                {stats.Design{Shares: []float64{3, 1}}, half, 4. / 3},
		"three treatments":                 {stats.Design{Shares: []float64{1, 1, 1, 1}}, half, 2},
		"the smallest treatment decides":   {stats.Design{Shares: []float64{2, 4, 2}}, half, 2},
		"a covariate":                      {stats.Design{Shares: []float64{1, 1}}, covariate, 0.51},
		"alpha shared by two (z² of 2.5%)": {stats.Design{Shares: []float64{1, 1}, Tests: 2}, half, 9.5052 / 7.8489},
	} {
		if got := size(tt.design, tt.baseline) / even; math.Abs(got-tt.factor) > 0.0002 {
			t.Errorf("%s: %g times the units, want %g", name, got, tt.factor)
		}
	}
}

// FactorialShare compares the sample size of a factorial design with that of testing each change against a common control.
func TestFactorialShare(t *testing.T) {
	t.Parallel()
	half, third := 0.5, 3./5
	exact.check(t,
		want{"two levels", stats.FactorialShare(2, 2, 2), &half},
		want{"three levels", stats.FactorialShare(3, 3), &third},
		want{"no factor", stats.FactorialShare(), nil},
		want{"no levels", stats.FactorialShare(2, 0), nil})
}

func TestPlan_edges(t *testing.T) {
	t.Parallel()
	design := stats.Design{Shares: []float64{1, 1}, Alpha: 0.05, Power: 0.8}
	rate := stats.Baseline{Mean: 0.5, Converts: true}
	for name, b := range map[string]stats.Baseline{"no difference": rate, "no variation": {Mean: 3}} {
		got, err := stats.SampleSize(design, b, 0)
		if err != nil || got.Defined {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if rise, _, err := stats.Detectable(design, rate, 4); err != nil || rise.Defined {
		t.Errorf("the minimum detectable effect of 4 units is %+v, %v, want it undefined", rise, err)
	}
	if days, ok := stats.Runtime(10, []int64{4, 8}); ok {
		t.Errorf("Runtime() = %d days, want the sample size not to be reached", days)
	}
	with := func(change func(*stats.Design, *stats.Baseline)) error {
		d, b := design, rate
		change(&d, &b)
		_, err := stats.SampleSize(d, b, 0.1)
		return err
	}
	for field, err := range map[string]error{
		"alpha":       with(func(d *stats.Design, _ *stats.Baseline) { d.Alpha = 0 }),
		"power":       with(func(d *stats.Design, _ *stats.Baseline) { d.Power = 1 }),
		"tests":       with(func(d *stats.Design, _ *stats.Baseline) { d.Tests = -1 }),
		"shares":      with(func(d *stats.Design, _ *stats.Baseline) { d.Shares = []float64{1, 0} }),
		"correlation": with(func(_ *stats.Design, b *stats.Baseline) { b.Correlation = 1 }),
		"mean":        with(func(_ *stats.Design, b *stats.Baseline) { b.Mean = 1.1 }),
		"variance":    with(func(_ *stats.Design, b *stats.Baseline) { b.Converts, b.Variance = false, -1 }),
		"difference":  with(func(_ *stats.Design, b *stats.Baseline) { b.Mean = 0.95 }),
	} {
		if invalid, ok := errors.AsType[*stats.InvalidError](err); !ok || invalid.Field != field {
			t.Errorf("got %v, want an InvalidError of %s", err, field)
		}
	}
}

func checkSampleSize(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		P1    float64 `json:"p1"`
		P2    float64 `json:"p2"`
		Alpha float64 `json:"alpha"`
		Power float64 `json:"power"`
	}
	var out struct {
		Pooled float64 `json:"n_per_group_pooled"`
		Units  int64   `json:"n_per_group_pooled_ceil"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	design := stats.Design{Shares: []float64{1, 1}, Alpha: in.Alpha, Power: in.Power}
	rate := stats.Baseline{Mean: in.P1, Converts: true}
	units, err := stats.SampleSize(design, rate, in.P2-in.P1)
	if err != nil {
		t.Fatal(err)
	}
	both := 2 * out.Pooled
	c.Tolerance.check(t, want{"units", units, &both})
	// Power and Detectable must agree that the sample size is sufficient, and that one unit less per arm is not.
	for less, enough := range []bool{true, false} {
		n := 2*out.Units - 2*int64(less)
		power, err := stats.Power(design, rate, in.P2-in.P1, n)
		if err != nil {
			t.Fatal(err)
		}
		rise, lift, err := stats.Detectable(design, rate, n)
		if err != nil {
			t.Fatal(err)
		}
		if (power.Value >= in.Power) != enough || (rise.Value <= in.P2-in.P1) != enough || !rise.Defined {
			t.Errorf("%d units have the power %g and the minimum detectable effect %g", n, power.Value, rise.Value)
		}
		relative := rise.Value / in.P1
		c.Tolerance.check(t, want{"lift", lift, &relative})
	}
}
