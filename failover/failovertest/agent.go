package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// acceptOrder handles an order, which is a command from the Raft leader to the node's agent. An order's stamp is its epoch, Raft
// term and Raft index. The agent rejects an order whose stamp is older than its pledge, the highest stamp that it has stored.
func (n *node) acceptOrder(o pgcluster.Order) {
	if !n.alive() || !n.isAwake() || o.Stamp.Before(n.pledged) {
		return
	}
	if !n.acceptsSystem(o) {
		return
	}
	n.pledged = o.Stamp
	n.heldDown = false
	current := n.order
	current.Stamp.Term, current.Stamp.Index = o.Stamp.Term, o.Stamp.Index
	if equalOrders(current, o) {
		n.order.Stamp = o.Stamp
		return
	}
	n.c.logf("%s accepts %s e%d/%d/%d up=%s tl=%d reclone=%t sync=%s open=%t", n.id, o.Kind, o.Stamp.Epoch,
		o.Stamp.Term, o.Stamp.Index, o.Upstream, o.Lineage.Current(), o.Reclone, o.Sync, o.Open)
	if n.busy && n.pg.broken {
		n.loseData()
	}
	n.order, n.done, n.busy, n.recloned, n.refused = o, false, false, false, false
	n.attempt = attempt{}
	n.accepted++
	n.advanceOrder()
}

func equalOrders(a, b pgcluster.Order) bool {
	return a.Kind == b.Kind && a.Stamp == b.Stamp && a.SystemID == b.SystemID && a.Upstream == b.Upstream &&
		slices.Equal(a.Lineage, b.Lineage) && a.Reclone == b.Reclone && a.Sync.Equal(b.Sync) && a.SyncSeq == b.SyncSeq &&
		a.Barrier == b.Barrier && a.Open == b.Open && a.Restart == b.Restart && a.Clone == b.Clone && a.Discard == b.Discard && a.Void == b.Void &&
		a.Upgrade == b.Upgrade && a.Generation == b.Generation && a.Superseded == b.Superseded && a.Site == b.Site &&
		a.Lossy == b.Lossy && a.Replay == b.Replay
}

// advanceOrder takes the agent's next step toward its current order.
func (n *node) advanceOrder() {
	agentRuns := n.alive() && n.isAwake()
	if !agentRuns || n.busy || n.heldDown || n.pg.dying {
		return
	}
	if n.pg.stopping > 0 {
		n.shutDown() // A shutdown cannot be cancelled.
		return
	}
	if n.changeGeneration() {
		return
	}
	switch n.order.Kind {
	case pgcluster.OrderInit:
		n.initdb()
	case pgcluster.OrderRecruit:
		n.recruit()
	case pgcluster.OrderLead:
		n.leadAsPrimary()
	case pgcluster.OrderFollow:
		n.followUpstream()
	case pgcluster.OrderCheckpoint:
		if !n.done {
			n.startTask(50*time.Millisecond, 500*time.Millisecond, n.finishOrder)
		}
	case pgcluster.OrderStop:
		if n.c.replacing != nil {
			n.stopAnyRole()
		} else {
			n.stopPrimary()
		}
	case pgcluster.OrderRestart:
		n.restart()
	case pgcluster.OrderRest:
		n.finishOrder()
	case pgcluster.OrderRestore:
		n.installRestoredCopy()
	case pgcluster.OrderUpgrade:
		n.takeUpgradeStep()
	}
}

// startTask runs f after a random delay between lo and hi, unless xpd dies or another order arrives first.
func (n *node) startTask(lo, hi time.Duration, f func()) {
	n.busy = true
	accepted := n.accepted
	n.c.after(n.c.randomDuration(lo, hi), func() {
		if n.accepted != accepted || !n.alive() {
			return
		}
		if n.suspended() {
			n.startTask(lo, hi, f)
			return
		}
		n.busy = false
		f()
		n.advanceOrder()
	})
}

func (n *node) finishOrder() {
	if !n.done {
		n.done = true
		n.publishReport()
	}
}

// initdb carries out OrderInit. It fails the simulation if initdb runs twice in one cluster (invariant I7 of package failover).
func (n *node) initdb() {
	p := &n.pg
	switch {
	case p.systemID == "":
		n.startTask(100*time.Millisecond, time.Second, func() {
			if n.c.inits++; n.c.inits > 1 {
				n.c.fail("I7: %s runs initdb, although the cluster already exists", n.id)
			}
			p.systemID = "system"
			p.wal = []*record{{timeline: 1, lsn: 1, node: n.id}}
			p.newest = 1
			n.led = n.order.Stamp.Epoch
			n.startPostgres()
		})
	case !p.alive() && !p.standby:
		n.startPostgres()
	case p.running() && !p.standby:
		n.finishOrder()
	}
}

