package nodecmd

import (
	"context"

	"github.com/xpd-platform/xpd/internal/orphanguard"
)

// OrphanGuard runs the orphan guard. xpd run starts this process for a PostgreSQL server that has subscriptions.
type OrphanGuard struct {
	Descriptor int `arg:"" help:"Descriptor under which PostgreSQL's processes hold the postmaster's pipe."`
}

// Run runs the guard until the postmaster has exited or ctx ends.
func (c *OrphanGuard) Run(ctx context.Context) error { return orphanguard.Run(ctx, c.Descriptor) }
