package daemon

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// rewindMarkOf returns a number that starts at 0, and grows with each rewind, which is a restore or the forced promotion of a site.
// s may be nil.
func rewindMarkOf(s *failover.State) int64 {
	if s == nil {
		return 0
	}
	mark := int64(s.Restored) //nolint:gosec // An epoch counts failovers, so it cannot overflow.
	if s.Site != nil {
		mark += int64(s.Site.LossBefore)
	}
	return mark
}

func (d *daemon) rewindMark() int64 { return rewindMarkOf(d.membership.state.Load()) }

// findLossTimeline returns the timeline that the latest forced failover or promotion of a site has opened, or 0.
func findLossTimeline(s failover.State) (timeline pgcluster.Timeline) {
	if s.Site != nil {
		timeline = s.Site.LossBefore
	}
	for _, f := range s.Forks {
		timeline = max(timeline, f.Opened)
	}
	return timeline
}

// invalidateAfterRewinds makes all nodes, edges and SDKs drop their cached assignments and exposures after each rewind or forced failover, because the
// database may no longer have those rows. It runs until ctx ends.
func (d *daemon) invalidateAfterRewinds(ctx context.Context) error {
	for handled := int64(0); ctx.Err() == nil; {
		s, index := d.raft.State()
		var retry <-chan time.Time
		if mark := rewindMarkOf(&s) + int64(findLossTimeline(s)); s.Primary.Node == d.Node && followsRewind(s) && mark != handled {
			if err := pgstore.InvalidateAllCaches(ctx, d.service.Store); err == nil {
				handled = mark
			} else if ctx.Err() == nil {
				d.Logger.WarnContext(ctx, "cannot invalidate the caches after a restore or a forced promotion, will retry", "error", err)
				retry = time.After(time.Second)
			}
		}
		select {
		case <-ctx.Done():
		case <-d.raft.Changed(index):
		case <-retry:
		}
	}
	return nil
}

// followsRewind reports whether the current primary can be one of the first three since a rewind. The first primary can fail before
// it has invalidated the caches.
func followsRewind(s failover.State) bool {
	const primaries = 3
	if len(s.Epochs) <= primaries {
		return true
	}
	earlier := s.Epochs[len(s.Epochs)-primaries-1]
	return earlier.Epoch < s.Restored || earlier.Timeline < findLossTimeline(s)
}
