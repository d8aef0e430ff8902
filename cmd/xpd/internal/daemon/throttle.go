package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/pgcluster"
)

// maxLoadAge is the age up to which a node's report describes the current load.
const maxLoadAge = 2 * throttle.Interval

// runThrottle adjusts the throttle of the background jobs until ctx ends.
func (d *daemon) runThrottle(ctx context.Context) error {
	poll.Every(ctx, throttle.Interval, 0, func(context.Context) {
		panics.Contain(ctx, "the throttle", func() {
			d.throttle.Adjust(sampleCluster(d.Node, d.requestStats.lastSecond(time.Now()), d.controller.View()))
		})
	})
	return nil
}

// sampleCluster combines the latencies of the node self with the reports of the other nodes. A job on any node loads the
// primary, and so delays the requests of all nodes.
func sampleCluster(self pgcluster.NodeID, latencies throttle.Histogram, v failover.View) throttle.Sample {
	s := throttle.Sample{Latencies: latencies}
	for id, o := range v.Reports {
		if v.Now-o.At > maxLoadAge {
			continue
		}
		if id != self {
			s.Latencies.Add(o.Report.Latencies)
			s.HasJobs = s.HasJobs || len(o.Report.Jobs) > 0
		}
		s.LagBytes = max(s.LagBytes, smallestReplayLag(o.Report))
	}
	return s
}

// smallestReplayLag returns the bytes of WAL that the most advanced synchronous standby of the reporting node has not
// replayed. The lag of the other standbys delays neither commits nor a failover.
func smallestReplayLag(r pgcluster.Report) int64 {
	var lags []int64
	for _, s := range r.Senders {
		if s.Streaming && s.SyncPriority > 0 {
			lags = append(lags, int64(r.Position.LSN-min(s.Replayed, r.Position.LSN))) //nolint:gosec // a difference of WAL positions
		}
	}
	if len(lags) == 0 {
		return 0
	}
	return slices.Min(lags)
}
