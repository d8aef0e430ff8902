package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/tuning/tuningbench"
)

// benchTuningCmd measures the effect of PostgreSQL settings.
type benchTuningCmd struct {
	Only   string        `help:"Run the experiments whose names contain this."`
	Rounds int           `default:"6" help:"How often A, B, B, A are measured; an interval needs 5."`
	Each   time.Duration `default:"45s" help:"How long each experiment is measured; some need twice as long."`
	Seed   uint64        `help:"Of the intervals, to repeat them. Default: a new one each time."`
	Dir    string        `type:"existingdir" help:"Folder for the servers' data, on the disk to measure. Default: that of temporary files."`
	JSON   bool          `name:"json" help:"Print the report as JSON."`
	pgFlags
}

// Run prints the report.
func (c *benchTuningCmd) Run(ctx context.Context, s streams) error {
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	pg, err := agent.Wish{Dir: c.PGBin, Untried: c.PGUntried}.Find()
	if err != nil {
		return err
	}
	report, err := tuningbench.Run(ctx, tuningbench.Options{
		Only: c.Only, Rounds: c.Rounds, Each: c.Each, Seed: c.Seed, Dir: c.Dir, PGBin: pg.Dir, PGUser: c.PGUser, Progress: s.err,
	})
	if err != nil {
		return err
	}
	return output.Print(s.out, c.JSON, report, report.WriteText)
}
