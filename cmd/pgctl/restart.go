package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

type restartCmd struct {
	Node string `arg:"" optional:"" help:"Name of the node."`
	All  bool   `help:"Restart all nodes one at a time. Standbys restart first, unless a lowered setting requires the primary to restart first."`
	Yes  bool   `short:"y" help:"Skip the confirmation prompt."`
	dryRunFlag
	reasonFlag
}

// Run restarts PostgreSQL and waits for the restart to finish.
func (c *restartCmd) Run(ctx context.Context, env *env) error {
	if (c.Node == "") != c.All {
		return errors.New("give either the name of a node to restart, or --all")
	}
	target := c.Node
	if c.All {
		target = "all nodes, one at a time"
	}
	if impact := fetchImpact(ctx, env); c.All || c.Node == string(impact.primary) {
		fmt.Fprint(env.err, impact.describeKeptTables(), impact.describeTransactions())
	}
	if c.DryRun {
		return env.dryRun(ctx, "restart PostgreSQL on "+target, requireDataNode(pgcluster.NodeID(c.Node)))
	}
	if !c.Yes {
		if err := env.confirm(ctx, "Restart PostgreSQL on %s?\nWrites pause briefly if the primary restarts.", target); err != nil {
			return err
		}
	}
	ctx, cancel := env.withTimeout(ctx, nodeTimeout)
	defer cancel()
	op, err := env.writer.RestartCluster(ctx, pgcluster.NodeID(c.Node), c.Reason)
	if err != nil {
		return explainChangeError(err)
	}
	fmt.Fprintf(env.err, "restarting %s\n", target)
	event, err := awaitRestart(ctx, env, op)
	if err != nil {
		return err
	}
	if err := env.print(event, eventText(event)); err != nil {
		return err
	}
	if event.Kind != string(failover.KindRestart) {
		return fmt.Errorf("the restart did not complete as planned, and ended with the event %q: %s", event.Kind, event.Reason)
	}
	return nil
}

// awaitRestart returns the last event of a restart. After the primary role has moved, the rest of the restart continues
// as a new operation.
func awaitRestart(ctx context.Context, env *env, op failover.Operation) (failover.Event, error) {
	for {
		event, err := awaitOperation(ctx, env, op)
		if err != nil || event.Kind != string(failover.KindRestart) {
			return event, err
		}
		now, err := env.reader.Cluster(ctx)
		if err != nil || now.Op == nil || now.Op.Kind != failover.KindRestart || now.Op.ID == op.ID {
			return event, nil //nolint:nilerr // the awaited operation has completed
		}
		op = *now.Op
	}
}
