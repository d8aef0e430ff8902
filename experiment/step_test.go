package experiment_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// A new run buckets units independently of the previous run, even if that run used another system's bucketing method.
func TestTake_newRun(t *testing.T) {
	t.Parallel()
	e := buttonExperiment(func(e *experiment.Experiment) {
		e.Bucketing = &experiment.Bucketing{Method: "growthbook_v2", Seed: "button"}
	})
	next, err := e.Take(experiment.Step{NewRun: true}, epoch)
	if err != nil {
		t.Fatal(err)
	}
	next.Run.ID, next.Run.Salt = 2, []byte("run-2")
	var counts [2][2]float64
	first, second := newSnapshot(t, 1, e), newSnapshot(t, 2, next)
	const n = 10_000
	for i := range n {
		_, a := first.Assign(unit(i), nil, nil, epoch)
		_, b := second.Assign(unit(i), nil, nil, epoch)
		counts[a[0].Treatment][b[0].Treatment]++
	}
	for _, row := range counts {
		for _, got := range row {
			if got < n/4-200 || got > n/4+200 {
				t.Fatalf("treatments of the first and the second run: %v, want a quarter each", counts)
			}
		}
	}
}
