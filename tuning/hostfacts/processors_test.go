package hostfacts

import "testing"

func TestBusySince(t *testing.T) {
	t.Parallel()
	before, now := parseTicks("cpu  100 0 100 500 100 0 0 0 50 0\ncpu0 1 2 3"), parseTicks("cpu  140 0 110 520 105 0 0 25 90 0\ncpu0 1 2 3")
	if got := now.BusySince(before); got != 0.75 {
		t.Errorf("BusySince() = %v, want 0.75, including steal time", got)
	}
	if got := parseTicks("").BusySince(parseTicks("")); got != 0 {
		t.Errorf("BusySince() without CPU statistics = %v, want 0", got)
	}
}
