package failovertest

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
)

// The primary's host is lost permanently while the standbys have the beginning of a record. The first promotion fails, and all
// standbys drop the record in a restart. Writes must resume without the old primary and without an operator.
func TestHistory_promotionFailsAfterPartialRecord(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		nodes int
		fault func(candidate *node)
	}{
		{"the promotion hangs", 3, func(n *node) { n.gray.walStalled = n.c.now + 2*n.c.policy.PromoteWait }},
		{"the candidate's host is lost", 5, (*node).killHost},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(20) {
				var trace bytes.Buffer
				c := startWithoutFaults(Options{Seed: seed, Nodes: tt.nodes, Trace: &trace})
				c.failPromotionAfterPartialRecord(tt.fault)
				if c.err != nil {
					t.Fatalf("seed %d: %v\n%s", seed, c.err, &trace)
				}
			}
		})
	}
}

// startWithoutFaults returns a healthy cluster of equal nodes with a client, and without random faults.
func startWithoutFaults(o Options) *cluster {
	c := newCluster(newWorld(o), "n", o)
	c.faultsEnded, c.raft.state = true, failover.State{}
	for _, n := range c.nodes[:o.Nodes] {
		c.raft.state.Members = append(c.raft.state.Members, n.asMember())
	}
	c.bootstrap()
	c.every(30*time.Millisecond, 90*time.Millisecond, c.runClient)
	c.await("a healthy cluster", c.isRecovered)
	return c
}

// await runs one event at a time until done returns true, and fails the history after healTime.
func (c *cluster) await(what string, done func() bool) {
	for deadline := c.now + healTime; c.err == nil && !done(); {
		e := c.queue.pop()
		c.now = e.at()
		e.run()
		if c.now > deadline {
			c.fail("stuck: still waiting for %s: %s", what, describeState(c.raft.state))
		}
	}
}

func (c *cluster) failPromotionAfterPartialRecord(fault func(candidate *node)) {
	s := &c.raft.state
	primary := c.nodeOf(s.Primary.Node)
	standbys := slices.DeleteFunc(slices.Clone(c.nodes[:len(s.Members)]), func(n *node) bool { return n == primary })
	primary.beginLongRecord()
	primary.gray.walStalled = time.Hour // The record is never completed.
	c.await("the partial record on all standbys", func() bool {
		return !slices.ContainsFunc(standbys, func(n *node) bool { return n.pg.end() < primary.pg.end() })
	})
	primary.killHost()
	c.await("a candidate", func() bool { return s.Op != nil && s.Op.Phase == failover.PhasePromote })
	if c.err != nil {
		return
	}
	candidate, failedEpoch, acked := c.nodeOf(s.Op.To), s.Op.Epoch, len(c.acked)
	fault(candidate)
	for _, n := range standbys {
		if n != candidate {
			n.killPostgres()
		}
	}
	c.await("writes after the second promotion", func() bool { return s.Primary.Epoch > failedEpoch && len(c.acked) > acked+10 })
	c.checkAcked("at the end", c.nodeOf(s.Primary.Node))
}
