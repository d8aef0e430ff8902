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
)

// loadFlags configure the simulated load on a temporary cluster.
type loadFlags struct {
	Rate float64 `default:"300" placeholder:"N" help:"Assignment requests per second. Exposures and purchases are additional."`
	Seed uint64  `placeholder:"N" help:"Random seed for the load (default: a new seed)."`
	JSON bool    `name:"json" help:"Print the report as JSON."`
	Keep bool    `help:"Keep the cluster's directory and logs afterward."`
	localcmd.PGFlags
	localcmd.SecureFlag
}

// Demo injects faults into a cluster under load and counts what was lost.
type Demo struct {
	Steady time.Duration `default:"15s" placeholder:"DURATION" help:"Time to run the load before the first fault."`
	loadFlags
}

// Run prints the report, and fails if any data was lost or changed or any request failed.
func (c *Demo) Run(ctx context.Context, s command.Streams) error {
	return c.measureAndPrint(ctx, s, func(ctx context.Context, cluster *localcluster.Cluster, load simulation.Options) (simulation.Report, error) {
		return simulation.Demo(ctx, cluster, simulation.DemoOptions{Options: load, Steady: c.Steady})
	})
}

// measurement runs a simulation on a cluster and returns its report.
type measurement func(context.Context, *localcluster.Cluster, simulation.Options) (simulation.Report, error)

// measureAndPrint runs measure on a new cluster in a temporary directory, and prints the report. Each function in extra
// prints an additional section of the text report.
func (f loadFlags) measureAndPrint(ctx context.Context, s command.Streams, measure measurement, extra ...func(simulation.Report, io.Writer) error) error {
	if f.Rate <= 0 {
		return fmt.Errorf("--rate must be greater than 0, got %g", f.Rate)
	}
	if f.Seed == 0 {
		f.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	return withTempDir(ctx, s, "xpd-demo-", f.Keep, func(dir string) error {
		fmt.Fprintf(s.Err, "Starting %d nodes in %s, seed %d …\n", localcmd.LocalNodes, dir, f.Seed)
		report, err := f.measure(ctx, s, dir, measure)
		if err != nil {
			return err
		}
		return errors.Join(f.print(report, s.Out, extra...), report.Err())
	})
}

// withTempDir calls measure with a new temporary directory. It keeps the directory if keep is set, or after a failure
// other than an interrupt, because the directory holds the logs.
func withTempDir(ctx context.Context, s command.Streams, prefix string, keep bool, measure func(dir string) error) error {
	dir, err := os.MkdirTemp("", prefix)
	if err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o755); err != nil { //nolint:gosec // PostgreSQL's OS user needs access
		return err
	}
	err = measure(dir)
	failed := err != nil && ctx.Err() == nil // An interruption is not a failure.
	if keep || failed {
		fmt.Fprintf(s.Err, "The cluster's directory and the node logs were kept in %s.\n", dir)
		return err
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// measure starts a cluster in dir, runs the measurement with the load that the flags describe, and stops the cluster.
func (f loadFlags) measure(ctx context.Context, s command.Streams, dir string, measure measurement) (report simulation.Report, err error) {
	err = withCluster(ctx, s, dir, f.PGFlags, f.SecureFlag, func(ctx context.Context, cluster *localcluster.Cluster) (err error) {
		report, err = measure(ctx, cluster, simulation.Options{Rate: f.Rate, Seed: f.Seed, Progress: s.Err})
		return err
	})
	return report, err
}

// withCluster starts a cluster in dir, calls use and stops the cluster.
func withCluster(ctx context.Context, s command.Streams, dir string, pg localcmd.PGFlags, secure localcmd.SecureFlag, use func(context.Context, *localcluster.Cluster) error) error {
	return withClusterOptions(ctx, s, clusterOptions(dir, pg, secure), use)
}

func clusterOptions(dir string, pg localcmd.PGFlags, secure localcmd.SecureFlag) localcluster.Options {
	return localcluster.Options{Dir: dir, Nodes: localcmd.LocalNodes, PGBin: pg.PGBin, Untried: pg.PGUntried, PGUser: pg.PGUser, Secure: secure.Secure}
}

// withClusterOptions is like withCluster, but takes the cluster's options. The context that use receives is canceled if a
// node exits unexpectedly.
func withClusterOptions(ctx context.Context, s command.Streams, o localcluster.Options, use func(context.Context, *localcluster.Cluster) error) (err error) {
	if o.Binary, err = os.Executable(); err != nil {
		return fmt.Errorf("find the xpd executable: %w", err)
	}
	cluster, err := localcluster.Open(o)
	if err != nil {
		return err
	}
	guarded, release := cluster.Guard(ctx)
	defer release()
	defer func() {
		err = errors.Join(err, localcmd.StopCluster(context.WithoutCancel(ctx), cluster, s.Err))
	}()
	began := time.Now()
	if err := localcmd.StartCluster(guarded, cluster); err != nil {
		return err
	}
	fmt.Fprintf(s.Err, "Ready after %.1f s.\n", time.Since(began).Seconds())
	return localcmd.WithCause(guarded, use(guarded, cluster))
}

func (f loadFlags) print(report simulation.Report, w io.Writer, extra ...func(simulation.Report, io.Writer) error) error {
	if f.JSON {
		return output.JSON(w, report)
	}
	if err := report.WriteText(w); err != nil {
		return err
	}
	for _, part := range extra {
		if err := part(report, w); err != nil {
			return err
		}
	}
	return nil
}
