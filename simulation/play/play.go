package play

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

const (
	// requestTimeout limits a request across all nodes and retries. It is much longer than any failover.
	requestTimeout = 2 * time.Minute
	// maxInFlight limits concurrent visits. Additional visits would only queue in this process, not in the service.
	maxInFlight = 500
	// minEditInterval is the minimum time between two edits, so that each edit can reach every node.
	minEditInterval  = 700 * time.Millisecond
	maxEdits         = 200 // limits the number of experiment edits in one simulation
	progressInterval = 10 * time.Second
)

// Options configures a simulation. The same Seed, People and Duration produce the same users and edits.
type Options struct {
	Seed     uint64
	People   int // the number of simulated users
	Duration time.Duration
	Progress io.Writer // receives progress messages

	Cluster *localcluster.Cluster // the cluster to inject faults into; nil disables node faults
	Faults  int                   // the number of node faults, spread evenly over the simulation

	Shops *Shops // the application processes that use local evaluation; nil disables local evaluation
	Edges *Edges // nil disables edges
}

// runner holds the state of a running simulation.
type runner struct {
	o     Options
	s     Service
	w     world.World    // the generator of the workload
	admin *client.Client // for edits and verification, which are not part of the users' load
	shop  *shop          // the application that buffers exposures and events, without local evaluation
	local []*localShop   // the applications with local evaluation, and the edges
	judge *oracle.Judge  // the test oracle

	edges    []*localShop // the edges in local
	edgeTurn atomic.Int64 // the round-robin counter of balance

	editing sync.Mutex // held during an edit, and by a fault that edits must wait for

	mu       sync.Mutex
	pending  []pendingCheck    // not yet passed to the oracle
	keys     []string          // experiment keys, in order of creation
	types    map[string]string // unit types, by layer key and by experiment key
	versions map[string]int64  // the latest version, by experiment key
	turn     int               // the round-robin counter of nextClient
	r        Report            // the results so far
}

// pendingCheck is a call to the oracle that is deferred until no edit is in progress.
type pendingCheck struct {
	at  time.Time
	run func(*oracle.Judge)
}

// Run runs a simulation against a ready service. It returns an error only if the simulation cannot run. Violated
// guarantees are listed in the Report.
func Run(ctx context.Context, s Service, o Options) (Report, error) {
	if o.Shops == nil {
		o.Shops = new(Shops)
	}
	if o.Edges == nil {
		o.Edges = new(Edges)
	}
	sim := &runner{
		o: o, s: s, versions: map[string]int64{}, types: map[string]string{},
		w: world.World{Seed: o.Seed, People: o.People, Start: time.Now(), Duration: o.Duration},
		r: Report{Seed: o.Seed, People: o.People, Edits: map[string]int{}, Faults: map[string]int{}},
	}
	var err error
	if sim.admin, err = s.Client(s.URLs); err != nil {
		return sim.r, err
	}
	experimenter, err := sim.setUp(ctx)
	if err != nil {
		return sim.r, fmt.Errorf("create the simulation's experiments: %w", err)
	}
	if sim.shop, err = sim.openShop(); err != nil { //nolint:contextcheck // a Recorder is stopped with Close
		return sim.r, fmt.Errorf("start the simulated application: %w", err)
	}
	if err = sim.openLocalShops(ctx); err == nil {
		err = sim.simulate(ctx, experimenter)
	}
	if err == nil {
		revisitAllShops(ctx, sim)
	}
	if err := errors.Join(err, sim.closeLocalShops(ctx), sim.shop.close(ctx)); err != nil {
		return sim.r, err
	}
	if err := sim.verify(ctx); err != nil {
		return sim.r, fmt.Errorf("compare the responses with the stored data: %w", err)
	}
	return sim.r, nil
}

// simulate runs visits, edits and faults concurrently, until the time is up and all requests have finished.
func (sim *runner) simulate(ctx context.Context, e *world.Experimenter) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	timeLimit, end := context.WithTimeout(ctx, time.Until(sim.w.Start.Add(sim.o.Duration)))
	defer end()
	var parts sync.WaitGroup
	parts.Go(func() { sim.runVisits(ctx) })
	parts.Go(func() { sim.runEdits(ctx, timeLimit, e) })
	parts.Go(func() { sim.reportProgress(timeLimit) })
	parts.Go(func() {
		if err := sim.runNodeFaults(ctx, timeLimit); err != nil {
			stop(fmt.Errorf("inject a node fault: %w", err))
		}
	})
	for _, plan := range sim.listFaultPlans() {
		parts.Go(func() {
			if err := sim.runLocalFaults(ctx, timeLimit, plan); err != nil {
				stop(fmt.Errorf("inject a fault into an application or an edge: %w", err))
			}
		})
	}
	parts.Wait()
	return context.Cause(ctx)
}

// runVisits starts each visit at its scheduled time.
func (sim *runner) runVisits(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, maxInFlight)
	calendar := sim.w.Calendar()
	for v, ok := calendar.Next(); ok; v, ok = calendar.Next() {
		if !sleepUntil(ctx, sim.w.Start.Add(v.At)) {
			return
		}
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		wg.Go(func() {
			sim.performVisit(ctx, v)
			<-slots
		})
	}
}

// sleepUntil waits until at. It returns false if ctx ends first.
func sleepUntil(ctx context.Context, at time.Time) bool {
	timer := time.NewTimer(time.Until(at))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// enqueueCheck queues a call to the oracle.
func (sim *runner) enqueueCheck(check func(*oracle.Judge)) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.pending = append(sim.pending, pendingCheck{time.Now(), check})
}

// flushChecks passes the queued calls to the oracle. No edit may be in progress, so that the oracle knows every version
// that a response can name.
func (sim *runner) flushChecks() {
	sim.mu.Lock()
	checks := sim.pending
	sim.pending = nil
	sim.mu.Unlock()
	for _, n := range checks {
		n.run(sim.judge)
	}
}

// nextClient returns a client that starts with the next node in round-robin order. An offset other than 0 selects a
// later node without advancing the rotation.
func (sim *runner) nextClient(offset int) (*client.Client, error) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	if offset == 0 {
		sim.turn++
	}
	first := (sim.turn + offset) % len(sim.s.URLs)
	return sim.s.Client(append(append([]string(nil), sim.s.URLs[first:]...), sim.s.URLs[:first]...))
}

// logf prints a timestamped progress message.
func (sim *runner) logf(format string, args ...any) {
	fmt.Fprintf(sim.o.Progress, "%7.1f s  %s\n", time.Since(sim.w.Start).Seconds(), fmt.Sprintf(format, args...))
}

// reportProgress periodically prints the number of visits and requests.
func (sim *runner) reportProgress(timeLimit context.Context) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-timeLimit.Done():
			return
		case <-tick.C:
			sim.mu.Lock()
			visits, requests := sim.r.Visits, sim.r.Requests
			sim.mu.Unlock()
			sim.logf("%d of %d visits, %d requests", visits, sim.w.Visits(), requests)
		}
	}
}

// countRequest counts a request, whether it was retried, and its failure, if any. A request that this process canceled is not a failure.
func (sim *runner) countRequest(operation string, retried bool, err error) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.r.Requests++
	if retried {
		sim.r.Retried++
	}
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	sim.r.Failed++
	if sim.r.Failed <= maxFailures {
		sim.r.Violations = append(sim.r.Violations, oracle.Violation{Check: "every request is answered", Text: operation + ": " + err.Error()})
	}
}

// maxFailures limits how many failed requests are described in the report.
const maxFailures = 5
