package main

import (
	"context"
	"log/slog"
	"os"
	"syscall"

	"github.com/xpd-platform/xpd/failover/lease"
	"github.com/xpd-platform/xpd/pgcluster/fence"
)

// fenceCmd runs the fence helper, a process that xpd run starts.
type fenceCmd struct {
	PIDFile  string `name:"pid-file" required:"" placeholder:"FILE" help:"PID file that the fencing helper holds."`
	Watchdog string `placeholder:"DEVICE" help:"Watchdog device that the helper keeps from resetting the host."`
}

// Run runs the fence helper until ctx ends or both xpd and PostgreSQL have exited.
func (c *fenceCmd) Run(ctx context.Context, s streams) error {
	_ = syscall.SetNonblock(fence.BeatsFD, true) // A blocking read also works, but keeps the Go runtime from idling.
	return fence.Run(ctx, fence.Options{
		Beats: os.NewFile(fence.BeatsFD, "beats"), PIDFile: c.PIDFile, Watchdog: c.Watchdog, Now: lease.Boottime,
		Logger: slog.New(slog.NewJSONHandler(s.err, nil)),
	})
}
