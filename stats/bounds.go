package stats

import (
	"fmt"
	"math"

	"gonum.org/v1/gonum/integrate/quad"
)

// minInformationStep is the smallest increase in the information fraction that [Bounds] allows between two interim
// analyses.
const minInformationStep = 1. / 500

// Bounds returns the boundaries of a group sequential test: the |z| above which an experiment may stop at each planned
// interim analysis. It uses the O'Brien-Fleming spending function (Lan and DeMets 1983, Biometrika 70:659) and
// spends alpha/2 on each side. Early analyses spend little alpha, so the last boundary is close to that of a
// fixed-horizon test. The test has more power than [Sequence], but needs the sample size in advance.
//
// information is the fraction of the planned units at each analysis. It must grow by at least 1/500 each time, and is 1
// at the final analysis. Analyses may be added or moved while the experiment runs, but not based on its results. A
// boundary is undefined if the analysis is so early that no result could cross it. Invalid fractions and an alpha
// outside (0, 1) are an [*InvalidError].
func Bounds(information []float64, alpha float64) ([]Number, error) {
	return SpendingBounds(information, information, alpha)
}

// SpendingBounds is like [Bounds] for interim analyses whose information differs from the plan, as it does when outcomes
// are delayed or a treatment starts late. schedule is the planned information fraction at each analysis, and determines
// how much of alpha the analysis may spend. information determines how the analyses are correlated; only its ratios
// matter. Both slices follow the rules of [Bounds] and must have the same length.
func SpendingBounds(schedule, information []float64, alpha float64) ([]Number, error) {
	if err := validateAlpha(alpha); err != nil {
		return nil, err
	}
	if err := validateShares("information", information); err != nil {
		return nil, err
	}
	if err := validateShares("schedule", schedule); err != nil {
		return nil, err
	}
	if len(schedule) != len(information) {
		reason := fmt.Sprintf("has %d interim analyses, but information has %d; the lengths must be equal", len(schedule), len(information))
		return nil, &InvalidError{Field: "schedule", Reason: reason}
	}
	bounds := make([]Number, len(information))
	var score scoreDensity
	spent := 0.0
	for i, t := range information {
		spend := normalTwoSided(normalCritical(alpha/2) / math.Sqrt(schedule[i]))
		bound := score.bound(t, spend-spent)
		if i+1 < len(information) {
			score = score.advance(t, bound)
		}
		spent = spend
		bounds[i] = number(bound)
	}
	return bounds, nil
}

// validateShares checks that shares grow by at least minInformationStep at a time and do not exceed 1.
func validateShares(field string, shares []float64) error {
	previous := 0.0
	for i, t := range shares {
		if !(t-previous >= minInformationStep*(1-1e-9) && t <= 1) {
			reason := fmt.Sprintf("the fraction %g at analysis %d must be at most 1 and exceed the previous fraction %g by at least %g",
				t, i+1, previous, minInformationStep)
			return &InvalidError{Field: field, Reason: reason}
		}
		previous = t
	}
	return nil
}

// scoreDensity is the density of the score z·sqrt(information) among experiments that have not stopped, evaluated at
// quadrature nodes. Between interim analyses the score moves like a Brownian motion (Armitage, McPherson and Rowe 1969,
// JRSS A 132:235). The zero value is the state before the first analysis.
type scoreDensity struct {
	information float64
	nodes, mass []float64 // the scores at the quadrature nodes, and the probability mass at each
}

// probabilityAbove returns the probability of exceeding score at a later analysis with the given information.
func (s scoreDensity) probabilityAbove(score, information float64) float64 {
	step := math.Sqrt(information - s.information)
	if s.nodes == nil {
		return upperTail(score / step)
	}
	var p float64
	for i, from := range s.nodes {
		p += s.mass[i] * upperTail((score-from)/step)
	}
	return p
}

// unreachableZ is a z whose tail probability is effectively zero.
const unreachableZ = 38

// bound returns the z that is exceeded with probability p at the next analysis, or +Inf if there is no such z.
func (s scoreDensity) bound(information, p float64) float64 {
	root := math.Sqrt(information)
	if p <= 0 || s.probabilityAbove(unreachableZ*root, information) > p {
		return math.Inf(1)
	}
	// Without earlier analyses the boundary would be z. The logarithm of the tail is concave, so Newton's method descends from there.
	z, step := normalCritical(2*p), math.Sqrt(information-s.information)
	for range 100 {
		tail := s.probabilityAbove(z*root, information)
		if tail == 0 {
			return bisect(0, z, func(z float64) bool { return s.probabilityAbove(z*root, information) > p })
		}
		change := math.Log(tail/p) * tail / (root * s.density(z*root, step))
		if z += change; math.Abs(change) < 1e-8 {
			break
		}
	}
	return z
}

// advance returns the density at the next analysis, truncated to the scores within that analysis's boundary.
func (s scoreDensity) advance(information, bound float64) scoreDensity {
	step := math.Sqrt(information - s.information)
	edge := min(bound, unreachableZ) * math.Sqrt(information)
	points := 32 + int(6*edge/step)
	next := scoreDensity{information: information, nodes: make([]float64, points), mass: make([]float64, points)}
	quad.Legendre{}.FixedLocations(next.nodes, next.mass, -edge, edge)
	for i, to := range next.nodes[:(points+1)/2] { // The nodes and the density are symmetric.
		next.mass[i] *= s.density(to, step)
		next.mass[points-1-i] = next.mass[i]
	}
	return next
}

// density returns the density of the score at the value to, after a normal increment whose standard deviation is step.
func (s scoreDensity) density(to, step float64) float64 {
	normal := func(z float64) float64 { return math.Exp(-z*z/2) / math.Sqrt(2*math.Pi) / step }
	if s.nodes == nil {
		return normal(to / step)
	}
	var sum float64
	for i, from := range s.nodes {
		sum += s.mass[i] * normal((to-from)/step)
	}
	return sum
}
