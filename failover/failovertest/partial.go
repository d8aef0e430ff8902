package failovertest

import (
	"slices"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// beginLongRecord writes the first part of a WAL record on a primary. The next entry of the WAL completes the record. An idle
// walsender sends the first part in a batch of its own, so a standby's WAL can end within the record.
func (n *node) beginLongRecord() {
	n.pg.wal[n.appendRecord(0)-1].partial = true
}

// findPartialRecord returns the partial record with which the WAL ends, or the zero value.
func (p *postgres) findPartialRecord() pgcluster.PartialRecord {
	if !p.endsWithinRecord() {
		return pgcluster.PartialRecord{}
	}
	return pgcluster.PartialRecord{Start: p.end() - 1, Received: p.position()}
}

func (p *postgres) endsWithinRecord() bool { return len(p.wal) > 0 && p.wal[len(p.wal)-1].partial }

// dropPartialRecord ends the WAL at the last complete record, as a standby's restart or promotion does. Cascading standbys may
// have received the dropped part, so they must reconnect.
func (n *node) dropPartialRecord() {
	p := &n.pg
	if !p.endsWithinRecord() {
		return
	}
	p.wal = slices.Clip(p.wal[:len(p.wal)-1])
	n.c.logf("%s drops a partial record, and its WAL ends at %s", n.id, p.position())
	for _, l := range slices.Clone(p.senders) {
		l.loseSender()
		l.loseReceiver()
	}
}

// checkFloor checks the floor (the lowest WAL position that may be promoted) when s has chosen the standby to. If the promotion
// fails, the floor alone decides which standbys qualify. It must therefore include every acknowledged commit (I6), and must not
// lie within a record, because all standbys may drop that record.
func (c *cluster) checkFloor(s failover.State, to *node) {
	if !to.pg.standby || c.replacing != nil {
		return
	}
	if i := slices.IndexFunc(c.acked, func(r *record) bool { return r.lsn > s.Floor.LSN }); i >= 0 {
		c.fail("I6: the floor %s excludes commit %d, which was acknowledged at %s", s.Floor, c.acked[i].commit, c.acked[i].lsn)
	}
	if at := s.Floor.LSN; at > 0 && at <= to.pg.end() && to.pg.wal[at-1].partial && !c.faultsEnded {
		c.fail("stuck: the floor %s lies within a record, so a second promotion may never find a candidate", s.Floor)
	}
}
