package stats

import (
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/mat"
)

// FactorialEffect is the main effect of one factor, averaged over the other factors, or the interaction of several
// factors.
type FactorialEffect struct {
	Factors   []int      `json:"factors"`   // factor indexes: one for a main effect, several for an interaction
	Contrasts []Contrast `json:"contrasts"` // one per combination of levels, excluding each factor's first level
	Test      ChiSquare  `json:"test"`      // joint test that all contrasts are zero
}

// Contrast compares levels of factors with the first level of each.
type Contrast struct {
	Levels     []int  `json:"levels"` // one level for each of the effect's factors, in the same order
	Difference Effect `json:"difference"`
	SE         Number `json:"se"`
	Z          Number `json:"z"`
	P          Number `json:"p"`
}

// Factorial returns the main effects and all interactions of a full factorial experiment. levels has the number of
// levels of each factor, at least two. cells has the estimate for each combination of levels, with the last factor
// varying fastest: 00, 01, 10, 11 for a 2×2 design. [RobustCells] computes cells from means.
//
// A main effect is the difference from the factor's first level, averaged with equal weight over all combinations of
// the other factors, regardless of their numbers of units. The interaction of two factors is the change in one factor's
// effect between levels of the other (Box, Hunter and Hunter 2005, Statistics for Experimenters, chapter 5, define it
// as half of that). The contrasts correspond to the coefficients of a linear model with all interactions. Effects use
// Wald's chi-square test, and contrasts use the normal approximation.
//
// Main effects come first, then two-way interactions, and so on. A contrast is undefined if one of its cells is
// undefined. A test is undefined without standard errors or without variance. A number of cells that does not match
// levels and an alpha outside (0, 1) are an [*InvalidError].
func Factorial(levels []int, cells []Estimate, alpha float64) ([]FactorialEffect, error) {
	if err := validateAlpha(alpha); err != nil {
		return nil, err
	}
	want := 1
	for i, n := range levels {
		if n < 2 || n > len(cells) {
			reason := fmt.Sprintf("factor %d has %d levels, but must have at least 2 and no more than the number of cells (%d)", i, n, len(cells))
			return nil, &InvalidError{Field: "levels", Reason: reason}
		}
		if want *= n; want > len(cells) {
			break
		}
	}
	if len(levels) == 0 || want != len(cells) {
		return nil, &InvalidError{Field: "cells", Reason: fmt.Sprintf("got %d cells, but need exactly one for each combination of the levels %v", len(cells), levels)}
	}
	effects := make([]FactorialEffect, 0, 1<<len(levels)-1)
	for set := 1; set < 1<<len(levels); set++ {
		var factors []int
		for f := range levels {
			if set>>f&1 == 1 {
				factors = append(factors, f)
			}
		}
		effects = append(effects, factorialEffect(levels, cells, factors, normalCritical(alpha)))
	}
	slices.SortStableFunc(effects, func(a, b FactorialEffect) int {
		if len(a.Factors) != len(b.Factors) {
			return len(a.Factors) - len(b.Factors)
		}
		return slices.Compare(a.Factors, b.Factors)
	})
	return effects, nil
}

// factorialEffect returns the main effect of one factor, or the interaction of several. critical is the z of the intervals.
func factorialEffect(levels []int, cells []Estimate, factors []int, critical float64) FactorialEffect {
	effect := FactorialEffect{Factors: factors}
	var rows [][]float64
	for _, chosen := range combinations(levels, factors) {
		row := contrastWeights(levels, factors, chosen)
		effect.Contrasts = append(effect.Contrasts, contrastOf(row, cells, critical, chosen))
		rows = append(rows, row)
	}
	effect.Test = wald(rows, cells)
	return effect
}

// combinations returns all combinations of the given factors' levels, excluding each factor's first level.
func combinations(levels, factors []int) [][]int {
	chosen := [][]int{nil}
	for _, f := range factors {
		var longer [][]int
		for _, c := range chosen {
			for level := 1; level < levels[f]; level++ {
				longer = append(longer, append(slices.Clone(c), level))
			}
		}
		chosen = longer
	}
	return chosen
}

// contrastWeights returns the weight of each cell in a contrast. For each of the given factors, the contrast takes the
// difference between the chosen level and the first level. It averages over all other factors.
func contrastWeights(levels, factors, chosen []int) []float64 {
	weights := []float64{1}
	for f, n := range levels {
		at := slices.Index(factors, f)
		longer := make([]float64, 0, len(weights)*n)
		for _, w := range weights {
			for level := range n {
				switch {
				case at < 0:
					longer = append(longer, w/float64(n))
				case level == chosen[at]:
					longer = append(longer, w)
				case level == 0:
					longer = append(longer, -w)
				default:
					longer = append(longer, 0)
				}
			}
		}
		weights = longer
	}
	return weights
}

// contrastOf returns the weighted sum of the cells as the contrast of the chosen levels. critical is the z of its interval.
func contrastOf(weights []float64, cells []Estimate, critical float64, chosen []int) Contrast {
	var difference, squared float64
	for i, w := range weights {
		if w == 0 {
			continue
		}
		if !cells[i].Value.Defined {
			return Contrast{Levels: chosen}
		}
		difference += w * cells[i].Value.Value
		if cells[i].SE.Defined {
			squared += w * w * cells[i].SE.Value * cells[i].SE.Value
		} else {
			squared = math.NaN()
		}
	}
	se := math.Sqrt(squared)
	contrast := Contrast{Levels: chosen, Difference: normalEffect(difference, se, critical)}
	if se > 0 {
		contrast.SE, contrast.Z, contrast.P = number(se), number(difference/se), number(normalTwoSided(difference/se))
	}
	return contrast
}

// wald tests whether all contrasts are zero (Wald 1943, Transactions of the American Mathematical Society 54:426). The
// cells are independent, because each unit is in only one cell.
func wald(contrasts [][]float64, cells []Estimate) ChiSquare {
	df := len(contrasts)
	differences := mat.NewVecDense(df, nil)
	covariance := mat.NewSymDense(df, nil)
	for c, cell := range cells {
		if !cell.Value.Defined || !cell.SE.Defined {
			return ChiSquare{DF: df}
		}
		for i := range df {
			differences.SetVec(i, differences.AtVec(i)+contrasts[i][c]*cell.Value.Value)
			for j := range i + 1 {
				covariance.SetSym(i, j, covariance.At(i, j)+contrasts[i][c]*contrasts[j][c]*cell.SE.Value*cell.SE.Value)
			}
		}
	}
	var factored mat.Cholesky
	solved := mat.NewVecDense(df, nil)
	if !factored.Factorize(covariance) || factored.SolveVecTo(solved, differences) != nil {
		return ChiSquare{DF: df}
	}
	return chiSquare(mat.Dot(differences, solved), df)
}
