package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// This file models rollback.go of package agent, and the logical replication that keeps the old PostgreSQL version up
// to date after a major upgrade. pgcluster.WayBack is the status of that rollback replication. A generation is the data that one
// upgrade or rollback creates.

// rollbackServer is the server of the old version. On the node that keeps the old version (the keeper), it subscribes
// to the primary. On other nodes, it is a physical standby of the keeper's server during a rollback.
type rollbackServer struct {
	data    postgres
	running bool
	source  *node     // The primary that the keeper's server subscribes to.
	final   *postgres // The keeper's data after drainChanges, once this standby has received all of it.
}

// createRollbackSlot creates the failover slot on a new version's primary, before any client may write.
func (n *node) createRollbackSlot(g pgcluster.Generation) {
	if g.Fresh && !g.Undoes && n.pg.rollbackSlot == 0 {
		n.pg.rollbackSlot = n.pg.end()
	}
}

// syncRollbackSlot is PostgreSQL's slot synchronization. A new slot takes a while to persist on a standby.
func (n *node) syncRollbackSlot() {
	if l := n.pg.receiver; l != nil && !l.senderGone && l.up.pg.rollbackSlot != n.pg.rollbackSlot && n.c.chance(3) {
		n.pg.rollbackSlot = l.up.pg.rollbackSlot
	}
}

// applyChanges is the subscription. As in PostgreSQL, the subscriber resumes at the last LSN that
// it applied, and cannot tell whether the source's WAL before that LSN is the WAL that it applied.
func (n *node) applyChanges() {
	s := n.files.rollback
	if s == nil || !s.running || s.source == nil || !n.reachesPrimary(s.source) || s.source.pg.rollbackSlot == 0 {
		return
	}
	from := &s.source.pg
	for lsn, last := s.data.end()+1, s.source.decodableEnd(); lsn <= last; lsn++ {
		r := from.wal[lsn-1]
		if r.commit != 0 && lsn <= from.rollbackSlot {
			r = &record{lsn: lsn} // The commit is older than the slot, so the subscriber never receives it.
		}
		s.data.wal = append(s.data.wal, r)
	}
}

func (n *node) reachesPrimary(source *node) bool {
	return n.c.canConnect(n, source) && source.pg.running() && !source.pg.standby && !source.refusesConnections()
}

// decodableEnd returns how far a failover slot may be read. It models synchronized_standby_slots,
// which names the members of the sync set that stream, or all members if fewer than k stream.
// In the second case, the result is 0 and nothing may be read.
func (n *node) decodableEnd() pgcluster.LSN {
	p := &n.pg
	end, streaming := p.end(), 0
	if p.loaded.K == 0 {
		return end
	}
	for _, l := range p.senders {
		if l.streaming && l.slot == n.led && p.loaded.Has(l.down.id) {
			end, streaming = min(end, l.flushed), streaming+1
		}
	}
	if streaming == 0 || streaming < min(p.loaded.K, len(p.loaded.Members)) {
		return 0
	}
	return end
}

// reconcileRollback starts, keeps or removes rollback replication, as the node's copy of the cluster state requires. That copy
// may be stale.
func (n *node) reconcileRollback() {
	g, files := n.replica.UpgradeGoal(), &n.files
	if g.Op != 0 || files.prepared > g.Ops || files.generation.ID != g.Generation {
		return
	}
	files.ready, files.nextData, n.upgrade.Made, n.upgrade.WayBack = 0, nil, nil, nil
	switch {
	case g.Keeper == n.id:
		n.upgrade.WayBack = n.keepOldVersion(g)
	case g.Undo != 0:
		n.upgrade.WayBack = n.copyOldVersion(g)
	default:
		files.rollback = nil
	}
	switch {
	case !n.pg.running() || n.refusesConnections():
	case g.Primary == n.id && g.Unpublish:
		n.pg.rollbackSlot, n.upgrade.Unpublished = 0, g.Generation
	case g.Primary == n.id && g.Analyze:
		n.upgrade.Analyzed = g.Generation
	case g.Keeper != "" && g.Primary != "" && g.Primary != n.id:
		n.upgrade.Synced = 0
		if primary := n.c.nodeOf(g.Primary); n.reachesPrimary(primary) && n.pg.rollbackSlot >= primary.pg.rollbackSlot {
			n.upgrade.Synced = g.Generation
		}
	}
}

