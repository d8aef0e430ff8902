package experimentcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagcmd"
)

type shipCmd struct {
	Key       string `arg:"" help:"Key of the experiment."`
	Treatment string `arg:"" help:"Key of the treatment to ship."`

	flagcmd.RolloutOptions
	stepFlags
}

// Run stops the experiment, and ships the treatment through the experiment's flags.
func (c *shipCmd) Run(ctx context.Context, s command.Streams) error {
	rollout, err := c.ParseRollout(time.Now())
	if err != nil {
		return err
	}
	err = c.runStep(ctx, s, func(ctx context.Context, cl *client.Client) (client.Experiment, error) {
		return cl.Flags().Ship(ctx, c.Key, c.Treatment, rollout, 0)
	})
	if err == nil && !c.JSON {
		fmt.Fprintln(s.Out, "rollout:", rollout.DescribePercentages())
	}
	return err
}
