// Package regression adjusts the values of treatments for covariates that no treatment can have changed, by least squares.
//
// The fit ignores which unit got which treatment. If the treatments do not differ, the residuals are therefore the same for every
// randomization, and a test on the residuals keeps its level however badly the model fits (Rosenbaum 2002, Statistical Science 17:286).
// The decision whether to adjust ignores the treatments for the same reason.
package regression

import (
	"math"

	"gonum.org/v1/gonum/floats"
)

// Sums add up the covariates z of a group's units. The zero value means that all covariates are 0.
type Sums struct {
	Moments         []float64 // the sum of each z, followed by the sums of the products in the order of Pairs
	WithNumerator   []float64 // the sum of each z times the unit's value
	WithDenominator []float64 // the sum of each z times the unit's denominator
}

// Pairs returns the indexes i ≤ j of the products of k covariates.
func Pairs(k int) (pairs [][2]int) {
	for i := range k {
		for j := i; j < k; j++ {
			pairs = append(pairs, [2]int{i, j})
		}
	}
	return pairs
}

// Merge returns the sums of two disjoint groups together.
func (s Sums) Merge(o Sums) Sums {
	return Sums{add(s.Moments, o.Moments), add(s.WithNumerator, o.WithNumerator), add(s.WithDenominator, o.WithDenominator)}
}

func add(a, b []float64) []float64 {
	if a == nil {
		return b
	} else if b == nil {
		return a
	}
	return floats.AddTo(make([]float64, len(a)), a, b)
}

// Group is a set of units. Its value is Numerator / Denominator. Unless the metric is a ratio, the denominator of each unit is 1.
type Group struct {
	Sums

	Units, Numerator, Denominator float64
	SquaredError                  float64 // of the value
}

func (g Group) hasValue() bool { return g.Units > 1 && g.Denominator != 0 }

// scatter holds the sums of the products of deviations from the means, among the covariates and between each covariate and the outcome.
type scatter struct {
	covariates [][]float64
	outcome    []float64
}

func newScatter(k int) scatter {
	s := scatter{make([][]float64, k), make([]float64, k)}
	for i := range k {
		s.covariates[i] = make([]float64, k)
	}
	return s
}

// at returns an element of a list of sums, which is nil if all sums are 0.
func at(sums []float64, i int) float64 {
	if sums == nil {
		return 0
	}
	return sums[i]
}

// add adds the scatter within g. A unit's outcome is its influence on g's value (the delta method), which has the mean 0.
func (s scatter) add(g Group) {
	k, value := len(s.outcome), g.Numerator/g.Denominator
	for n, p := range Pairs(k) {
		i, j := p[0], p[1]
		s.covariates[i][j] += at(g.Moments, k+n) - at(g.Moments, i)*at(g.Moments, j)/g.Units
		s.covariates[j][i] = s.covariates[i][j]
	}
	for i := range k {
		s.outcome[i] += (at(g.WithNumerator, i) - value*at(g.WithDenominator, i)) * g.Units / g.Denominator
	}
}

// Slopes are the fitted coefficients of the covariates.
type Slopes []float64

const (
	minExplained = 0.01 // of the variance; a smaller gain is not worth an estimate that differs from the displayed values
	chanceFactor = 3    // Covariates without any use explain their number divided by the number of units, on average.
	minRemainder = 1e-9 // of a covariate's sum of squares; below it, the covariate is constant or repeats the earlier covariates
)

// Fit returns the slopes of k covariates within the strata, each of which has the units of all treatments. It returns nil if the covariates
// explain too little.
func Fit(k int, strata []Group) Slopes {
	s, squares := newScatter(k), make([]float64, k)
	var total, units float64
	for _, g := range strata {
		if !g.hasValue() {
			continue
		}
		s.add(g)
		total, units = total+g.SquaredError*g.Units*(g.Units-1), units+g.Units
		for n, p := range Pairs(k) {
			if p[0] == p[1] {
				squares[p[0]] += at(g.Moments, k+n)
			}
		}
	}
	outcome := append([]float64{}, s.outcome...)
	slopes, used := s.solve(squares)
	explained := floats.Dot(slopes, outcome) / total // infinite or NaN if the values are constant, or if a sum has overflowed
	if math.IsInf(explained, 0) || !(explained >= max(minExplained, chanceFactor*float64(used)/units)) {
		return nil
	}
	return slopes
}

// solve solves the normal equations by Gauss-Jordan elimination, which overwrites s. A redundant covariate gets the slope 0. squares has
// each covariate's sum of squares, which bounds the rounding errors.
func (s scatter) solve(squares []float64) (slopes Slopes, used int) {
	isUsed := make([]bool, len(squares))
	for i, row := range s.covariates {
		if isUsed[i] = row[i] > minRemainder*squares[i]; !isUsed[i] {
			continue
		}
		for j, other := range s.covariates {
			if j != i {
				factor := other[i] / row[i]
				floats.AddScaled(other, -factor, row)
				s.outcome[j] -= factor * s.outcome[i]
			}
		}
	}
	slopes = make(Slopes, len(squares))
	for i := range slopes {
		if isUsed[i] {
			slopes[i], used = s.outcome[i]/s.covariates[i][i], used+1
		}
	}
	return slopes, used
}

// Adjustment describes the adjusted value of one treatment.
type Adjustment struct {
	Predicted    float64 // the part of the value that the covariates predict, up to a constant that all treatments share
	SquaredError float64 // of the value without that part
}

// minResidual is the share of the variance that always remains, because a smaller remainder would consist of rounding errors.
const minResidual = 1e-6

// Adjust returns the adjustment of one treatment's units in one stratum.
func (b Slopes) Adjust(g Group) Adjustment {
	if !g.hasValue() {
		return Adjustment{}
	}
	s := newScatter(len(b))
	s.add(g)
	var predicted, change float64
	for i, slope := range b {
		predicted += slope * at(g.Moments, i) / g.Units
		change += slope * (floats.Dot(b, s.covariates[i]) - 2*s.outcome[i])
	}
	return Adjustment{predicted, max(g.SquaredError+change/g.Units/(g.Units-1), minResidual*g.SquaredError)}
}
