package conformance

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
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
		t.Run("asyncio/nodes", func(t *testing.T) { runScenarios(t, f, "asyncio", f.configureNodes("n1")) })
	})
	t.Run("balancer", func(t *testing.T) { testBalancer(t, f) })
	t.Run("erasure", func(t *testing.T) { testErasure(t, f) })
	t.Run("hung node", func(t *testing.T) { testHungNode(t, f) })
	t.Run("failover", func(t *testing.T) { testFailover(t, f) })
	t.Run("outage", func(t *testing.T) { testOutage(t, f) })
}

// A user who returns after an erasure is exposed again, although the application has cached the first exposure.
func testErasure(t *testing.T, f *fixture) {
	t.Helper()
	for _, language := range languages {
		for _, c := range []config{f.configureNodes("n1"), f.configureEdge(language)} {
			d, id := startDriver(t, language, c), f.newUser()
			treatment := show(t, d, id)
			flush(t, d, 0)
			f.expectStored(t, id, treatment, 0)
			f.erase(t, id)
			testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error { // Nodes and edges learn of the erasure after a moment.
				show(t, d, id)
				d.execute(command{Op: "flush"})
				history, err := f.admin.UnitHistory(ctx, user(id))
				if err == nil && (len(history.Assignments) != 1 || history.Assignments[0].ExposedAt == nil) {
					err = fmt.Errorf("%s through %s: want a new exposure, got %+v", language, c.Addresses[0], history)
				}
				return err
			})
		}
	}
}

func (f *fixture) erase(t *testing.T, id string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, f.cluster.URLs()[0]+"/v1/units/user/"+id, nil)
	testkit.NoError(t, err)
	request.Header.Set("Authorization", "Bearer "+f.cluster.Token())
	transport := client.NewTransport(f.cluster.Trust())
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	testkit.NoError(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the erasure of %s returned %s", id, response.Status)
	}
}

// After the failover, the second node is killed too. A flag that needs the database then gets the application's fallback, and
// the edge still serves the application's other requests.
func testOutage(t *testing.T, f *fixture) {
	t.Helper()
	ids := make([]string, 10_001) // too many for an edge
	for i := range ids {
		ids[i] = fmt.Sprint("staff-", i)
	}
	_, err := f.admin.Targets().PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0)
	testkit.NoError(t, err)
	_, err = f.admin.Targets().ListUnits(t.Context(), "staff", "user", ids)
	testkit.NoError(t, err)
	flag := scenario{fixture: f}.putFlag(t, `"default": "default", "rules": [{"when": "segment('staff')", "value": "staff"}]`)
	var apps []scenario
	for _, language := range languages {
		s := scenario{fixture: f, app: startDriver(t, language, f.configureEdge(language)), language: language}
		s.awaitValue(t, command{User: ids[0], Flag: flag}, `"fallback"`, `"staff"`)
		apps = append(apps, s)
	}
	testkit.NoError(t, f.cluster.KillNode(t.Context(), findPrimary(t, f)))
	for _, s := range apps {
		if r := s.app.execute(command{Op: "value", User: f.newUser(), Flag: flag, Fallback: `"fallback"`}); r.Value != `"fallback"` || r.Error != "" {
			t.Errorf("%s got %+v, want the fallback without an error", s.language, r)
		}
		show(t, s.app, f.newUser())
	}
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
	testkit.NoError(t, f.cluster.WaitReady(ctx))
	for id, d := range stranded {
		flush(t, d, 0)
		history, err := f.admin.UnitHistory(ctx, user(id))
		testkit.NoError(t, err)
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
	testkit.NoError(t, err)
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
	testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) (err error) {
		primary, err = f.cluster.Primary(ctx)
		return err
	})
	return primary
}
