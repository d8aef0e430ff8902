package daemon

import (
	"context"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/fence"
)

// FenceMode selects when the fence helper stops PostgreSQL after xpd has died or hung and the node lease has expired.
// The helper is a separate process, which prevents a primary without xpd from acknowledging writes.
type FenceMode string

// Modes of the fence.
const (
	FenceAuto   FenceMode = "auto"   // only if no quorum protects the primary's commits
	FenceAlways FenceMode = "always" // whenever PostgreSQL is a primary
	FenceOff    FenceMode = "off"    // never
)

// runFence keeps the fence helper running until ctx ends.
func (d *daemon) runFence(ctx context.Context) error {
	pidFile := filepath.Join(d.Dir, "fence.pid")
	if len(d.FenceCommand) == 0 || d.Fence == FenceOff || d.self.Witness {
		// A helper that an earlier xpd started would still stop PostgreSQL.
		if err := fence.Retire(ctx, pidFile); err != nil && ctx.Err() == nil {
			d.Logger.ErrorContext(ctx, "could not stop the fence helper that an earlier xpd process started", "error", err)
		}
		<-ctx.Done()
		return nil
	}
	return fence.Supervisor{
		Command: append(d.FenceCommand, "--pid-file", pidFile),
		Dir:     d.Dir, PIDFile: pidFile, LogFile: filepath.Join(d.Dir, "fence.log"),
		Beat: d.heartbeat, Logger: d.Logger,
	}.Run(ctx)
}

// heartbeat returns the current state for the fence helper. It calls the agent on purpose, so that the heartbeats stop
// if the agent hangs.
func (d *daemon) heartbeat() fence.Beat {
	mode := d.Fence
	if s := d.membership.state.Load(); mode == FenceAuto && s != nil && s.SingleNode && len(s.Members) == 1 {
		mode = FenceOff // No other node exists that could become primary.
	}
	return newHeartbeat(d.agent.Report(), mode, fence.Beat{Until: d.lease.Until(), Data: d.pgData})
}

// newHeartbeat completes b. It sets b.Fenced if the helper must stop PostgreSQL when the lease expires.
func newHeartbeat(r pgcluster.Report, mode FenceMode, b fence.Beat) fence.Beat {
	b.Primary = !r.Down() && r.Role == pgcluster.RolePrimary
	if !b.Primary {
		return b
	}
	switch mode {
	case FenceOff:
	case FenceAlways:
		b.Fenced = true
	case FenceAuto:
		unreplicated := r.Open > 0 && r.SyncNames == "" // the primary accepts clients, and its commits wait for no standby
		deposed := r.Pledged.Epoch > r.Led              // the node has promised to follow a newer epoch than the one in which it became primary
		b.Fenced = unreplicated || deposed
	}
	return b
}
