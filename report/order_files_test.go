package report_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Each order has up to six versions with random buyers, and the stop lies among the versions. The versions arrive in a random sequence.
func TestOrders_doNotDependOnTheSequenceOfFiles(t *testing.T) {
	t.Parallel()
	withSales := func(d *experiment.Definition) {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
		d.Metrics = []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}}
	}
	runOnBothEngines(t, withSales, func(s *story) {
		const orders = 300
		buyers := [][]string{s.exposeNewUnits("a", orders), s.exposeNewUnits("b", orders), s.exposeNewUnits("c", orders)}
		s.advanceClock(10 * day)
		s.moveToState(experiment.StateStopped)
		stop, random := s.now(), rand.New(rand.NewPCG(1, 2))
		s.advanceClock(10 * day)
		var files [6][]experiment.Event
		var want [3]float64
		for no := range orders {
			sequence := random.Perm(2 + random.IntN(len(files)-1))
			atStop := random.IntN(len(sequence))
			for version, file := range sequence {
				treatment, total := random.IntN(len(buyers)), random.Int64N(10)*random.Int64N(10_000)
				e := newOrder(buyers[treatment][no], fmt.Sprint("order", no), stop.Add(-7*day), total)
				files[file] = append(files[file], changedAt(e, stop.Add(time.Duration(version-atStop)*day-time.Hour)))
				if version == atStop {
					want[treatment] += float64(total)
				}
			}
		}
		for _, file := range files {
			s.importEvents(s.t, file...)
			s.advanceClock(time.Hour)
		}
		for i, result := range s.readCurrentReport().Metrics[0].Results {
			if got := result.Value.Value * float64(result.Units); math.Abs(got-want[i]) > 0.01 {
				s.t.Errorf("the sales of %s are %.0f, want %.0f", result.Treatment, got, want[i])
			}
		}
	})
}
