package main

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

type fenceCmd struct {
	Node   string `arg:"" help:"Name of the node. Fencing the primary stops all writes."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	NoWait bool   `help:"Do not wait until PostgreSQL is stopped."`
	dryRunFlag
	reasonFlag
}

// Run fences a node. To fence the primary, the user must type its name, because writes then stop until an operator
// intervenes.
func (c *fenceCmd) Run(ctx context.Context, env *env) error {
	id := pgcluster.NodeID(c.Node)
	readCtx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	now, err := env.fetchCluster(readCtx)
	if err != nil {
		return err
	}
	isPrimary := now.Primary == id
	if c.DryRun {
		action := "stop PostgreSQL on " + c.Node + " and keep it stopped"
		if isPrimary {
			action += ", which stops all writes"
		}
		return env.dryRun(ctx, action, requireMember(id), requireDataNode(id))
	}
	if !c.Yes {
		if err := c.confirm(ctx, env, isPrimary); err != nil {
			return err
		}
	}
	ctx, cancel = env.withTimeout(ctx, switchoverTimeout)
	defer cancel()
	a, err := env.writer.Fence(ctx, id, c.Reason)
	if err != nil {
		return explainChangeError(err)
	}
	if !c.NoWait {
		_, err = env.pollCluster(ctx, fmt.Sprintf("%s was stopped", id), func(now client.Cluster) (bool, string) {
			n := findNode(now, id)
			stopped := n.State == string(pgcluster.ProcessStopped) || n.State == string(pgcluster.ProcessCrashed)
			switch {
			case n.Absent == nil || n.Absent.ID < a.ID:
				return false, fmt.Sprintf("%s has not received the change yet", now.SeenBy)
			case n.Released || (isPrimary && stopped): // Released means that the fence is in effect and no commit depends on the node.
				return true, ""
			case n.Sync == failover.SyncMember:
				return false, fmt.Sprintf("commits may still depend on %s", id)
			case n.State == failover.StateSilent:
				return false, fmt.Sprintf("%s is unreachable, so the state of its PostgreSQL is unknown; PostgreSQL is stopped as soon as xpd on that node is reachable", id)
			}
			return false, fmt.Sprintf("%s is %s", id, n.State)
		})
		if err != nil {
			return err
		}
	}
	text := fmt.Sprintf("%s is fenced; run pgctl unfence %s to return it to service\n", id, id)
	if isPrimary {
		text += "No standby is promoted automatically. Run pgctl switchover to promote a standby.\n"
	}
	return env.print(a, text)
}

// confirm asks for confirmation. If the node is the primary, the user must type its name instead of "y".
func (c *fenceCmd) confirm(ctx context.Context, env *env, isPrimary bool) error {
	if !isPrimary {
		return env.confirm(ctx, "Fence %s?\nIts PostgreSQL is stopped, and stays stopped until you run pgctl unfence.", c.Node)
	}
	answer := env.prompt(ctx, "%[1]s is the primary: WRITES STOP until pgctl unfence or pgctl switchover.\n"+
		"To continue, type its name, %[1]s.\nName of the node: ", c.Node)
	if answer != c.Node {
		return errAborted
	}
	return nil
}

type unfenceCmd struct {
	Node   string `arg:"" help:"Name of the node."`
	NoWait bool   `help:"Do not wait until the node is back in service."`
	noConfirmFlag
	dryRunFlag
	reasonFlag
}

// Run unfences a node. If the node is still the primary, a failover follows.
func (c *unfenceCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.withTimeout(ctx, nodeTimeout)
	defer cancel()
	id := pgcluster.NodeID(c.Node)
	if c.DryRun {
		return env.dryRun(ctx, "unfence "+c.Node, requireAbsence(id, failover.AbsenceFence, "fenced"))
	}
	if err := env.writer.Unfence(ctx, id, c.Reason); err != nil {
		return explainChangeError(err)
	}
	return awaitReturn(ctx, env, id, c.NoWait)
}
