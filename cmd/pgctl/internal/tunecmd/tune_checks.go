package tunecmd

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
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/tuning/checks"
)

// checksTimeout is long enough for a server with many databases, which xpd queries one at a time.
const checksTimeout = 30 * time.Second

type tuneChecksCmd struct {
	Codes []string `arg:"" optional:"" name:"CHECK" help:"Run only these checks, and show all of their findings."`
	Skip  []string `placeholder:"CHECK" help:"Checks to skip."`
	List  bool     `help:"List the available checks."`
}

// checksReport is the output of pgctl tune checks. Verdict is ok, warning or critical.
type checksReport struct {
	Verdict    string                   `json:"verdict"`
	Unanswered []command.UnansweredNode `json:"unanswered"`
	checks.Result
}

// Run runs the checks and exits with the code of the worst finding. Without a warning or critical finding, it exits
// with 3 if a node did not respond or a named check could not be evaluated.
func (c *tuneChecksCmd) Run(ctx context.Context, env *command.Env) error {
	chosen, err := checks.Select(c.Codes, c.Skip)
	if err != nil {
		return fmt.Errorf("%w\nRun pgctl tune checks --list to list the checks", err)
	}
	if c.List {
		return env.Print(listChecks(chosen))
	}
	ctx, cancel := env.WithTimeout(ctx, checksTimeout)
	defer cancel()
	stats, err := fetchStatistics(ctx, env)
	if err != nil {
		return err
	}
	// Judge evaluates the checks. The result lists the checks that could not be evaluated in Unjudged.
	e := checksReport{Verdict: "ok", Unanswered: stats.unanswered, Result: stats.cluster.Judge(chosen)}
	if len(e.Findings) > 0 && e.Findings[0].Severity != checks.Notice {
		e.Verdict = string(e.Findings[0].Severity)
	}
	err = env.Print(e, e.text(len(c.Codes) > 0))
	skippedNamedCheck := len(c.Codes) > 0 && len(e.Unjudged) > 0
	switch {
	case err != nil:
		return err
	case e.Verdict == string(checks.Critical):
		return exitcode.Error{Code: exitcode.NoWrites}
	case e.Verdict != "ok":
		return exitcode.Error{Code: exitcode.Degraded}
	case len(e.Unanswered) > 0 || skippedNamedCheck:
		return exitcode.Error{Code: exitcode.Unknown}
	}
	return nil
}

// listedCheck is an entry in the output of --list.
type listedCheck struct {
	Code  string `json:"code"`
	Finds string `json:"finds"` // the problem that the check detects
}

// listChecks returns the output of --list, as a JSON value and as text.
func listChecks(available []checks.Check) ([]listedCheck, string) {
	var out []listedCheck
	var rows [][]string
	for _, c := range available {
		out = append(out, listedCheck{c.Code, c.Finds})
		rows = append(rows, []string{c.Code, c.Finds})
	}
	var b strings.Builder
	b.WriteString(output.FormatTable(rows))
	return out, b.String()
}

// clusterStatistics is the input of the checks, together with the nodes that returned no statistics.
type clusterStatistics struct {
	cluster    checks.Cluster
	unanswered []command.UnansweredNode
}

// fetchStatistics fetches PostgreSQL's statistics from all nodes except witnesses.
func fetchStatistics(ctx context.Context, env *command.Env) (clusterStatistics, error) {
	out := clusterStatistics{unanswered: []command.UnansweredNode{}}
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return out, err
	}
	if cluster.Site.IsStandby() {
		fmt.Fprint(env.Err, display.FormatWarnings([]string{"most checks need the primary, and " + command.RequireActiveSite(cluster)}))
	}
	members := slices.DeleteFunc(slices.Clone(cluster.Members), func(m client.ClusterMember) bool { return m.Witness })
	for i, a := range command.QueryNodes(ctx, env, checksTimeout, members, readNodeStatistics) {
		id := members[i].ID
		if a.Err == nil && a.Value.Node != id {
			a.Err = fmt.Errorf("a different node, %s, responds at this node's address", a.Value.Node)
		}
		if a.Err != nil {
			out.unanswered = append(out.unanswered, command.UnansweredNode{Node: id, Error: command.DescribeRequestError(env.Conn.Explain(a.Err), checksTimeout)})
			out.cluster.Silent = append(out.cluster.Silent, id)
			continue
		}
		out.cluster.Nodes = append(out.cluster.Nodes, a.Value)
	}
	if len(out.cluster.Nodes) == 0 {
		return out, explainNoResponse("no node returned its PostgreSQL statistics", out.unanswered)
	}
	return out, nil
}

