package failover

import (
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// failingAPIWrites returns a fact if the API's writes keep failing on some nodes, and no other node shows that the fault is
// limited to them. The fact never causes a failover, because most causes, such as a broken trigger, are replicated.
func (d *assessment) failingAPIWrites() explain.Fact {
	var failing []pgcluster.NodeID
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok:
		case explain.ReportsFailingWrites(r):
			failing = append(failing, m.ID)
		case r.Requests != nil && r.Requests.Failed == 0:
			return nil
		}
	}
	if len(failing) == 0 {
		return nil
	}
	return explain.FailingWrites{Nodes: failing}
}
