package nodecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Reclone is the command pgctl reclone, which replaces a standby's data with a new copy.
type Reclone struct {
	Node    string `arg:"" help:"Name of the standby."`
	Discard bool   `help:"Delete the standby's data before copying, if the disk has no space for both copies."`
	DryRun  bool   `help:"Show the plan without changing anything. Exit codes: 0 possible, 3 unknown, 4 refused."`
	Cancel  bool   `help:"Cancel a reclone. The standby keeps its old data if that data still exists."`
	Yes     bool   `short:"y" help:"Skip the confirmation prompt."`
	NoWait  bool   `help:"Do not wait until the node is back in service."`
	command.ReasonFlag
}

// Run shows the plan, asks for confirmation, starts the reclone and waits until the new copy streams.
func (c *Reclone) Run(ctx context.Context, env *command.Env) error {
	id := pgcluster.NodeID(c.Node)
	if c.Cancel {
		return c.cancel(ctx, env, id)
	}
	readCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	plan, err := env.Reader.PlanReclone(readCtx, id, c.Discard)
	if err != nil {
		return env.ExplainReadError(err)
	}
	if c.DryRun {
		return showReclone(env, plan)
	}
	if !c.Yes && plan.Refused == "" {
		fmt.Fprint(env.Err, recloneText(plan))
		if err := env.Confirm(ctx, "Replace the data of %s with a new copy from %s?", id, plan.From); err != nil {
			return err
		}
	}
	ctx, cancel = env.WithTimeout(ctx, command.RecloneTimeout)
	defer cancel()
	a, err := env.Writer.Reclone(ctx, id, c.Discard, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	if c.NoWait {
		return env.Print(a, fmt.Sprintf("%s is being recloned; run pgctl status to see the progress\n", id))
	}
	return awaitReclone(ctx, env, id, a)
}

// awaitReclone waits until the reclone a has ended and the node is back in service. A cancellation is an error.
func awaitReclone(ctx context.Context, env *command.Env, id pgcluster.NodeID, a failover.Absence) error {
	var end failover.Event
	_, err := env.PollCluster(ctx, fmt.Sprintf("%s was streaming", id), func(now client.Cluster) (bool, string) {
		n := command.FindNode(now, id)
		switch {
		case n.Absent == nil:
			// Either the reclone is over, or the responding node has not learned of it yet.
			end = findAbsenceEnd(ctx, env, id, a)
			return end.Kind != "", fmt.Sprintf("%s has not received the change yet", now.SeenBy)
		case n.Sync == failover.SyncMember:
			return false, fmt.Sprintf("commits may still depend on %s", id)
		case n.Doing != nil && n.Doing.Error != "":
			return false, fmt.Sprintf("%s: %s", id, n.Doing.Error)
		case n.Doing != nil && n.Doing.Step != "":
			return false, fmt.Sprintf("%s: %s", id, n.Doing.Step)
		}
		return false, fmt.Sprintf("%s is %s", id, n.State)
	})
	if err != nil {
		return err
	}
	if reason, cancelled := strings.CutPrefix(end.Reason, "cancelled: "); cancelled {
		return fmt.Errorf("the reclone of %s was cancelled, so the node may still have its old data: %s", id, reason)
	}
	return awaitReturn(ctx, env, id, false)
}

// findAbsenceEnd returns the event that records the end of the period a, in which the node is out of service. It returns
// the zero Event if the history has no such event or cannot be read.
func findAbsenceEnd(ctx context.Context, env *command.Env, id pgcluster.NodeID, a failover.Absence) failover.Event {
	events, err := env.Reader.ClusterHistory(ctx, command.RecentEvents)
	i := slices.IndexFunc(events, func(e failover.Event) bool {
		return e.Node == id && e.Kind == a.Kind.Ended() && !e.At.Before(a.Since)
	})
	if err != nil || i < 0 {
		return failover.Event{}
	}
	return events[i]
}

// cancel cancels the node's reclone and, unless --no-wait is set, waits until the node is back in service.
func (c *Reclone) cancel(ctx context.Context, env *command.Env, id pgcluster.NodeID) error {
	if c.DryRun {
		return env.DryRun(ctx, "cancel the reclone of "+c.Node, command.RequireAbsence(id, failover.AbsenceReclone, "being recloned"))
	}
	ctx, cancel := env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	if err := env.Writer.CancelReclone(ctx, id, c.Reason); err != nil {
		return command.ExplainChangeError(err)
	}
	return awaitReturn(ctx, env, id, c.NoWait)
}

// showReclone prints the plan for --dry-run, and returns the same exit codes as pgctl plan.
func showReclone(env *command.Env, plan client.ReclonePlan) error {
	text := recloneText(plan)
	if plan.Confirmed {
		text += fmt.Sprintf("this plan uses the cluster state that %s reports; nothing was changed\n", plan.SeenBy)
	} else {
		text += fmt.Sprintf(clustertext.UnconfirmedFormat+"\n", plan.SeenBy)
	}
	if err := env.Print(plan, text); err != nil {
		return err
	}
	switch {
	case !plan.Confirmed:
		return exitcode.Error{Code: exitcode.Unknown}
	case plan.Refused != "":
		return exitcode.Error{Code: exitcode.Failed}
	}
	return nil
}

func recloneText(p client.ReclonePlan) string {
	var b strings.Builder
	if p.Refused != "" {
		display.WriteWrapped(&b, "  ", "reclone of %s refused: %s", p.Node, p.Refused)
		return b.String()
	}
	display.WriteWrapped(&b, "  ", "reclone of %s from %s: %s to copy, %s free on %s", p.Node, p.From, formatSizeOrUnknown(p.Bytes), formatSizeOrUnknown(p.Free), p.Node)
	if p.Discard {
		display.WriteWrapped(&b, "  ", "the existing data (%s) is deleted first", formatSizeOrUnknown(p.Old))
	} else {
		display.WriteWrapped(&b, "  ", "the existing data (%s) is kept until the new copy is streaming", formatSizeOrUnknown(p.Old))
	}
	for _, a := range p.Aside {
		display.WriteWrapped(&b, "  ", "the diverged WAL saved at %s is kept: %s in %s", a.At.UTC().Format(display.TimeLayout), display.FormatBytes(a.Bytes), a.Path)
	}
	display.WriteWrapped(&b, "  ", "sync set during the reclone: %s", p.Sync)
	for _, loss := range p.IfDies {
		display.WriteWrapped(&b, "  ", "if %s fails during the reclone: %s", loss.Node, loss.Outcome)
	}
	return b.String()
}

func formatSizeOrUnknown(n uint64) string {
	if n == 0 {
		return "? bytes"
	}
	return display.FormatBytes(int64(min(n, 1<<62)))
}
