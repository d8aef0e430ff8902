package daemon

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/controller"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

// maxBacklog is the maximum replay lag, in bytes of WAL, of a standby that serves reads. Replaying that much takes less
// than a second.
const maxBacklog = 16 << 20

// newStandbyLister returns a function that lists the standbys that can serve reads. That function reads the status report of
// the primary that the pool.Target names. Delayed standbys are excluded.
func newStandbyLister(d *daemon) func(context.Context, pool.Target) []pgcluster.NodeID {
	return func(ctx context.Context, t pool.Target) []pgcluster.NodeID {
		if s, _ := d.raft.State(); s.IsStandbySite() {
			return readableInStandbySite(d.Node, s, d.controller.View())
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		r, err := controller.ShortCut(d.Node, d.newReportingAgent(), d.nodes).Report(ctx, t.Node, 0, 0)
		if err != nil || r.Open != t.Epoch { // Open is the epoch in which the primary accepts clients.
			return nil
		}
		return slices.DeleteFunc(readableStandbys(r), func(id pgcluster.NodeID) bool { m, _ := d.member(id); return m.Delay > 0 })
	}
}

// readableStandbys returns the streaming standbys within maxBacklog of the primary. Asynchronous standbys come first,
// because no commit waits for them.
func readableStandbys(primary pgcluster.Report) []pgcluster.NodeID {
	senders := slices.DeleteFunc(slices.Clone(primary.Senders), func(s pgcluster.Sender) bool {
		return !s.Streaming || s.Replayed+maxBacklog < primary.Position.LSN
	})
	slices.SortFunc(senders, func(a, b pgcluster.Sender) int {
		return cmp.Or(cmp.Compare(min(a.SyncPriority, 1), min(b.SyncPriority, 1)), cmp.Compare(b.Replayed, a.Replayed))
	})
	out := make([]pgcluster.NodeID, len(senders))
	for i, s := range senders {
		out[i] = s.Node
	}
	return out
}

// readableInStandbySite returns this node and the relay, if they stream, so that long reads do not cross the link between sites.
func readableInStandbySite(self pgcluster.NodeID, s failover.State, v failover.View) []pgcluster.NodeID {
	return slices.DeleteFunc(slices.Compact([]pgcluster.NodeID{self, s.Site.Relay}), func(id pgcluster.NodeID) bool {
		r := v.Reports[id].Report
		m, _ := s.Member(id)
		return m.Delay > 0 || !r.Receiver.Streaming || r.Followed != s.Primary.Epoch || r.Position.Timeline != s.Lineage.Current()
	})
}
