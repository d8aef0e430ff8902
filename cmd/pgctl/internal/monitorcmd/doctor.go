package monitorcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Doctor is the command pgctl doctor, which checks the cluster for current and upcoming problems.
type Doctor struct{}

// Diagnosis is the output of pgctl doctor. Verdict is ok, warning or critical.
type Diagnosis struct {
	Verdict    string             `json:"verdict"`
	SeenBy     pgcluster.NodeID   `json:"seen_by"`    // source of all findings except those about connectivity
	Confirmed  bool               `json:"confirmed"`  // whether SeenBy is in contact with a Raft leader
	Findings   []failover.Finding `json:"findings"`   // worst first
	Views      []nodeConnectivity `json:"views"`      // one per node that responded
	Unanswered []pgcluster.NodeID `json:"unanswered"` // nodes that did not respond

	Site *failover.SiteStatus `json:"site,omitempty"` // set if the cluster has two sites
}

// nodeConnectivity describes which peers a node can reach.
type nodeConnectivity struct {
	Node  pgcluster.NodeID `json:"node"`
	Peers []failover.Peer  `json:"peers"`
}

// Run collects every node's view, which is the node's findings and the peers that it can reach. Run exits with the code
// of the worst finding.
func (c *Doctor) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	d := diagnose(cluster, fetchNodeViews(ctx, env, cluster.Members))
	err = env.Print(d, diagnosisText(d, manualURL(env, cluster, d.SeenBy)))
	switch {
	case err != nil:
		return err
	case d.Verdict == string(failover.SeverityCritical):
		return exitcode.Error{Code: exitcode.NoWrites}
	case d.Verdict != "ok":
		return exitcode.Error{Code: exitcode.Degraded}
	}
	return nil
}

// fetchNodeViews queries all members concurrently and returns the views that arrive in time.
func fetchNodeViews(ctx context.Context, e *command.Env, members []client.ClusterMember) []failover.NodeView {
	ctx, cancel := context.WithTimeout(ctx, command.RequestTimeout)
	defer cancel()
	responses := make([]*failover.NodeView, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			cl, err := e.NodeClient(m, e.Direct)
			if err != nil {
				return
			}
			// Ignore the response if a different node now has this address.
			if s, err := cl.NodeView(ctx); err == nil && s.Node == m.ID {
				responses[i] = &s
			}
		})
	}
	wg.Wait()
	var out []failover.NodeView
	for _, s := range responses {
		if s != nil {
			out = append(out, *s)
		}
	}
	return out
}

// diagnose combines the findings of one node (see pickReportingView) with the findings that result from comparing all
// views.
func diagnose(c client.Cluster, views []failover.NodeView) Diagnosis {
	d := Diagnosis{SeenBy: c.SeenBy, Site: c.Site, Findings: []failover.Finding{}, Views: []nodeConnectivity{}, Unanswered: []pgcluster.NodeID{}}
	var ids []pgcluster.NodeID
	for _, m := range c.Members {
		ids = append(ids, m.ID)
		if !slices.ContainsFunc(views, func(s failover.NodeView) bool { return s.Node == m.ID }) {
			d.Unanswered = append(d.Unanswered, m.ID)
		}
	}
	if s, ok := pickReportingView(c, views); ok {
		d.SeenBy, d.Confirmed = s.Node, s.Confirmed
		d.Findings = append(d.Findings, s.Findings...)
	} else {
		d.Findings = append(d.Findings, explain.NoAnswer())
	}
	for _, s := range views {
		d.Views = append(d.Views, nodeConnectivity{s.Node, s.Peers})
	}
	for _, f := range failover.Compare(ids, views) { // These findings rest on direct responses, so they replace duplicates.
		d.Findings = append(slices.DeleteFunc(d.Findings, func(o failover.Finding) bool { return o.Code == f.Code && o.Node == f.Node }), f)
	}
	failover.SortFindings(d.Findings)
	d.Verdict = finding.Verdict(d.Findings)
	return d
}

