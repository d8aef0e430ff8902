package monitorcmd

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// The maximum lengths of the lists in the text output. --json prints more.
const (
	topFindings = 3
	topBlocks   = 3 // lock queues per node
	topRows     = 6 // sessions or statements per list
)

// topText formats p, a sample of the cluster's activity, for pgctl top. The most important information comes first,
// because a small terminal cuts off the rest.
func topText(p activity.Picture) string {
	var b strings.Builder
	display.WriteWrapped(&b, "  ", "%s", p.Headline())
	if p.Limit.Do != "" { // Limit is the bottleneck, and Do is its remedy.
		display.WriteWrapped(&b, "  ", "  what to do: %s", p.Limit.Do)
	}
	for i, f := range p.Findings {
		if i == topFindings {
			fmt.Fprintf(&b, "and %d more: run pgctl doctor to see all findings\n", len(p.Findings)-i)
			break
		}
		if p.Limit.Do != "" && strings.HasPrefix(f.Do, p.Limit.Do) {
			display.WriteWrapped(&b, "  ", "%s %s: %s", f.Code, f.Severity, clustertext.FormatProblem(f))
		} else {
			clustertext.PrintFinding(&b, f)
		}
	}
	printRequests(&b, p)
	for _, n := range p.Nodes {
		if n.Jobs != nil {
			display.WriteWrapped(&b, "  ", "background jobs on %s: %s", n.Node.Node, n.Jobs)
		}
	}
	printTimeBreakdown(&b, p)
	for _, n := range p.Nodes {
		printBlocks(&b, n)
	}
	printStatements(&b, p)
	return b.String()
}

// printRequests writes a table of each node's request rate, latency, pool usage and CPU load, followed by notes on the nodes.
func printRequests(b *strings.Builder, p activity.Picture) {
	rows := [][]string{{"NODE", "REQ/S", "FAIL/S", "IN FLIGHT", "P50", "P95", "P99", "POOL", "HOST CPU"}}
	var notes strings.Builder
	for _, n := range p.Nodes {
		r, id := n.Requests, string(n.Node.Node)
		took := []string{"-", "-", "-"}
		if r.PerSecond > 0 {
			took = []string{words.PreciseDuration(r.P50), words.PreciseDuration(r.P95), words.PreciseDuration(r.P99)}
		}
		rows = append(rows, []string{
			id, activity.Rate(r.PerSecond), activity.Rate(r.Failed), activity.Rate(r.UnderWay), took[0], took[1], took[2],
			fmt.Sprintf("%d/%d", n.Pool.InUse, n.Pool.Size), fmt.Sprintf("%.0f %%", 100*n.Busy),
		})
		if n.Node.Node == p.Primary && n.Postgres != nil {
			display.WriteWrapped(&notes, "  ", "%s is the primary: %d of %d connections are in use", id, n.Postgres.Connections, n.Postgres.Allowed)
		}
		if n.Unseen != "" {
			display.WriteWrapped(&notes, "  ", "cannot sample PostgreSQL on %s: %s", id, n.Unseen)
		}
		if n.Pool.Exhausted && p.Limit.Node != n.Node.Node {
			display.WriteWrapped(&notes, "  ", "the connection pool of %s is exhausted: %s", id, explain.Holders(n.Pool))
		}
	}
	for _, u := range p.Unanswered {
		rows = append(rows, []string{string(u.Node), "?", "?", "?", "?", "?", "?", "?", "?"})
		display.WriteWrapped(&notes, "  ", "%s: %s", u.Node, u.Why)
	}
	b.WriteByte('\n')
	b.WriteString(output.FormatTable(rows, output.CutMiddle(0, 6)))
	b.WriteString(notes.String())
}

// printTimeBreakdown writes the share of request time that each node spends in each phase. The last column is the
// share that requests spent queued (Turn), which the other columns include.
func printTimeBreakdown(b *strings.Builder, p activity.Picture) {
	short := map[activity.Part]string{activity.Connection: "conn", activity.Network: "net", activity.Processor: "cpu"}
	rows := [][]string{{"NODE"}}
	for _, part := range activity.Parts() {
		name, ok := short[part]
		if !ok {
			name = part
		}
		rows[0] = append(rows[0], strings.ToUpper(name))
	}
	rows[0] = append(rows[0], "(QUEUED)")
	for _, n := range p.Nodes {
		if len(n.Time) == 0 {
			continue
		}
		row := []string{string(n.Node.Node)}
		for _, part := range activity.Parts() {
			cell := "-"
			if percent := int(100*n.Time[part] + 0.5); percent > 0 {
				cell = strconv.Itoa(percent)
			}
			row = append(row, cell)
		}
		rows = append(rows, append(row, fmt.Sprintf("(%.0f)", 100*n.Turn)))
	}
	if len(rows) > 1 {
		b.WriteString("\nrequest time by phase, in % (the phases include the queued time):\n")
		b.WriteString(output.FormatTable(rows, output.CutMiddle(0, 6)))
	}
}

// printBlocks writes a node's lock queues: each lock holder, followed by the sessions that wait for that holder.
// n is the node's sample together with its analysis.
func printBlocks(b *strings.Builder, n activity.Judged) {
	if len(n.Blocks) == 0 {
		return
	}
	fmt.Fprintf(b, "\nblocking and blocked sessions on %s:\n", n.Node.Node)
	for _, block := range n.Blocks[:min(len(n.Blocks), topBlocks)] {
		printSession(b, "", block.Holder)
		for i, w := range block.Waiting {
			if i == topRows {
				fmt.Fprintf(b, "  and %d more\n", len(block.Waiting)-i)
				break
			}
			printSession(b, strings.Repeat("  ", min(w.Depth, topRows)), w.Session)
		}
	}
}

func printSession(b *strings.Builder, prefix string, s activity.Session) {
	line := prefix + s.String()
	if s.Text != "" {
		line += ": " + s.Text
	}
	b.WriteString(output.Truncate(output.EscapeControls(line), display.Width) + "\n")
}

// printStatements writes the running statements and the long transactions of all nodes. In each entry of these lists,
// the field It is the statement or the session.
func printStatements(b *strings.Builder, p activity.Picture) {
	if sessions := p.Running(); len(sessions) > 0 {
		rows := [][]string{{"NODE", "SESSIONS", "CLIENT", "WAITS FOR", "STATEMENT"}}
		for _, s := range sessions[:min(len(sessions), topRows)] {
			rows = append(rows, []string{string(s.Node), activity.Rate(s.It.Sessions), s.It.String(), s.It.Waits(), s.It.Text})
		}
		b.WriteByte('\n')
		b.WriteString(output.FormatTable(rows, output.CutEnd(4, 30), output.CutEnd(2, 10), output.CutMiddle(0, 6), output.CutEnd(3, 14)))
	}
	if sessions := p.Lasting(); len(sessions) > 0 {
		fmt.Fprintf(b, "\n%s open for more than a second:\n", words.CountNoun(len(sessions), "transaction"))
		for _, s := range sessions[:min(len(sessions), topRows)] {
			printSession(b, string(s.Node)+" ", s.It)
		}
	}
}
