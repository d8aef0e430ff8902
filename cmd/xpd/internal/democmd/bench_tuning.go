package democmd

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/localcmd"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/tuning/tuningbench"
)

// BenchTuning measures the effect of PostgreSQL settings.
type BenchTuning struct {
	Only   string        `placeholder:"TEXT" help:"Run only the benchmarks whose names contain this text."`
	Rounds int           `default:"6" placeholder:"N" help:"Number of A, B, B, A measurement rounds. A confidence interval needs at least 5."`
	Each   time.Duration `default:"45s" placeholder:"DURATION" help:"Duration of each benchmark. Some benchmarks take twice as long."`
	Seed   uint64        `placeholder:"N" help:"Random seed for the confidence intervals (default: a new seed)."`
	Dir    string        `type:"existingdir" placeholder:"DIR" help:"Directory for the servers' data, on the disk to measure (default: the temporary directory)."`
	JSON   bool          `name:"json" help:"Print the report as JSON."`
	localcmd.PGFlags
}

// Run prints the report.
func (c *BenchTuning) Run(ctx context.Context, s command.Streams) error {
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	pg, err := agent.Wish{Dir: c.PGBin, Untried: c.PGUntried}.Find() // Find the PostgreSQL binaries as a node would.
	if err != nil {
		return err
	}
	report, err := tuningbench.Run(ctx, tuningbench.Options{
		Only: c.Only, Rounds: c.Rounds, Each: c.Each, Seed: c.Seed, Dir: c.Dir, PGBin: pg.Dir, PGUser: c.PGUser, Progress: s.Err,
	})
	if err != nil {
		return err
	}
	return output.Print(s.Out, c.JSON, report, report.WriteText)
}
