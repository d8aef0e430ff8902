package clustertext

import (
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// UnconfirmedFormat labels output from a node that has no contact with a Raft leader. Its argument is that node's name.
const UnconfirmedFormat = "seen by %s only, UNCONFIRMED: this node has no contact with a Raft leader"

// StatusText formats the cluster status to fit on one screen.
func StatusText(c client.Cluster) string {
	var b strings.Builder
	printVerdict(&b, c)
	if c.Site.IsStandby() {
		display.WriteWrapped(&b, "  ", "epoch %d", c.Epoch)
	} else {
		display.WriteWrapped(&b, "  ", "epoch %d, primary %s, sync %s", c.Epoch, display.OrNone(string(c.Primary)), display.OrNone(c.Sync))
	}
	PrintSite(&b, c.Site)
	if c.SingleNode != "" {
		display.WriteWrapped(&b, "  ", "single-node mode: %s", c.SingleNode)
	}
	if op := c.Op; op != nil {
		display.WriteWrapped(&b, "  ", "%s to epoch %d is in phase %s: %s", op.Kind, op.Epoch, op.Phase, op.Reason)
		if len(op.Steps) > 1 {
			display.WriteWrapped(&b, "  ", "phases so far: %s", FormatPhasesSoFar(*op))
		}
	}
	if c.Held != "" {
		display.WriteWrapped(&b, "  ", "a failover is needed but is not starting: %s", c.Held)
	}
	if c.Trial != nil {
		display.WriteWrapped(&b, "  ", "trial of settings: %s", c.Trial)
	}
	if c.Upgrade != nil {
		display.WriteWrapped(&b, "  ", "%s", c.Upgrade.Text)
	}
	b.WriteByte('\n')
	printNodes(&b, c)
	printEndpoints(&b, c)
	b.WriteByte('\n')
	PrintLosses(&b, c)
	if c.Confirmed {
		display.WriteWrapped(&b, "  ", "seen by %s; Raft leader %s", c.SeenBy, display.OrNone(string(c.Leader)))
	} else {
		display.WriteWrapped(&b, "  ", UnconfirmedFormat, c.SeenBy)
	}
	return b.String()
}

// PrintLosses writes the effect that each node's failure would have.
func PrintLosses(b *strings.Builder, c client.Cluster) {
	for _, loss := range c.IfDies {
		display.WriteWrapped(b, "  ", "if %s fails now: %s", loss.Node, loss.Outcome)
	}
}

func describeWrites(c client.Cluster) string {
	if c.Site.IsStandby() && c.Writes == explain.Writes(nil) {
		return "this standby site is read-only, and forwards API writes to site " + c.Site.Peer
	}
	return "writes are " + c.Writes
}

// printVerdict writes the cluster's health in one sentence, with the worst problem and its remedy.
func printVerdict(b *strings.Builder, c client.Cluster) {
	f, more := worstFinding(c)
	planned, isPlanned := explain.FindPlannedPause(c.Findings)
	switch {
	case !c.Confirmed:
		display.WriteWrapped(b, "  ", "unknown: %s has no contact with a Raft leader; in that node's own view, writes are %s", c.SeenBy, c.Writes)
	case isPlanned:
		if f.Problem != "" {
			more++
		}
		f = planned
		display.WriteWrapped(b, "  ", "%s", f.Problem)
	case f.Code == failover.CodeNoWrites:
		display.WriteWrapped(b, "  ", "%s", f.Problem)
	case f.Problem != "" && c.Level == failover.LevelOK:
		display.WriteWrapped(b, "  ", "%s: %s; %s", f.Severity, describeWrites(c), FormatProblem(f))
	case f.Problem != "":
		display.WriteWrapped(b, "  ", "%s: %s; %s", strings.ReplaceAll(string(c.Level), "_", " "), describeWrites(c), FormatProblem(f))
	default:
		display.WriteWrapped(b, "  ", "%s: %s", c.Level, describeWrites(c))
	}
	if f.Do != "" {
		PrintRemedy(b, f)
	}
	if more > 0 {
		display.WriteWrapped(b, "  ", "%d more: run pgctl doctor to see all findings", more)
	}
}

// printNodes writes the table of nodes, followed by each node's current activity and notes.
func printNodes(b *strings.Builder, c client.Cluster) {
	rows := [][]string{{"NODE", "ROLE", "STATE", "TL", "LSN", "GAP", "LAG", "SYNC", "SEEN"}}
	for _, n := range c.Nodes {
		if n.Age < 0 { // The node has never reported.
			rows = append(rows, []string{string(n.ID), "?", n.State, "?", "?", "?", "?", n.Sync, "never"})
			continue
		}
		rows = append(rows, []string{
			string(n.ID), displayRole(c, n), n.State, display.OrUnknown(n.Timeline), display.OrUnknown(n.LSN), display.FormatBytes(n.Gap), display.FormatDuration(n.Lag), n.Sync, display.FormatDuration(n.Age) + " ago",
		})
	}
	b.WriteString(output.FormatTable(rows, output.CutMiddle(0, 6)))
	for _, n := range c.Nodes {
		if step := n.Busy(); step != "" {
			display.WriteWrapped(b, "  ", "%s is busy: %s", n.ID, step)
		}
		for _, note := range n.Notes {
			display.WriteWrapped(b, "  ", "%s: %s", n.ID, note)
		}
	}
}

// displayRole returns the node's role. A replaced primary whose PostgreSQL still runs as a primary is shown as
// ex-primary.
func displayRole(c client.Cluster, n failover.NodeStatus) string {
	runsAsPrimary := n.Role == pgcluster.RolePrimary && n.State != string(pgcluster.ProcessForeign)
	isBeingPromoted := c.Op != nil && n.ID == c.Op.To
	if runsAsPrimary && n.ID != c.Primary && !isBeingPromoted {
		return "ex-primary"
	}
	if c.Site.IsStandby() && n.ID == c.Site.Relay {
		return "relay"
	}
	return string(n.Role)
}

// printEndpoints writes the table of the nodes' endpoints, or nothing if no node has endpoints.
func printEndpoints(b *strings.Builder, c client.Cluster) {
	rows := [][]string{{"ENDPOINTS", "PRIMARY", "STANDBY", "POOLED"}}
	for _, n := range c.Nodes {
		if n.Endpoints == nil {
			continue
		}
		row := []string{string(n.ID)}
		for _, kind := range pgcluster.EndpointKinds() {
			endpoint, _ := n.Endpoints.Port(kind)
			state := string(endpoint.State)
			switch {
			case n.Age >= failover.DefaultPolicy().Silence:
				state = "?"
			case endpoint.State == pgcluster.EndpointOpen:
				state = "to " + string(endpoint.Target)
			}
			row = append(row, endpoint.Address[strings.LastIndex(endpoint.Address, ":")+1:]+" "+state)
		}
		rows = append(rows, row)
	}
	if len(rows) > 1 {
		b.WriteString("\n" + output.FormatTable(rows, output.CutMiddle(0, 6)))
	}
}
