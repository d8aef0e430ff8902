package failover_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// settingValues holds max_connections and max_worker_processes. A standby needs at least the primary's value of both.
type settingValues [2]int

func (v settingValues) atLeast(o settingValues) settingValues {
	return settingValues{max(v[0], o[0]), max(v[1], o[1])}
}

// fakeHost is a node that executes each order immediately.
type fakeHost struct {
	r                   pgcluster.Report
	current, configured settingValues // The values of the running server and of its configuration.
	required            settingValues // The primary's values, as recorded in the node's WAL.
	starts              int
}

// start starts PostgreSQL as an agent does: a standby gets at least the values that its WAL requires.
func (h *fakeHost) start() {
	h.starts++
	h.current = h.configured
	if h.r.Role == pgcluster.RoleStandby {
		h.current = h.configured.atLeast(h.required)
	}
	h.r.Process = pgcluster.ProcessRunning
}

// restartCluster simulates a rolling restart of three nodes.
type restartCluster struct {
	t          *testing.T
	s          failover.State
	v          failover.View
	phase      string
	hosts      map[pgcluster.NodeID]*fakeHost
	violations []string // The cases in which a standby had a lower value than its primary.
}

func newRestartCluster(t *testing.T) *restartCluster {
	t.Helper()
	c := &restartCluster{t: t, s: steadyState(), v: newView(), hosts: map[pgcluster.NodeID]*fakeHost{}}
	for _, r := range []pgcluster.Report{primary(), standby("n2"), standby("n3")} {
		c.hosts[r.Node] = &fakeHost{r: r, current: settingValues{100, 100}, configured: settingValues{100, 100}, required: settingValues{100, 100}}
	}
	return c
}

// collectReports advances the clock by 100 ms and returns a view with the current report of each node.
func (c *restartCluster) collectReports() failover.View {
	v := &c.v
	v.Now += 100 * time.Millisecond
	if op := c.s.Op; op != nil {
		if phase := fmt.Sprint(op.ID, op.Phase, op.To); phase != c.phase {
			c.phase, v.PhaseSince = phase, v.Now
		}
	} else {
		v.PhaseSince = v.Now - policy.Settled
	}
	for id, h := range c.hosts {
		r := h.r
		r.Senders, r.Higher, r.Lower = nil, nil, nil
		next := h.configured
		if r.Role == pgcluster.RoleStandby {
			next = next.atLeast(h.required) // The agent writes at least the required values.
		}
		for i, name := range []string{"max_connections", "max_worker_processes"} {
			switch {
			case !r.Running():
			case next[i] > h.current[i]:
				r.Higher = append(r.Higher, name)
			case next[i] < h.current[i]:
				r.Lower = append(r.Lower, name)
			}
		}
		rule, _ := pgcluster.ParseSyncSet(r.SyncNames)
		for _, m := range c.s.Members {
			if f := c.hosts[m.ID].r; r.Running() && f.Running() && f.Receiver.Upstream == id {
				s := newSender(m.ID, 100)
				if !rule.Has(m.ID) {
					s.SyncPriority = 0
				}
				r.Senders = append(r.Senders, s)
				v.Streamed[m.ID] = v.Now
			}
		}
		v.Reports[id] = failover.Observation{Report: r, At: v.Now}
	}
	return *v
}

func (c *restartCluster) executeOrder(o pgcluster.Order) {
	h, epoch := c.hosts[o.Node], o.Stamp.Epoch
	r := &h.r
	r.Pledged.Epoch = epoch
	r.Order = pgcluster.OrderStatus{
		Kind: o.Kind, Stamp: o.Stamp, SyncSeq: o.SyncSeq, Upstream: o.Upstream, Timeline: o.Lineage.Current(), Reclone: o.Reclone, Done: true,
	}
	switch o.Kind {
	case pgcluster.OrderCheckpoint:
	case pgcluster.OrderStop:
		r.Process, r.Open, r.Recruited = pgcluster.ProcessStopped, 0, epoch
	case pgcluster.OrderRestart:
		r.Restarted = o.Restart
		h.start()
	case pgcluster.OrderFollow:
		r.Role, r.Followed, r.SyncNames, r.Recruited = pgcluster.RoleStandby, epoch, "", 0
		r.Receiver = pgcluster.Receiver{Upstream: o.Upstream, Streaming: true}
		if r.Down() {
			h.start()
		}
	case pgcluster.OrderLead:
		c.executeLeadOrder(h, o)
	case pgcluster.OrderInit, pgcluster.OrderRecruit, pgcluster.OrderRest, pgcluster.OrderRestore, pgcluster.OrderUpgrade:
		fallthrough
	default:
		c.t.Fatalf("unexpected %s order for %s", o.Kind, o.Node)
	}
	c.replayAndCheckSettings()
}

