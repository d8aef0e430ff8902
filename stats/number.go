package stats

import "github.com/xpd-platform/xpd/stats/figure"

// SRMThreshold is the p-value below which group sizes count as a sample ratio mismatch.
const SRMThreshold = figure.SRMThreshold

type (
	// Number is a result that may be undefined. Number and the types below are declared in package figure, so that code
	// that only reads results need not import stats.
	Number = figure.Number
	// Interval is a confidence interval that may be undefined.
	Interval = figure.Interval
	// Effect is an estimate with its interval.
	Effect = figure.Effect
	// ChiSquare is the result of a chi-square test.
	ChiSquare = figure.ChiSquare
)

// number returns v as a Number, which is undefined if v is NaN or infinite.
func number(v float64) Number { return figure.Of(v) }

// interval returns the Interval from low to high, which is undefined unless both ends are finite.
func interval(low, high float64) Interval { return figure.Between(low, high) }