// keepOldVersion subscribes the keeper's old version to the primary, and returns its status.
func (n *node) keepOldVersion(g pgcluster.UpgradeGoal) *pgcluster.WayBack {
	if g.Primary == "" {
		return &pgcluster.WayBack{Undo: g.Undo, Trouble: "no primary accepts writes"}
	}
	status := n.subscribeTo(n.c.nodeOf(g.Primary))
	status.Undo = g.Undo
	return &status
}

// subscribeTo starts the old version's server on n, subscribes it to the primary source, and returns the status of rollback
// replication.
func (n *node) subscribeTo(source *node) pgcluster.WayBack {
	s := n.files.rollback
	if s == nil {
		return pgcluster.WayBack{Broken: "the old data is gone", Lost: -1}
	}
	s.running, s.source = true, source
	switch {
	case !n.reachesPrimary(source):
		return pgcluster.WayBack{Trouble: "the primary does not respond"}
	case source.pg.rollbackSlot == 0:
		return pgcluster.WayBack{Broken: "the slot is gone", Lost: -1}
	}
	return pgcluster.WayBack{Follows: true, Behind: uint64(source.pg.end() - min(source.pg.end(), s.data.end()))}
}

// copyOldVersion keeps a standby of the keeper's old version, and returns its status.
func (n *node) copyOldVersion(g pgcluster.UpgradeGoal) *pgcluster.WayBack {
	status := &pgcluster.WayBack{Undo: g.Undo}
	keeper := n.c.nodeOf(g.Keeper)
	connected := keeper != nil && n.reachesXpd(keeper) && keeper.files.rollback != nil && keeper.files.rollback.running
	switch s := n.files.rollback; {
	case s != nil:
		s.running, s.final, status.Follows = true, nil, connected
	case !connected || n.isDiskFull() || n.lowOnDisk():
		status.Trouble = "the old version cannot be copied"
	case n.c.chance(2):
		n.files.rollback = &rollbackServer{}
	}
	return status
}

// drainChanges writes a marker record on the sealed primary, which accepts no more commits. It waits until the old
// version has applied the marker, and then shuts the old version down.
func (n *node) drainChanges(o pgcluster.UpgradeOrder) {
	source := n.c.nodeOf(o.Source)
	if status := n.subscribeTo(source); !status.Follows {
		n.failOrder(status.Broken + status.Trouble)
		return
	}
	if n.attempt.mark == nil {
		if source.isWALStalled() {
			return
		}
		lsn := source.appendRecord(0)
		n.attempt.mark = source.pg.wal[lsn-1]
	}
	n.applyChanges()
	s := n.files.rollback
	if !s.data.has(n.attempt.mark) {
		return
	}
	n.startTask(20*time.Millisecond, 400*time.Millisecond, func() {
		s.running = false
		newData := s.data.cloneWithCheckpoint(n, slices.Clone(s.data.lineage))
		for _, other := range n.c.nodes {
			if standby := other.files.rollback; other != n && standby != nil && standby.running && n.reachesXpd(other) {
				standby.final = newData
			}
		}
		n.offerData(o, newData)
	})
}

// haltRollbackCopy stops a standby of the old version at the keeper's last checkpoint.
func (n *node) haltRollbackCopy(o pgcluster.UpgradeOrder) {
	s := n.files.rollback
	if s == nil || !s.running || s.final == nil || s.final.position() != o.End {
		n.failOrder("the copy of the old version is down or lacks the last WAL")
		return
	}
	final := s.final
	n.startTask(10*time.Millisecond, 300*time.Millisecond, func() {
		s.running = false
		n.storeData(o, final.cloneAsStandby())
	})
}
