package failover_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// upgradeCluster simulates a cluster whose nodes execute each order before their next report. The system ID identifies
// the data: 7 before an upgrade and 8 after it.
type upgradeCluster struct {
	t         *testing.T
	s         failover.State
	v         failover.View
	nodes     map[pgcluster.NodeID]*upgradeNode
	stepError func(pgcluster.Order) string // Returns the error of an upgrade step, or "" for success.
	rollback  pgcluster.WayBack            // The state of rollback replication that every node reports.
}

type upgradeNode struct {
	pgcluster.Report

	dead       bool
	generation uint64
	builtFor   uint64 // The operation for which the node has built data.
	sync       pgcluster.SyncSet
}

func newUpgradeCluster(t *testing.T, nodes int) *upgradeCluster {
	t.Helper()
	c := &upgradeCluster{t: t, s: steadyState(), v: newView(), nodes: map[pgcluster.NodeID]*upgradeNode{}, rollback: pgcluster.WayBack{Follows: true}}
	c.stepError = func(pgcluster.Order) string { return "" }
	c.s.Members, c.s.Sync.Durable = nil, pgcluster.SyncSet{K: nodes / 2}
	for i := range nodes {
		id := pgcluster.NodeID(fmt.Sprint("n", i+1))
		c.s.Members, c.nodes[id] = append(c.s.Members, pgcluster.Member{ID: id}), &upgradeNode{Report: standby(id)}
		if i > 0 {
			c.s.Sync.Durable = c.s.Sync.Durable.With(id)
		}
	}
	c.nodes["n1"] = &upgradeNode{Report: primary(func(r *pgcluster.Report) { r.SyncNames = c.s.Sync.Durable.Names() }), sync: c.s.Sync.Durable}
	c.collectReports()
	return c
}

// collectReports advances the clock by 100 ms, simulates replication and collects the reports of the live nodes.
func (c *upgradeCluster) collectReports() {
	c.v.Now += 100 * time.Millisecond
	c.v.Wall = time.Unix(0, 0).Add(c.v.Now)
	for _, m := range c.s.Members {
		n := c.nodes[m.ID]
		up := c.nodes[n.Receiver.Upstream]
		n.Receiver.Streaming = n.Running() && up != nil && up.Running() && up.SystemID == n.SystemID && up.Led == n.Followed
		if n.Receiver.Streaming {
			n.Position, n.Lineage, c.v.Streamed[m.ID] = up.Position, up.Lineage, c.v.Now
		}
	}
	for _, n := range c.nodes {
		n.Senders = nil
		for _, m := range c.s.Members {
			if o := c.nodes[m.ID]; o.Receiver.Streaming && o.Receiver.Upstream == n.Node {
				s := newSender(m.ID, n.Position.LSN)
				s.SyncPriority = map[bool]int{true: 1}[n.sync.Has(m.ID)]
				n.Senders = append(n.Senders, s)
			}
		}
		if n.Running() && n.Role == pgcluster.RolePrimary && n.sync.K > 0 && len(n.Senders) >= n.sync.K {
			n.Barrier, n.BarrierAt = n.Led, n.Position.LSN
		}
		c.publishReport(n)
	}
}

func (c *upgradeCluster) publishReport(n *upgradeNode) {
	goal, rollback := c.s.UpgradeGoal(), c.rollback
	rollback.Undo = goal.Undo
	n.Upgrades, n.Config, n.Replayed, n.LogicalSlotsIn = true, c.s.Settings.Version, n.Position.LSN, n.Open
	n.Version, n.Upgrade.WayBack = map[string]string{"7": "15.9", "8": "17.2"}[n.SystemID], &rollback
	if goal.Unpublish {
		n.Upgrade.Unpublished = goal.Generation
	}
	if !n.dead {
		c.v.Reports[n.Node] = failover.Observation{Report: n.Report, At: c.v.Now}
	}
}

