package failovercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Plan is the command pgctl plan, which previews a failover or switchover.
type Plan struct {
	What string `arg:"" enum:"failover,switchover" help:"Operation to preview: failover or switchover."`
	Node string `arg:"" optional:"" help:"Node to promote (default: the node that the cluster would choose)."`

	force bool // set by pgctl switchover --force --dry-run
}

// Run shows what a failover or switchover would do, without changing anything.
func (c *Plan) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	plan, err := fetchPlan(ctx, env, failover.Kind(c.What), pgcluster.NodeID(c.Node), c.force)
	if err != nil {
		return env.ExplainReadError(err)
	}
	if err := env.Print(plan, planText(plan)); err != nil {
		return err
	}
	if plan.Confirmed && plan.Refused == "" && plan.To != plan.From {
		impact := FetchImpact(ctx, env)
		fmt.Fprint(env.Err, impact.DescribeEmptiedTables(), impact.DescribeTransactions())
	}
	switch {
	case !plan.Confirmed:
		return exitcode.Error{Code: exitcode.Unknown}
	case plan.Refused != "":
		return exitcode.Error{Code: exitcode.Failed}
	}
	return nil
}

// FetchPlan returns a failover or switchover plan, preferably from a node that is in contact with the Raft leader.
func FetchPlan(ctx context.Context, e *command.Env, kind failover.Kind, to pgcluster.NodeID) (client.ClusterPlan, error) {
	return fetchPlan(ctx, e, kind, to, false)
}

// fetchPlan is like FetchPlan, but returns the plan of a forced switchover if force is true.
func fetchPlan(ctx context.Context, e *command.Env, kind failover.Kind, to pgcluster.NodeID, force bool) (client.ClusterPlan, error) {
	fetch := func(ctx context.Context, c *client.Client) (client.ClusterPlan, error) {
		if force {
			return c.PlanForcedSwitchover(ctx, to)
		}
		return c.ClusterPlan(ctx, kind, to)
	}
	first, err := fetch(ctx, e.Reader)
	if err != nil || first.Confirmed {
		return first, err
	}
	now, err := e.Reader.Cluster(ctx)
	if err != nil {
		return first, nil //nolint:nilerr // an unconfirmed plan is better than none
	}
	for _, m := range now.Members {
		other, err := command.QueryNode(ctx, e, command.FallbackTimeout, m, fetch)
		if err == nil && other.Confirmed {
			return other, nil
		}
	}
	return first, nil
}

// planText formats a failover or switchover plan. Supposed holds the assumptions that are false or unverified, Held is the
// reason why the operation would not start automatically, and After is the reason why writes would stay blocked afterwards.
func planText(p client.ClusterPlan) string {
	var b strings.Builder
	writePlanVerdict(&b, p.Plan)
	if p.Supposed != "" {
		display.WriteWrapped(&b, "  ", "assumption: %s", p.Supposed)
	}
	if p.Held != "" {
		display.WriteWrapped(&b, "  ", "the %s does not start automatically now: %s", p.Kind, p.Held)
	}
	if p.Quorum > 0 && p.To != p.From {
		display.WriteWrapped(&b, "  ", "nodes that would accept the new epoch: %s; %s", display.OrNone(explain.List(p.Recruits)), describeQuorum(p.Plan))
	}
	writeDataLoss(&b, p.Plan, ReplayFlag{})
	if p.Sync != "" {
		display.WriteWrapped(&b, "  ", "initial sync set of %s: %s", p.To, p.Sync)
	}
	if p.After != "" {
		display.WriteWrapped(&b, "  ", "afterwards: %s", p.After)
	}
	b.WriteString(display.FormatWarnings(p.Warnings))
	b.WriteByte('\n')
	writePlanNodes(&b, p.Nodes)
	b.WriteByte('\n')
	if p.Confirmed {
		display.WriteWrapped(&b, "  ", "this plan uses the cluster state that %s reports; nothing was changed", p.SeenBy)
	} else {
		display.WriteWrapped(&b, "  ", clustertext.UnconfirmedFormat, p.SeenBy)
	}
	return b.String()
}

