package tunecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// queriesTimeout limits the time for the nodes to EXPLAIN their statements.
const queriesTimeout = 30 * time.Second

type tuneQueriesCmd struct {
	All bool `help:"Show all findings, not only the first ten."`
}

// QueryAdvice holds the merged query findings of all nodes.
type QueryAdvice struct {
	Findings   []queries.Found          `json:"findings"`
	Notes      []nodesNote              `json:"notes"`
	Unanswered []command.UnansweredNode `json:"unanswered"`

	statements int // number of statements that the nodes analyzed
}

// nodesNote describes something that the listed nodes could not analyze.
type nodesNote struct {
	Nodes []pgcluster.NodeID `json:"nodes"`
	Note  string             `json:"note"`
}

// addNote records in notes that node has reported text. Nodes that report the same text share one note.
func addNote(notes []nodesNote, node pgcluster.NodeID, text string) []nodesNote {
	i := slices.IndexFunc(notes, func(n nodesNote) bool { return n.Note == text })
	if i < 0 {
		i, notes = len(notes), append(notes, nodesNote{Note: text})
	}
	notes[i].Nodes = append(notes[i].Nodes, node)
	return notes
}

// Run queries all nodes, because each node has statistics for different statements.
func (c *tuneQueriesCmd) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, queriesTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	members := slices.DeleteFunc(slices.Clone(cluster.Members), func(m client.ClusterMember) bool { return m.Witness })
	a := QueryAdvice{Notes: []nodesNote{}, Unanswered: []command.UnansweredNode{}}
	var reports []queries.Report
	for i, result := range command.QueryNodes(ctx, env, queriesTimeout, members, readNodeQueries) {
		if result.Err != nil {
			a.Unanswered = append(a.Unanswered, command.UnansweredNode{Node: members[i].ID, Error: command.DescribeRequestError(env.Conn.Explain(result.Err), queriesTimeout)})
			continue
		}
		reports = append(reports, result.Value)
		a.statements += result.Value.Statements
		for _, note := range result.Value.Notes {
			a.Notes = addNote(a.Notes, result.Value.Node, note)
		}
	}
	if len(reports) == 0 {
		return explainNoResponse("no node returned an analysis of its statements", a.Unanswered)
	}
	a.Findings = queries.Merge(reports)
	return env.Print(a, a.text(c.All))
}

// text formats the findings, followed by the nodes' errors and notes. Unless showAll is set, it shows ten findings at most.
func (a QueryAdvice) text(showAll bool) string {
	const maxShown = 10
	var b strings.Builder
	for i, f := range a.Findings {
		if i == maxShown && !showAll {
			fmt.Fprintf(&b, "%d more: pgctl tune queries --all\n\n", len(a.Findings)-i)
			break
		}
		writeFinding(&b, i+1, f)
	}
	if len(a.Findings) == 0 && a.statements > 0 {
		fmt.Fprintf(&b, "no improvements found for the %d analyzed statements\n", a.statements)
	}
	for _, n := range a.Unanswered {
		display.WriteWrapped(&b, "  ", "%s did not respond and is excluded: %s", n.Node, n.Error)
	}
	for _, n := range a.Notes {
		display.WriteWrapped(&b, "  ", "%s: %s", explain.List(n.Nodes), n.Note)
	}
	return b.String()
}

// writeFinding writes the location, problem, cost and remedy of a query finding.
func writeFinding(b *strings.Builder, number int, f queries.Found) {
	table := "of "
	if f.Index == "" {
		table = "table "
	}
	var location []string
	for _, part := range []struct{ label, name string }{{"requests ", f.Route}, {"index ", f.Index}, {table, f.Table}, {"in database ", f.Database}} {
		if part.name != "" {
			location = append(location, part.label+sanitize(part.name))
		}
	}
	display.WriteWrapped(b, "   ", "%d. %s", number, strings.Join(location, " "))
	if f.Statement != "" {
		for line := range strings.Lines(truncateStatement(f.Statement)) {
			b.WriteString("     " + sanitize(strings.TrimRight(line, "\r\n")) + "\n")
		}
		display.WriteWrapped(b, "   ", "   %s calls a day by %s, %.3g ms per call", formatCount(f.Calls), sanitize(f.Role), f.Mean)
	}
	display.WriteWrapped(b, "   ", "   %s", sanitize(f.Problem))
	for _, remedy := range f.Do {
		display.WriteWrapped(b, "     ", "   - %s", sanitize(remedy))
	}
	if f.NewCost > 0 {
		saved := time.Duration(f.Saved * float64(time.Millisecond))
		display.WriteWrapped(b, "   ", "   EXPLAIN shows that the index is then used: cost %.0f -> %.0f, which saves up to %s a day",
			f.Cost, f.NewCost, display.FormatDuration(saved))
	}
	b.WriteByte('\n')
}

// truncateStatement shortens a statement to a length that still identifies it. --json has the full text.
func truncateStatement(statement string) string {
	const maxRunes = 600
	if runes := []rune(statement); len(runes) > maxRunes {
		return string(runes[:maxRunes]) + "…"
	}
	return statement
}

// sanitize replaces unprintable characters, so that user-defined names cannot control the terminal.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' || r == '\n' {
			return ' '
		}
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

func formatCount(n float64) string {
	switch {
	case n >= 10e6:
		return fmt.Sprintf("%.0f million", n/1e6)
	case n >= 10e3:
		return fmt.Sprintf("%.0f thousand", n/1e3)
	}
	return fmt.Sprintf("%.0f", max(1, n))
}

func readNodeQueries(ctx context.Context, c *client.Client) (queries.Report, error) {
	return c.Tuning().Queries(ctx)
}
