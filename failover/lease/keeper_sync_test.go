package lease_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/lease"
	"github.com/xpd-platform/xpd/pgcluster"
)

var errUnreachable = errors.New("no route to host")

// cluster simulates the lease keepers of three nodes on a network that can isolate any node.
type cluster struct {
	mu            sync.Mutex
	leader        pgcluster.NodeID // The Raft leader, or "" if there is none.
	knownLeader   map[pgcluster.NodeID]pgcluster.NodeID
	states        map[pgcluster.NodeID]failover.State
	changed       map[pgcluster.NodeID]chan struct{}
	reports       map[pgcluster.NodeID]pgcluster.Report
	keepers       map[pgcluster.NodeID]*lease.Keeper
	isolated      map[pgcluster.NodeID]bool // These nodes can neither send nor receive.
	suspendedFor  time.Duration             // How long all hosts were suspended.
	responseDelay time.Duration             // The network delay of each response.
	start         time.Time
}

// newCluster runs three nodes until the test ends. n1 is the primary of epoch 4, and n2 is the Raft leader.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	w := &cluster{
		leader: "n2", start: time.Now(),
		knownLeader: map[pgcluster.NodeID]pgcluster.NodeID{},
		states:      map[pgcluster.NodeID]failover.State{},
		changed:     map[pgcluster.NodeID]chan struct{}{},
		reports:     map[pgcluster.NodeID]pgcluster.Report{},
		keepers:     map[pgcluster.NodeID]*lease.Keeper{},
		isolated:    map[pgcluster.NodeID]bool{},
	}
	rule := pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2", "n3"}, K: 1}
	state := failover.State{
		Members: []pgcluster.Member{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}},
		Primary: failover.Primary{Node: "n1", Epoch: 4, Access: failover.AccessOpen},
		Sync:    failover.Sync{Durable: rule},
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	t.Cleanup(func() { cancel(); wg.Wait() })
	pledge := pgcluster.Stamp{Epoch: 4}
	for _, m := range state.Members {
		id := m.ID
		w.states[id], w.knownLeader[id], w.changed[id] = state, "n2", make(chan struct{})
		w.reports[id] = pgcluster.Report{Node: id, Process: pgcluster.ProcessRunning, Role: pgcluster.RoleStandby, Pledged: pledge}
		w.keepers[id] = lease.New(lease.Options{
			Self: id, State: func() (failover.State, uint64) { return w.state(id), 1 },
			Changed: func(uint64) <-chan struct{} { w.mu.Lock(); defer w.mu.Unlock(); return w.changed[id] },
			Leader:  func() pgcluster.NodeID { w.mu.Lock(); defer w.mu.Unlock(); return w.knownLeader[id] },
			Verify:  func(context.Context) error { return w.verify(id) },
			Report:  func() pgcluster.Report { w.mu.Lock(); defer w.mu.Unlock(); return w.reports[id] },
			Nodes:   nodeClient{w, id}, Now: w.now,
			Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		})
	}
	w.reports["n1"] = pgcluster.Report{
		Node: "n1", Process: pgcluster.ProcessRunning, Role: pgcluster.RolePrimary,
		Pledged: pledge, Led: 4, Open: 4, SyncNames: rule.Names(),
	}
	for _, k := range w.keepers {
		wg.Go(func() {
			if err := k.Run(ctx); err != nil {
				t.Errorf("Run() = %v", err)
			}
		})
	}
	return w
}

func (w *cluster) now() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.start) + w.suspendedFor + time.Hour
}

func (w *cluster) state(id pgcluster.NodeID) failover.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.states[id]
}

func (w *cluster) verify(id pgcluster.NodeID) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leader != id || w.isolated[id] {
		return failover.ErrNotLeader
	}
	return nil
}