// recruit carries out OrderRecruit: the node stops streaming or acting as a primary, and then pledges to the new epoch.
func (n *node) recruit() {
	p := &n.pg
	switch {
	case n.order.Site.Demote && p.systemID != "" && !p.standby && !p.alive():
		p.standby, n.recruited = true, 0
	case p.systemID == "" || n.recruited == n.order.Stamp.Epoch && p.alive() == p.standby && (n.done || !p.standby):
	case p.mayBePrimary():
		n.fence()
	case !p.standby:
		n.recordPledge()
	case p.hasPassword || p.upstream != "" || p.serving:
		n.startTask(time.Millisecond, 20*time.Millisecond, func() { p.hasPassword, p.upstream, p.serving = false, "", false })
	case !p.alive():
		n.startPostgres()
	case p.receiver != nil:
		n.startTask(time.Millisecond, 30*time.Millisecond, func() {
			if p.receiver != nil {
				p.receiver.loseReceiver()
			}
		})
	case p.running() && !n.refusesConnections() && n.order.Replay:
		n.replayArchive()
	case p.running() && !n.refusesConnections():
		n.recordPledge()
	}
}

// fence stops a server that is a primary or may become one.
func (n *node) fence() {
	n.startTask(10*time.Millisecond, 200*time.Millisecond, func() {
		if n.pg.mayBePrimary() {
			n.terminate(pgcluster.ProcessStopped)
		}
	})
}

// recordPledge reports that the node has detached from all epochs before the order's epoch.
func (n *node) recordPledge() {
	n.recruited, n.partial = n.order.Stamp.Epoch, n.pg.findPartialRecord()
	n.done = true
	n.publishReport()
}

// stopPrimary carries out OrderStop on a primary: it shuts the server down cleanly, and then pledges.
func (n *node) stopPrimary() {
	p := &n.pg
	switch {
	case p.systemID == "" || p.standby:
	case !p.alive():
		if n.recruited != n.order.Stamp.Epoch {
			n.recordPledge()
		}
	case n.isWALStalled():
	case p.stopping == 0:
		p.open = 0
		n.startTask(0, 300*time.Millisecond, func() {
			if p.running() && p.stopping == 0 {
				n.disconnectOtherSite()
				p.stopping, p.waiting = n.c.now, nil // All sessions end.
				n.appendRecord(0)                    // Write the shutdown checkpoint.
			}
		})
	}
}

// shutDown completes a requested shutdown once the standbys have all WAL, or by force after a timeout.
func (n *node) shutDown() {
	p := &n.pg
	switch {
	case n.isWALStalled():
	case n.order.Kind == pgcluster.OrderStop && n.recruited != n.order.Stamp.Epoch:
		n.startTask(0, 50*time.Millisecond, func() { // The agent finds the shutdown checkpoint on disk.
			if p.stopping > 0 {
				n.recruited = n.order.Stamp.Epoch
				n.publishReport()
			}
		})
	case n.standbysHaveAllWAL():
		// An upgrade or a site switchover is abandoned unless the first report after the stop has the position, as the real
		// agent's report does. The other histories also exercise a report without the position.
		p.clean = n.c.replacing != nil || n.order.Site.HandOver
		n.terminate(pgcluster.ProcessStopped)
		p.clean = true
	case n.c.now-p.stopping > 1500*time.Millisecond:
		n.terminate(pgcluster.ProcessStopped)
		p.clean = n.c.chance(2)
	}
}

// standbysHaveAllWAL reports whether every connected standby has flushed all of n's WAL.
func (n *node) standbysHaveAllWAL() bool {
	return !slices.ContainsFunc(n.pg.senders, func(l *link) bool { return l.flushed < n.pg.end() })
}

// leadAsPrimary carries out OrderLead: it starts or promotes the server, and then applies the order to the primary.
func (n *node) leadAsPrimary() {
	p, o := &n.pg, n.order
	switch {
	case p.systemID == "" || (n.refusesConnections() && p.running()):
	case p.promoting:
		n.adoptPromotion(o) // The promotion was requested in an earlier epoch.
	case p.standby && !p.alive():
		p.hasPassword, p.upstream = false, ""
		n.startPostgres()
	case p.standby && p.running():
		n.presetAndPromote(o)
	case !p.standby && !p.alive():
		if n.led < o.Stamp.Epoch { // A primary is started only once per epoch.
			n.led, n.recruited = o.Stamp.Epoch, 0
			p.names = o.Sync
			n.startPostgres()
			n.publishReport()
		} else if !n.refused {
			n.refused = true
			n.publishReport()
		}
	case !p.standby && p.running():
		n.reconcilePrimary(o)
	}
}