// decide runs Decide once, executes the orders and checks the invariants of an upgrade.
func (c *upgradeCluster) decide() {
	c.t.Helper()
	next, orders := failover.Decide(c.s, c.v, policy)
	if next.Generation.ID != c.s.Generation.ID {
		holders := slices.DeleteFunc(slices.Collect(maps.Values(c.nodes)), func(n *upgradeNode) bool { return n.builtFor != next.Generation.ID })
		if len(holders) <= next.K() {
			c.t.Fatalf("committed with the data on %d nodes", len(holders))
		}
	}
	c.setState(next)
	for _, o := range orders {
		if n := c.nodes[o.Node]; !n.dead {
			c.executeOrder(n, o)
		}
	}
	c.collectReports()
	for _, n := range c.nodes {
		if n.Running() && n.Open == c.s.Primary.Epoch && n.SystemID != c.s.SystemID {
			c.t.Fatalf("%s is open with the data %s, but the cluster's data is %s", n.Node, n.SystemID, c.s.SystemID)
		}
	}
}

func (c *upgradeCluster) setState(next failover.State) {
	phase := func(s failover.State) string {
		if s.Op == nil {
			return ""
		}
		return fmt.Sprint(s.Op.Phase, s.Op.Epoch)
	}
	if phase(next) != phase(c.s) {
		c.v.PhaseSince = c.v.Now
	}
	c.s = next
}

func (c *upgradeCluster) executeOrder(n *upgradeNode, o pgcluster.Order) {
	c.t.Helper()
	if o.Stamp.Epoch < n.Pledged.Epoch {
		c.t.Fatalf("%s has pledged to epoch %d, and is ordered %+v", n.Node, n.Pledged.Epoch, o)
	}
	c.installGeneration(n, o)
	n.Pledged = o.Stamp
	n.Order = pgcluster.OrderStatus{
		Kind: o.Kind, Stamp: o.Stamp, Upgrade: o.Upgrade, SyncSeq: o.SyncSeq, Upstream: o.Upstream, Timeline: o.Lineage.Current(), Reclone: o.Reclone, Done: true,
	}
	switch o.Kind { //nolint:exhaustive // other orders do not affect the simulation
	case pgcluster.OrderStop, pgcluster.OrderRecruit:
		n.Recruited, n.Open, n.Receiver.Upstream = o.Stamp.Epoch, 0, ""
		if n.Role == pgcluster.RoleStandby {
			n.Process, n.PositionKnown = pgcluster.ProcessRunning, true
		} else if n.Running() {
			n.Process = pgcluster.ProcessStopped
		}
	case pgcluster.OrderLead:
		if n.Role == pgcluster.RoleNone {
			c.t.Fatalf("%s is ordered to lead without data", n.Node)
		}
		if t := n.Position.Timeline; n.Role == pgcluster.RoleStandby {
			n.Lineage, n.Position.Timeline = append(slices.Clone(n.Lineage), pgcluster.Switch{Parent: t, At: n.Position.LSN, Child: t + 1}), t+1
		}
		n.Role, n.Process, n.PositionKnown, n.Led, n.Recruited = pgcluster.RolePrimary, pgcluster.ProcessRunning, true, o.Stamp.Epoch, 0
		n.sync, n.SyncNames, n.Receiver.Upstream = o.Sync, o.Sync.Names(), ""
		if o.Open {
			n.Open = n.Led
		}
	case pgcluster.OrderFollow:
		if up := c.nodes[o.Upstream]; n.Role == pgcluster.RoleNone && (!up.Running() || up.SystemID != o.SystemID) {
			n.Order = pgcluster.OrderStatus{} // There is nothing to clone yet.
			return
		}
		n.Role, n.Process, n.PositionKnown, n.SystemID = pgcluster.RoleStandby, pgcluster.ProcessRunning, true, o.SystemID
		n.Followed, n.Recruited, n.Open, n.Receiver.Upstream = o.Stamp.Epoch, 0, 0, o.Upstream
	case pgcluster.OrderUpgrade:
		if n.Order.Error = c.stepError(o); n.Order.Error == "" {
			n.runUpgradeStep(o.Upgrade)
		}
	}
}

func (n *upgradeNode) runUpgradeStep(o pgcluster.UpgradeOrder) {
	switch source := o.Source == n.Node; {
	case o.Step == pgcluster.StepConvert && source:
		n.builtFor, n.Upgrade.Made = o.ID, &pgcluster.MadeData{ID: o.ID, SystemID: "8", End: pgcluster.Position{Timeline: 1, LSN: 500}}
	case o.Step == pgcluster.StepDrain:
		n.builtFor, n.Upgrade.Made = o.ID, &pgcluster.MadeData{ID: o.ID, SystemID: "7", End: pgcluster.Position{Timeline: 1, LSN: 200}}
	case o.Step == pgcluster.StepLink || o.Step == pgcluster.StepHalt:
		n.builtFor = o.ID
	case o.Step == pgcluster.StepSeal:
		n.Open = 0
	}
	if o.Step == pgcluster.StepConvert {
		n.Process, n.PositionKnown = pgcluster.ProcessStopped, false
	}
}

