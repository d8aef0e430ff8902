package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

type failoverCmd struct {
	AcceptDataLoss bool   `help:"Confirm that acknowledged writes may be lost. Required, because lossless failovers are automatic."`
	To             string `placeholder:"NODE" help:"Node to promote (default: the node with the most WAL)."`
	Yes            bool   `short:"y" help:"Skip the confirmation prompt."`
	dryRunFlag
	reasonFlag
}

// Run forces a failover. The user must confirm by typing the primary's name, because acknowledged writes may be lost.
func (c *failoverCmd) Run(ctx context.Context, env *env) error {
	if !c.AcceptDataLoss {
		return errors.New("a failover that loses nothing happens by itself as soon as it can, and pgctl switchover moves " +
			"the role while all is well\nWith --accept-data-loss what only missing nodes have is given up")
	}
	if c.DryRun {
		return c.preview(ctx, env)
	}
	if err := c.confirm(ctx, env); err != nil {
		return err
	}
	ctx, cancel := env.withTimeout(ctx, switchoverTimeout)
	defer cancel()
	op, err := env.writer.ForceFailover(ctx, pgcluster.NodeID(c.To), c.Reason)
	if err != nil {
		return explainChangeError(err)
	}
	fmt.Fprintf(env.err, "failover from %s, epoch %d\n", orNone(string(op.From)), op.Epoch)
	event, err := awaitOperation(ctx, env, op)
	if err != nil {
		return err
	}
	if err := env.print(event, eventText(event)); err != nil {
		return err
	}
	if event.Kind != string(failover.KindFailover) {
		return fmt.Errorf("it did not go as planned: it ended as %s: %s", event.Kind, event.Reason)
	}
	return nil
}

func (c *failoverCmd) confirm(ctx context.Context, env *env) error {
	if c.Yes {
		return nil
	}
	asking, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	now, err := env.fetchCluster(asking)
	if err != nil {
		return err
	}
	primary := string(now.Primary)
	var state strings.Builder
	writeWrapped(&state, "  ", "writes: %s", now.Writes)
	if plan, err := env.fetchPlan(asking, failover.KindFailover, pgcluster.NodeID(c.To)); err == nil { // The prompt also appears without a plan.
		writeDataLoss(&state, plan.Plan)
	}
	fmt.Fprint(env.err, state.String())
	answer := env.prompt(ctx, "What was acknowledged and is on missing nodes only will be LOST.\n"+
		"To go on, type the name of the primary that is given up, %s.\nName of the primary: ", primary)
	if answer != primary || primary == "" {
		return errAborted
	}
	return nil
}