// presetAndPromote applies the sync rule (synchronous_standby_names) on a standby and then promotes the standby.
func (n *node) presetAndPromote(o pgcluster.Order) {
	p := &n.pg
	switch {
	case p.slots != o.Stamp.Epoch:
		n.createSlots(o.Stamp.Epoch, p.serving)
	case !p.names.Equal(o.Sync):
		n.reloadSyncRule(o.Sync)
	case !p.loaded.Equal(o.Sync):
	case !p.serving:
		p.serving = true // The same reload enables replication logins.
		n.advanceOrder()
	default:
		n.startTask(time.Millisecond, 30*time.Millisecond, func() {
			if p.standby && p.running() {
				n.led, n.recruited = o.Stamp.Epoch, 0
				p.minTimeline = o.Site.MinTimeline
				n.promote()
			}
		})
	}
}

// createSlots creates this epoch's replication slot for every other member and drops all other slots, which ends their
// walsenders. Only then may replication connections log in, and only if allowReplication is true.
func (n *node) createSlots(epoch uint64, allowReplication bool) {
	p, incarnation := &n.pg, n.pg.incarnation
	n.startTask(time.Millisecond, 50*time.Millisecond, func() {
		if p.incarnation != incarnation || !p.running() {
			return
		}
		p.slots, p.serving = epoch, allowReplication
		n.endStaleWalsenders()
	})
}

// endStaleWalsenders ends walsenders that stream through a slot that the node should not have.
func (n *node) endStaleWalsenders() {
	for _, l := range slices.Clone(n.pg.senders) {
		if l.slot != n.pg.slots || !n.knowsMember(l.down) {
			l.loseSender()
		}
	}
}

// knowsMember reports whether o is a data member of either site in n's copy of the cluster state.
func (n *node) knowsMember(o *node) bool {
	m, ok := n.replica.MemberOfAnySite(o.id)
	return ok && m.Data()
}

// adoptPromotion assigns to the order's epoch a promotion that was requested in an earlier epoch and that no client has
// used.
func (n *node) adoptPromotion(o pgcluster.Order) {
	if n.led < o.Stamp.Epoch {
		n.led, n.recruited = o.Stamp.Epoch, 0
		n.publishReport()
	}
}

// reconcilePrimary brings a running primary in line with its order. If the order asks for it, the primary writes the
// barrier: a commit that the standbys must confirm before clients may connect.
func (n *node) reconcilePrimary(o pgcluster.Order) {
	p, epoch := &n.pg, o.Stamp.Epoch
	if n.led < epoch && p.open != 0 {
		return
	}
	n.adoptPromotion(o)
	if p.slots != epoch || !p.serving {
		n.createSlots(epoch, true)
		return
	}
	n.endStaleWalsenders()
	if o.Open && o.Barrier && n.barrier == epoch {
		n.openToClients(epoch) // The rule that passed the barrier is safe until the order's rule is loaded.
	}
	if !p.names.Equal(o.Sync) {
		n.reloadSyncRule(o.Sync)
	}
	if !p.loaded.Equal(o.Sync) || n.isWALStalled() {
		return
	}
	n.createRollbackSlot(o.Generation)
	if o.Barrier && n.barrier != epoch && n.barrierPending != epoch {
		n.barrierPending = epoch
		xpdIncarnation, pgIncarnation := n.incarnation, p.incarnation
		n.commit(0, func() {
			if n.incarnation == xpdIncarnation && p.incarnation == pgIncarnation {
				n.barrier, n.barrierAt = epoch, p.end()
				n.publishReport()
			}
		})
	}
	if o.Open {
		n.openToClients(epoch)
	}
	n.done = !o.Open || p.open == epoch
}

// openToClients makes a primary accept clients in the given epoch.
func (n *node) openToClients(epoch uint64) {
	p := &n.pg
	if p.open == epoch {
		return
	}
	n.c.checkOpen(n, epoch)
	p.open, p.locked = epoch, false
	n.c.checkRules()
	n.c.logf("%s is open in epoch %d", n.id, epoch)
	n.publishReport()
}
