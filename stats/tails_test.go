package stats

import (
	"math"
	"testing"
)

func TestNormalTails(t *testing.T) {
	t.Parallel()
	for _, alpha := range []float64{0.999, 0.5, 0.05, 1e-6, 1e-40, 1e-300} {
		if got := normalTwoSided(normalCritical(alpha)); !(math.Abs(got-alpha) <= 1e-11*alpha) {
			t.Errorf("tail of the critical value for %g is %g", alpha, got)
		}
	}
}
