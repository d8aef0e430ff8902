package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tuning/checks"
)

// checkTime is for a server with many databases, which its xpd asks one after the other.
const checkTime = 30 * time.Second

type tuneChecksCmd struct {
	Codes []string `arg:"" optional:"" name:"CHECK" help:"Make these checks, and show all that they find."`
	Skip  []string `placeholder:"CHECK" help:"Leave these checks out."`
	List  bool     `help:"Show which checks there are."`
}

// examination is what the checks have found. Verdict is ok, warning or critical.
type examination struct {
	Verdict    string           `json:"verdict"`
	Unanswered []unansweredNode `json:"unanswered"`
	checks.Result
}

// Run makes the checks, and exits with the code of the worst finding, or with 3 if a node did not
// answer or a check that was named cannot be judged.
func (c *tuneChecksCmd) Run(ctx context.Context, env *env) error {
	chosen, err := checks.Select(c.Codes, c.Skip)
	if err != nil {
		return fmt.Errorf("%w\npgctl tune checks --list shows them", err)
	}
	if c.List {
		return env.print(listed(chosen))
	}
	ctx, cancel := env.within(ctx, checkTime)
	defer cancel()
	found, err := askStatistics(ctx, env)
	if err != nil {
		return err
	}
	e := examination{Verdict: "ok", Unanswered: found.unanswered, Result: found.cluster.Judge(chosen)}
	if len(e.Findings) > 0 && e.Findings[0].Severity != checks.Notice {
		e.Verdict = string(e.Findings[0].Severity)
	}
	err = env.print(e, e.text(len(c.Codes) > 0))
	switch {
	case err != nil:
		return err
	case e.Verdict == string(checks.Critical):
		return exitError{code: exitNoWrites}
	case e.Verdict != "ok":
		return exitError{code: exitDegraded}
	case len(e.Unanswered) > 0 || len(c.Codes) > 0 && len(e.Unjudged) > 0:
		return exitError{code: exitUnknown}
	}
	return nil
}

// listedCheck is what people may name.
type listedCheck struct {
	Code  string `json:"code"`
	Finds string `json:"finds"`
}

func listed(all []checks.Check) ([]listedCheck, string) {
	var out []listedCheck
	var rows [][]string
	for _, c := range all {
		out = append(out, listedCheck{c.Code, c.Finds})
		rows = append(rows, []string{c.Code, c.Finds})
	}
	var b strings.Builder
	table(&b, rows)
	return out, b.String()
}

type statisticsOfAll struct {
	cluster    checks.Cluster
	unanswered []unansweredNode
}

// askStatistics asks all nodes with a PostgreSQL.
func askStatistics(ctx context.Context, env *env) (statisticsOfAll, error) {
	out := statisticsOfAll{unanswered: []unansweredNode{}}
	cluster, err := env.cluster(ctx)
	if err != nil {
		return out, err
	}
	members := slices.DeleteFunc(slices.Clone(cluster.Members), func(m client.ClusterMember) bool { return m.Witness })
	for i, a := range fromEach(ctx, env, checkTime, members, client.NodeStatistics) {
		id := members[i].ID
		if a.err == nil && a.got.Node != id {
			a.err = fmt.Errorf("%s answers at its address", a.got.Node)
		}
		if a.err != nil {
			out.unanswered = append(out.unanswered, unansweredNode{id, cause(env.conn.Explain(a.err), checkTime)})
			out.cluster.Silent = append(out.cluster.Silent, id)
			continue
		}
		out.cluster.Nodes = append(out.cluster.Nodes, a.got)
	}
	if len(out.cluster.Nodes) == 0 {
		return out, nobody("no node says what its PostgreSQL has counted", out.unanswered)
	}
	return out, nil
}

