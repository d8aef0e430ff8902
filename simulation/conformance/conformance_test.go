package conformance

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

//nolint:paralleltest // The faults affect the whole cluster, and a second cluster would compete for the CPU.
func TestConformance(t *testing.T) {
	f := startFixture(t)
	t.Run("scenarios", func(t *testing.T) {
		for _, language := range languages {
			t.Run(language+"/nodes", func(t *testing.T) { runScenarios(t, f, language, f.configureNodes("n1")) })
			t.Run(language+"/edge", func(t *testing.T) { runScenarios(t, f, language, f.configureEdge(language)) })
		}
	})
	t.Run("hung node", func(t *testing.T) { testHungNode(t, f) })
	t.Run("failover", func(t *testing.T) { testFailover(t, f) })
}

// The primary's node, which the applications try first, is killed while they serve users.
func testFailover(t *testing.T, f *fixture) {
	t.Helper()
	primary := findPrimary(t, f)
	visitDuringFault(t, f, primary, func() error { return f.cluster.KillNode(t.Context(), primary) })
	if findPrimary(t, f) == primary {
		t.Errorf("%s is still the primary", primary)
	}
}

// The primary's node freezes. Applications that know other addresses continue. Applications that know only the frozen
// node use their defaults, and deliver their events when the node is back.
func testHungNode(t *testing.T, f *fixture) {
	t.Helper()
	primary := findPrimary(t, f)
	onlyPrimary := f.configureNodes(primary)
	onlyPrimary.Addresses, onlyPrimary.TimeoutMS = onlyPrimary.Addresses[:1], 200
	resume := func() {}
	defer func() { resume() }()
	visitDuringFault(t, f, primary, func() error {
		resumeNode, err := localcluster.HangNode(f.cluster, primary)
		if err == nil {
			resume = sync.OnceFunc(resumeNode)
		}
		return err
	})

	stranded := map[string]driver{}
	for _, language := range languages {
		d, id := startDriver(t, language, onlyPrimary), language+"-stranded"
		expectDefaults(t, d.execute(command{Op: "treatment", User: id, Experiment: button, Expose: true}), "error")
		buy(t, d, id, purchase{})
		stranded[id] = d
	}
	resume()
	ctx, cancel := context.WithTimeout(t.Context(), 2*longTimeout)
	defer cancel()
	must(t, f.cluster.WaitReady(ctx))
	for id, d := range stranded {
		flush(t, d, 0)
		history, err := f.admin.UnitHistory(ctx, user(id))
		must(t, err)
		if len(history.Events) != 1 || len(history.Assignments) > 0 && history.Assignments[0].ExposedAt != nil {
			t.Errorf("want one purchase and no exposure, got %+v", history)
		}
	}
}

// visitDuringFault lets new users visit applications before, during and after inject. Each language has one application
// that uses the nodes and one that uses the edge. No request may fail, no treatment may change, and every exposure and
// purchase must be stored once.
func visitDuringFault(t *testing.T, f *fixture, victim pgcluster.NodeID, inject func() error) {
	t.Helper()
	const visitsAfterFault = 10
	var drivers []driver
	for _, language := range languages {
		drivers = append(drivers, startDriver(t, language, f.configureNodes(victim)), startDriver(t, language, f.configureEdge(language)))
	}
	var (
		started, finished sync.WaitGroup
		injected          atomic.Bool
		seen              = make([]map[string]string, len(drivers)) // each driver's treatments, by user
	)
	started.Add(len(drivers))
	for i, d := range drivers {
		seen[i] = map[string]string{}
		finished.Go(func() {
			for remaining := visitsAfterFault; remaining > 0 && (len(seen[i]) == 0 || !t.Failed()); {
				if injected.Load() {
					remaining--
				}
				id := f.newUser()
				seen[i][id] = show(t, d, id)
				buy(t, d, id, purchase{})
				if len(seen[i]) == 1 {
					started.Done()
				}
			}
		})
	}
	started.Wait()
	err := inject()
	injected.Store(true)
	finished.Wait()
	must(t, err)
	for i, d := range drivers {
		flush(t, d, 0)
		for id, treatment := range seen[i] {
			if again := show(t, d, id); again != treatment {
				t.Errorf("the treatment of %s changed from %q to %q", id, treatment, again)
			}
			f.expectStored(t, id, treatment, 1)
		}
	}
}

func findPrimary(t *testing.T, f *fixture) (primary pgcluster.NodeID) {
	t.Helper()
	eventually(t, func(ctx context.Context) (err error) {
		primary, err = f.cluster.Primary(ctx)
		return err
	})
	return primary
}
