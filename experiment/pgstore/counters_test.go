package pgstore_test

import (
	"maps"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

// sumSeries returns the values of a counter, summed over nodes and keyed by its two label values.
func sumSeries(t *testing.T, name string, nodes ...*prometheus.Registry) map[string]int {
	t.Helper()
	all := map[string]int{}
	for _, node := range nodes {
		families, err := node.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if f.GetName() == name {
					all[m.GetLabel()[0].GetValue()+"/"+m.GetLabel()[1].GetValue()] += int(m.GetCounter().GetValue())
				}
			}
		}
	}
	return all
}

// Two nodes serve the same units concurrently. Together, they count each enrollment and first exposure once.
func TestMetrics_ofExperiments(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	nodes := []*prometheus.Registry{prometheus.NewRegistry(), prometheus.NewRegistry()}
	var stores []*pgstore.Store
	for i, node := range nodes {
		o := storetest.Options(pool)
		o.Registry = node
		if stores = append(stores, storetest.Start(t, o)); i == 0 {
			storetest.MustLayer(t, stores[0], "checkout")
			storetest.MustRun(t, stores[0], storetest.EvenSplit("button", "checkout", 0, experiment.SlotCount))
		}
	}
	const units = 20
	var wg sync.WaitGroup
	for _, s := range stores {
		wg.Go(func() {
			for i := range units + 1 {
				if i < units {
					if _, err := s.Treatments(t.Context(), storetest.User(i), nil); err != nil {
						t.Error(err)
					}
				}
				if _, err := s.Expose(t.Context(), storetest.User(i), []experiment.ExposureRequest{{Experiment: "button"}, {Experiment: storetest.User(i).ID}}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()

	green := 0
	for i := range units {
		if storetest.MustDecide(t, stores[0], storetest.User(i), "button").Treatment == "green" {
			green++
		}
	}
	got := sumSeries(t, "xpd_experiment_units_total", nodes...)
	maps.Copy(got, sumSeries(t, "xpd_experiment_exposures_total", nodes...))
	maps.DeleteFunc(got, func(_ string, n int) bool { return n == 0 })
	want := map[string]int{
		"button/control": units - green, "button/green": green,
		"button/confirmed": units, "button/already": units, "button/not_assigned": 2, "/unknown_experiment": 2 * (units + 1),
	}
	maps.DeleteFunc(want, func(_ string, n int) bool { return n == 0 })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("counters (-want +got):\n%s", diff)
	}
}
