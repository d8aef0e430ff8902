package analysis

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/runplan"
)

// fixedHorizonDrift is the expected z at which a fixed-horizon test has a power of 80 %.
const fixedHorizonDrift = 2.8016

// findDrift simulates runs with normal data that end at the given size, and have one always-valid analysis per day. It returns the expected z at
// the end for which the power is 80 %, and the share of false positives.
func findDrift(method experiment.RunMethod, units int64, experiments int) (drift, falsePositives float64) {
	const looks = runplan.DefaultDays
	e := newTwoArmExperiment(experiment.Metric{})
	e.Run.Method = method
	var bounds [looks]float64
	for i := range bounds {
		bounds[i] = zFromP(NewDesign(e, nil).defaultRule().alpha(e.Alpha(), units*int64(i+1)/looks)) * math.Sqrt(float64(i+1))
	}
	random, needed := rand.New(rand.NewPCG(5, 6)), make([]float64, experiments) // the smallest drift that gives each experiment a verdict
	for n := range needed {
		sum, isWrong := 0.0, false
		needed[n] = math.Inf(1)
		for i, bound := range bounds {
			sum += random.NormFloat64()
			needed[n], isWrong = min(needed[n], (bound-sum)*math.Sqrt(looks)/float64(i+1)), isWrong || math.Abs(sum) > bound
		}
		if isWrong {
			falsePositives++
		}
	}
	slices.Sort(needed)
	return needed[experiments*4/5], falsePositives / float64(experiments)
}

// A run that xpd has tuned needs at most 2.1 times the fixed-horizon sample size, if it ends within a factor of three of the tuned size, or
// enrolls at least a tenth of the traffic. XPD_BENCH=stats simulates more experiments.
func TestTuning_limitsSampleSize(t *testing.T) {
	t.Parallel()
	experiments := 10_000
	if isLongCalibration() {
		experiments = 200_000
	}
	for _, units := range []int64{5000, 50_000, 500_000, 5_000_000} {
		measure := func(name string, tuned int64) (times float64) {
			drift, falsePositives := findDrift(experiment.RunMethod{TunedUnits: tuned}, units, experiments)
			times = drift * drift / fixedHorizonDrift / fixedHorizonDrift
			t.Logf("%7d units, %-26s tuned to %8d: %.2f times the fixed-horizon size, type I error %.2f %%", units, name+",", tuned, times, 100*falsePositives)
			if falsePositives > experiment.DefaultAlpha {
				t.Errorf("%d units, %s: the type I error is too high", units, name)
			}
			return times
		}
		for _, c := range []struct {
			name  string
			tuned int64
		}{
			{"a third of the tuned size", 3 * units},
			{"the tuned size", units},
			{"three times the tuned size", max(units/3, runplan.MinTunedUnits)},
			{"all of the traffic", runplan.TuneUnits(float64(units), 0)},
			{"a third of the traffic", runplan.TuneUnits(float64(3*units), 0)},
			{"a tenth of the traffic", runplan.TuneUnits(float64(10*units), 0)},
		} {
			if times := measure(c.name, c.tuned); times > 2.1 {
				t.Errorf("%d units, %s: %.2f times the fixed-horizon size, want at most 2.1", units, c.name, times)
			}
		}
		measure("a thirtieth of the traffic", runplan.TuneUnits(float64(30*units), 0))
		measure("release 0.5", TunedUnits)
	}
}

func TestTunedUnitsOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ expected, planned, stored, want int64 }{
		{0, 0, 0, 5000}, {0, 0, 20_000, 20_000}, {0, 300, 20_000, 300}, {700, 0, 20_000, 700},
	} {
		e := newTwoArmExperiment(experiment.Metric{})
		e.ExpectedUnits, e.PlannedUnits, e.Run.Method.TunedUnits = c.expected, c.planned, c.stored
		if got := TunedUnitsOf(e); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
