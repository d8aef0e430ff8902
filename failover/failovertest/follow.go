package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// followUpstream carries out OrderFollow, the leader's command to stream from an upstream node. It takes the next step toward
// streaming: directly, after a rewind, or after a clone.
func (n *node) followUpstream() {
	p, o := &n.pg, &n.order
	n.skipCancelledClone()
	switch {
	case p.broken || (p.systemID != "" && n.mustClone()):
		n.startTask(10*time.Millisecond, 200*time.Millisecond, func() {
			if p.alive() {
				n.terminate(pgcluster.ProcessStopped)
			}
			n.loseData()
			n.recloned = true
		})
	case p.systemID == "":
		n.clone(n.c.nodeOf(o.Upstream))
	case p.mayBePrimary():
		n.fence()
	case !p.standby:
		p.standby, p.hasPassword, p.upstream, p.rollbackSlot = true, false, "", 0
	case !n.canFollow(o.Lineage) && p.alive():
		n.startTask(10*time.Millisecond, 200*time.Millisecond, func() {
			if p.alive() { // If the server has crashed in the meantime, keep that state.
				n.terminate(pgcluster.ProcessStopped)
			}
		})
	case !n.canFollow(o.Lineage):
		n.rewind(n.c.nodeOf(o.Upstream))
	case p.upstream != o.Upstream || !p.hasPassword || n.followed != o.Stamp.Epoch || p.slot != upstreamEpoch(o):
		n.startTask(time.Millisecond, 30*time.Millisecond, n.pointToUpstream)
	case !p.alive():
		n.startPostgres()
	case o.IsForRelay():
		n.serveCascade()
	case p.receiver == nil || p.receiver.up.id != o.Upstream:
	case o.Sync.K == 0:
		p.serving = false
		n.finishOrder()
	case !p.names.Equal(o.Sync):
		n.reloadSyncRule(o.Sync)
	case !p.loaded.Equal(o.Sync):
	case p.slots != o.Stamp.Epoch+1 || !p.serving:
		n.createSlots(o.Stamp.Epoch+1, true)
	default:
		n.finishOrder()
	}
}

// skipCancelledClone marks a cancelled reclone as handled, so that it never runs.
func (n *node) skipCancelledClone() {
	if o := &n.order; o.Void && n.cloned < o.Clone {
		n.cloned = o.Clone
		n.publishReport()
	}
}

// mustClone reports whether the existing data must be replaced with a clone. It returns false once the current order has
// discarded the data, so that one order causes at most one clone.
func (n *node) mustClone() bool {
	o := &n.order
	return !n.recloned &&
		(o.Clone > n.cloned || (o.Reclone && n.followed != o.Stamp.Epoch) || lineagesConflict(n.pg.lineage, o.Lineage))
}

// canFollow reports whether n's WAL needs no rewind to follow the timeline history l. A timeline that is
// newer than the order's must come from a promotion of the upstream after the order, because a node on any other
// timeline is recloned. With two sites, a newer timeline can also come from a deposed site.
func (n *node) canFollow(l pgcluster.Lineage) bool {
	pos, own := n.pg.position(), n.pg.lineage
	if n.c.site != nil {
		return l.Holds(pos) || len(own) > len(l) && slices.Equal(l, own[:len(l)])
	}
	return l.Holds(pos) || pos.Timeline > l.Current()
}

// lineagesConflict reports whether two lineages use the same number for different timelines.
func lineagesConflict(a, b pgcluster.Lineage) bool {
	for _, s := range a {
		if slices.ContainsFunc(b, func(t pgcluster.Switch) bool { return t.Child == s.Child && t != s }) {
			return true
		}
	}
	return false
}

