package pgstore

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/xpd-platform/xpd/experiment"
)

func runningExperiments(n int32) []*experiment.Experiment {
	var all []*experiment.Experiment
	for i := range n {
		e := &experiment.Experiment{Run: &experiment.Run{ID: i}}
		e.Key, e.Treatments = fmt.Sprintf("e%03d", i), []experiment.Treatment{{Key: "a"}, {Key: "b", No: 1}}
		all = append(all, e)
	}
	return all
}

func TestExperimentCounters_areBounded(t *testing.T) {
	t.Parallel()
	all, running := newExperimentCounters(promauto.With(prometheus.NewRegistry())), runningExperiments(250)
	want := func(experiments int) {
		t.Helper()
		got := [3]int{testutil.CollectAndCount(all.units), testutil.CollectAndCount(all.exposures), testutil.CollectAndCount(all.ruleFailures)}
		if want := [3]int{2*experiments + 1, 4*experiments + 5, experiments + 1}; got != want {
			t.Errorf("series = %v, want %v", got, want)
		}
	}
	all.syncSeries(running)
	for _, e := range running {
		all.countEnrollments(experiment.Assignment{RunID: e.Run.ID, Treatment: 1})
	}
	want(200)
	if got := testutil.ToFloat64(all.units.WithLabelValues("", "")); got != 50 {
		t.Errorf("%v units are counted without a label, want 50", got)
	}
	all.syncSeries(running[199:202])
	want(3)
	if got := testutil.ToFloat64(all.units.WithLabelValues("e199", "b")); got != 1 {
		t.Errorf("an experiment that keeps running has %v units, want 1", got)
	}
}

func BenchmarkTallies(b *testing.B) {
	all := newExperimentCounters(promauto.With(prometheus.NewRegistry()))
	all.syncSeries(runningExperiments(200))
	for b.Loop() {
		all.countEnrollments(experiment.Assignment{RunID: 7, Treatment: 1})
		all.countExposure(experiment.ExposureResult{Experiment: "e007", Outcome: experiment.ExposureConfirmed})
	}
}
