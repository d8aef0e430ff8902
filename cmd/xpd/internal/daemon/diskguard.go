package daemon

import (
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// standbyReports returns the recent reports of the other nodes, whose free disk space limits the writes on this node as a primary.
// The result optional is true in the mode "available", in which writes continue without standbys.
func (d *daemon) standbyReports() (reports []pgcluster.Report, optional bool) {
	state, _ := d.raft.State()
	view := d.controller.View()
	for id, o := range view.Reports {
		if id != d.Node && view.Now-o.At < d.policy.Silence {
			reports = append(reports, o.Report)
		}
	}
	return reports, state.Settings.Mode == failover.ModeAvailable || state.SingleNode
}
