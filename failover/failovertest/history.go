package failovertest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Options selects one simulated history.
type Options struct {
	Seed  uint64
	Nodes int
	Trace io.Writer // If set, receives one line for every event.

	// ReplaceData adds backups, restores, major upgrades and rollbacks to the history.
	ReplaceData bool
}

// Result counts the events of a history, so that a test can verify that the faults exercised the rules.
type Result struct {
	Forced     int    // Failovers with accepted data loss.
	Lost       int    // Commits that those failovers lost.
	Acked      int    // Commits that were acknowledged to clients.
	Shown      int    // The part of Acked that only readers saw.
	Epochs     uint64 // The epoch of the last primary.
	Retries    int    // Promotions that were abandoned.
	Shrinks    int
	Raises     int
	Changes    int // Operator requests that the rules accepted.
	Orphans    int // States that were committed without their leader's knowledge.
	Alone      int // Committed states in which the open primary had no synchronous standby.
	Virtual    time.Duration
	Operations map[failover.Kind]int // Operations that opened a primary, by kind.

	// Milestones counts the phases and outcomes of restores and upgrades, by name. It is nil
	// without Options.ReplaceData.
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
	c := newCluster(o)
	c.bootstrap()
	c.every(30*time.Millisecond, 90*time.Millisecond, c.runClient)
	c.after(3*time.Second, c.nextFault)
	c.runUntil(c.faultTime, func() bool { return false })
	c.heal()
	c.runUntil(c.faultTime+c.healTime, c.isRecovered)
	if c.err == nil && !c.isRecovered() {
		c.fail("stuck: not whole %s after the last fault: %s", c.healTime, c.recoveryBlocker())
	}
	c.checkAcked("at the end", c.nodeOf(c.raft.state.Primary.Node))
	c.result.Acked = len(c.acked)
	c.result.Epochs = c.raft.state.Primary.Epoch
	c.result.Virtual = c.now
	return c.result, c.err
}

// cluster is the state of one running simulation.
type cluster struct {
	rng    *rand.Rand
	now    time.Duration
	queue  queue
	events uint64
	trace  io.Writer
	err    error
	result Result

	faultTime time.Duration
	healTime  time.Duration
	faultGap  time.Duration // The longest time between two random faults.
	replacing *replacements // Nil without Options.ReplaceData.

	policy      failover.Policy
	nodes       []*node
	cut         [][]int // If cut[a][b] > 0, no message gets from a to b.
	raft        register
	faultsEnded bool          // True once fault injection has ended.
	lossyUntil  time.Duration // The network drops messages until this time.

	commits     uint64
	acked       []*record
	byLSN       map[pgcluster.LSN]*record // Acknowledged commits by LSN, to detect divergence.
	opened      map[uint64]*opening
	ackedAtHeal int // The length of acked when the faults ended.
	inits       int
	forcedEpoch uint64 // Commits of earlier epochs may be lost, because an operator accepted data loss.

	// Whether a setting was raised or lowered, and when. Servers that started before that time need a restart.
	higher, lower bool
	changed       time.Duration
}

// opening is a primary's WAL at the time when its epoch opened.
type opening struct {
	node   *node
	wal    []*record
	closed bool // True if the epoch is the commit of a generation, which accepts no clients.
}

func newCluster(o Options) *cluster {
	c := &cluster{
		rng:    rand.New(rand.NewPCG(o.Seed, 0)),
		trace:  o.Trace,
		policy: failover.DefaultPolicy(),
		byLSN:  map[pgcluster.LSN]*record{},
		opened: map[uint64]*opening{},
		result: Result{Operations: make(map[failover.Kind]int)},
	}
	c.policy.MaxGap = 40
	c.faultTime, c.healTime, c.faultGap = faultTime, healTime, 5*time.Second
	for i := range o.Nodes {
		n := c.newNode(i)
		n.voter = true
		n.sessions, n.received = make([]*session, o.Nodes), make([]receivedReport, o.Nodes)
		c.nodes = append(c.nodes, n)
		c.cut = append(c.cut, make([]int, o.Nodes))
		c.raft.state.Members = append(c.raft.state.Members, n.asMember())
	}
	c.randomizeTopology()
	if o.ReplaceData {
		c.enableReplacements()
	}
	return c
}

func (c *cluster) newNode(i int) *node {
	n := &node{c: c, i: i, id: pgcluster.NodeID(fmt.Sprintf("n%d", i+1)), up: true, xpd: true}
	n.view = failover.View{
		Reports:  map[pgcluster.NodeID]failover.Observation{},
		Streamed: map[pgcluster.NodeID]time.Duration{},
	}
	n.drift = (c.rng.Float64()*2 - 1) * maxDrift
	if c.chance(8) {
		n.drift *= 50
	}
	n.pg.proc = pgcluster.ProcessStopped
	return n
}

// bootstrap starts the loops of every node.
func (c *cluster) bootstrap() {
	c.raft.leader = -1
	for _, n := range c.nodes {
		n.replica, n.index = c.raft.state, 0
		c.every(40*time.Millisecond, 120*time.Millisecond, n.act)
		c.every(100*time.Millisecond, 250*time.Millisecond, n.publish)
		c.every(90*time.Millisecond, 110*time.Millisecond, n.tick)
		c.every(300*time.Millisecond, 600*time.Millisecond, n.heartbeat)
		c.every(100*time.Millisecond, 300*time.Millisecond, n.catchUp)
		c.every(250*time.Millisecond, time.Second, n.maintainPool)
	}
	c.every(200*time.Millisecond, 400*time.Millisecond, c.checkLeader)
	c.elect()
	c.maybeEnableForcedFailovers()
}

func (c *cluster) nodeOf(id pgcluster.NodeID) *node {
	for _, n := range c.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// canSend reports whether a message from a would reach b now.
func (c *cluster) canSend(a, b *node) bool { return a.up && b.up && c.cut[a.i][b.i] == 0 }

// canConnect reports whether messages pass in both directions between a and b.
func (c *cluster) canConnect(a, b *node) bool { return c.canSend(a, b) && c.canSend(b, a) }

// dropsMessage randomly decides whether the network loses a message.
func (c *cluster) dropsMessage() bool { return c.now < c.lossyUntil && c.chance(10) }

func (c *cluster) between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(c.rng.Int64N(int64(hi-lo)+1))
}

// chance returns true with probability 1/n.
func (c *cluster) chance(n int) bool { return c.rng.IntN(n) == 0 }

func (c *cluster) randomNode() *node { return c.nodes[c.rng.IntN(len(c.nodes))] }

func (c *cluster) after(d time.Duration, f func()) {
	c.events++
	c.queue.push(c.now+d, c.events, f)
}

func (c *cluster) every(lo, hi time.Duration, f func()) {
	var again func()
	again = func() {
		f()
		c.after(c.between(lo, hi), again)
	}
	c.after(c.between(0, hi), again)
}

// runUntil runs events until the time end, or until done returns true. It calls done every 500 ms of virtual time.
func (c *cluster) runUntil(end time.Duration, done func() bool) {
	asked := c.now
	for c.err == nil && len(c.queue) > 0 && c.queue.next().at() <= end {
		e := c.queue.pop()
		c.now = e.at()
		e.run()
		if c.now-asked >= 500*time.Millisecond {
			asked = c.now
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
