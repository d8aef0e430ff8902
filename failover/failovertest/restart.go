package failovertest

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// requestRestart requests a restart of one node or all nodes. It often also changes settings that must not be lower on
// a standby than on the primary. It may raise one, lower one (which restarts the primary in place), or do both.
func (c *cluster) requestRestart() {
	c.settingRaised, c.settingLowered, c.settingChangedAt = c.chance(2), c.chance(2), c.now
	var id pgcluster.NodeID
	if c.chance(3) {
		id = c.randomNode().id
	}
	c.submitRequest("restart of "+string(id), func(s failover.State, v failover.View) (failover.State, error) {
		return failover.Restart(s, v, c.policy, id, "")
	})
}

// reportPendingSettings adds the changed settings that need a restart to r. Only a primary reports a lowered setting,
// because a standby keeps the higher value that it needs.
func (n *node) reportPendingSettings(r *pgcluster.Report) {
	if !n.pg.running() || n.pg.started > n.c.settingChangedAt {
		return
	}
	if n.c.settingRaised {
		r.Higher = []string{"max_connections"}
	}
	if n.c.settingLowered && !n.pg.standby {
		r.Lower = []string{"max_worker_processes"}
	}
}

// restart carries out OrderRestart, the leader's command to restart a standby. Each restart ID causes at most one restart.
func (n *node) restart() {
	p, o := &n.pg, n.order
	isStandby := p.systemID != "" && !p.broken && p.standby
	switch {
	case !isStandby || !n.replica.IsStandbySite() && (n.followed != o.Stamp.Epoch || p.upstream != o.Upstream):
		// The node is not a standby of this upstream, and will get a different order.
	case n.restarted < o.Restart && p.alive():
		n.startTask(10*time.Millisecond, 300*time.Millisecond, func() {
			if p.standby && p.alive() {
				n.terminate(pgcluster.ProcessStopped)
			}
		})
	case !p.alive():
		n.restarted = max(n.restarted, o.Restart)
		n.startPostgres()
		n.publishReport()
	case p.receiver != nil:
		n.finishOrder()
	}
}