// nobody is the error of a command that no node answers, with what the first one is said to lack.
func nobody(problem string, unanswered []unansweredNode) error {
	if len(unanswered) > 0 {
		problem += ": " + unanswered[0].Error
	}
	return exitError{exitUnknown, errors.New(problem + "\npgctl status shows what is wrong")}
}

// text shows the findings, worst first, and of each kind a few unless all are asked for.
func (e examination) text(all bool) string {
	const few = 3
	var b strings.Builder
	sentence(&b, "  ", "%s: %s by %s", e.Verdict, e.counted(), e.made())
	for _, n := range e.Unanswered {
		sentence(&b, "  ", "%s did not answer: %s", n.Node, n.Error)
	}
	shown := map[string]int{}
	for _, f := range e.Findings {
		if shown[f.Code]++; !all && shown[f.Code] > few {
			continue
		}
		b.WriteByte('\n')
		printCheck(&b, f)
	}
	for _, code := range e.Checked {
		if more := shown[code] - few; !all && more > 0 {
			fmt.Fprintf(&b, "\n%d more: pgctl tune checks %s\n", more, code)
		}
	}
	e.printUnjudged(&b)
	return b.String()
}

// made says how many checks there were, and how many of them say nothing, or not of all nodes.
func (e examination) made() string {
	var open []string
	for _, u := range e.Unjudged {
		if !slices.Contains(open, u.Code) {
			open = append(open, u.Code)
		}
	}
	all := fmt.Sprintf("%d checks", len(e.Checked))
	if len(e.Checked) == 1 {
		all = "1 check"
	}
	if len(open) > 0 {
		all += fmt.Sprintf(", of which %d cannot be judged", len(open))
	}
	return all
}

func (e examination) counted() string {
	var parts []string
	for _, s := range []checks.Severity{checks.Critical, checks.Warning, checks.Notice} {
		n := 0
		for _, f := range e.Findings {
			if f.Severity == s {
				n++
			}
		}
		if word := string(s); n > 0 {
			if n > 1 && s != checks.Critical {
				word += "s"
			}
			parts = append(parts, fmt.Sprintf("%d %s", n, word))
		}
	}
	if len(parts) == 0 {
		return "nothing found"
	}
	return strings.Join(parts, ", ")
}

// printCheck says what is wrong and what mends it. Statements stand by themselves, to be copied.
func printCheck(b *strings.Builder, f checks.Finding) {
	about := strings.TrimRight(fmt.Sprintf("%s %s %s %s", f.Code, f.Severity, f.Node, f.Database), " ")
	sentence(b, "  ", "%s: %s", legible(about), legible(f.Problem))
	sentence(b, "  ", "  what to do: %s", legible(f.Do))
	for _, sql := range f.SQL {
		fmt.Fprintf(b, "    %s;\n", legible(sql))
	}
}

// printUnjudged groups the checks of which nobody knows by the reason.
func (e examination) printUnjudged(b *strings.Builder) {
	var whys []string
	codes, places := map[string][]string{}, map[string][]string{}
	add := func(to map[string][]string, why, what string) {
		if !slices.Contains(to[why], what) {
			to[why] = append(to[why], what)
		}
	}
	for _, u := range e.Unjudged {
		if len(codes[u.Why]) == 0 {
			whys = append(whys, u.Why)
		}
		add(codes, u.Why, u.Code)
		if place := strings.TrimSpace(string(u.Node) + " " + u.Database); place != "" {
			add(places, u.Why, place)
		}
	}
	if len(whys) > 0 {
		b.WriteString("\nnot judged:\n")
	}
	for _, why := range whys {
		at := ""
		if len(places[why]) > 0 {
			at = " (" + strings.Join(places[why], ", ") + ")"
		}
		sentence(b, "    ", "  %s%s: %s", strings.Join(codes[why], ", "), legible(at), legible(why))
	}
}

// legible shows what a terminal would obey.
func legible(s string) string {
	var b strings.Builder
	for _, r := range s {
		if unicode.IsControl(r) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
