package monitorcmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Why is the command pgctl why, which explains blocked writes or a stalled failover.
type Why struct{}

// WhyReport explains why the cluster is unhealthy and what to do.
type WhyReport struct {
	Level     failover.Level     `json:"level"`
	Writes    string             `json:"writes"`            // whether the cluster accepts writes, as text
	Failover  string             `json:"failover"`          // whether a failover is in progress, needed or possible
	Upgrade   string             `json:"upgrade,omitempty"` // state of an unfinished major upgrade
	Amiss     []string           `json:"amiss"`             // the problems
	Missing   []pgcluster.NodeID `json:"missing"`           // unreachable nodes
	Do        []string           `json:"do"`                // the remedy for each entry of Amiss
	SeenBy    pgcluster.NodeID   `json:"seen_by"`           // the node that supplied the status
	Leader    pgcluster.NodeID   `json:"leader"`            // the Raft leader
	Confirmed bool               `json:"confirmed"`         // whether SeenBy is in contact with a Raft leader
	Asked     []selfReport       `json:"asked,omitempty"`   // each node's own view, if no node reaches a Raft leader

	Site *failover.SiteStatus `json:"site,omitempty"` // set if the cluster has two sites

	findings []failover.Finding // source of Amiss and Do
}

// selfReport is a node's unconfirmed report about itself.
type selfReport struct {
	ID     pgcluster.NodeID    `json:"id"`
	Voter  bool                `json:"voter"`
	Error  string              `json:"error,omitempty"` // set if the node did not respond
	Epoch  uint64              `json:"epoch,omitempty"`
	Writes string              `json:"writes,omitempty"`
	Self   failover.NodeStatus `json:"self"`
}

// Run explains the cluster's state, and exits with the same code as pgctl status.
func (c *Why) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	plan, err := fetchFailoverPlan(ctx, env, now)
	if err != nil {
		return env.ExplainReadError(err)
	}
	w := WhyReport{
		Level: now.Level, Writes: now.Writes, Failover: describeFailover(now, plan.Plan), Amiss: []string{}, Missing: unreachableNodes(now), Do: []string{},
		SeenBy: now.SeenBy, Leader: now.Leader, Confirmed: now.Confirmed, Site: now.Site,
	}
	if now.Upgrade != nil {
		w.Upgrade = now.Upgrade.Text
	}
	w.findings = explain.AboutWrites(now.Findings)
	if planned, ok := explain.FindPlannedPause(now.Findings); ok {
		w.findings = append([]failover.Finding{planned}, w.findings...)
	}
	for _, f := range w.findings {
		w.Amiss, w.Do = append(w.Amiss, clustertext.FormatProblem(f)), append(w.Do, f.Do)
	}
	if !w.Confirmed {
		w.Asked = fetchSelfReports(ctx, env, now.Members)
	}
	if err := env.Print(w, w.text()); err != nil {
		return err
	}
	if code := exitcode.ForStatus(now); code != exitcode.OK {
		return exitcode.Error{Code: code}
	}
	return nil
}

// fetchFailoverPlan returns what a failover would do. If the current status, now, comes from a node without contact with
// the Raft leader, it does not repeat the search for a node that has such contact.
func fetchFailoverPlan(ctx context.Context, env *command.Env, now client.Cluster) (client.ClusterPlan, error) {
	if now.Confirmed {
		return failovercmd.FetchPlan(ctx, env, failover.KindFailover, "")
	}
	return env.Reader.ClusterPlan(ctx, failover.KindFailover, "")
}

func (w WhyReport) text() string {
	var b strings.Builder
	if !w.Confirmed {
		display.WriteWrapped(&b, "  ", "UNCONFIRMED: no responding node has contact with a Raft leader; this report shows the view of %s, "+
			"and each node's report about itself", w.SeenBy)
	}
	display.WriteWrapped(&b, "  ", "writes: %s", w.Writes)
	w.printRemedyFor(&b, failover.CodeNoWrites)
	display.WriteWrapped(&b, "  ", "failover: %s", w.Failover)
	w.printRemedyFor(&b, failover.CodeHeld) // CodeHeld means that a failover is needed but is not starting.
	clustertext.PrintSite(&b, w.Site)
	if w.Upgrade != "" {
		display.WriteWrapped(&b, "  ", "%s", w.Upgrade)
	}
	if len(w.Asked) > 0 {
		b.WriteString("\neach node's own report, UNCONFIRMED:\n")
		printSelfReports(&b, w.Asked)
	}
	for _, f := range w.findings {
		if f.Code != failover.CodeNoWrites && f.Code != failover.CodeHeld {
			b.WriteByte('\n')
			clustertext.PrintFinding(&b, f)
		}
	}
	if len(w.findings) == 0 {
		b.WriteString("\nnothing to do\n")
	}
	return b.String()
}

