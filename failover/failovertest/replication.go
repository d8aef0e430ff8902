package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// link is a replication connection between a walsender on up and a walreceiver on down. Either end can die before the
// other notices.
type link struct {
	c        *cluster
	up, down *node
	slot     uint64            // The epoch in the name of the walsender's slot.
	followed uint64            // The epoch of the standby, which a relay has in its application_name.
	rule     pgcluster.SyncSet // The sync rule (synchronous_standby_names) that the walsender has loaded.

	streaming bool          // True once the standby has caught up.
	flushed   pgcluster.LSN // The flush position last reported to the walsender.
	heard     time.Duration // When the walreceiver last received a message.
	timeout   time.Duration // How long either end tolerates silence.
	busy      bool          // True while a batch or its reply is in flight.
	reloads   int           // The number of postmaster reloads that the walsender has applied.

	senderGone, receiverGone bool
}

// isSync reports whether the walsender counts toward acknowledging commits.
func (l *link) isSync() bool { return !l.senderGone && l.streaming && l.rule.Has(l.down.id) }

// reload makes the walsender apply the postmaster's sync rule, as soon as the server makes progress.
func (l *link) reload() {
	if l.senderGone {
		return
	}
	if l.up.isFrozen() {
		l.c.after(l.c.randomDuration(100*time.Millisecond, 200*time.Millisecond), l.reload)
		return
	}
	l.loadSyncRule()
	l.up.releaseWaiters(l)
}

// loadSyncRule copies the postmaster's rule to the walsender.
func (l *link) loadSyncRule() {
	l.rule, l.reloads = l.up.pg.loaded, l.up.pg.reloads
	l.c.checkRules()
}

// connectLater keeps trying to connect a standby to its upstream.
func (n *node) connectLater() {
	incarnation := n.pg.incarnation
	n.c.after(n.c.randomDuration(20*time.Millisecond, 200*time.Millisecond), func() {
		if n.pg.incarnation != incarnation || !n.pg.alive() || !n.pg.standby {
			return
		}
		n.connect()
		n.connectLater()
	})
}

// connect starts streaming if PostgreSQL would: the upstream responds, has the same system ID, and contains this node's
// WAL according to timeline numbers and LSNs.
func (n *node) connect() {
	p := &n.pg
	up := n.c.nodeOf(p.upstream)
	if up == nil || up == n {
		return
	}
	wantsToStream := p.hasPassword && p.receiver == nil
	if !wantsToStream || !n.c.canConnect(n, up) || up.refusesConnections() || n.isFrozen() {
		return
	}
	if !up.pg.running() || up.pg.stopping > 0 || up.pg.systemID != p.systemID || up.streamsFrom(n) {
		return
	}
	if !up.pg.serving || up.pg.slots != p.slot || !up.knowsMember(n) || up.hasWalsenderFor(n) {
		return
	}
	p.newest = max(p.newest, up.pg.lineage.Current())
	if !up.pg.lineage.Holds(p.position()) || p.end() > up.pg.end() {
		return
	}
	l := &link{
		c: n.c, up: up, down: n, slot: p.slot, followed: n.followed, rule: up.pg.loaded, reloads: up.pg.reloads,
		heard: n.c.now, timeout: n.c.randomDuration(2*time.Second, 6*time.Second),
	}
	p.receiver = l
	up.pg.senders = append(up.pg.senders, l)
	n.c.logf("%s streams from %s at %s", n.id, up.id, p.position())
	n.c.checkPrefix(l)
	n.c.checkRules()
	l.sendWAL()
}

// hasWalsenderFor reports whether a walsender on n holds the slot of other, even if its connection is already dead.
// Without slots, PostgreSQL would count both the old and the new walsender, and one standby would count twice toward K.
func (n *node) hasWalsenderFor(other *node) bool {
	return slices.ContainsFunc(n.pg.senders, func(l *link) bool { return l.down == other || l.crossesSites() && other.c != n.c })
}

// streamsFrom reports whether n receives its WAL from other, directly or through cascading.
func (n *node) streamsFrom(other *node) bool {
	for m, hops := n, 0; m.pg.receiver != nil && hops < len(n.c.nodes); hops++ {
		if m = m.pg.receiver.up; m == other {
			return true
		}
	}
	return false
}

// sendWAL sends the walsender's WAL, unless a batch is already in flight.
func (l *link) sendWAL() {
	if l.busy || l.senderGone {
		return
	}
	l.busy = true
	up := &l.up.pg
	b := batch{wal: up.wal, lineage: up.lineage, epoch: l.up.led, cascaded: up.standby, reloads: up.reloads}
	l.c.after(l.delay(), func() { l.deliverBatch(b) })
}