// installGeneration switches a node to the data generation of the order. A node that has not built that data ends up
// empty.
func (c *upgradeCluster) installGeneration(n *upgradeNode, o pgcluster.Order) {
	c.t.Helper()
	g := o.Generation
	if g.ID <= n.generation {
		return
	}
	if g.Made && n.builtFor != g.ID {
		c.t.Fatalf("%s is ordered to install data that it has not built", n.Node)
	}
	n.generation = g.ID
	withoutData(&n.Report)
	if !g.Made {
		return
	}
	n.SystemID, n.Position, n.Role, n.Followed = o.SystemID, c.s.Floor, pgcluster.RoleStandby, g.Epoch
	if n.Node == c.s.Upgrade.Holders[0] {
		n.Role, n.PositionKnown, n.Led, n.Followed = pgcluster.RolePrimary, true, g.Epoch, 0
	}
}

// killHost stops all processes on a host. The data on its disk survives.
func (c *upgradeCluster) killHost(id pgcluster.NodeID) {
	n := c.nodes[id]
	if n.Running() {
		crashed(&n.Report)
	}
	n.dead, n.Order, n.Upgrade = true, pgcluster.OrderStatus{}, pgcluster.UpgradeReport{}
}

func (c *upgradeCluster) status() failover.UpgradeStatus {
	return failover.DescribeUpgrade(c.s, c.v, policy)
}

// isSettled reports whether no change is in progress and all live standbys stream from an open primary.
func (c *upgradeCluster) isSettled() bool {
	return c.s.Op == nil && !c.status().Busy() && c.s.Sync.Pending == nil && !c.nodes[c.s.Primary.Node].dead &&
		!slices.ContainsFunc(c.s.Members, func(m pgcluster.Member) bool {
			n := c.nodes[m.ID]
			return !n.dead && n.Open != c.s.Primary.Epoch && (!n.Receiver.Streaming || !c.s.Sync.Durable.Has(m.ID))
		})
}

func (c *upgradeCluster) runUntilSettled() {
	c.t.Helper()
	for range 600 {
		if c.decide(); c.isSettled() {
			return
		}
	}
	c.t.Fatalf("the cluster does not settle: %s\n%+v", c.status().Text, failover.Explain(c.s, c.v, policy))
}

func (c *upgradeCluster) applyRequest(next failover.State, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	c.setState(next)
}

func (c *upgradeCluster) beginUpgrade() {
	c.t.Helper()
	c.applyRequest(failover.BeginUpgrade(c.s, c.v, policy, 17, 0, ""))
}

func (c *upgradeCluster) beginRollback() {
	c.t.Helper()
	c.applyRequest(failover.UndoUpgrade(c.s, c.v, policy, 0, ""))
}

func (c *upgradeCluster) runUntilPhase(ph failover.Phase) {
	c.t.Helper()
	for range 100 {
		if c.s.Op != nil && c.s.Op.Phase == ph {
			return
		}
		c.decide()
	}
	c.t.Fatalf("phase %s is not reached: %s", ph, c.status().Text)
}

// expectStage checks the upgrade stage, its status text, and the system ID and wal_level that belong to the stage.
func (c *upgradeCluster) expectStage(want failover.UpgradeStage, wantText string) {
	c.t.Helper()
	system, level := "7", ""
	switch want { //nolint:exhaustive // the other stages run the old version
	case failover.StageUpgraded:
		system, level = "8", "logical"
	case failover.StageFinished:
		system = "8"
	}
	u := c.status()
	if u.Stage != want || !strings.Contains(u.Text, wantText) || c.s.SystemID != system || c.s.Cluster() != "7" || c.s.Settings.Postgres["wal_level"] != level {
		c.t.Fatalf("%s, with data %s of cluster %s and %v: %s\nwant %s: %s", u.Stage, c.s.SystemID, c.s.Cluster(), c.s.Settings.Postgres, u.Text, want, wantText)
	}
}