// printRemedyFor writes the remedy of the finding with code c, unless an earlier finding has the same remedy.
func (w WhyReport) printRemedyFor(b *strings.Builder, c failover.Code) {
	i := slices.IndexFunc(w.findings, func(f failover.Finding) bool { return f.Code == c })
	if i >= 0 && !slices.Contains(w.Do[:i], w.Do[i]) {
		clustertext.PrintRemedy(b, w.findings[i])
	}
}

// describeFailover states in one sentence whether a failover is in progress, needed or possible.
func describeFailover(now client.Cluster, plan failover.Plan) string {
	op := now.Op
	primaryDown := command.FindNode(now, now.Primary).State != failover.StateOpen
	isRecruiting := op != nil && op.Kind != failover.KindTakeover && op.Phase == failover.PhaseRecruit
	switch {
	case now.Site.IsStandby():
		return "none: a standby site is never promoted automatically"
	case isRecruiting && plan.Refused != "":
		return fmt.Sprintf("in progress to epoch %d, but cannot continue: %s", op.Epoch, plan.Refused)
	case op != nil:
		return fmt.Sprintf("%s to epoch %d is in progress (phase %s)", explain.A(string(op.Kind)), op.Epoch, op.Phase)
	case now.Held != "":
		return "needed, but not starting: " + now.Held
	case plan.Epoch == 0:
		return "none: " + plan.Refused
	case plan.Supposed == "" && plan.To != "": // The plan did not have to assume a failure, so the primary has really failed.
		return fmt.Sprintf("starting automatically now; %s would become primary", plan.To)
	case plan.Refused != "" && primaryDown:
		return "impossible now: " + plan.Refused
	case plan.Refused != "":
		return fmt.Sprintf("not needed; if %s failed, a failover would be impossible: %s", plan.From, plan.Refused)
	}
	return fmt.Sprintf("not needed; if %s failed, %s would become primary", plan.From, plan.To)
}

// unreachableNodes lists the nodes that the responding node cannot reach, except for nodes in maintenance, which
// are expected to be unreachable.
func unreachableNodes(now client.Cluster) []pgcluster.NodeID {
	out := []pgcluster.NodeID{}
	for _, n := range now.Nodes {
		if n.State == failover.StateSilent && n.ID != now.SeenBy && !n.Well() {
			out = append(out, n.ID)
		}
	}
	return out
}

// fetchSelfReports asks all members concurrently for their own state.
func fetchSelfReports(ctx context.Context, env *command.Env, members []client.ClusterMember) []selfReport {
	out := make([]selfReport, len(members))
	results := command.QueryNodes(ctx, env, command.FallbackTimeout, members, func(ctx context.Context, c *client.Client) (client.Cluster, error) { return c.Cluster(ctx) })
	for i, a := range results {
		out[i] = selfReport{ID: members[i].ID, Voter: members[i].Voter}
		if a.Err != nil {
			out[i].Error = command.DescribeRequestError(a.Err, command.FallbackTimeout)
			continue
		}
		out[i].Epoch, out[i].Writes, out[i].Self = a.Value.Epoch, a.Value.Writes, command.FindNode(a.Value, members[i].ID)
	}
	return out
}

func printSelfReports(b *strings.Builder, nodes []selfReport) {
	rows := [][]string{{"NODE", "RESPONDS", "ROLE", "STATE", "TL", "LSN", "EPOCH"}}
	for _, n := range nodes {
		if n.Error != "" {
			rows = append(rows, []string{string(n.ID), "no", "?", "?", "?", "?", "?"})
			continue
		}
		rows = append(rows, []string{
			string(n.ID), "yes", string(n.Self.Role), n.Self.State, display.OrUnknown(n.Self.Timeline), display.OrUnknown(n.Self.LSN), strconv.FormatUint(n.Epoch, 10),
		})
	}
	b.WriteString(output.FormatTable(rows, output.CutMiddle(0, 6)))
	for _, n := range nodes {
		if n.Error != "" {
			display.WriteWrapped(b, "  ", "%s: %s", n.ID, n.Error)
		} else if n.Self.Role == pgcluster.RolePrimary {
			display.WriteWrapped(b, "  ", "%s, which runs as primary: writes %s", n.ID, n.Writes)
		}
	}
}
