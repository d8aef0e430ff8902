package nodecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Restart is the command pgctl restart, which restarts PostgreSQL on one node or on all nodes.
type Restart struct {
	Node string `arg:"" optional:"" help:"Name of the node."`
	All  bool   `help:"Restart all nodes one at a time. Standbys restart first, unless a lowered setting requires the primary to restart first."`
	Yes  bool   `short:"y" help:"Skip the confirmation prompt."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run restarts PostgreSQL and waits for the restart to finish.
func (c *Restart) Run(ctx context.Context, env *command.Env) error {
	if (c.Node == "") != c.All {
		return errors.New("give either the name of a node to restart, or --all")
	}
	if c.DryRun {
		c.showImpact(ctx, env)
		return env.DryRun(ctx, "restart PostgreSQL on "+c.describeTarget(), command.RequireDataNode(pgcluster.NodeID(c.Node)))
	}
	if err := c.Confirm(ctx, env, ""); err != nil {
		return err
	}
	return c.Perform(ctx, env)
}

func (c *Restart) describeTarget() string {
	if c.All {
		return "all nodes, one at a time"
	}
	return c.Node
}

func (c *Restart) showImpact(ctx context.Context, env *command.Env) {
	if impact := failovercmd.FetchImpact(ctx, env); c.All || c.Node == string(impact.Primary) {
		fmt.Fprint(env.Err, impact.DescribeKeptTables(), impact.DescribeTransactions())
	}
}

// Confirm shows the impact of the restart, and asks for confirmation unless --yes is set. where is empty or names the sites.
func (c *Restart) Confirm(ctx context.Context, env *command.Env, where string) error {
	if c.showImpact(ctx, env); c.Yes {
		return nil
	}
	return env.Confirm(ctx, "Restart PostgreSQL%s on %s?\nWrites pause briefly if the primary restarts.", where, c.describeTarget())
}

// Perform requests the restart without a prompt, and waits for it to finish.
func (c *Restart) Perform(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	op, err := env.Writer.RestartCluster(ctx, pgcluster.NodeID(c.Node), c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	fmt.Fprintf(env.Err, "restarting %s\n", c.describeTarget())
	event, err := awaitRestart(ctx, env, op)
	if err != nil {
		return err
	}
	if err := env.Print(event, clustertext.EventText(event)); err != nil {
		return err
	}
	if event.Kind != string(failover.KindRestart) {
		return fmt.Errorf("the restart did not complete as planned, and ended with the event %q: %s", event.Kind, event.Reason)
	}
	return failovercmd.AwaitSoleVoter(ctx, env)
}

// awaitRestart returns the last event of a restart. After the primary role has moved, the rest of the restart continues
// as a new operation.
func awaitRestart(ctx context.Context, env *command.Env, op failover.Operation) (failover.Event, error) {
	for {
		event, err := failovercmd.AwaitOperation(ctx, env, op)
		if err != nil || event.Kind != string(failover.KindRestart) {
			return event, err
		}
		now, err := env.Reader.Cluster(ctx)
		continues := now.Op != nil && now.Op.Kind == failover.KindRestart && now.Op.ID != op.ID
		if err != nil || !continues {
			return event, nil //nolint:nilerr // the awaited operation has completed
		}
		op = *now.Op
	}
}
