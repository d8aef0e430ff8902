package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// resume ends the pause of automatic failover and records the event.
func (d *draft) resume(reason string) {
	d.s.Paused = nil
	d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "resume", Node: d.s.Primary.Node, Reason: reason})
}

// expirePause ends an expired pause. Like the end of maintenance, the expiry depends on the wall clock, which affects
// only convenience and never safety.
func (d *draft) expirePause() {
	if p := d.s.Paused; p != nil && !d.v.Wall.Before(p.Until) {
		d.resume("the pause expired")
	}
}

// reconcilePaused replaces the normal reconciliation while the cluster is paused. It orders the current primary again to
// accept clients, if necessary. No failover starts, and only the old primary of a switchover rejoins and enters the sync set. A
// pending change of the sync set can be suspended at any point, because a failover relies only on the set that Raft has recorded.
//
// Running operations and operator requests still complete during a pause, because a half-finished change of primary is
// not a state to wait in. A switchover is complete only when the old primary has rejoined.
func (d *decision) reconcilePaused() {
	id := d.s.Primary.Node
	if r, ok := d.v.report(id, d.p); ok && r.Running() && r.Role == pgcluster.RolePrimary {
		d.rejoinOldPrimary(r)
		d.keepOpen(r)
	}
}

// rejoinOldPrimary makes the node that a switchover has stopped follow the primary, whose report is up, and then returns the
// node to the sync set. Without this step, a switchover would leave the cluster one node short for the rest of the pause.
func (d *decision) rejoinOldPrimary(up pgcluster.Report) {
	id := d.s.demotedNode()
	r, ok := d.v.report(id, d.p)
	if _, member := d.s.Member(id); !member || !ok || d.s.isAbsent(id) || d.s.Sync.Durable.Has(id) {
		return
	}
	switch {
	case r.Followed != d.s.Primary.Epoch:
		d.follow(r, up)
	case d.s.Sync.Pending == nil:
		d.addIfEligible(up, id)
	}
}

// demotedNode returns the previous primary if a switchover or a rolling restart began the current epoch, and if that node has
// not joined the sync set since. Otherwise it returns "".
func (s State) demotedNode() pgcluster.NodeID {
	var joined []pgcluster.NodeID
	for _, e := range slices.Backward(s.History) {
		if e.Epoch != s.Primary.Epoch {
			continue
		}
		switch e.Kind {
		case "grow":
			joined = append(joined, e.Node)
		case string(KindSwitchover), string(KindRestart):
			if e.From != "" && e.From != s.Primary.Node && !slices.Contains(joined, e.From) {
				return e.From
			}
		}
	}
	return ""
}