func (c *restartCluster) executeLeadOrder(h *fakeHost, o pgcluster.Order) {
	r, epoch := &h.r, o.Stamp.Epoch
	if r.Role == pgcluster.RoleStandby {
		r.Position.Timeline++
		r.Lineage = append(r.Lineage, pgcluster.Switch{Parent: r.Position.Timeline - 1, At: 100, Child: r.Position.Timeline})
	}
	r.Role, r.Led, r.Recruited, r.Receiver = pgcluster.RolePrimary, epoch, 0, pgcluster.Receiver{}
	if r.Down() {
		h.start()
	}
	r.SyncNames, r.Barrier, r.BarrierAt = o.Sync.Names(), epoch, 100
	if o.Open {
		r.Open = epoch
	}
}

// replayAndCheckSettings makes each standby replay its primary's values, and records a violation if the standby runs
// with lower values.
func (c *restartCluster) replayAndCheckSettings() {
	for _, m := range c.s.Members {
		h := c.hosts[m.ID]
		up, follows := c.hosts[h.r.Receiver.Upstream]
		if !follows || !up.r.Running() || up.r.Role != pgcluster.RolePrimary || !h.r.Running() {
			continue
		}
		h.required, up.required = up.current, up.current
		if h.current != h.current.atLeast(up.current) {
			c.violations = append(c.violations, fmt.Sprintf("%s has %v, its primary %v", m.ID, h.current, up.current))
		}
	}
}

// restartAll runs a rolling restart of all nodes to completion.
func (c *restartCluster) restartAll() {
	c.t.Helper()
	s, err := failover.Restart(c.s, c.collectReports(), policy, "", "")
	if err != nil {
		c.t.Fatal(err)
	}
	c.s = s
	for quiet := 0; quiet < 3; quiet++ {
		var orders []pgcluster.Order
		c.s, orders = failover.Decide(c.s, c.collectReports(), policy)
		if c.s.Op != nil || len(orders) > 0 {
			quiet = -1
		}
		for _, o := range orders {
			c.executeOrder(o)
		}
		if c.v.Now > now+time.Minute {
			c.t.Fatalf("the restart does not finish: %v", formatDecision(c.s, orders))
		}
	}
}

// For every combination of raised and lowered settings, no standby ever has a lower value than its primary, all nodes
// end with the requested values, and the primary role moves at most once.
func TestRestart_order(t *testing.T) {
	t.Parallel()
	ways := []int{100, 200, 50}
	for _, first := range ways {
		for _, second := range ways {
			next := settingValues{first, second}
			t.Run(fmt.Sprint(next), func(t *testing.T) {
				t.Parallel()
				c := newRestartCluster(t)
				for _, h := range c.hosts {
					h.configured = next
				}
				c.restartAll()
				higher, lower := max(first, second) > 100, min(first, second) < 100
				for id, h := range c.hosts {
					starts := 1
					if higher && lower && id != "n1" {
						starts = 2
					}
					if h.current != next || h.starts != starts {
						t.Errorf("%s has %v after %d starts, want %d", id, h.current, h.starts, starts)
					}
				}
				if len(c.violations) > 0 {
					t.Errorf("a standby could not replay: %v", c.violations)
				}
				if p := c.s.Primary; p.Epoch != 2 || p.Node == "n1" != lower {
					t.Errorf("%s is primary of epoch %d", p.Node, p.Epoch)
				}
			})
		}
	}
}

// One node can have different values because of ALTER SYSTEM or a per-node setting.
func TestRestart_orderWhenOneNodeDiffers(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		id    pgcluster.NodeID
		next  settingValues
		want  settingValues // The node's values after the restart.
		moves bool
	}{
		{"n1", settingValues{200, 100}, settingValues{200, 100}, true},
		{"n1", settingValues{50, 100}, settingValues{50, 100}, false},
		{"n2", settingValues{50, 100}, settingValues{100, 100}, true}, // A standby keeps at least the primary's value.
	} {
		t.Run(fmt.Sprint(tt.id, tt.next), func(t *testing.T) {
			t.Parallel()
			c := newRestartCluster(t)
			c.hosts[tt.id].configured = tt.next
			c.restartAll()
			if got := c.hosts[tt.id].current; got != tt.want || len(c.violations) > 0 {
				t.Errorf("%s has %v in the end, want %v; violations: %v", tt.id, got, tt.want, c.violations)
			}
			if moved := c.s.Primary.Node != "n1"; moved != tt.moves {
				t.Errorf("the role moved: %t, want %t", moved, tt.moves)
			}
		})
	}
}
