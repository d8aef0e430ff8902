package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// reconcileSyncSet starts or continues one change of the sync rule, ANY k (sync set). A change that weakens the rule
// (addSyncMember, lowerK) is recorded in Raft before PostgreSQL applies it, in one entry. A change that strengthens the
// rule (removeSyncMember, raiseK) goes through Sync.Pending and is recorded after PostgreSQL applies it. Throughout this
// file, r is the primary's report, and the durable rule (Sync.Durable) is the rule that Raft has recorded for failovers.
func (d *reconciler) reconcileSyncSet(r pgcluster.Report) {
	if d.s.Sync.Pending != nil {
		d.advanceSyncChange(r)
		return
	}
	_ = d.addSyncMember(r) || d.lowerK(r) || d.removeSyncMember(r) || d.raiseK(r)
}

// setDurableSync records a rule that PostgreSQL must apply from now on, with a history event of the given kind.
func (d *reconciler) setDurableSync(set pgcluster.SyncSet, kind string, id pgcluster.NodeID, reason string) {
	d.s.Sync = Sync{Durable: set, Seq: d.s.Sync.Seq + 1}
	d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: kind, Node: id, Reason: fmt.Sprintf("%s: sync set is %s", reason, set)})
}

// addSyncMember adds one eligible standby to the sync set, and reports whether it did. With the larger set, a failover
// must detach (recruit) one more standby, whether or not PostgreSQL counts the new member yet. Raft can therefore go
// first, and no second step is needed.
func (d *reconciler) addSyncMember(r pgcluster.Report) bool {
	for _, m := range d.s.Members {
		if d.addIfEligible(r, m.ID) {
			return true
		}
	}
	return false
}

// addIfEligible adds node id to the sync set if the node may join and has caught up, and reports whether it did.
func (d *reconciler) addIfEligible(r pgcluster.Report, id pgcluster.NodeID) bool {
	durable := d.s.Sync.Durable
	mayJoin := id != r.Node && d.s.mayJoinSyncSet(id) && !durable.Has(id)
	if !mayJoin || !d.isCaughtUp(r, id) || !d.zoneHasRoom(r, id) {
		return false
	}
	d.setDurableSync(durable.With(id), "grow", id, fmt.Sprintf("%s is streaming", id))
	return true
}

// zoneHasRoom reports whether the zone rule allows node id to join the sync set. A quorum must survive the loss of the
// primary's zone, so fewer than k members may be in that zone, unless other zones have too few.
func (d *snapshot) zoneHasRoom(r pgcluster.Report, id pgcluster.NodeID) bool {
	near, far := d.countByZone(func(id pgcluster.NodeID) bool { return !d.isStandbyLost(r, id) })
	return !d.s.sameZone(id, r.Node) || near+1 < d.s.K() || far < d.s.K()
}

// countByZone counts the sync set's members in the primary's zone (near), and the available, still eligible members in
// other zones (far).
func (d *snapshot) countByZone(available func(pgcluster.NodeID) bool) (near, far int) {
	for _, id := range d.s.Sync.Durable.Members {
		switch {
		case d.s.sameZone(id, d.s.Primary.Node):
			near++
		case available(id) && d.s.mayJoinSyncSet(id):
			far++
		}
	}
	return near, far
}

// lowerK reduces k to the desired value or, in ModeAvailable, to the number of available standbys. With a lower k, a failover
// must detach (recruit) more standbys to find every acknowledged commit, and with k = 0 it needs the old primary itself. Raft
// therefore records the lower k before PostgreSQL applies it. A walsender that still applies the higher k is then harmless. The
// result is true if k was reduced.
func (d *reconciler) lowerK(r pgcluster.Report) bool {
	durable := d.s.Sync.Durable
	k, reason := d.s.K(), "the desired k is lower"
	if present := d.countAvailable(r, durable); d.s.Settings.Mode == ModeAvailable && present < min(k, durable.K) {
		k, reason = present, "standbys were lost"
	}
	if k >= durable.K {
		return false
	}
	d.setDurableSync(pgcluster.SyncSet{Members: durable.Members, K: k}, "lower", "", reason)
	return true
}

