package failover

import "github.com/xpd-platform/xpd/pgcluster"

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

// reconcilePaused replaces the normal reconciliation while the cluster is paused. It only orders the current primary again to
// accept clients, if necessary. No failover starts, no standby rejoins, and the sync set stays unchanged. A pending
// change of the sync set can be suspended at any point, because a failover relies only on the set that Raft has recorded.
//
// Running operations and operator requests still complete during a pause, because a half-finished change of primary is
// not a state to wait in.
func (d *decision) reconcilePaused() {
	id := d.s.Primary.Node
	if r, ok := d.v.report(id, d.p); ok && r.Running() && r.Role == pgcluster.RolePrimary {
		d.keepOpen(r)
	}
}
