package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Maintenance is the command pgctl maintenance, which takes a node out of service for host maintenance.
type Maintenance struct {
	Node   string        `arg:"" help:"Name of a standby or witness."`
	For    time.Duration `placeholder:"DURATION" help:"Time after which maintenance ends automatically, such as 2h."`
	End    bool          `help:"End maintenance now, and wait until the node is back in service."`
	Yes    bool          `short:"y" help:"Skip the confirmation prompt."`
	NoWait bool          `help:"Do not wait for the change to take effect."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run starts or ends maintenance. After starting it, Run waits until commits no longer depend on the node, so that the
// host can be stopped safely.
func (c *Maintenance) Run(ctx context.Context, env *command.Env) error {
	id := pgcluster.NodeID(c.Node)
	switch {
	case c.End && c.For != 0, !c.End && c.For == 0:
		return errors.New("give either --for DURATION to start maintenance, such as --for 2h, or --end to end maintenance")
	case c.End:
		return c.end(ctx, env, id)
	}
	if c.DryRun {
		return env.DryRun(ctx, fmt.Sprintf("put %s into maintenance for %s", id, c.For), command.RequireMember(id), command.RequireNotPrimary(id))
	}
	if !c.Yes {
		err := env.Confirm(ctx, "Put %s into maintenance for %s?\n"+
			"Commits do not wait for the node, and xpd neither promotes nor manages it.", id, c.For)
		if err != nil {
			return err
		}
	}
	ctx, cancel := env.WithTimeout(ctx, command.SwitchoverTimeout)
	defer cancel()
	a, err := env.Writer.SetMaintenance(ctx, id, c.For, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	until := a.Until.UTC().Format(display.TimeLayout)
	if c.NoWait {
		return env.Print(a, fmt.Sprintf("%s is in maintenance until %s\nStart your work only when pgctl status no longer shows the node as sync.\n", id, until))
	}
	if err := awaitReleased(ctx, env, id, a); err != nil {
		return err
	}
	return env.Print(a, fmt.Sprintf("%s is in maintenance until %s\nYou can now stop its PostgreSQL or its host.\n"+
		"To end maintenance earlier, run pgctl maintenance %s --end\n", id, until, id))
}

// end ends the node's maintenance and, unless --no-wait is set, waits until the node is back in service.
func (c *Maintenance) end(ctx context.Context, env *command.Env, id pgcluster.NodeID) error {
	if c.DryRun {
		return env.DryRun(ctx, "end the maintenance of "+c.Node, command.RequireAbsence(id, failover.AbsenceMaintenance, "in maintenance"))
	}
	ctx, cancel := env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	if err := env.Writer.EndMaintenance(ctx, id, c.Reason); err != nil {
		return command.ExplainChangeError(err)
	}
	return awaitReturn(ctx, env, id, c.NoWait)
}

// awaitReturn waits, unless noWait is set, until a node is back in service, and prints the result.
func awaitReturn(ctx context.Context, env *command.Env, id pgcluster.NodeID, noWait bool) error {
	if noWait {
		return env.Print(struct{}{}, fmt.Sprintf("%s is returning to service; run pgctl status to see the progress\n", id))
	}
	m, _, err := awaitNode(ctx, env, id)
	if err != nil {
		return err
	}
	return env.Print(m, fmt.Sprintf("%s is back in service\n", id))
}

// awaitReleased waits until the node is released: its maintenance is in effect, and no commit depends on the node. The
// argument a is the cluster's record of that maintenance period.
func awaitReleased(ctx context.Context, env *command.Env, id pgcluster.NodeID, a failover.Absence) error {
	_, err := env.PollCluster(ctx, fmt.Sprintf("%s was out of service", id), func(now client.Cluster) (bool, string) {
		switch n := command.FindNode(now, id); {
		case n.Absent == nil || n.Absent.ID < a.ID:
			return false, fmt.Sprintf("%s has not received the change yet", now.SeenBy)
		case n.Released:
			return true, ""
		case n.Sync == failover.SyncMember:
			return false, fmt.Sprintf("commits may still depend on %s", id)
		case n.State == failover.StateSilent:
			return false, fmt.Sprintf("%s is unreachable, so the state of its PostgreSQL is unknown; maintenance takes effect as soon as xpd on that node "+
				"is reachable; if the host is powered off, you can work on it now", id)
		default:
			return false, fmt.Sprintf("%s is %s", id, n.State)
		}
	})
	return err
}