// countAvailable counts the members of set that stream or have streamed within Policy.StandbyLost.
func (d *snapshot) countAvailable(r pgcluster.Report, set pgcluster.SyncSet) int {
	n := 0
	for _, id := range set.Members {
		if !d.isStandbyLost(r, id) {
			n++
		}
	}
	return n
}

// raiseK starts to increase k by one, and reports whether it did. With the default k, it waits until the set has the 2k-1
// members for which that k is the default. Commits therefore never wait for a newly added node before it streams.
func (d *reconciler) raiseK(r pgcluster.Report) bool {
	next := d.s.Sync.Durable
	next.K++
	enough := 2*next.K - 1
	if d.s.Settings.K > 0 {
		enough = next.K
	}
	if next.K > d.s.K() || len(next.Members) < enough || countStreaming(r, d.withoutLeavers(next)) < next.K {
		return false
	}
	d.setPendingSync(next)
	return true
}

// withoutLeavers returns set without the members that have to leave it. If k relied on those members, they could never
// be removed.
func (d *snapshot) withoutLeavers(set pgcluster.SyncSet) pgcluster.SyncSet {
	for _, id := range set.Members {
		if !d.s.mayJoinSyncSet(id) {
			set = set.Without(id)
		}
	}
	return set
}

// removeSyncMember starts to remove a member that is lost or no longer wanted, and reports whether it did. It does nothing
// if too few other members stream, because the first standby that returns must still be able to confirm commits.
func (d *reconciler) removeSyncMember(r pgcluster.Report) bool {
	durable := d.s.Sync.Durable
	near, far := d.countByZone(func(id pgcluster.NodeID) bool { s, ok := r.Sender(id); return ok && s.Streaming })
	for _, id := range durable.Members {
		crowded := d.s.sameZone(id, r.Node) && near >= max(d.s.K(), 1) && far >= d.s.K()
		if !d.s.mayJoinSyncSet(id) || (durable.K > 0 && (crowded || d.isStandbyLost(r, id))) {
			if next := durable.Without(id); len(next.Members) >= next.K && countStreaming(r, next) >= next.K {
				d.setPendingSync(next)
				return true
			}
		}
	}
	return false
}

// setPendingSync starts a change that PostgreSQL applies before the rule becomes durable.
func (d *reconciler) setPendingSync(next pgcluster.SyncSet) {
	d.s.Sync = Sync{Durable: d.s.Sync.Durable, Pending: &next, Seq: d.s.Sync.Seq + 1}
}

// advanceSyncChange advances a pending removal or increase of k. The new rule becomes durable once the old rule can
// acknowledge no more commits and K members of the new rule have flushed up to Sync.Mark. The mark is the primary's
// flush position at that time, so it covers every commit that the old rule acknowledged.
//
// If too few members remain in the meantime, the change is reverted. That is safe, because failovers use the old rule
// until the change completes.
func (d *reconciler) advanceSyncChange(r pgcluster.Report) {
	sync := &d.s.Sync
	pending := *sync.Pending
	switch {
	case d.shouldRevertSyncChange(r, pending):
		sync.Pending, sync.Mark, sync.Past = nil, 0, 0
		sync.Seq++
	case !d.isSyncApplied(r, pending):
	case sync.isRaisingK() && sync.Past == 0:
		sync.Past = r.Position.LSN
	case sync.isRaisingK() && !sendersPassed(r, pending, sync.Past):
	case sync.Mark == 0:
		sync.Mark = r.Position.LSN
	case countFlushed(r, pending, sync.Mark) < pending.K:
	default:
		d.commitSyncChange()
	}
}

// shouldRevertSyncChange reports whether to abandon the pending change. An increase of k is abandoned if too few standbys
// stream or the higher k is no longer wanted. A removal is abandoned if too few other members stream, and either the leaving
// member has caught up again or the mode allows a lower k.
func (d *reconciler) shouldRevertSyncChange(r pgcluster.Report, pending pgcluster.SyncSet) bool {
	switch {
	case d.s.Sync.isRaisingK():
		return countStreaming(r, d.withoutLeavers(pending)) < pending.K || pending.K > d.s.K()
	case countStreaming(r, pending) >= pending.K:
		return false
	case d.s.minK() == 0 && d.countAvailable(r, pending) < pending.K:
		return true // Revert, so that lowerK can run.
	}
	return d.isCaughtUp(r, d.s.Sync.leavingMember())
}

