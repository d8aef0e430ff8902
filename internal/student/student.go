// Package student computes the tails and the critical values of Student's t distribution, accurately even for tiny probabilities.
package student

import (
	"math"

	"gonum.org/v1/gonum/mathext"
	"gonum.org/v1/gonum/stat/distuv"
)

// largeDF is the number of degrees of freedom from which Student's t is computed by its expansion around the normal
// distribution. gonum's incomplete beta function subtracts log-gamma values that grow with the degrees of freedom, so
// its p-values have 12 correct digits at 2,000, 6 at 1e9 and 2 at 1e13. The expansion becomes more accurate instead.
const largeDF = 2000

// maxT caps t, because larger values overflow the expansion. With largeDF or more degrees of freedom, the tail at maxT
// is already 0.
const maxT = 1e9

// TwoSided is P(|T| >= |t|) with df degrees of freedom.
func TwoSided(t, df float64) float64 {
	t = math.Abs(t)
	switch {
	case df >= largeDF:
		return math.Erfc(hill(min(t, maxT), df) / math.Sqrt2)
	case t < 1:
		// df/(df+t²) would round away a small t.
		return 1 - mathext.RegIncBeta(0.5, df/2, t*t/(df+t*t))
	default:
		return mathext.RegIncBeta(df/2, 0.5, df/(df+t*t))
	}
}

// hill maps t to the z with the same tail (Hill 1970, Algorithm 395,
// Communications of the ACM 13:617).
func hill(t, df float64) float64 {
	a := df - 0.5
	b := 48 * a * a
	w := math.Sqrt(a * math.Log1p(t*(t/df)))
	w2 := w * w
	second := w * (((4*w2+33)*w2+240)*w2 + 855) / (10 * b * (b + 0.8*w2*w2 + 100))
	return w + w*(w2+3)/b - second
}

// Critical is the t with TwoSided(t, df) = alpha.
func Critical(alpha, df float64) float64 {
	if df >= largeDF {
		return fisher(-mathext.NormalQuantile(alpha/2), df)
	}
	// gonum's inverse has 13 correct digits for common alphas, and as few as two for tiny alphas. The tail is close to
	// a power of t, so Newton's method on the logarithms quickly restores full precision.
	t := -distuv.StudentsT{Sigma: 1, Nu: df}.Quantile(alpha / 2)
	for range 3 {
		p := TwoSided(t, df)
		slope := 2 * t * distuv.StudentsT{Sigma: 1, Nu: df}.Prob(t) / p
		t *= math.Exp(math.Log(p/alpha) / slope)
	}
	return t
}

// fisher maps z to the t with the same tail, to fourth order in 1/df (Abramowitz
// and Stegun 1964, formula 26.7.5, after Fisher and Cornish).
func fisher(z, df float64) float64 {
	z2 := z * z
	g1 := z * (z2 + 1) / 4
	g2 := z * ((5*z2+16)*z2 + 3) / 96
	g3 := z * (((3*z2+19)*z2+17)*z2 - 15) / 384
	g4 := z * ((((79*z2+776)*z2+1482)*z2-1920)*z2 - 945) / 92160
	return z + (g1+(g2+(g3+g4/df)/df)/df)/df
}
