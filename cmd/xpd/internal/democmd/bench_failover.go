package democmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/localcmd"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/netns"
)

// BenchFailover measures the write pause of failovers, with each node in its own network namespace.
type BenchFailover struct {
	Rounds int           `default:"20" placeholder:"N" help:"Number of times to run each scenario."`
	Only   string        `placeholder:"TEXT" help:"Run only the scenarios whose names contain this text. Separate alternatives with commas."`
	Soak   time.Duration `placeholder:"DURATION" help:"Instead of the scenarios, load all CPUs for this long and check that no failover happens."`
	Rate   float64       `default:"200" placeholder:"N" help:"Assignment requests per second. Exposures and purchases are additional."`
	Seed   uint64        `placeholder:"N" help:"Random seed for the load (default: a new seed)."`
	JSON   bool          `name:"json" help:"Print the report as JSON."`
	Keep   bool          `help:"Keep the cluster's directory and logs afterward."`
	localcmd.PGFlags
	localcmd.SecureFlag
}

// failoverOutcome is a benchmark report. Err returns an error if the benchmark missed a target or violated a guarantee.
type failoverOutcome interface {
	WriteText(w io.Writer) error
	Err() error
}

// Run prints the report, and fails if a target was missed or a guarantee was violated.
func (c *BenchFailover) Run(ctx context.Context, s command.Streams) error {
	if c.Rate <= 0 || c.Rounds < 1 {
		return fmt.Errorf("--rate and --rounds must be greater than 0, got --rate %g and --rounds %d", c.Rate, c.Rounds)
	}
	if err := netns.Probe(ctx); err != nil {
		return err
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	return withTempDir(ctx, s, "xpd-bench-", c.Keep, func(dir string) error {
		fmt.Fprintf(s.Err, "Starting %d hosts in %s, seed %d …\n", localcmd.LocalNodes, dir, c.Seed)
		report, err := c.measure(ctx, s, dir)
		if err != nil {
			return err
		}
		return errors.Join(output.Print(s.Out, c.JSON, report, report.WriteText), report.Err())
	})
}

// measure starts a cluster in network namespaces, runs the benchmark and stops the cluster.
func (c *BenchFailover) measure(ctx context.Context, s command.Streams, dir string) (report failoverOutcome, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the xpd executable: %w", err)
	}
	release, err := reserveHugePages(localcmd.LocalNodes)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, release()) }()
	network, err := netns.New(ctx, localcmd.LocalNodes)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, network.Close()) }()
	var hosts []localcluster.Host
	for _, h := range network.Hosts() {
		hosts = append(hosts, localcluster.Host{Address: h.Address, Command: h.Command()})
	}
	cluster, err := localcluster.Open(localcluster.Options{
		Dir: dir, Binary: self, Hosts: hosts, PGBin: c.PGBin, Untried: c.PGUntried, PGUser: c.PGUser, Secure: c.Secure,
		Settings: []string{"shared_buffers=" + buffersInHugePages},
	})
	if err != nil {
		return nil, err
	}
	// The guarded context is canceled if a node exits unexpectedly.
	guarded, unguard := cluster.Guard(ctx)
	defer unguard()
	defer func() {
		cleanupCtx := context.WithoutCancel(ctx)
		err = errors.Join(err, network.Heal(cleanupCtx), localcmd.StopCluster(cleanupCtx, cluster, s.Err))
	}()
	began := time.Now()
	if err := localcmd.StartCluster(guarded, cluster); err != nil {
		return nil, err
	}
	fmt.Fprintf(s.Err, "Ready after %.1f s.\n", time.Since(began).Seconds())
	load := simulation.Options{Rate: c.Rate, Seed: c.Seed, Progress: s.Err}
	if c.Soak > 0 {
		report, err = simulation.Soak(guarded, cluster, simulation.SoakOptions{Options: load, For: c.Soak})
	} else {
		report, err = simulation.BenchFailover(guarded, cluster, network, simulation.FailoverOptions{Options: load, Rounds: c.Rounds, Only: c.Only})
	}
	return report, localcmd.WithCause(guarded, err)
}
