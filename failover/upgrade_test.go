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

// stage is a cluster whose nodes carry out each order by the next look. Their data are known by
// their system id: 7 at first, 8 after an upgrade.
type stage struct {
	t     *testing.T
	s     failover.State
	v     failover.View
	nodes map[pgcluster.NodeID]*player
	fail  func(pgcluster.Order) string // why a step of an upgrade fails, or ""
	way   pgcluster.WayBack            // of every node
}

type player struct {
	pgcluster.Report

	dead       bool
	generation uint64
	ready      uint64 // the operation for which it has made data
	sync       pgcluster.SyncSet
}

func newStage(t *testing.T, nodes int) *stage {
	t.Helper()
	c := &stage{t: t, s: steady(), v: see(), nodes: map[pgcluster.NodeID]*player{}, way: pgcluster.WayBack{Follows: true}}
	c.fail = func(pgcluster.Order) string { return "" }
	c.s.Members, c.s.Sync.Durable = nil, pgcluster.SyncSet{K: nodes / 2}
	for i := range nodes {
		id := pgcluster.NodeID(fmt.Sprint("n", i+1))
		c.s.Members, c.nodes[id] = append(c.s.Members, pgcluster.Member{ID: id}), &player{Report: standby(id)}
		if i > 0 {
			c.s.Sync.Durable = c.s.Sync.Durable.With(id)
		}
	}
	c.nodes["n1"] = &player{Report: primary(func(r *pgcluster.Report) { r.SyncNames = c.s.Sync.Durable.Names() }), sync: c.s.Sync.Durable}
	c.look()
	return c
}

// look lets a tenth of a second pass, and takes the reports of the living.
func (c *stage) look() {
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
				s := sender(m.ID, n.Position.LSN)
				s.SyncPriority = map[bool]int{true: 1}[n.sync.Has(m.ID)]
				n.Senders = append(n.Senders, s)
			}
		}
		if n.Running() && n.Role == pgcluster.RolePrimary && n.sync.K > 0 && len(n.Senders) >= n.sync.K {
			n.Barrier, n.BarrierAt = n.Led, n.Position.LSN
		}
		c.tell(n)
	}
}

func (c *stage) tell(n *player) {
	goal, way := c.s.UpgradeGoal(), c.way
	way.Undo = goal.Undo
	n.Upgrades, n.Config, n.Replayed, n.LogicalSlotsIn = true, c.s.Settings.Version, n.Position.LSN, n.Open
	n.Version, n.Upgrade.WayBack = map[string]string{"7": "15.9", "8": "17.2"}[n.SystemID], &way
	if goal.Unpublish {
		n.Upgrade.Unpublished = goal.Generation
	}
	if !n.dead {
		c.v.Reports[n.Node] = failover.Observation{Report: n.Report, At: c.v.Now}
	}
}

func (c *stage) decide() {
	c.t.Helper()
	next, orders := failover.Decide(c.s, c.v, policy)
	if next.Generation.ID != c.s.Generation.ID {
		holders := slices.DeleteFunc(slices.Collect(maps.Values(c.nodes)), func(n *player) bool { return n.ready != next.Generation.ID })
		if len(holders) <= next.K() {
			c.t.Fatalf("committed with the data on %d nodes", len(holders))
		}
	}
	c.become(next)
	for _, o := range orders {
		if n := c.nodes[o.Node]; !n.dead {
			c.obey(n, o)
		}
	}
	c.look()
	for _, n := range c.nodes {
		if n.Running() && n.Open == c.s.Primary.Epoch && n.SystemID != c.s.SystemID {
			c.t.Fatalf("%s is open with data %s, and those of the cluster are %s", n.Node, n.SystemID, c.s.SystemID)
		}
	}
}

