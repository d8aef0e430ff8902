package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

// demoRecommendCmd trains recommendation models, compares them in an experiment and prints the report.
type demoRecommendCmd struct {
	Customers int    `default:"3000" placeholder:"N" help:"Number of simulated returning customers."`
	Seed      uint64 `placeholder:"N" help:"Random seed for preferences and purchases (default: a new seed)."`
	JSON      bool   `name:"json" help:"Print the result as JSON."`
	Keep      bool   `help:"Keep the cluster's directory and logs afterward."`
	pgFlags
	secureFlag
}

// Run runs the demo on a temporary cluster.
func (c *demoRecommendCmd) Run(ctx context.Context, s streams) error {
	if c.Customers < 1 {
		return fmt.Errorf("--customers must be greater than 0, got %d", c.Customers)
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	return withTempDir(ctx, s, "xpd-demo-", c.Keep, func(dir string) error {
		fmt.Fprintf(s.err, "Starting %d nodes in %s, seed %d …\n", localNodes, dir, c.Seed)
		return withCluster(ctx, s, dir, c.pgFlags, c.secureFlag, func(ctx context.Context, cluster *localcluster.Cluster) error {
			service, err := cluster.Client()
			if err != nil {
				return err
			}
			// Package tastes simulates a shop whose customers have known preferences.
			result, err := tastes.Demo(ctx, service, tastes.Shop{Seed: c.Seed, Customers: c.Customers, Shelves: 12, PerShelf: 40}, s.err)
			if err != nil {
				return err
			} else if c.JSON {
				return output.JSON(s.out, result)
			}
			fmt.Fprintln(s.out, "\n$ xpd model")
			err = modelTable(result.Models).Write(s.out)
			fmt.Fprintf(s.out, "\n$ xpd recommend %s --model %s --limit %d    # a customer who likes %s\n",
				result.Sample.Unit.ID, result.Sample.Model, len(result.Sample.Items), result.Likes)
			err = errors.Join(err, recommendationTable(result.Sample).Write(s.out))
			fmt.Fprintln(s.out, "\n$ xpd report "+tastes.Experiment)
			return errors.Join(err, result.Report.WriteText(s.out))
		})
	})
}
