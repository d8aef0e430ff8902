package stats_test

import (
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// The always-valid SRM test is checked 100 times per run. It must rarely flag a 50:50 split, and must usually detect a 52:48 split.
func TestWatched(t *testing.T) {
	t.Parallel()
	simulateAlarmRate := func(share float64) float64 {
		const runs, looks, between = 2000, 100, 200
		rng := rand.New(rand.NewPCG(7, 7))
		alarms := 0
		for range runs {
			var heads, units int64
			for range looks {
				for range between {
					units++
					if rng.Float64() < share {
						heads++
					}
				}
				test, err := stats.ChiSquareGOF([]int64{heads, units - heads}, []float64{1, 1})
				if err != nil {
					t.Fatal(err)
				}
				if stats.Watched(test.Statistic.Value, test.DF, units) < 0.05 {
					alarms++
					break
				}
			}
		}
		return float64(alarms) / runs
	}
	if got := simulateAlarmRate(0.5); got > 0.05 {
		t.Errorf("a 50:50 split is flagged in %.3f of the runs, want at most 0.05", got)
	}
	if got := simulateAlarmRate(0.52); got < 0.9 {
		t.Errorf("a 52:48 split is detected in %.3f of the runs, want at least 0.9", got)
	}
}
