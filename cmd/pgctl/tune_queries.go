package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// queriesTime is what the nodes may take to plan their statements.
const queriesTime = 30 * time.Second

type tuneQueriesCmd struct {
	All bool `help:"Show all findings, not only the first ten."`
}

// queryAdvice is what all nodes find.
type queryAdvice struct {
	Findings   []queries.Found  `json:"findings"`
	Notes      []nodesNote      `json:"notes"`
	Unanswered []unansweredNode `json:"unanswered"`

	statements int
}

// nodesNote is what nodes could not look at.
type nodesNote struct {
	Nodes []pgcluster.NodeID `json:"nodes"`
	Note  string             `json:"note"`
}

func noted(all []nodesNote, node pgcluster.NodeID, text string) []nodesNote {
	i := slices.IndexFunc(all, func(n nodesNote) bool { return n.Note == text })
	if i < 0 {
		i, all = len(all), append(all, nodesNote{Note: text})
	}
	all[i].Nodes = append(all[i].Nodes, node)
	return all
}

// Run asks all nodes, each of which has counted other statements.
func (c *tuneQueriesCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.within(ctx, queriesTime)
	defer cancel()
	cluster, err := env.cluster(ctx)
	if err != nil {
		return err
	}
	members := slices.DeleteFunc(slices.Clone(cluster.Members), func(m client.ClusterMember) bool { return m.Witness })
	a := queryAdvice{Notes: []nodesNote{}, Unanswered: []unansweredNode{}}
	var reports []queries.Report
	for i, answer := range fromEach(ctx, env, queriesTime, members, client.NodeQueries) {
		if answer.err != nil {
			a.Unanswered = append(a.Unanswered, unansweredNode{members[i].ID, cause(env.conn.Explain(answer.err), queriesTime)})
			continue
		}
		reports = append(reports, answer.got)
		a.statements += answer.got.Statements
		for _, note := range answer.got.Notes {
			a.Notes = noted(a.Notes, answer.got.Node, note)
		}
	}
	if len(reports) == 0 {
		return nobody("no node has looked at its statements", a.Unanswered)
	}
	a.Findings = queries.Merge(reports)
	return env.print(a, a.text(c.All))
}

func (a queryAdvice) text(all bool) string {
	const first = 10
	var b strings.Builder
	for i, f := range a.Findings {
		if i == first && !all {
			fmt.Fprintf(&b, "%d more: pgctl tune queries --all\n\n", len(a.Findings)-i)
			break
		}
		writeFinding(&b, i+1, f)
	}
	if len(a.Findings) == 0 && a.statements > 0 {
		fmt.Fprintf(&b, "nothing is known that would make any of %d statements faster\n", a.statements)
	}
	for _, n := range a.Unanswered {
		sentence(&b, "  ", "%s did not answer, and is left out: %s", n.Node, n.Error)
	}
	for _, n := range a.Notes {
		sentence(&b, "  ", "%s: %s", explain.List(n.Nodes), n.Note)
	}
	return b.String()
}

// writeFinding tells what is wrong, where, what it costs, and what to do.
func writeFinding(b *strings.Builder, number int, f queries.Found) {
	table := "of "
	if f.Index == "" {
		table = "table "
	}
	var where []string
	for _, part := range []struct{ what, name string }{{"requests ", f.Route}, {"index ", f.Index}, {table, f.Table}, {"in database ", f.Database}} {
		if part.name != "" {
			where = append(where, part.what+printable(part.name))
		}
	}
	sentence(b, "   ", "%d. %s", number, strings.Join(where, " "))
	if f.Statement != "" {
		for line := range strings.Lines(excerpt(f.Statement)) {
			b.WriteString("     " + printable(strings.TrimRight(line, "\r\n")) + "\n")
		}
		sentence(b, "   ", "   %s calls a day by %s, of %.3g ms each", amount(f.Calls), printable(f.Role), f.Mean)
	}
	sentence(b, "   ", "   %s", printable(f.Problem))
	for _, do := range f.Do {
		sentence(b, "     ", "   - %s", printable(do))
	}
	if f.NewCost > 0 {
		saved := time.Duration(f.Saved * float64(time.Millisecond))
		sentence(b, "   ", "   by EXPLAIN the index is then used: cost %.0f -> %.0f, which saves up to %s a day", f.Cost, f.NewCost, duration(saved))
	}
	b.WriteByte('\n')
}

// excerpt is as much of a statement as shows which it is. All of it is in --json.
func excerpt(statement string) string {
	const most = 600
	if runes := []rune(statement); len(runes) > most {
		return string(runes[:most]) + "…"
	}
	return statement
}

// printable keeps what people named from steering the terminal.
func printable(s string) string {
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

func amount(n float64) string {
	switch {
	case n >= 10e6:
		return fmt.Sprintf("%.0f million", n/1e6)
	case n >= 10e3:
		return fmt.Sprintf("%.0f thousand", n/1e3)
	}
	return fmt.Sprintf("%.0f", max(1, n))
}