// pickReportingView returns the view whose findings are shown, or false if views is empty. It prefers nodes that are in
// contact with the Raft leader, and then the node that supplied c.
func pickReportingView(c client.Cluster, views []failover.NodeView) (failover.NodeView, bool) {
	for _, matches := range []func(failover.NodeView) bool{
		func(s failover.NodeView) bool { return s.Confirmed && s.Node == c.SeenBy },
		func(s failover.NodeView) bool { return s.Confirmed },
		func(s failover.NodeView) bool { return s.Node == c.SeenBy },
		func(failover.NodeView) bool { return true },
	} {
		if i := slices.IndexFunc(views, matches); i >= 0 {
			return views[i], true
		}
	}
	return failover.NodeView{}, false
}

// manualURL returns the address at which a node serves the manual, or "" if the node is not a member.
func manualURL(e *command.Env, c client.Cluster, node pgcluster.NodeID) string {
	i := slices.IndexFunc(c.Members, func(m client.ClusterMember) bool { return m.ID == node })
	if i < 0 {
		return ""
	}
	return e.Conn.URL(c.Members[i].HTTP) + "/docs/"
}

func diagnosisText(d Diagnosis, manualURL string) string {
	var b strings.Builder
	seen := "seen by " + string(d.SeenBy)
	if !d.Confirmed {
		seen += ", UNCONFIRMED: this node has no contact with a Raft leader"
	}
	display.WriteWrapped(&b, "  ", "%s: %s; %s", d.Verdict, formatSeverityCounts(d.Findings), seen)
	clustertext.PrintSite(&b, d.Site)
	for _, f := range d.Findings {
		b.WriteByte('\n')
		clustertext.PrintFinding(&b, f)
		if manualURL != "" {
			display.WriteWrapped(&b, "  ", "  manual: %s%s", manualURL, f.Code)
		}
	}
	b.WriteString("\nconnectivity between nodes:\n")
	printConnectivity(&b, d)
	return b.String()
}

// formatSeverityCounts returns the number of findings of each severity as text.
func formatSeverityCounts(fs []failover.Finding) string {
	var parts []string
	for _, sev := range []failover.Severity{failover.SeverityCritical, failover.SeverityWarning, failover.SeverityNotice} {
		n := 0
		for _, f := range fs {
			if f.Severity == sev {
				n++
			}
		}
		if n > 0 {
			word := string(sev)
			if n > 1 && sev != failover.SeverityCritical {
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

// printConnectivity writes the matrix of which node reaches which, split into several tables if it is too wide.
func printConnectivity(b *strings.Builder, d Diagnosis) {
	var ids []pgcluster.NodeID
	// from is the width of the first column, and column is the width of each other column.
	from := len("FROM \\ TO")
	for _, s := range d.Views {
		ids = append(ids, s.Node)
	}
	ids = append(ids, d.Unanswered...)
	slices.Sort(ids)
	column := len("no xpd")
	for _, id := range ids {
		from, column = max(from, len(id)), max(column, len(id))
	}
	const gap = 2
	for part := range slices.Chunk(ids, max(1, (display.Width-from)/(column+gap))) {
		t := output.NewTable("FROM \\ TO")
		for _, to := range part {
			t.Header = append(t.Header, string(to))
		}
		for _, id := range ids {
			row := []any{id}
			for _, to := range part {
				row = append(row, formatReachability(d, id, to))
			}
			t.AddRow(row...)
		}
		b.WriteString(t.String())
	}
	b.WriteString("no xpd: xpd is unreachable; no pg: PostgreSQL is unreachable;\nnone: both are unreachable; ?: unknown\n")
}

// formatReachability returns the cell of the connectivity matrix for a pair of nodes. Hears refers to the peer's xpd,
// and Reaches to its PostgreSQL. Lost is negative if the state of that PostgreSQL is unknown, as for a witness.
func formatReachability(d Diagnosis, from, to pgcluster.NodeID) string {
	if from == to {
		return "-"
	}
	i := slices.IndexFunc(d.Views, func(s nodeConnectivity) bool { return s.Node == from })
	if i < 0 {
		return "?"
	}
	j := slices.IndexFunc(d.Views[i].Peers, func(p failover.Peer) bool { return p.Node == to })
	if j < 0 {
		return "?"
	}
	switch p := d.Views[i].Peers[j]; {
	case p.Hears() && p.Reaches():
		return "ok"
	case p.Hears():
		return "no pg"
	case p.Reaches() && p.Lost >= 0:
		return "no xpd"
	}
	return "none"
}
