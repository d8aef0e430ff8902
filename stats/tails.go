package stats

import (
	"math"

	"gonum.org/v1/gonum/mathext"
)

// normalTwoSided is P(|Z| >= |z|). Erfc stays accurate where 1-CDF rounds to 0.
func normalTwoSided(z float64) float64 { return math.Erfc(math.Abs(z) / math.Sqrt2) }

// upperTail is P(Z >= z).
func upperTail(z float64) float64 { return math.Erfc(z/math.Sqrt2) / 2 }

// normalCritical is the z with normalTwoSided(z) = alpha.
func normalCritical(alpha float64) float64 { return -mathext.NormalQuantile(alpha / 2) }
