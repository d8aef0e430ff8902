package stats_test

import (
	"errors"
	"math"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// The expected values are the published boundaries for equally spaced interim analyses, to three decimal places.
func TestBounds(t *testing.T) {
	t.Parallel()
	for _, published := range [][]float64{
		{1.960},
		{2.963, 1.969},
		{3.710, 2.511, 1.993},
		{4.333, 2.963, 2.359, 2.014},
		{4.877, 3.357, 2.680, 2.290, 2.031},
	} {
		information := make([]float64, len(published))
		for i := range information {
			information[i] = float64(i+1) / float64(len(published))
		}
		got, err := stats.Bounds(information, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		for i := range published {
			tolerance{Abs: 0.0005}.check(t, want{"bound", got[i], &published[i]})
		}
	}
}

// The expected boundaries come from an independent implementation that uses Simpson's rule.
func TestBounds_uneven(t *testing.T) {
	t.Parallel()
	got, err := stats.Bounds([]float64{0.1, 0.15, 0.7, 1}, 0.01)
	if err != nil {
		t.Fatal(err)
	}
	for i, bound := range []float64{8.799158954, 7.153224507, 3.158280150, 2.593903550} {
		tolerance{Abs: 1e-7}.check(t, want{"bound", got[i], &bound})
	}
	got, err = stats.Bounds([]float64{0.002, 1}, 0.05)
	if err != nil || got[0].Defined || !got[1].Defined {
		t.Errorf("%+v, %v: want no bound after 1 of 500 units", got, err)
	}
	for _, information := range [][]float64{{0}, {0.5, 0.5}, {0.5, 0.4}, {0.5, 1.1}, {nan}, {0.5, 0.501}} {
		if _, err := stats.Bounds(information, 0.05); !isInvalid(err, "information") {
			t.Errorf("%v: %v", information, err)
		}
	}
}

func isInvalid(err error, field string) bool {
	invalid, ok := errors.AsType[*stats.InvalidError](err)
	return ok && invalid.Field == field
}

// The expected values were computed with 50 significant digits.
func TestWatchedSplit(t *testing.T) {
	t.Parallel()
	number := func(v float64) *float64 { return &v }
	for _, tt := range []struct {
		observed []int64
		weights  []float64
		want     *float64
	}{
		{[]int64{50200, 49100}, []float64{1, 1}, number(0.013041875864093112)},
		{[]int64{10211, 9802}, []float64{1, 1}, number(0.1067304544147392)},
		{[]int64{600_000_000, 599_900_000}, []float64{1, 1}, number(1)},
		{[]int64{5, 40, 1000}, []float64{1, 40, 959}, number(0.67916186182982479)},
		{[]int64{7000, 5000, 5000}, []float64{2, 1, 1}, number(8.3076309863679358e-73)},
		{[]int64{7000, 5000, 0, 5000}, []float64{2, 1, 0, 1}, number(8.3076309863679358e-73)},
		{[]int64{70, 50, 1}, []float64{2, 1, 0}, number(0)},
		{[]int64{5, 5}, []float64{1e300, 1e-20}, number(0)},
		{[]int64{0, 0}, []float64{1, 1}, nil},
		{[]int64{9}, []float64{1}, nil},
	} {
		got, err := stats.WatchedSplit(tt.observed, tt.weights)
		if err != nil {
			t.Fatal(err)
		}
		tolerance{Rel: 1e-11}.check(t, want{"p", got, tt.want})
	}
	if _, err := stats.WatchedSplit([]int64{1}, []float64{1, 1}); !isInvalid(err, "weights") {
		t.Errorf("one count for two weights: %v", err)
	}
}

// A skipped analysis leaves its alpha to the next analysis, and less correlated analyses need a higher boundary.
func TestSpendingBounds(t *testing.T) {
	t.Parallel()
	last := func(schedule, information []float64) float64 {
		t.Helper()
		bounds, err := stats.SpendingBounds(schedule, information, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		return bounds[len(bounds)-1].Value
	}
	if got := last([]float64{1}, []float64{0.3}); math.Abs(got-1.95996) > 1e-4 {
		t.Errorf("the boundary of a single analysis is %v, want 1.96", got)
	}
	schedule := []float64{0.75, 1}
	planned, scaled, delayed := last(schedule, schedule), last(schedule, []float64{0.375, 0.5}), last(schedule, []float64{0.3, 1})
	if math.Abs(planned-scaled) > 1e-6 || delayed < planned+0.05 {
		t.Errorf("the last bound is %v as planned, %v with half the information, and %v with delayed information", planned, scaled, delayed)
	}
	if _, err := stats.SpendingBounds([]float64{1}, schedule, 0.05); err == nil {
		t.Error("SpendingBounds accepted a schedule and information of different lengths")
	}
}
