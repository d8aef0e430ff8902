package simulation

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	ackInterval    = 5 * time.Millisecond   // how often to check the journal for new acknowledgements
	statusInterval = 100 * time.Millisecond // slow enough not to disturb the nodes whose latency is measured
	// recoveryMargin is how long latencies still count as disturbed after the cluster has recovered, because restarted
	// nodes have cold caches and connections.
	recoveryMargin = time.Second
	// installTimeout limits the creation of the experiments on a ready cluster.
	installTimeout = 30 * time.Second
)

// Options configures the load on a cluster. The same seed produces the same requests at the same times. Loads on the
// same cluster must use different seeds.
type Options struct {
	Rate     float64 // treatment requests per second; exposures and purchases are additional
	Seed     uint64
	Progress io.Writer // receives progress messages
	MayFail  bool      // allow failed requests, for faults that no availability guarantee covers

	Patience time.Duration // request timeout of the simulated users; the default is 30 seconds
}

// Session is a cluster under load, into which a script injects faults.
type Session struct {
	Cluster *localcluster.Cluster
	Client  *client.Client // for a script's own calls, which are not part of the load

	o       Options
	start   time.Time
	journal *journal // the acknowledged writes
	load    *load    // the requests of the simulated users
	floor   *load    // empty requests, which measure the machine's noise floor

	warmUpEnd    time.Time // the end of the warm-up; earlier latencies are ignored
	repaired     time.Time // when the current fault was repaired, or when it began if it needs no repair
	disturbances []Disturbance
}

// Disturbance describes one injected fault and its effect.
type Disturbance struct {
	Name   string           `json:"name"`
	At     Millis           `json:"at_ms"`               // start of the fault, relative to the start of the load
	Pause  Millis           `json:"pause_ms"`            // longest time without an acknowledged new assignment
	Target Millis           `json:"target_ms,omitempty"` // the longest acceptable Pause; 0 if the fault has no target
	From   pgcluster.NodeID `json:"primary_before"`
	To     pgcluster.NodeID `json:"primary_after"`
	Healed Millis           `json:"healed_after_ms"` // from the fault until the cluster could survive another node failure
	Rejoin Millis           `json:"rejoin_ms"`       // the part of Healed after the fault was repaired

	window window // the period in which latencies count as disturbed, including recoveryMargin
}

// Drive puts a ready cluster under load, runs script, waits for all responses and returns the report. It returns an
// error if script fails or the measurement is impossible. Violated guarantees are reported by Report.Err instead.
func Drive(ctx context.Context, c *localcluster.Cluster, o Options, script func(context.Context, *Session) error) (Report, error) {
	admin, err := c.Client()
	if err != nil {
		return Report{}, err
	}
	installCtx, cancel := context.WithTimeout(ctx, installTimeout)
	defer cancel()
	if err := Install(installCtx, admin, loadExperiments()); err != nil {
		return Report{}, err
	}
	j := newJournal(fmt.Sprintf("shopper-%d-", o.Seed))
	s := &Session{
		Cluster: c, Client: admin, o: o, start: time.Now(), journal: j,
		load: newLoad(c, j), floor: newLoad(c, j),
	}
	s.warmUpEnd, s.load.timeout = s.start, o.Patience

	stop := make(chan struct{})
	loadCtx, cancelLoad := context.WithCancel(ctx)
	defer cancelLoad()
	var streams sync.WaitGroup
	streams.Go(func() { s.load.run(loadCtx, s.start, newWorkload(o.Seed, o.Rate).next, stop) })
	streams.Go(func() { s.floor.run(loadCtx, s.start, newPings(o.Seed, o.Rate).next, stop) })
	err = script(ctx, s)
	close(stop)
	if err != nil {
		cancelLoad()
	}
	streams.Wait()
	if err != nil {
		return Report{}, err
	}
	return s.buildReport(ctx)
}

// Warm ends the warm-up. The report ignores the latencies of earlier requests.
func (s *Session) Warm() { s.warmUpEnd = time.Now() }