// commitSyncChange makes the pending rule durable and records the event.
func (d *reconciler) commitSyncChange() {
	pending, removed := *d.s.Sync.Pending, d.s.Sync.leavingMember()
	e := Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "raise",
		Reason: fmt.Sprintf("%d standbys are streaming: sync set is %s", pending.K, pending),
	}
	if removed != "" {
		cause := "was lost"
		if !d.s.mayJoinSyncSet(removed) {
			cause = "can no longer be synchronous"
		} else if d.s.sameZone(removed, d.s.Primary.Node) {
			cause = "is not needed in the primary's zone"
		}
		e.Kind, e.Node, e.Reason = "shrink", removed, fmt.Sprintf("%s %s: sync set is %s", removed, cause, pending)
	}
	d.s.Sync = Sync{Durable: pending, Seq: d.s.Sync.Seq}
	d.record(e)
}

// isCaughtUp reports whether node id streams from this epoch's primary, whose report is r, and is within Policy.MaxGap
// of it.
func (d *snapshot) isCaughtUp(r pgcluster.Report, id pgcluster.NodeID) bool {
	return d.isCaughtUpInEpoch(r, id, d.s.Primary.Epoch)
}

// isCaughtUpInEpoch is isCaughtUp for the given epoch, whose primary may not accept clients yet.
func (d *snapshot) isCaughtUpInEpoch(r pgcluster.Report, id pgcluster.NodeID, epoch uint64) bool {
	f, ok := d.v.standby(id, d.p)
	s, sends := r.Sender(id)
	follows := ok && f.Receiver.Upstream == r.Node && f.Followed == epoch
	return follows && sends && s.Streaming && s.Flushed+d.p.MaxGap >= r.Position.LSN
}

// isStandbyLost reports whether node id has not streamed for Policy.StandbyLost, and does not stream according to the
// primary's report r.
func (d *snapshot) isStandbyLost(r pgcluster.Report, id pgcluster.NodeID) bool {
	if s, ok := r.Sender(id); ok && s.Streaming {
		return false
	}
	return d.v.Now-max(d.v.Streamed[id], d.v.Since) >= d.p.StandbyLost
}

// isSyncApplied reports whether only members of sync, the last ordered rule, can acknowledge a commit. Matching names
// are not enough. They may stem from an earlier order with another change still to come, and a walsender uses its old
// names until it reloads.
func (d *snapshot) isSyncApplied(r pgcluster.Report, sync pgcluster.SyncSet) bool {
	if r.Order.SyncSeq != d.s.Sync.Seq || r.SyncNames != sync.Names() {
		return false
	}
	for _, s := range r.Senders {
		if s.SyncPriority > 0 && !sync.Has(s.Node) {
			return false
		}
	}
	return true
}

// sendersPassed reports whether every walsender that may acknowledge commits has seen its standby flush beyond the LSN at. Such
// a walsender has run its loop since the primary was at that LSN, and has therefore reloaded the configuration. Nothing else
// shows which k a walsender applies.
func sendersPassed(r pgcluster.Report, sync pgcluster.SyncSet, at pgcluster.LSN) bool {
	for _, s := range r.Senders {
		if (s.SyncPriority > 0 || sync.Has(s.Node)) && s.Flushed <= at {
			return false
		}
	}
	return true
}

// countFlushed counts the members of sync that have flushed up to at.
func countFlushed(r pgcluster.Report, sync pgcluster.SyncSet, at pgcluster.LSN) int {
	n := 0
	for _, id := range sync.Members {
		if s, ok := r.Sender(id); ok && s.Flushed >= at {
			n++
		}
	}
	return n
}

// countStreaming counts the members of sync that the primary streams to.
func countStreaming(r pgcluster.Report, sync pgcluster.SyncSet) int {
	n := 0
	for _, id := range sync.Members {
		if s, ok := r.Sender(id); ok && s.Streaming {
			n++
		}
	}
	return n
}
