package stats_test

import (
	"encoding/json"
	"math"
	"math/big"
	"slices"
	"strconv"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

type coefficients struct {
	Coef []float64 `json:"coef"`
	HC0  []float64 `json:"se_hc0"`
	HC1  []float64 `json:"se_hc1"`
	HC2  []float64 `json:"se_hc2"`
	HC3  []float64 `json:"se_hc3"`
	CR0  []float64 `json:"se_cr0"`
	CR1  []float64 `json:"se_cr1"`
	Wald struct {
		Statistic *float64 `json:"chi2"`
		DF        int      `json:"df"`
		P         *float64 `json:"p_value"`
	} `json:"interaction_wald_hc3"`
}

// checkFactorial compares the effects that Factorial derives from the cells with the coefficients of a linear model.
func checkFactorial(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		Rows []struct {
			A       string      `json:"a"`
			B       string      `json:"b"`
			Cluster string      `json:"cluster"`
			Y       json.Number `json:"y"`
		} `json:"rows"`
	}
	var out struct {
		Treatment coefficients `json:"treatment_coding"`
		Sum       coefficients `json:"sum_coding"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	type unitSums struct{ y, rows *big.Rat }
	values, clusters := make([]stats.Summary, 4), make([]map[string]unitSums, 4)
	for _, row := range in.Rows {
		cell := slices.Index([]string{"a0b0", "a0b1", "a1b0", "a1b1"}, row.A+row.B)
		y, err := strconv.ParseFloat(row.Y.String(), 64)
		exactly, ok := new(big.Rat).SetString(row.Y.String())
		if err != nil || !ok {
			t.Fatalf("%s is not a number", row.Y)
		}
		values[cell] = values[cell].Merge(stats.Summary{N: 1, Sum: y, SumSquares: y * y})
		if clusters[cell] == nil {
			clusters[cell] = map[string]unitSums{}
		}
		if _, known := clusters[cell][row.Cluster]; !known {
			clusters[cell][row.Cluster] = unitSums{new(big.Rat), new(big.Rat)}
		}
		sums := clusters[cell][row.Cluster]
		sums.y.Add(sums.y, exactly)
		sums.rows.Add(sums.rows, big.NewRat(1, 1))
	}
	units := make([]stats.Joint, 4)
	for cell, sums := range clusters {
		for _, s := range sums {
			units[cell] = units[cell].Merge(newUnitJoint(s.y, s.rows))
		}
	}
	for kind, errors := range map[stats.Robust][2][]float64{
		stats.HC0: {out.Treatment.HC0, out.Sum.HC0},
		stats.HC1: {out.Treatment.HC1, out.Sum.HC1},
		stats.HC2: {out.Treatment.HC2, out.Sum.HC2},
		stats.HC3: {out.Treatment.HC3, out.Sum.HC3},
		stats.CR0: {out.Treatment.CR0, out.Sum.CR0},
		stats.CR1: {out.Treatment.CR1, out.Sum.CR1},
	} {
		cells, err := stats.RobustCells(values, kind)
		if kind >= stats.CR0 {
			cells, err = stats.ClusteredCells(units, kind)
		}
		if err != nil {
			t.Fatal(err)
		}
		effects, err := stats.Factorial([]int{2, 2}, cells, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		checkEffects(t, c.Tolerance, cells[0], effects, [2][]float64{out.Treatment.Coef, out.Sum.Coef}, errors)
		if kind == stats.HC3 {
			got := effects[2].Test
			c.Tolerance.check(t, want{"wald", got.Statistic, out.Treatment.Wald.Statistic}, want{"p", got.P, out.Treatment.Wald.P})
			if got.DF != out.Treatment.Wald.DF {
				t.Errorf("DF = %d, want %d", got.DF, out.Treatment.Wald.DF)
			}
		}
	}
}

// checkEffects compares the effects with the coefficients of two codings. Treatment coding gives the first cell and the interaction. Sum
// coding gives half of each main effect, with the opposite sign.
func checkEffects(t *testing.T, tol tolerance, first stats.Estimate, effects []stats.FactorialEffect, coefficients, errors [2][]float64) {
	t.Helper()
	treatment, sum := coefficients[0], coefficients[1]
	a, b, ab := effects[0].Contrasts[0], effects[1].Contrasts[0], effects[2].Contrasts[0]
	mainA, mainB, errorA, errorB := -2*sum[1], -2*sum[2], 2*errors[1][1], 2*errors[1][2]
	tol.check(t,
		want{"intercept", first.Value, &treatment[0]}, want{"intercept se", first.SE, &errors[0][0]},
		want{"a", a.Difference.Estimate, &mainA}, want{"a se", a.SE, &errorA},
		want{"b", b.Difference.Estimate, &mainB}, want{"b se", b.SE, &errorB},
		want{"interaction", ab.Difference.Estimate, &treatment[3]}, want{"interaction se", ab.SE, &errors[0][3]})
}

// The data are the pilot plant example in Box, Hunter and Hunter, Statistics for Experimenters, section 5: the effects of temperature,
// concentration and catalyst on a yield, each with a standard error of 1.4. The book halves an interaction once for each factor after
// the first.
func TestFactorial_pilotPlant(t *testing.T) {
	t.Parallel()
	// Each cell has two runs, with a pooled variance of 8. Temperature is the factor that varies slowest in this list.
	var cells []stats.Estimate
	for _, yield := range []float64{60, 52, 54, 45, 72, 83, 68, 80} {
		cells = append(cells, stats.Estimate{Value: stats.Number{Value: yield, Defined: true}, SE: stats.Number{Value: 2, Defined: true}})
	}
	effects, err := stats.Factorial([]int{2, 2, 2}, cells, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	for i, published := range []float64{23, -5, 1.5, 1.5, 10, 0, 0.5} {
		halved := math.Pow(2, float64(len(effects[i].Factors)-1))
		se, difference := math.Sqrt2*halved, published*halved
		got := effects[i].Contrasts[0]
		tolerance{Rel: 1e-12, Abs: 1e-12}.check(t, want{"difference", got.Difference.Estimate, &difference}, want{"se", got.SE, &se})
		chi := difference * difference / se / se
		tolerance{Rel: 1e-12, Abs: 1e-12}.check(t, want{"wald", effects[i].Test.Statistic, &chi})
	}
}

func TestFactorial_undefined(t *testing.T) {
	t.Parallel()
	cells, err := stats.RobustCells([]stats.Summary{
		summarize([]float64{1, 2}), summarize([]float64{3, 5}), summarize([]float64{4}), summarize([]float64{1, 9}),
		{},
		summarize([]float64{1, 9}),
	}, stats.HC2)
	if err != nil {
		t.Fatal(err)
	}
	// A level without units does not affect the contrasts of the other levels.
	effects, err := stats.Factorial([]int{3}, []stats.Estimate{cells[0], cells[1], cells[4]}, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	checkDefined(t, "p of the second level", effects[0].Contrasts[0].P.Defined, true)
	checkDefined(t, "p of the third level", effects[0].Contrasts[1].P.Defined || effects[0].Test.P.Defined, false)
	for _, tt := range []struct {
		cells            []stats.Estimate
		difference, test bool
	}{{cells[:2], true, true}, {cells[2:4], true, false}, {cells[4:], false, false}} {
		effects, err := stats.Factorial([]int{2}, tt.cells, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		got := effects[0]
		checkDefined(t, "difference", got.Contrasts[0].Difference.Estimate.Defined, tt.difference)
		checkDefined(t, "interval", got.Contrasts[0].Difference.Interval.Defined, tt.test)
		checkDefined(t, "p", got.Contrasts[0].P.Defined, tt.test)
		checkDefined(t, "joint p", got.Test.P.Defined, tt.test)
		checkMarshals(t, got)
	}
}

func TestFactorial_invalid(t *testing.T) {
	t.Parallel()
	cells := vaccineTrialEstimates()[:4]
	factorial := func(levels ...int) error { _, err := stats.Factorial(levels, cells, 0.05); return err }
	_, alpha := stats.Factorial([]int{2, 2}, cells, 0)
	_, kind := stats.RobustCells(nil, stats.CR1)
	_, clusters := stats.ClusteredCells(nil, stats.HC3)
	_, sums := stats.RobustCells([]stats.Summary{{N: -1}}, stats.HC2)
	for i, tt := range []struct {
		err   error
		field string
	}{
		{factorial(), "cells"},
		{factorial(2), "cells"},
		{factorial(2, 2, 2), "cells"},
		{factorial(4, 1), "levels"},
		{factorial(math.MaxInt, 2), "levels"},
		{alpha, "alpha"},
		{kind, "kind"},
		{clusters, "kind"},
		{sums, "cells[0]"},
	} {
		if !isInvalid(tt.err, tt.field) {
			t.Errorf("%d: got %v, want an InvalidError of %s", i, tt.err, tt.field)
		}
	}
}