// Hold waits for d while the load continues.
func (s *Session) Hold(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Say prints a timestamped progress message.
func (s *Session) Say(format string, args ...any) {
	fmt.Fprintf(s.o.Progress, "%7.1f s  %s\n", time.Since(s.start).Seconds(), fmt.Sprintf(format, args...))
}

// Disturb injects a fault by running steps. It waits until the cluster has recovered and acknowledges new assignments,
// and records the write pause. It also waits for the requests from the time of the fault, because a request that spans two
// faults could outlast any client's timeout.
func (s *Session) Disturb(ctx context.Context, name string, steps func(context.Context) error) error {
	before, err := s.Cluster.Primary(ctx)
	if err != nil {
		return err
	}
	from := time.Now()
	s.repaired = from
	if err := steps(ctx); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := s.Cluster.WaitReady(ctx); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	healed := time.Now()
	if err := s.AwaitEnrolment(ctx, healed); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	after, err := s.Cluster.Primary(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	d := Disturbance{
		Name: name, At: Millis(from.Sub(s.start)), From: before, To: after, Target: targetPause(name),
		Healed: Millis(healed.Sub(from)), Rejoin: Millis(healed.Sub(s.repaired)), Pause: Millis(s.journal.longestPause(from, time.Now())),
		window: window{from: from, to: healed.Add(recoveryMargin)},
	}
	s.disturbances = append(s.disturbances, d)
	s.Say("%s: writes paused %d ms, primary %s, recovered after %.1f s",
		name, time.Duration(d.Pause).Milliseconds(), after, time.Duration(d.Healed).Seconds())
	if err := s.AwaitAnswers(ctx, healed); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Repaired marks the time at which the current fault was repaired. Disturbance.Rejoin is measured from that time.
func (s *Session) Repaired() { s.repaired = time.Now() }

// AwaitTraffic waits until at least n assignments, n exposures and n events have been acknowledged.
func (s *Session) AwaitTraffic(ctx context.Context, n int) error {
	return s.await(ctx, fmt.Sprintf("%d assignments, exposures and events each to be acknowledged", n), ackInterval, func() bool {
		a := s.journal.acknowledged()
		return min(a.Assignments, a.Exposures, a.Events) >= n
	})
}

// AwaitEnrolment returns once the assignment of a new unit was acknowledged after t.
func (s *Session) AwaitEnrolment(ctx context.Context, t time.Time) error {
	return s.await(ctx, "a new unit to be assigned", ackInterval, func() bool { return s.journal.enrolledSince(t) })
}

// AwaitAnswers waits until all requests that were scheduled before t have finished.
func (s *Session) AwaitAnswers(ctx context.Context, t time.Time) error {
	return s.await(ctx, "requests to finish", statusInterval, func() bool { return s.load.finishedUntil(t) })
}

// await polls until ok returns true or ctx ends. description completes the error message "wait for ...".
func (s *Session) await(ctx context.Context, description string, interval time.Duration, ok func() bool) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for !ok() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", description, context.Cause(ctx))
		case <-tick.C:
		}
	}
	return nil
}

// Epoch waits until the cluster accepts writes, and returns its epoch, which increases whenever a node becomes primary.
func (s *Session) Epoch(ctx context.Context) (uint64, error) {
	status, err := s.Cluster.WaitStatus(ctx, "the cluster accepts writes", func(st failover.Status) bool {
		return st.Level != failover.LevelNoWrites
	})
	return status.Epoch, err
}

// Roles returns the primary and the other nodes.
func (s *Session) Roles(ctx context.Context) (pgcluster.NodeID, []pgcluster.NodeID, error) {
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return "", nil, err
	}
	return primary, s.otherNodes(primary), nil
}

// Failover runs fault and returns once the cluster accepts writes in a later epoch.
func (s *Session) Failover(ctx context.Context, fault func() error) error {
	epoch, err := s.Epoch(ctx)
	if err != nil {
		return err
	}
	if err := fault(); err != nil {
		return err
	}
	_, err = s.Cluster.WaitStatus(ctx, "the cluster accepts writes in a later epoch", func(st failover.Status) bool {
		return st.Epoch > epoch && st.Level != failover.LevelNoWrites
	})
	return err
}
