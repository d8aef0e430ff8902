package nodecmd

import (
	"context"
	"log/slog"
	"os"
	"syscall"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/failover/lease"
	"github.com/xpd-platform/xpd/pgcluster/fence"
)

// Fence runs the fence helper. xpd run starts this process, which shuts down a primary whose xpd has died or hangs.
type Fence struct {
	PIDFile  string `name:"pid-file" required:"" placeholder:"FILE" help:"PID file that the fencing helper holds."`
	Watchdog string `placeholder:"DEVICE" help:"Watchdog device that the helper keeps from resetting the host."`
}

// Run runs the fence helper until ctx ends or both xpd and PostgreSQL have exited.
func (c *Fence) Run(ctx context.Context, s command.Streams) error {
	// xpd sends its heartbeats through BeatsFD. The descriptor is made nonblocking, because a blocking read keeps the Go
	// runtime from idling. An error is ignored, because a blocking read still works.
	_ = syscall.SetNonblock(fence.BeatsFD, true)
	return fence.Run(ctx, fence.Options{
		Beats: os.NewFile(fence.BeatsFD, "beats"), PIDFile: c.PIDFile, Watchdog: c.Watchdog, Now: lease.Boottime,
		Logger: slog.New(slog.NewJSONHandler(s.Err, nil)),
	})
}
