package failovertest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Options selects one history, which is one simulated run of a cluster under random faults.
type Options struct {
	Seed  uint64
	Nodes int
	Trace io.Writer // If set, receives one line for every event.

	// ReplaceData adds backups, restores, major upgrades and rollbacks to the history.
	ReplaceData bool
	// SingleNode starts the cluster with one of the nodes. An operator then grows and shrinks the cluster.
	SingleNode bool
	// StandbyNodes, if not 0, adds a standby site of this size. ReplaceData and SingleNode are then ignored.
	StandbyNodes int
}

// Result counts the events of a history, so that a test can verify that the faults exercised the rules.
type Result struct {
	Forced     int                   // Failovers with accepted data loss.
	Lost       int                   // Commits that those failovers lost.
	Acked      int                   // Commits that were acknowledged to clients.
	Shown      int                   // The commits in Acked that a reader saw although their writer got no acknowledgement.
	Epochs     uint64                // The epoch of the last primary.
	Retries    int                   // Promotions that were abandoned.
	Shrinks    int                   // Completed sync set changes that did not raise k, the number of standbys that must confirm a commit.
	Raises     int                   // Completed sync set changes that raised k.
	Changes    int                   // Operator requests that the rules accepted.
	Orphans    int                   // States that were committed without their leader's knowledge.
	Alone      int                   // Committed states in which the primary accepted writes without a synchronous standby.
	Virtual    time.Duration         // The simulated time.
	Operations map[failover.Kind]int // Operations that ended with a primary that accepts writes, by kind.

	// Milestones counts the phases and outcomes of restores, upgrades, changes of size and site operations, by name. It is nil
	// without Options.ReplaceData, Options.SingleNode or Options.StandbyNodes.
	Milestones map[string]int
}

// The duration of fault injection, and the time that the cluster then has to recover.
const (
	faultTime = 25 * time.Second
	healTime  = 150 * time.Second

	replacementFaultTime = 40 * time.Second // Long enough for several restores and upgrades.
	replacementHealTime  = 10 * time.Minute // A rollback waits for a trial of settings, whose timeouts add up to minutes.
)

// maxDrift is the largest relative drift of a normal clock.
const maxDrift = 1e-3

// Run simulates one history and returns the first failed check as an error.
func Run(o Options) (Result, error) {
	if o.StandbyNodes > 0 {
		return runTwoSites(o)
	}
	c := newCluster(newWorld(o), "n", o)
	c.bootstrap()
	c.every(30*time.Millisecond, 90*time.Millisecond, c.runClient)
	c.after(3*time.Second, c.injectNextFault)
	c.runUntil(c.faultTime, func() bool { return false })
	c.endFaults()
	c.awaitRecovery(c.isRecovered)
	if c.err == nil && !c.isRecovered() {
		c.fail("stuck: the cluster has not recovered %s after the last fault: %s", c.healTime, c.recoveryBlocker())
	}
	c.checkAcked("at the end", c.nodeOf(c.raft.state.Primary.Node))
	c.result.Acked = len(c.acked)
	c.result.Epochs = c.raft.state.Primary.Epoch
	c.result.Virtual = c.now
	return c.result, c.err
}

// awaitRecovery runs until done returns true, or the time for the recovery is up. A trial of settings gets more time, because a
// step of the leader's wall clock can delay the trial's timeouts.
func (c *cluster) awaitRecovery(done func() bool) {
	start := c.now
	c.runUntil(start+c.healTime, done)
	if c.activeSite().raft.state.Trial != nil {
		c.runUntil(start+replacementHealTime, done)
	}
}

// world is the part of a running simulation that all sites share.
type world struct {
	seed   uint64
	rng    *rand.Rand
	now    time.Duration
	queue  queue
	events uint64 // The number of events that have been scheduled.
	trace  io.Writer
	err    error
	result Result

	commits uint64 // The ID of the last client commit.
	inits   int    // How often initdb has run.
}

func newWorld(o Options) *world {
	return &world{seed: o.Seed, rng: rand.New(rand.NewPCG(o.Seed, 0)), trace: o.Trace, result: Result{Operations: make(map[failover.Kind]int)}}
}

// cluster is one simulated Raft group with its hosts.
type cluster struct {
	*world
	prefix string // The start of the node names.
	site   *site  // Nil without Options.StandbyNodes.

	faultTime time.Duration // The duration of fault injection.
	healTime  time.Duration // The time that the cluster has to recover afterwards.
	faultGap  time.Duration // The longest time between two random faults.
	replacing *replacements // Nil without Options.ReplaceData.

	resizes bool // True with Options.SingleNode.

	policy      failover.Policy
	nodes       []*node
	cut         [][]int // If cut[a][b] > 0, no message gets from a to b.
	raft        raftState
	faultsEnded bool          // True once fault injection has ended.
	lossyUntil  time.Duration // The network drops messages until this time.

	acked       []*record                 // The acknowledged commits, which must never be lost.
	byLSN       map[pgcluster.LSN]*record // Acknowledged commits by LSN, to detect divergence.
	epochStarts map[uint64]*epochStart    // The start of each epoch.
	ackedAtHeal int                       // The length of acked when the faults ended.
	forcedEpoch uint64                    // Commits of earlier epochs may be lost, because an operator accepted data loss.

	// Whether a setting was raised or lowered, and when. Servers that started before that time need a restart.
	settingRaised, settingLowered bool
	settingChangedAt              time.Duration
}

