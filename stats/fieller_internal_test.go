package stats

import (
	"math"
	"testing"
)

// The expected interval comes from a published example that uses the normal quantile.
func TestFieller(t *testing.T) {
	t.Parallel()
	const meanC, meanT = 8.2, 8.75
	got := fieller((meanT-meanC)/meanC, 150./5000/meanC/meanC, 163./5100/meanC/meanC, normalCritical(0.05))
	if math.Abs(got.Low-0.0073639616274336905) > 1e-14 || math.Abs(got.High-0.13044640891311565) > 1e-14 {
		t.Errorf("fieller() = %+v", got)
	}
}