func TestUpgrade_upgradeRollbackAndFinish(t *testing.T) {
	t.Parallel()
	c := newUpgradeCluster(t, 3)
	c.beginUpgrade()
	c.runUntilPhase(failover.PhasePromote)
	for c.s.Op != nil {
		c.decide()
	}
	if n := c.nodes["n1"]; n.generation != 0 {
		t.Error("the old primary is cloned while clients wait")
	}
	c.runUntilSettled()
	c.expectStage(failover.StageUpgraded, "PostgreSQL 15 on n1 up to date")
	if _, err := failover.Switchover(c.s, c.v, policy, "", ""); err == nil || !c.status().Fragile {
		t.Error("a switchover that would break the rollback is allowed, or the status does not warn about it")
	}
	c.beginRollback()
	c.runUntilSettled()
	c.expectStage(failover.StageUndone, "runs 15")
	c.beginUpgrade()
	c.runUntilSettled()
	c.applyRequest(failover.FinishUpgrade(c.s, c.v, policy, ""))
	c.runUntilSettled()
	c.expectStage(failover.StageFinished, "is finished")
	if goal := c.s.UpgradeGoal(); goal.Keeper != "" {
		t.Errorf("%s still keeps the old version", goal.Keeper)
	}
}

// An upgrade or a rollback either completes or aborts cleanly when a node fails at any step, whether briefly, for long
// or permanently.
func TestUpgrade_completesOrAborts(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{3, 5} {
		for _, undoing := range []bool{false, true} {
			ends := make(map[failover.UpgradeStage]int)
			for victim := range 3 {
				for moment := range 14 {
					for _, downtime := range []int{2, 40, 0} {
						t.Logf("%d nodes, undoing %v: n%d is lost at %d for %d", nodes, undoing, victim+1, moment, downtime)
						ends[runWithNodeFailure(newUpgradeCluster(t, nodes), undoing, pgcluster.NodeID(fmt.Sprint("n", victim+1)), moment, downtime)]++
					}
				}
			}
			if len(ends) != 2 {
				t.Errorf("%d nodes, undoing %v: the final stages are %v, want both completed and aborted runs", nodes, undoing, ends)
			}
		}
	}
}

// runWithNodeFailure kills victim after moment steps of an upgrade or a rollback, and returns the final stage. The
// victim returns after downtime steps, or never if downtime is 0.
func runWithNodeFailure(c *upgradeCluster, undoing bool, victim pgcluster.NodeID, moment, downtime int) failover.UpgradeStage {
	c.t.Helper()
	back, on := failover.StageGivenUp, failover.StageUpgraded
	if c.beginUpgrade(); undoing {
		c.runUntilSettled()
		c.beginRollback()
		c.runUntilPhase(failover.PhaseSeal)
		back, on = failover.StageUpgraded, failover.StageUndone
	}
	before := c.s.Generation.ID
	for range moment {
		c.decide()
	}
	c.killHost(victim)
	for range downtime {
		c.decide()
	}
	c.nodes[victim].dead = downtime == 0
	c.runUntilSettled()
	if c.s.Generation.ID != before {
		back = on
	}
	c.expectStage(back, "")
	return back
}

func TestUpgrade_isAborted(t *testing.T) {
	t.Parallel()
	failing := func(step pgcluster.UpgradeStep) func(*upgradeCluster) {
		return func(c *upgradeCluster) {
			c.stepError = func(o pgcluster.Order) string {
				return map[bool]string{true: "no room"}[o.Upgrade.Step == step]
			}
		}
	}
	for says, trouble := range map[string]func(*upgradeCluster){
		"on n1: no room": failing(pgcluster.StepPrepare),
		"on n2: no room": failing(pgcluster.StepConvert),
		"on n3: no room": failing(pgcluster.StepLink),
		"cancelled": func(c *upgradeCluster) {
			c.runUntilPhase(failover.PhaseLink)
			c.applyRequest(failover.CancelUpgrade(c.s, c.v, policy, ""))
		},
		"writes were paused for the maximum of 30s": func(c *upgradeCluster) {
			c.runUntilPhase(failover.PhaseConvert)
			c.v.Now += failover.UsualMaxPause
			c.collectReports()
		},
	} {
		c := newUpgradeCluster(t, 3)
		c.beginUpgrade()
		trouble(c)
		c.runUntilSettled()
		if c.expectStage(failover.StageGivenUp, says); c.s.Primary.Node != "n1" {
			t.Errorf("%s: the primary has moved to %s", says, c.s.Primary.Node)
		}
	}
}

