package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// In single-node mode, the primary depends on no other node: the desired k is 0 (State.K), and only the primary should
// vote in Raft (State.shouldVote). The ordinary rules move the sync rule and the Raft configuration toward these goals,
// and back again when the mode ends. See docs/internals/decisions/single-node.md.

// minRedundantMembers is the size of the smallest cluster whose Raft group tolerates a failure.
const minRedundantMembers = 3

// shouldVote reports whether member id should be a Raft voter.
func (s State) shouldVote(id pgcluster.NodeID) bool {
	return !s.SingleNode || s.Upstream() == "" || id == s.Upstream()
}

// hasOnlyPrimary reports whether the cluster is in single-node mode and has no standby.
func (s State) hasOnlyPrimary() bool { return s.SingleNode && len(s.dataMembers()) == 1 }

// endSingleNode ends single-node mode once the primary, whose report is r, has two standbys that could confirm commits
// now, or one such standby and a reachable witness.
func (d *reconciler) endSingleNode(r pgcluster.Report) {
	if !d.s.SingleNode {
		return
	}
	ready, hasStandby := []pgcluster.NodeID{r.Node}, false
	for _, m := range d.s.Members {
		_, reachable := d.v.report(m.ID, d.p)
		switch {
		case d.s.mayJoinSyncSet(m.ID) && d.isCaughtUp(r, m.ID):
			ready, hasStandby = append(ready, m.ID), true
		case m.Witness && reachable && !m.Leaving && !d.s.isAbsent(m.ID):
			ready = append(ready, m.ID)
		}
	}
	if hasStandby && len(ready) >= minRedundantMembers {
		d.setSingleNode(false, fmt.Sprintf("single-node mode ended, because %s are ready", explain.List(ready)))
	}
}

func (d *draft) setSingleNode(on bool, reason string) {
	d.s.SingleNode = on
	d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "settings", Reason: reason})
}

// ShrinkToSingleNode is like RemoveMember, but also enters single-node mode, in which commits wait for no standby. It
// returns a *RefusedError if more than two members would remain, or while an upgrade can still be rolled back.
func ShrinkToSingleNode(s State, v View, p Policy, id pgcluster.NodeID) (State, error) {
	if s.SingleNode {
		return RemoveMember(s, v, p, id)
	}
	if s.Upgrade.isUnfinished() {
		return s, &RefusedError{"a rollback of the major upgrade needs synchronous standbys: run pgctl upgrade --finish first"}
	}
	d := newDraft(s.clone(), v)
	d.s.Settings.K = 0
	d.setSingleNode(true, fmt.Sprintf("single-node mode was chosen with the removal of %s", id))
	next, err := RemoveMember(d.s, v, p, id)
	if err != nil {
		return s, err
	}
	remaining := 0
	for _, m := range next.Members {
		if !m.Leaving {
			remaining++
		}
	}
	if remaining >= minRedundantMembers {
		return s, &RefusedError{fmt.Sprintf("%d nodes would remain, and single-node mode is for one or two: remove %s without --single-node", remaining, id)}
	}
	return next, nil
}

// singleNodeFacts describes single-node mode for package explain, or returns nil in any other cluster.
func (d *assessment) singleNodeFacts() *explain.SingleNode {
	s := d.s
	if !s.SingleNode {
		return nil
	}
	out := explain.SingleNode{HasBackups: s.Backups != nil && s.Backups.Plan != nil}
	if s.Site != nil {
		out.OtherSite = s.Site.Peer.Name
	}
	for _, m := range s.dataMembers() {
		if _, running := d.v.standby(m.ID, d.p); running && m.ID != s.Upstream() {
			out.Standbys = append(out.Standbys, m.ID)
		}
	}
	return &out
}