// delay returns a random latency for one message on the link.
func (l *link) delay() time.Duration {
	if l.crossesSites() {
		return l.c.siteDelay() + l.down.extraDelay()
	}
	return l.c.randomDuration(500*time.Microsecond, 12*time.Millisecond) + l.down.extraDelay()
}

// batch is WAL in flight, with the sending node's state at the time of sending.
type batch struct {
	wal      []*record
	lineage  pgcluster.Lineage
	epoch    uint64 // The last epoch in which the sender was the primary.
	cascaded bool   // True if the sender is a standby.
	reloads  int    // The number of reloads that had been signaled to the walsender.
}

func (l *link) deliverBatch(b batch) {
	switch {
	case l.receiverGone:
		return
	case !l.c.canSend(l.up, l.down) || l.up.isFrozen() || l.down.isWALStalled():
		l.retry(func() { l.deliverBatch(b) })
		return
	}
	n, p := l.down, &l.down.pg
	if p.proc == pgcluster.ProcessStopped || p.proc == pgcluster.ProcessCrashed {
		return
	}
	l.heard = l.c.now
	if len(p.wal) < len(b.wal) {
		if n.isDiskFull() {
			n.terminate(pgcluster.ProcessCrashed)
			return
		}
		l.c.checkPledge(l, b)
		p.wal = append(p.wal, b.wal[len(p.wal):]...)
		n.adoptLineage(b.lineage)
		n.markRunningIfConsistent()
		for _, s := range p.senders {
			s.sendWAL()
		}
	}
	flushed, reloads := p.end(), b.reloads
	l.c.after(l.delay(), func() { l.deliverReply(flushed, reloads) })
}

// adoptLineage copies the part of l that leads to the timeline of n's last WAL record.
func (n *node) adoptLineage(l pgcluster.Lineage) {
	t := n.pg.position().Timeline
	n.pg.newest = max(n.pg.newest, t)
	if i := slices.IndexFunc(l, func(s pgcluster.Switch) bool { return s.Child == t }); i >= 0 {
		n.pg.lineage = slices.Clone(l[:i+1])
	}
}

// deliverReply delivers the standby's flush position to the walsender. The walsender has run its loop since it sent the
// batch, so it applies a signaled reload before it reads the reply.
func (l *link) deliverReply(flushed pgcluster.LSN, reloads int) {
	switch {
	case l.senderGone:
		return
	case !l.c.canSend(l.down, l.up) || l.up.isFrozen() || l.down.isFrozen():
		l.retry(func() { l.deliverReply(flushed, reloads) })
		return
	}
	l.busy = false
	if l.reloads < reloads {
		l.loadSyncRule()
	}
	l.flushed = flushed
	l.streaming = l.streaming || flushed+5 >= l.up.pg.end() // A standby within five records of the end has caught up.
	l.up.releaseWaiters(l)
	if l.up.pg.end() > flushed {
		l.sendWAL()
	}
}

// retry runs f again after a delay, or closes the link once the timeout has passed.
func (l *link) retry(f func()) {
	if l.c.now-l.heard > l.timeout {
		l.loseReceiver()
		l.loseSender()
		return
	}
	l.c.after(l.c.randomDuration(50*time.Millisecond, 150*time.Millisecond), f)
}

// loseSender ends the walsender. The walreceiver notices later.
func (l *link) loseSender() {
	if l.senderGone {
		return
	}
	l.senderGone = true
	l.up.pg.senders = slices.DeleteFunc(l.up.pg.senders, func(o *link) bool { return o == l })
	l.notifyPeer(l.up, l.down, l.loseReceiver)
}

// loseReceiver ends the walreceiver. The walsender notices later.
func (l *link) loseReceiver() {
	if l.receiverGone {
		return
	}
	l.receiverGone = true
	if l.down.pg.receiver == l {
		l.down.pg.receiver = nil
	}
	l.notifyPeer(l.down, l.up, l.loseSender)
}

// notifyPeer runs f when the other end notices the disconnect: promptly if the network works, and otherwise after the
// timeout.
func (l *link) notifyPeer(from, to *node, f func()) {
	d := l.c.randomDuration(time.Millisecond, 20*time.Millisecond)
	if !l.c.canSend(from, to) {
		d = l.timeout
	}
	l.c.after(d, f)
}