func (w *cluster) withLock(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// setState changes the state on node id, as an applied Raft entry would.
func (w *cluster) setState(id pgcluster.NodeID, f func(*failover.State)) {
	w.withLock(func() {
		s := w.states[id]
		f(&s)
		w.states[id] = s
		close(w.changed[id])
		w.changed[id] = make(chan struct{})
	})
}

// setReport changes the report of the agent on node id.
func (w *cluster) setReport(id pgcluster.NodeID, f func(*pgcluster.Report)) {
	w.withLock(func() {
		r := w.reports[id]
		f(&r)
		w.reports[id] = r
	})
}

// nodeClient sends one node's requests to the other nodes. A request from or to an isolated node blocks until its
// timeout.
type nodeClient struct {
	w    *cluster
	from pgcluster.NodeID
}

func (l nodeClient) reach(ctx context.Context, id pgcluster.NodeID) error {
	l.w.mu.Lock()
	cut := l.w.isolated[l.from] || l.w.isolated[id]
	l.w.mu.Unlock()
	if !cut {
		return nil
	}
	<-ctx.Done()
	return errUnreachable
}

func (l nodeClient) Lease(ctx context.Context, id pgcluster.NodeID) (pgcluster.Grant, error) {
	if err := l.reach(ctx, id); err != nil {
		return pgcluster.Grant{}, err
	}
	defer l.delayResponse()
	return l.w.keepers[id].Grant(ctx)
}

func (l nodeClient) Confirm(ctx context.Context, id pgcluster.NodeID, epoch uint64) error {
	if err := l.reach(ctx, id); err != nil {
		return err
	}
	defer l.delayResponse()
	return l.w.keepers[id].Confirm(epoch)
}

// delayResponse simulates the network delay after a node has responded.
func (l nodeClient) delayResponse() {
	l.w.mu.Lock()
	slow := l.w.responseDelay
	l.w.mu.Unlock()
	time.Sleep(slow)
}

// expectLease checks every 100 ms for six seconds that a node holds a lease, or holds none if want is false. The check
// therefore detects gaps between renewals.
func (w *cluster) expectLease(t *testing.T, id pgcluster.NodeID, want bool) {
	t.Helper()
	for range 60 {
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if left := w.keepers[id].Left(); (left > 0) != want {
			t.Fatalf("the lease of %s has %v left, want a valid lease: %t", id, left, want)
		}
	}
}

func TestKeeper_renewsAtTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newCluster(t)
		for _, id := range []pgcluster.NodeID{"n1", "n2", "n3"} {
			w.expectLease(t, id, true)
			if left := w.keepers[id].Left(); left > lease.Length {
				t.Errorf("%s has %v left, more than is ever granted", id, left)
			}
		}
	})
}

func TestKeeper_isolatedNodeLosesLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newCluster(t)
		w.expectLease(t, "n1", true)
		w.withLock(func() { w.isolated["n1"] = true })
		time.Sleep(lease.Length)
		synctest.Wait()
		if left := w.keepers["n1"].Left(); left > 0 {
			t.Errorf("%v left of a lease that ended", left)
		}
		if w.keepers["n1"].Awaits(4, false) == nil {
			t.Error("reads of an isolated node do not wait")
		}
		if w.keepers["n1"].Awaits(4, true) != nil {
			t.Error("writes wait for a lease, though the quorum protects them")
		}
		w.expectLease(t, "n1", false)
		w.expectLease(t, "n3", true)

		waiting := w.keepers["n1"].Awaits(4, false)
		w.withLock(func() { w.isolated["n1"] = false })
		<-waiting // synctest reports a deadlock if the channel is never closed.
		w.expectLease(t, "n1", true)
	})
}

// Without a Raft leader, the primary renews its lease through its synchronous standbys.
func TestKeeper_renewsByQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newCluster(t)
		w.expectLease(t, "n1", true)
		w.withLock(func() { w.leader = "" })
		w.expectLease(t, "n1", true)
		w.expectLease(t, "n3", true) // The primary grants a part of its own lease.
		w.expectLease(t, "n1", true)

		// One of two standbys is enough for k = 1.
		w.withLock(func() { w.isolated["n3"] = true })
		w.expectLease(t, "n1", true)

		// A pledge to a new epoch stops the renewals.
		w.setReport("n2", func(r *pgcluster.Report) { r.Pledged.Epoch = 5 })
		time.Sleep(lease.Length)
		w.expectLease(t, "n1", false)
		w.expectLease(t, "n2", false)
	})
}

func TestKeeper_refusesToRenewByQuorum(t *testing.T) {
	t.Parallel()
	for name, report := range map[string]func(*pgcluster.Report){
		"the primary itself has pledged":  func(r *pgcluster.Report) { r.Pledged.Epoch = 5 },
		"the primary is closed":           func(r *pgcluster.Report) { r.Open = 0 },
		"PostgreSQL is down":              func(r *pgcluster.Report) { r.Process = pgcluster.ProcessCrashed },
		"it is a standby":                 func(r *pgcluster.Report) { r.Role = pgcluster.RoleStandby },
		"the primary acknowledges alone":  func(r *pgcluster.Report) { r.SyncNames = "" },
		"somebody else made the rule":     func(r *pgcluster.Report) { r.SyncNames = "FIRST 1 (n2)" },
		"both standbys must acknowledge":  func(r *pgcluster.Report) { r.SyncNames = "ANY 2 (n2, n3)" },
		"only a node that is cut may ack": func(r *pgcluster.Report) { r.SyncNames = "ANY 1 (n3)" },
		"it leads in another epoch":       func(r *pgcluster.Report) { r.Pledged.Epoch, r.Led, r.Open = 5, 5, 5 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newCluster(t)
				w.expectLease(t, "n1", true)
				w.withLock(func() { w.leader, w.isolated["n3"] = "", true })
				w.setReport("n1", report)
				time.Sleep(lease.Length)
				w.expectLease(t, "n1", false)
			})
		})
	}
}

