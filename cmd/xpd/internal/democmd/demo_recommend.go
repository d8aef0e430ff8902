package democmd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/localcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/recommendcmd"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

// DemoRecommend trains recommendation models, compares them in an experiment and prints the report.
type DemoRecommend struct {
	Customers int    `default:"3000" placeholder:"N" help:"Number of simulated returning customers."`
	Seed      uint64 `placeholder:"N" help:"Random seed for preferences and purchases (default: a new seed)."`
	JSON      bool   `name:"json" help:"Print the result as JSON."`
	Keep      bool   `help:"Keep the cluster's directory and logs afterward."`
	localcmd.PGFlags
	localcmd.SecureFlag
}

// Run runs the demo on a temporary cluster.
func (c *DemoRecommend) Run(ctx context.Context, s command.Streams) error {
	if c.Customers < 1 {
		return fmt.Errorf("--customers must be greater than 0, got %d", c.Customers)
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	return withTempDir(ctx, s, "xpd-demo-", c.Keep, func(dir string) error {
		fmt.Fprintf(s.Err, "Starting %d nodes in %s, seed %d …\n", localcmd.LocalNodes, dir, c.Seed)
		return withCluster(ctx, s, dir, c.PGFlags, c.SecureFlag, func(ctx context.Context, cluster *localcluster.Cluster) error {
			service, err := cluster.Client()
			if err != nil {
				return err
			}
			// Package tastes simulates a shop whose customers have known preferences.
			result, err := tastes.Demo(ctx, service, tastes.Shop{Seed: c.Seed, Customers: c.Customers, Shelves: 12, PerShelf: 40}, s.Err)
			if err != nil {
				return err
			} else if c.JSON {
				return output.JSON(s.Out, result)
			}
			fmt.Fprintln(s.Out, "\n$ xpd model")
			err = recommendcmd.ModelTable(result.Models).Write(s.Out)
			fmt.Fprintf(s.Out, "\n$ xpd recommend %s --model %s --limit %d    # a customer who likes %s\n",
				result.Sample.Unit.ID, result.Sample.Model, len(result.Sample.Items), result.Likes)
			err = errors.Join(err, recommendcmd.RecommendationTable(result.Sample).Write(s.Out))
			fmt.Fprintln(s.Out, "\n$ xpd report "+tastes.Experiment)
			return errors.Join(err, result.Report.WriteText(s.Out))
		})
	})
}