func (c *stage) become(next failover.State) {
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

func (c *stage) obey(n *player, o pgcluster.Order) {
	c.t.Helper()
	if o.Stamp.Epoch < n.Pledged.Epoch {
		c.t.Fatalf("%s has pledged to epoch %d, and is ordered %+v", n.Node, n.Pledged.Epoch, o)
	}
	c.changeOver(n, o)
	n.Pledged = o.Stamp
	n.Order = pgcluster.OrderStatus{
		Kind: o.Kind, Stamp: o.Stamp, Upgrade: o.Upgrade, SyncSeq: o.SyncSeq, Upstream: o.Upstream, Timeline: o.Lineage.Current(), Reclone: o.Reclone, Done: true,
	}
	switch o.Kind { //nolint:exhaustive // the others change nothing here
	case pgcluster.OrderStop, pgcluster.OrderRecruit:
		n.Recruited, n.Open, n.Receiver.Upstream = o.Stamp.Epoch, 0, ""
		if n.Role == pgcluster.RoleStandby {
			n.Process, n.PositionKnown = pgcluster.ProcessRunning, true
		} else if n.Running() {
			n.Process = pgcluster.ProcessStopped
		}
	case pgcluster.OrderLead:
		if n.Role == pgcluster.RoleNone {
			c.t.Fatalf("%s is to lead without data", n.Node)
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
			n.Order = pgcluster.OrderStatus{} // there is nothing to clone yet
			return
		}
		n.Role, n.Process, n.PositionKnown, n.SystemID = pgcluster.RoleStandby, pgcluster.ProcessRunning, true, o.SystemID
		n.Followed, n.Recruited, n.Open, n.Receiver.Upstream = o.Stamp.Epoch, 0, 0, o.Upstream
	case pgcluster.OrderUpgrade:
		if n.Order.Error = c.fail(o); n.Order.Error == "" {
			n.take(o.Upgrade)
		}
	}
}

func (n *player) take(o pgcluster.UpgradeOrder) {
	switch source := o.Source == n.Node; {
	case o.Step == pgcluster.StepConvert && source:
		n.ready, n.Upgrade.Made = o.ID, &pgcluster.MadeData{ID: o.ID, SystemID: "8", End: pgcluster.Position{Timeline: 1, LSN: 500}}
	case o.Step == pgcluster.StepDrain:
		n.ready, n.Upgrade.Made = o.ID, &pgcluster.MadeData{ID: o.ID, SystemID: "7", End: pgcluster.Position{Timeline: 1, LSN: 200}}
	case o.Step == pgcluster.StepLink || o.Step == pgcluster.StepHalt:
		n.ready = o.ID
	case o.Step == pgcluster.StepSeal:
		n.Open = 0
	}
	if o.Step == pgcluster.StepConvert {
		n.Process, n.PositionKnown = pgcluster.ProcessStopped, false
	}
}

func (c *stage) changeOver(n *player, o pgcluster.Order) {
	c.t.Helper()
	g := o.Generation
	if g.ID <= n.generation {
		return
	}
	if g.Made && n.ready != g.ID {
		c.t.Fatalf("%s is to take data that it has not made", n.Node)
	}
	n.generation = g.ID
	empty(&n.Report)
	if !g.Made {
		return
	}
	n.SystemID, n.Position, n.Role, n.Followed = o.SystemID, c.s.Floor, pgcluster.RoleStandby, g.Epoch
	if n.Node == c.s.Upgrade.Holders[0] {
		n.Role, n.PositionKnown, n.Led, n.Followed = pgcluster.RolePrimary, true, g.Epoch, 0
	}
}

// kill ends all on a host. It comes back with what is on its disk.
func (c *stage) kill(id pgcluster.NodeID) {
	n := c.nodes[id]
	if n.Running() {
		crashed(&n.Report)
	}
	n.dead, n.Order, n.Upgrade = true, pgcluster.OrderStatus{}, pgcluster.UpgradeReport{}
}

func (c *stage) status() failover.UpgradeStatus { return failover.DescribeUpgrade(c.s, c.v, policy) }

// settled reports whether nothing is under way, and all living nodes stream from an open primary.
func (c *stage) settled() bool {
	return c.s.Op == nil && !c.status().Busy() && c.s.Sync.Pending == nil && !c.nodes[c.s.Primary.Node].dead &&
		!slices.ContainsFunc(c.s.Members, func(m pgcluster.Member) bool {
			n := c.nodes[m.ID]
			return !n.dead && n.Open != c.s.Primary.Epoch && (!n.Receiver.Streaming || !c.s.Sync.Durable.Has(m.ID))
		})
}

func (c *stage) settle() {
	c.t.Helper()
	for range 600 {
		if c.decide(); c.settled() {
			return
		}
	}
	c.t.Fatalf("it does not end: %s\n%+v", c.status().Text, failover.Explain(c.s, c.v, policy))
}

func (c *stage) must(next failover.State, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	c.become(next)
}

func (c *stage) begin() { c.t.Helper(); c.must(failover.BeginUpgrade(c.s, c.v, policy, 17, 0, "")) }
func (c *stage) undo()  { c.t.Helper(); c.must(failover.UndoUpgrade(c.s, c.v, policy, 0, "")) }

func (c *stage) until(ph failover.Phase) {
	c.t.Helper()
	for range 100 {
		if c.s.Op != nil && c.s.Op.Phase == ph {
			return
		}
		c.decide()
	}
	c.t.Fatalf("phase %s is not reached: %s", ph, c.status().Text)
}

// is checks the stage, and what goes with it.
func (c *stage) is(want failover.UpgradeStage, says string) {
	c.t.Helper()
	system, level := "7", ""
	switch want { //nolint:exhaustive // the others run the old version
	case failover.StageUpgraded:
		system, level = "8", "logical"
	case failover.StageFinished:
		system = "8"
	}
	u := c.status()
	if u.Stage != want || !strings.Contains(u.Text, says) || c.s.SystemID != system || c.s.Cluster() != "7" || c.s.Settings.Postgres["wal_level"] != level {
		c.t.Fatalf("%s, with data %s of cluster %s and %v: %s\nwant %s: %s", u.Stage, c.s.SystemID, c.s.Cluster(), c.s.Settings.Postgres, u.Text, want, says)
	}
}

func TestUpgrade_upgradeRollbackAndFinish(t *testing.T) {
	t.Parallel()
	c := newStage(t, 3)
	c.begin()
	c.until(failover.PhasePromote)
	for c.s.Op != nil {
		c.decide()
	}
	if n := c.nodes["n1"]; n.generation != 0 {
		t.Error("the old primary is cloned while clients wait")
	}
	c.settle()
	c.is(failover.StageUpgraded, "PostgreSQL 15 on n1 up to date")
	if _, err := failover.Switchover(c.s, c.v, policy, "", ""); err == nil || !c.status().Fragile {
		t.Error("a switchover may end the way back")
	}
	c.undo()
	c.settle()
	c.is(failover.StageUndone, "runs 15")
	c.begin()
	c.settle()
	c.must(failover.FinishUpgrade(c.s, c.v, policy, ""))
	c.settle()
	c.is(failover.StageFinished, "is finished")
	if goal := c.s.UpgradeGoal(); goal.Keeper != "" {
		t.Errorf("%s still keeps the old version", goal.Keeper)
	}
}

// Whichever node is lost at whichever moment, for a short while, for long or for good.
func TestUpgrade_completesOrAborts(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{3, 5} {
		for _, undoing := range []bool{false, true} {
			ends := make(map[failover.UpgradeStage]int)
			for victim := range 3 {
				for moment := range 14 {
					for _, away := range []int{2, 40, 0} {
						t.Logf("%d nodes, undoing %v: n%d is lost at %d for %d", nodes, undoing, victim+1, moment, away)
						ends[loseOne(newStage(t, nodes), undoing, pgcluster.NodeID(fmt.Sprint("n", victim+1)), moment, away)]++
					}
				}
			}
			if len(ends) != 2 {
				t.Errorf("%d nodes, undoing %v: it ended as %v, want some of both ways", nodes, undoing, ends)
			}
		}
	}
}

func loseOne(c *stage, undoing bool, victim pgcluster.NodeID, moment, away int) failover.UpgradeStage {
	c.t.Helper()
	back, on := failover.StageGivenUp, failover.StageUpgraded
	if c.begin(); undoing {
		c.settle()
		c.undo()
		c.until(failover.PhaseSeal)
		back, on = failover.StageUpgraded, failover.StageUndone
	}
	before := c.s.Generation.ID
	for range moment {
		c.decide()
	}
	c.kill(victim)
	for range away {
		c.decide()
	}
	c.nodes[victim].dead = away == 0
	c.settle()
	if c.s.Generation.ID != before {
		back = on
	}
	c.is(back, "")
	return back
}

func TestUpgrade_isAborted(t *testing.T) {
	t.Parallel()
	failing := func(step pgcluster.UpgradeStep) func(*stage) {
		return func(c *stage) {
			c.fail = func(o pgcluster.Order) string {
				return map[bool]string{true: "no room"}[o.Upgrade.Step == step]
			}
		}
	}
	for says, trouble := range map[string]func(*stage){
		"on n1: no room": failing(pgcluster.StepPrepare),
		"on n2: no room": failing(pgcluster.StepConvert),
		"on n3: no room": failing(pgcluster.StepLink),
		"cancelled": func(c *stage) {
			c.until(failover.PhaseLink)
			c.must(failover.CancelUpgrade(c.s, c.v, policy, ""))
		},
		"writes were paused for the maximum of 30s": func(c *stage) {
			c.until(failover.PhaseConvert)
			c.v.Now += failover.UsualMaxPause
			c.look()
		},
	} {
		c := newStage(t, 3)
		c.begin()
		trouble(c)
		c.settle()
		if c.is(failover.StageGivenUp, says); c.s.Primary.Node != "n1" {
			t.Errorf("%s: the primary has moved to %s", says, c.s.Primary.Node)
		}
	}
}

func TestUndo_isRefusedWithWhatWouldBeLost(t *testing.T) {
	t.Parallel()
	c := newStage(t, 3)
	c.begin()
	c.settle()
	epoch := c.s.Primary.Epoch
	c.way = pgcluster.WayBack{Broken: "a slot is gone", Lost: 12}
	c.undo()
	c.settle()
	if c.is(failover.StageUpgraded, "up to 12 rows would be lost: a slot is gone"); c.s.Primary.Epoch != epoch {
		t.Error("writes have paused for it")
	}
}

func TestUpgrade_rightAfterRollback(t *testing.T) {
	t.Parallel()
	c := newStage(t, 3)
	for _, begin := range []func(){c.begin, c.undo} {
		begin()
		c.settle()
	}
	seen := c.v.Reports[c.s.Primary.Node]
	seen.Report.Version = "" // as after a changeover
	c.v.Reports[c.s.Primary.Node] = seen
	if c.begin(); c.s.Upgrade.From != 15 {
		t.Errorf("it is from %d", c.s.Upgrade.From)
	}
}

func TestUpgrade_refusals(t *testing.T) {
	t.Parallel()
	upgrade := func(to int) func(*stage) (failover.State, error) {
		return func(c *stage) (failover.State, error) { return failover.BeginUpgrade(c.s, c.v, policy, to, 0, "") }
	}
	seen := func(id pgcluster.NodeID, f change) func(*stage) {
		return func(c *stage) { o := c.v.Reports[id]; f(&o.Report); c.v.Reports[id] = o }
	}
	nothing := func(*stage) {}
	for says, tc := range map[string]struct {
		before func(*stage)
		ask    func(*stage) (failover.State, error)
	}{
		"specify a newer major version": {nothing, upgrade(15)},
		"would not survive a failover":  {nothing, upgrade(16)},
		"n3 is too old to support":      {seen("n3", func(r *pgcluster.Report) { r.Upgrades = false }), upgrade(17)},
		"drop debezium":                 {seen("n1", func(r *pgcluster.Report) { r.LogicalSlots = []string{"debezium"} }), upgrade(17)},
		"n3 is unreachable":             {func(c *stage) { delete(c.v.Reports, "n3") }, upgrade(17)},
		"needs 2 streaming standbys":    {func(c *stage) { *c = *newStage(c.t, 2) }, upgrade(17)},
		"an upgrade is in progress":     {(*stage).begin, upgrade(17)},
		"is not finished":               {func(c *stage) { c.begin(); c.settle() }, upgrade(18)},
		"never upgraded":                {nothing, func(c *stage) (failover.State, error) { return failover.UndoUpgrade(c.s, c.v, policy, 0, "") }},
		"too late to cancel": {
			func(c *stage) { c.begin(); c.until(failover.PhasePromote) },
			func(c *stage) (failover.State, error) { return failover.CancelUpgrade(c.s, c.v, policy, "") },
		},
		"because a rollback may need that data": {
			func(c *stage) { c.begin(); c.settle(); c.kill("n1"); c.kill("n3"); c.look() },
			func(c *stage) (failover.State, error) { return failover.FinishUpgrade(c.s, c.v, policy, "") },
		},
	} {
		c := newStage(t, 3)
		tc.before(c)
		if _, err := tc.ask(c); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want a refusal that says %q", err, says)
		}
	}
}