// pointToUpstream configures the standby's upstream, and ends a walreceiver that uses another upstream or slot.
func (n *node) pointToUpstream() {
	p, o := &n.pg, &n.order
	n.followed, n.recruited = o.Stamp.Epoch, 0
	p.upstream, p.hasPassword, p.slot, p.serving = o.Upstream, true, upstreamEpoch(o), false
	if p.receiver != nil && (p.receiver.up.id != o.Upstream || p.receiver.slot != p.slot || o.IsForRelay()) {
		p.receiver.loseReceiver()
	}
}

// clone takes a base backup. The data directory does not exist until the backup is complete.
func (n *node) clone(up *node) {
	if !n.canCopy(up) {
		return
	}
	incarnation := up.pg.incarnation
	n.startTask(300*time.Millisecond, 2*time.Second, func() {
		if !n.canCopy(up) || up.pg.incarnation != incarnation {
			return
		}
		n.copyFrom(up, nil)
		n.c.logf("%s cloned %s up to %s", n.id, up.id, n.pg.position())
	})
}

// rewind removes the WAL that the upstream never had. An interrupted rewind leaves the data directory unusable.
func (n *node) rewind(up *node) {
	if !n.canCopy(up) || up.pg.standby && up.pg.position().Timeline < n.order.Lineage.Current() {
		return
	}
	incarnation := up.pg.incarnation
	n.pg.broken = true
	n.startTask(200*time.Millisecond, 1500*time.Millisecond, func() {
		if !n.canCopy(up) || up.pg.incarnation != incarnation {
			n.loseData()
			return
		}
		at := forkPoint(n.pg.position(), n.pg.lineage, up.pg.lineage)
		n.c.logf("%s rewinds from %s to %s, to follow %s", n.id, n.pg.position(), at, up.id)
		n.copyFrom(up, n.pg.wal[:min(at, n.pg.end(), up.pg.end())])
	})
}

// canCopy reports whether n can copy from up and be sure that the data belongs to its order's epoch. A primary of
// another epoch has different slots.
func (n *node) canCopy(up *node) bool {
	if up == nil || up == n {
		return false
	}
	connects := n.c.canConnect(n, up) && !up.refusesConnections()
	canWrite := !n.isWALStalled() && !n.isDiskFull()
	cascades := n.order.Site.Source != "" && !n.order.IsForRelay()
	isSource := up.pg.running() && (!up.pg.standby || cascades) && up.pg.stopping == 0
	return connects && canWrite && isSource && up.pg.slots == upstreamEpoch(&n.order) && up.knowsMember(n)
}

// copyFrom makes n a standby with up's data. For a clone, ownWAL is nil. After a rewind, ownWAL is n's own WAL up to the
// fork point. The node streams the rest, and accepts queries only once it has all WAL that up had.
func (n *node) copyFrom(up *node, ownWAL []*record) {
	n.pg = postgres{
		systemID: up.pg.systemID, major: up.pg.major, newest: up.pg.newest, standby: true, names: up.pg.names,
		proc: pgcluster.ProcessStopped, incarnation: n.pg.incarnation + 1, consistent: len(up.pg.wal),
	}
	n.led, n.followed = 0, n.order.Stamp.Epoch
	if ownWAL == nil {
		n.cloned = max(n.cloned, n.order.Clone)
		n.pg.wal, n.pg.lineage = slices.Clone(up.pg.wal), up.pg.lineage
		return
	}
	n.pg.wal = slices.Clone(ownWAL)
	n.adoptLineage(up.pg.lineage)
}

// forkPoint returns the LSN at which a node's history diverged from src, based on timeline numbers alone.
func forkPoint(pos pgcluster.Position, own, src pgcluster.Lineage) pgcluster.LSN {
	chain := []pgcluster.Timeline{1}
	for _, s := range own {
		chain = append(chain, s.Child)
	}
	for _, t := range slices.Backward(chain) {
		if !src.Has(t) {
			continue
		}
		at := pos.LSN
		if left, ok := own.Left(t); ok {
			at = left
		}
		if left, ok := src.Left(t); ok {
			at = min(at, left)
		}
		return at
	}
	return 0
}