func TestUndo_isRefusedWithWhatWouldBeLost(t *testing.T) {
	t.Parallel()
	c := newUpgradeCluster(t, 3)
	c.beginUpgrade()
	c.runUntilSettled()
	epoch := c.s.Primary.Epoch
	c.rollback = pgcluster.WayBack{Broken: "a slot is gone", Lost: 12}
	c.beginRollback()
	c.runUntilSettled()
	if c.expectStage(failover.StageUpgraded, "up to 12 rows would be lost: a slot is gone"); c.s.Primary.Epoch != epoch {
		t.Error("the refused rollback paused writes")
	}
}

func TestUpgrade_rightAfterRollback(t *testing.T) {
	t.Parallel()
	c := newUpgradeCluster(t, 3)
	for _, begin := range []func(){c.beginUpgrade, c.beginRollback} {
		begin()
		c.runUntilSettled()
	}
	seen := c.v.Reports[c.s.Primary.Node]
	seen.Report.Version = "" // The version is unknown right after the node has switched its data.
	c.v.Reports[c.s.Primary.Node] = seen
	if c.beginUpgrade(); c.s.Upgrade.From != 15 {
		t.Errorf("the upgrade starts from version %d, want 15", c.s.Upgrade.From)
	}
}

func TestUpgrade_refusals(t *testing.T) {
	t.Parallel()
	upgrade := func(to int) func(*upgradeCluster) (failover.State, error) {
		return func(c *upgradeCluster) (failover.State, error) {
			return failover.BeginUpgrade(c.s, c.v, policy, to, 0, "")
		}
	}
	changeReport := func(id pgcluster.NodeID, f reportChange) func(*upgradeCluster) {
		return func(c *upgradeCluster) { o := c.v.Reports[id]; f(&o.Report); c.v.Reports[id] = o }
	}
	nothing := func(*upgradeCluster) {}
	for says, tc := range map[string]struct {
		before  func(*upgradeCluster)
		request func(*upgradeCluster) (failover.State, error)
	}{
		"specify a newer major version": {nothing, upgrade(15)},
		"would not survive a failover":  {nothing, upgrade(16)},
		"n3 is too old to support":      {changeReport("n3", func(r *pgcluster.Report) { r.Upgrades = false }), upgrade(17)},
		"drop debezium":                 {changeReport("n1", func(r *pgcluster.Report) { r.LogicalSlots = []string{"debezium"} }), upgrade(17)},
		"n3 is unreachable":             {func(c *upgradeCluster) { delete(c.v.Reports, "n3") }, upgrade(17)},
		"needs 2 streaming standbys":    {func(c *upgradeCluster) { *c = *newUpgradeCluster(c.t, 2) }, upgrade(17)},
		"an upgrade is in progress":     {(*upgradeCluster).beginUpgrade, upgrade(17)},
		"is not finished":               {func(c *upgradeCluster) { c.beginUpgrade(); c.runUntilSettled() }, upgrade(18)},
		"never upgraded":                {nothing, func(c *upgradeCluster) (failover.State, error) { return failover.UndoUpgrade(c.s, c.v, policy, 0, "") }},
		"too late to cancel": {
			func(c *upgradeCluster) { c.beginUpgrade(); c.runUntilPhase(failover.PhasePromote) },
			func(c *upgradeCluster) (failover.State, error) { return failover.CancelUpgrade(c.s, c.v, policy, "") },
		},
		"because a rollback may need that data": {
			func(c *upgradeCluster) {
				c.beginUpgrade()
				c.runUntilSettled()
				c.killHost("n1")
				c.killHost("n3")
				c.collectReports()
			},
			func(c *upgradeCluster) (failover.State, error) { return failover.FinishUpgrade(c.s, c.v, policy, "") },
		},
	} {
		c := newUpgradeCluster(t, 3)
		tc.before(c)
		if _, err := tc.request(c); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want a refusal that says %q", err, says)
		}
	}
}