// explainNoResponse returns the error for a command to which no node responded. The error includes the first node's
// failure.
func explainNoResponse(problem string, unanswered []command.UnansweredNode) error {
	if len(unanswered) > 0 {
		problem += ": " + unanswered[0].Error
	}
	return exitcode.Error{Code: exitcode.Unknown, Err: errors.New(problem + "\nRun pgctl status to find the cause")}
}

// text formats the findings, worst first. Unless showAll is set, it shows only a few findings per check.
func (e checksReport) text(showAll bool) string {
	const maxPerCheck = 3
	var b strings.Builder
	display.WriteWrapped(&b, "  ", "%s: %s in %s", e.Verdict, e.formatSeverityCounts(), e.formatCheckCount())
	for _, n := range e.Unanswered {
		display.WriteWrapped(&b, "  ", "%s did not respond: %s", n.Node, n.Error)
	}
	shown := map[string]int{}
	for _, f := range e.Findings {
		if shown[f.Code]++; !showAll && shown[f.Code] > maxPerCheck {
			continue
		}
		b.WriteByte('\n')
		printCheck(&b, f)
	}
	for _, code := range e.Checked {
		if more := shown[code] - maxPerCheck; !showAll && more > 0 {
			fmt.Fprintf(&b, "\n%d more: pgctl tune checks %s\n", more, code)
		}
	}
	e.printSkipped(&b)
	return b.String()
}

// formatCheckCount returns the number of checks, and the number that could not be evaluated on every node.
func (e checksReport) formatCheckCount() string {
	var unevaluated []string
	for _, u := range e.Unjudged {
		if !slices.Contains(unevaluated, u.Code) {
			unevaluated = append(unevaluated, u.Code)
		}
	}
	text := fmt.Sprintf("%d checks", len(e.Checked))
	if len(e.Checked) == 1 {
		text = "1 check"
	}
	if len(unevaluated) > 0 {
		text += fmt.Sprintf(", of which %d could not be evaluated", len(unevaluated))
	}
	return text
}

func (e checksReport) formatSeverityCounts() string {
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
		return "no problems found"
	}
	return strings.Join(parts, ", ")
}

// printCheck writes a finding's problem and remedy. SQL statements get their own lines so that they can be copied.
func printCheck(b *strings.Builder, f checks.Finding) {
	heading := strings.TrimRight(fmt.Sprintf("%s %s %s %s", f.Code, f.Severity, f.Node, f.Database), " ")
	display.WriteWrapped(b, "  ", "%s: %s", quoteControls(heading), quoteControls(f.Problem))
	display.WriteWrapped(b, "  ", "  what to do: %s", quoteControls(f.Do))
	for _, sql := range f.SQL {
		fmt.Fprintf(b, "    %s;\n", quoteControls(sql))
	}
}

// printSkipped lists the checks that could not be evaluated, grouped by reason.
func (e checksReport) printSkipped(b *strings.Builder) {
	var reasons []string
	codes, locations := map[string][]string{}, map[string][]string{}
	add := func(to map[string][]string, reason, value string) {
		if !slices.Contains(to[reason], value) {
			to[reason] = append(to[reason], value)
		}
	}
	for _, u := range e.Unjudged {
		if len(codes[u.Why]) == 0 {
			reasons = append(reasons, u.Why)
		}
		add(codes, u.Why, u.Code)
		if location := strings.TrimSpace(string(u.Node) + " " + u.Database); location != "" {
			add(locations, u.Why, location)
		}
	}
	if len(reasons) > 0 {
		b.WriteString("\nnot evaluated:\n")
	}
	for _, reason := range reasons {
		at := ""
		if len(locations[reason]) > 0 {
			at = " (" + strings.Join(locations[reason], ", ") + ")"
		}
		display.WriteWrapped(b, "    ", "  %s%s: %s", strings.Join(codes[reason], ", "), quoteControls(at), quoteControls(reason))
	}
}

// quoteControls replaces control characters with Go escape sequences.
func quoteControls(s string) string {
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

func readNodeStatistics(ctx context.Context, c *client.Client) (checks.Facts, error) {
	return c.Tuning().Statistics(ctx)
}