// epochStart is a primary's WAL at the start of its epoch.
type epochStart struct {
	node   *node
	wal    []*record
	closed bool // True if the epoch only records the point of no return of an upgrade or a rollback, and accepts no clients.
}

func newCluster(w *world, prefix string, o Options) *cluster {
	c := &cluster{
		world:       w,
		prefix:      prefix,
		policy:      failover.DefaultPolicy(),
		byLSN:       map[pgcluster.LSN]*record{},
		epochStarts: map[uint64]*epochStart{},
	}
	c.policy.MaxReplay = 3 * time.Second
	c.policy.MaxGap = 40 // In the model, an LSN counts records and not bytes.
	c.faultTime, c.healTime, c.faultGap = faultTime, healTime, 5*time.Second
	for i := range o.Nodes {
		n := c.newNode(i)
		n.voter = true
		n.sessions, n.received = make([]*session, o.Nodes), make([]receivedReport, o.Nodes)
		c.nodes = append(c.nodes, n)
		c.cut = append(c.cut, make([]int, o.Nodes))
		c.raft.state.Members = append(c.raft.state.Members, n.asMember())
	}
	switch {
	case o.SingleNode:
		c.startAsSingleNode()
	case o.Nodes == 1:
		c.raft.state.SingleNode = true
	default:
		c.randomizeTopology()
	}
	if o.ReplaceData {
		c.enableReplacements()
	}
	return c
}

func (c *cluster) newNode(i int) *node {
	n := &node{c: c, i: i, id: pgcluster.NodeID(fmt.Sprintf("%s%d", c.prefix, i+1)), up: true, xpd: true}
	n.view = failover.View{
		Reports:  map[pgcluster.NodeID]failover.Observation{},
		Streamed: map[pgcluster.NodeID]time.Duration{},
	}
	n.drift = (c.rng.Float64()*2 - 1) * maxDrift
	if c.chance(8) { // Some clocks are far worse than normal, because safety must not depend on clocks.
		n.drift *= 50
	}
	n.pg.proc = pgcluster.ProcessStopped
	return n
}

// bootstrap starts the loops of every node and the first Raft election. It sometimes also enables forced failovers.
func (c *cluster) bootstrap() {
	c.raft.leader = -1
	for _, n := range c.nodes {
		n.replica, n.index = c.raft.state, 0
		c.every(40*time.Millisecond, 120*time.Millisecond, n.advanceOrder)
		c.every(100*time.Millisecond, 250*time.Millisecond, n.publishReport)
		c.every(90*time.Millisecond, 110*time.Millisecond, n.runController)
		c.every(300*time.Millisecond, 600*time.Millisecond, n.writeHeartbeat)
		c.every(100*time.Millisecond, 300*time.Millisecond, n.catchUp)
		c.every(250*time.Millisecond, time.Second, n.maintainPool)
	}
	c.every(200*time.Millisecond, 400*time.Millisecond, c.checkLeader)
	c.electLeader()
	c.maybeEnableForcedFailovers()
}

func (c *cluster) nodeOf(id pgcluster.NodeID) *node {
	nodes := c.nodes
	if c.site != nil {
		nodes = c.site.allNodes
	}
	for _, n := range nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// canSend reports whether a message from a would reach b now.
func (c *cluster) canSend(a, b *node) bool {
	if a.c != b.c {
		return a.up && b.up && c.now >= a.site.cutUntil[b.i]
	}
	return a.up && b.up && a.c.cut[a.i][b.i] == 0
}

// canConnect reports whether messages pass in both directions between a and b.
func (c *cluster) canConnect(a, b *node) bool { return c.canSend(a, b) && c.canSend(b, a) }

// dropsMessage randomly decides whether the network loses a message.
func (c *cluster) dropsMessage() bool { return c.now < c.lossyUntil && c.chance(10) }

// randomDuration returns a duration from lo to hi, inclusive.
func (c *cluster) randomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(c.rng.Int64N(int64(hi-lo)+1))
}

// chance returns true with probability 1/n.
func (c *cluster) chance(n int) bool { return c.rng.IntN(n) == 0 }

func (c *cluster) randomNode() *node { return c.nodes[c.rng.IntN(len(c.nodes))] }

// after schedules f to run after the virtual duration d.
func (c *cluster) after(d time.Duration, f func()) {
	c.events++
	c.queue.push(c.now+d, c.events, f)
}

// every runs f repeatedly, at random intervals between lo and hi.
func (c *cluster) every(lo, hi time.Duration, f func()) {
	var repeat func()
	repeat = func() {
		f()
		c.after(c.randomDuration(lo, hi), repeat)
	}
	c.after(c.randomDuration(0, hi), repeat)
}

// runUntil runs events until the time end, or until done returns true. It calls done every 500 ms of virtual time.
func (c *cluster) runUntil(end time.Duration, done func() bool) {
	checkedAt := c.now
	for c.err == nil && len(c.queue) > 0 && c.queue.next().at() <= end {
		e := c.queue.pop()
		c.now = e.at()
		e.run()
		if c.now-checkedAt >= 500*time.Millisecond {
			checkedAt = c.now
			if done() {
				return
			}
		}
	}
}

func (c *cluster) logf(format string, args ...any) {
	if c.trace != nil {
		fmt.Fprintf(c.trace, "%9.3fs  %s\n", c.now.Seconds(), fmt.Sprintf(format, args...))
	}
}

// fail records the first failure, which ends the history.
func (c *cluster) fail(format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf("at %.3fs: %s", c.now.Seconds(), fmt.Sprintf(format, args...))
		c.logf("FAILED: %v", c.err)
	}
}
