package failovercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Failover is the command pgctl failover, which forces a failover that may lose acknowledged writes.
type Failover struct {
	AcceptDataLoss bool   `help:"Confirm that acknowledged writes may be lost. Required, because lossless failovers are automatic."`
	To             string `placeholder:"NODE" help:"Node to promote (default: the node with the most WAL)."`
	Yes            bool   `short:"y" help:"Skip the confirmation prompt."`
	ReplayFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run forces a failover. The user must confirm by typing the primary's name, because acknowledged writes may be lost.
func (c *Failover) Run(ctx context.Context, env *command.Env) error {
	if !c.AcceptDataLoss {
		return errors.New("a forced failover requires --accept-data-loss, because writes that only unreachable nodes have are lost\n" +
			"A lossless failover starts automatically as soon as it is possible. To move the primary role in a healthy cluster, run pgctl switchover")
	}
	if c.DryRun {
		return c.preview(ctx, env)
	}
	if err := c.confirm(ctx, env); err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, c.PromotionTimeout())
	defer cancel()
	op, err := env.Writer.StartForcedFailover(ctx, wire.FailoverRequest{To: pgcluster.NodeID(c.To), AcceptDataLoss: true, Reason: c.Reason, MaxReplay: c.ReplaySeconds()})
	if err != nil {
		return command.ExplainChangeError(err)
	}
	fmt.Fprintf(env.Err, "failover from %s, epoch %d\n", display.OrNone(string(op.From)), op.Epoch)
	event, err := AwaitOperation(ctx, env, op)
	if err != nil {
		return err
	}
	if err := env.Print(event, clustertext.EventText(event)); err != nil {
		return err
	}
	if event.Kind != string(failover.KindFailover) {
		return fmt.Errorf("the failover did not complete as planned, and ended with the event %q: %s", event.Kind, event.Reason)
	}
	fmt.Fprint(env.Err, DescribePromotion(ctx, env))
	if event.Lost != nil {
		fmt.Fprint(env.Err, "The real loss can be larger. When a lost node returns, xpd recovers its\n  assignments, exposures, events and merges: see pgctl lost-writes.\n")
	}
	return nil
}

// confirm shows the data that may be lost, and returns command.ErrAborted unless the user types the primary's name or --yes is set.
func (c *Failover) confirm(ctx context.Context, env *command.Env) error {
	if c.Yes {
		return nil
	}
	readCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.FetchCluster(readCtx)
	if err != nil {
		return err
	}
	primary := string(now.Primary)
	var state strings.Builder
	display.WriteWrapped(&state, "  ", "writes: %s", now.Writes)
	if plan, err := FetchPlan(readCtx, env, failover.KindFailover, pgcluster.NodeID(c.To)); err == nil { // The prompt also appears without a plan.
		writeDataLoss(&state, plan.Plan, c.ReplayFlag)
	}
	fmt.Fprint(env.Err, state.String())
	answer := env.Prompt(ctx, "Acknowledged writes that only unreachable nodes have will be LOST.\n"+
		"To continue, type the name of the primary that you are abandoning, %s.\nName of the primary: ", primary)
	if answer != primary || primary == "" {
		return command.ErrAborted
	}
	return nil
}

// preview prints the forced failover and the data that it could lose.
func (c *Failover) preview(ctx context.Context, env *command.Env) error {
	to := pgcluster.NodeID(c.To)
	requestCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	plan, err := FetchPlan(requestCtx, env, failover.KindFailover, to)
	if err != nil {
		return env.ExplainReadError(err)
	}
	var loss strings.Builder
	writeDataLoss(&loss, plan.Plan, c.ReplayFlag)
	fmt.Fprint(env.Err, loss.String())
	return env.DryRun(ctx, "force a failover, which may lose acknowledged writes", command.RequireDataNode(to))
}