// writePlanVerdict writes which node would become primary and why, or why the operation is refused.
func writePlanVerdict(b *strings.Builder, p failover.Plan) {
	switch {
	case p.Refused != "":
		display.WriteWrapped(b, "  ", "%s refused: %s", p.Kind, p.Refused)
	case p.To == p.From:
		display.WriteWrapped(b, "  ", "%s: %s stays primary, epoch %d: %s", p.Kind, p.To, p.Epoch, p.Why)
	default:
		display.WriteWrapped(b, "  ", "%s from %s to %s, epoch %d: %s", p.Kind, p.From, p.To, p.Epoch, p.Why)
	}
}

// describeQuorum describes how many standbys must pledge to the new epoch, that is, durably promise to reject the old primary.
// p.Quorum is the required number, and p.Of lists the standbys that count. If p.Quorum exceeds their number, no standby is
// certain to have all acknowledged writes, so only a pledge by the old primary (p.From) is enough.
func describeQuorum(p failover.Plan) string {
	if p.Quorum > len(p.Of) {
		return fmt.Sprintf("only %s itself has all acknowledged writes", p.From)
	}
	return fmt.Sprintf("required: %d of %s, or %s itself", p.Quorum, explain.List(p.Of), p.From)
}

// writeDataLoss describes the data that the plan, or a forced failover (p.Forced), would lose. p.SetAside is the size of
// the WAL that would diverge, and Forced.Lacks describes the data that the promoted node would be missing.
func writeDataLoss(b *strings.Builder, p failover.Plan, replay ReplayFlag) {
	forced := p.Forced
	targetLosesData := forced != nil && forced.Loss != nil && forced.To == p.To
	switch {
	case p.To != "" && targetLosesData:
		display.WriteWrapped(b, "  ", "data loss is accepted: %s", forced.Loss)
		return
	case p.To != "" && p.SetAside > 0:
		display.WriteWrapped(b, "  ", "no acknowledged writes are lost; %s of unacknowledged WAL on %s would be saved as diverged WAL", display.FormatBytes(p.SetAside), p.From)
	case p.To != "":
		display.WriteWrapped(b, "  ", "no acknowledged writes are lost")
	}
	if forced == nil {
		return
	}
	command := p.ForceCommand()
	switch {
	case forced.To != "" && forced.Refused != "":
		display.WriteWrapped(b, "  ", "%s would then promote %s: %s", command, forced.To, forced.Lacks())
		display.WriteWrapped(b, "  ", "but that command is currently refused: %s", forced.Refused)
	case forced.To != "":
		display.WriteWrapped(b, "  ", "%s would promote %s: %s", command, forced.To, forced.Lacks())
	case forced.Refused != "":
		display.WriteWrapped(b, "  ", "%s is refused: %s", command, forced.Refused)
	}
	if forced.To != "" {
		b.WriteString(replay.DescribeReplay(forced.MaxReplay))
		if forced.Warning != "" {
			b.WriteString(display.FormatWarnings([]string{forced.Warning}))
		}
	}
}

func writePlanNodes(b *strings.Builder, nodes []failover.PlannedNode) {
	rows := [][]string{{"NODE", "STATE", "TL", "LSN", "GAP", "SEEN", "CHOICE"}}
	for _, n := range nodes {
		seen := "never"
		if n.Age >= 0 {
			seen = display.FormatDuration(n.Age) + " ago"
		}
		rows = append(rows, []string{string(n.ID), n.State, display.OrUnknown(n.Timeline), display.OrUnknown(n.LSN), display.FormatBytes(n.Gap), seen, string(n.Choice)})
	}
	b.WriteString(output.FormatTable(rows, output.CutMiddle(0, 6)))
	for _, n := range nodes {
		if n.Why != failover.WhyNone {
			display.WriteWrapped(b, "  ", "%s: %s", n.ID, n.Why)
		}
	}
}
