package analysis

import (
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestEarlierMismatch(t *testing.T) {
	t.Parallel()
	treatments := []experiment.Treatment{{No: 0, Weight: 1}, {No: 1, Weight: 1}}
	weights := []Weight{{Version: 1, Treatment: 0, Weight: 1}, {Version: 1, Treatment: 1, Weight: 1}}
	find := func(days ...[2]int64) (int, bool) {
		var counts [][]Count
		var a, b int64
		for _, day := range days {
			a, b = a+day[0], b+day[1]
			counts = append(counts, []Count{{Treatment: 0, Version: 1, Assigned: a, Exposed: a}, {Treatment: 1, Version: 1, Assigned: b, Exposed: b}})
		}
		return findImbalancedPeriod(treatments, counts, weights)
	}
	if got, isLarge := find([2]int64{0, 0}, [2]int64{500, 500}, [2]int64{800, 200}, [2]int64{200, 800}); got != 2 || !isLarge {
		t.Errorf("two imbalances that cancel each other are found in the period %d (large: %t), want 2", got, isLarge)
	}
	if got, isLarge := find([2]int64{300, 100}, [2]int64{500_000, 500_000}); got != 0 || isLarge {
		t.Errorf("a small early imbalance is found in the period %d (large: %t), want 0", got, isLarge)
	}
	random, alarms := rand.New(rand.NewPCG(1, 2)), 0
	for range 2000 {
		days := make([][2]int64, 30)
		for i := range 100 * len(days) {
			days[i/100][random.IntN(2)]++
		}
		if first, _ := find(days...); first >= 0 {
			alarms++
		}
	}
	if alarms > 4 {
		t.Errorf("%d of 2,000 random splits fail the check, whose level is 0.001", alarms)
	}
}