// A lease starts at the time of the request, so a delayed response does not extend it.
func TestKeeper_countsFromRequestTime(t *testing.T) {
	t.Parallel()
	const slow = 200 * time.Millisecond
	for name, leader := range map[string]pgcluster.NodeID{"of the leader": "n2", "of the quorum": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newCluster(t)
				w.withLock(func() { w.leader, w.responseDelay = leader, slow })
				time.Sleep(lease.Length) // Earlier leases expire.
				for range 100 {
					time.Sleep(50 * time.Millisecond)
					synctest.Wait()
					for _, id := range []pgcluster.NodeID{"n1", "n3"} {
						if left := w.keepers[id].Left(); left <= 0 || left > lease.Length-slow {
							t.Fatalf("the lease of %s has %v left, want more than 0 and at most %v", id, left, lease.Length-slow)
						}
					}
				}
			})
		})
	}
}

// The primary never grants a lease that outlasts its own.
func TestKeeper_grantsRemainderOfOwnLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newCluster(t)
		w.expectLease(t, "n3", true)
		w.withLock(func() { w.leader = "" })
		w.expectLease(t, "n3", true) // The primary grants a part of its own lease, which the quorum renews.
		for _, id := range []pgcluster.NodeID{"n2", "n3"} {
			w.setReport(id, func(r *pgcluster.Report) { r.Pledged.Epoch = 5 })
		}
		for range 40 {
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			if left, most := w.keepers["n3"].Left(), w.keepers["n1"].Left(); left > most {
				t.Fatalf("n3 has %v left of its lease, the primary %v", left, most)
			}
		}
		w.expectLease(t, "n1", false)
	})
}

// A node with an outdated state loses the lease of the old epoch at its next renewal.
func TestKeeper_newEpoch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newCluster(t)
		w.expectLease(t, "n3", true)
		w.setState("n2", func(s *failover.State) { s.Primary.Node, s.Primary.Epoch = "n2", 5 })
		time.Sleep(lease.Interval)
		synctest.Wait()
		if w.keepers["n3"].Awaits(4, false) == nil {
			t.Error("reads of the old epoch do not wait")
		}
		if w.keepers["n3"].Awaits(5, false) != nil {
			t.Error("reads of the new epoch wait")
		}
		// When the new state arrives, the lease that was already granted is valid immediately.
		w.setState("n3", func(s *failover.State) { s.Primary.Node, s.Primary.Epoch = "n2", 5 })
		synctest.Wait()
		if w.keepers["n3"].Left() == 0 {
			t.Error("the node has no lease for the current epoch")
		}
	})
}

// With k = 0, only the lease fences an old primary, so writes also need a lease.
func TestKeeper_writesNeedLeaseWithoutSyncStandby(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newCluster(t)
		alone := func(s *failover.State) { s.Sync.Durable = pgcluster.SyncSet{} }
		w.setReport("n1", func(r *pgcluster.Report) { r.SyncNames = "" })
		w.setState("n2", alone) // n1 and n3 have not applied this change.
		time.Sleep(lease.Interval)
		synctest.Wait()
		w.withLock(func() { w.isolated["n1"], w.isolated["n3"] = true, true })
		time.Sleep(lease.Length)
		synctest.Wait()
		for _, id := range []pgcluster.NodeID{"n1", "n3"} {
			if w.keepers[id].Awaits(4, true) == nil {
				t.Errorf("writes of %s do not wait", id)
			}
		}
		if w.keepers["n2"].Awaits(4, true) != nil {
			t.Error("writes of the leader wait")
		}
	})
}

// A lease expires while the host is suspended, although no timer has fired.
func TestKeeper_suspend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newCluster(t)
		w.expectLease(t, "n1", true)
		w.withLock(func() { w.leader, w.isolated["n2"], w.isolated["n3"], w.suspendedFor = "", true, true, lease.Length })
		if left := w.keepers["n1"].Left(); left > 0 {
			t.Errorf("%v left after the suspension", left)
		}
	})
}
