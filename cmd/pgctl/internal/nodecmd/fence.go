package nodecmd

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Fence is the command pgctl fence, which stops PostgreSQL on a node and keeps it stopped.
type Fence struct {
	Node   string `arg:"" help:"Name of the node. Fencing the primary stops all writes."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	NoWait bool   `help:"Do not wait until PostgreSQL is stopped."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run fences a node. To fence the primary, the user must type its name, because writes then stop until an operator
// intervenes.
func (c *Fence) Run(ctx context.Context, env *command.Env) error {
	id := pgcluster.NodeID(c.Node)
	readCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.FetchCluster(readCtx)
	if err != nil {
		return err
	}
	isPrimary := now.Primary == id
	if c.DryRun {
		action := "stop PostgreSQL on " + c.Node + " and keep it stopped"
		if isPrimary {
			action += ", which stops all writes"
		}
		return env.DryRun(ctx, action, command.RequireMember(id), command.RequireDataNode(id))
	}
	if !c.Yes {
		if err := c.confirm(ctx, env, isPrimary); err != nil {
			return err
		}
	}
	ctx, cancel = env.WithTimeout(ctx, command.SwitchoverTimeout)
	defer cancel()
	a, err := env.Writer.Fence(ctx, id, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	if !c.NoWait {
		_, err = env.PollCluster(ctx, fmt.Sprintf("%s was stopped", id), func(now client.Cluster) (bool, string) {
			n := command.FindNode(now, id)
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
	return env.Print(a, text)
}

// confirm asks for confirmation. If the node is the primary, the user must type its name instead of "y".
func (c *Fence) confirm(ctx context.Context, env *command.Env, isPrimary bool) error {
	if !isPrimary {
		return env.Confirm(ctx, "Fence %s?\nIts PostgreSQL is stopped, and stays stopped until you run pgctl unfence.", c.Node)
	}
	answer := env.Prompt(ctx, "%[1]s is the primary: WRITES STOP until pgctl unfence or pgctl switchover.\n"+
		"To continue, type its name, %[1]s.\nName of the node: ", c.Node)
	if answer != c.Node {
		return command.ErrAborted
	}
	return nil
}

// Unfence is the command pgctl unfence, which returns a fenced node to service.
type Unfence struct {
	Node   string `arg:"" help:"Name of the node."`
	NoWait bool   `help:"Do not wait until the node is back in service."`
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run unfences a node. If the node is still the primary, a failover follows.
func (c *Unfence) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	id := pgcluster.NodeID(c.Node)
	if c.DryRun {
		return env.DryRun(ctx, "unfence "+c.Node, command.RequireAbsence(id, failover.AbsenceFence, "fenced"))
	}
	if err := env.Writer.Unfence(ctx, id, c.Reason); err != nil {
		return command.ExplainChangeError(err)
	}
	return awaitReturn(ctx, env, id, c.NoWait)
}
