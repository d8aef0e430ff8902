package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// maxEvents is the number of history events that the cluster page shows.
const maxEvents = 20

// clusterPage shows the cluster's health, its nodes and its recent history.
type clusterPage struct {
	client.Cluster

	Verdict display.Label // the cluster's overall health
	Summary string
	Sites   *siteRow
	Rows    []nodeRow
	Phases  string             // the phases of the running operation so far
	Wrong   []failover.Finding // the problems that need attention
	Events  []eventRow
}

// nodeRow is a node's status, formatted for display.
type nodeRow struct {
	failover.NodeStatus

	Role, Zone string
	Health     display.Label
	Seen       string         // the time since the last contact with the node
	Behind     string         // the replication lag
	Waits      string         // whether the node is in the sync set, so that commits wait for it
	Loss       *failover.Loss // what would happen if the node failed now
}

// eventRow is an event of the cluster's history.
type eventRow struct {
	failover.Event

	What   string // the kind of event and its nodes
	Took   string // the duration
	Phases string
}

func serveCluster(v *web.Visit) error {
	page, err := loadClusterPage(v)
	if err != nil {
		return err
	}
	return v.Show(http.StatusOK, "cluster", "Cluster", page)
}

// serveClusterNow renders the part of the cluster page that is refreshed periodically.
func serveClusterNow(v *web.Visit) error {
	page, err := loadClusterPage(v)
	if err != nil {
		return err
	}
	return v.Render(http.StatusOK, "cluster", "now", "", page)
}

func loadClusterPage(v *web.Visit) (clusterPage, error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	cluster, err := v.API.Cluster(ctx)
	if err != nil {
		return clusterPage{}, err
	}
	events, err := v.API.ClusterHistory(ctx, maxEvents)
	if err != nil {
		return clusterPage{}, err
	}
	page := clusterPage{Cluster: cluster, Verdict: clusterHealth(cluster), Summary: clusterSummary(cluster), Sites: newSiteRow(cluster.Site)}
	for _, n := range cluster.Nodes {
		page.Rows = append(page.Rows, newNodeRow(cluster, n))
	}
	if cluster.Op != nil && len(cluster.Op.Steps) > 0 {
		page.Phases = formatPhases(cluster.Op.Steps, cluster.Op.Steps[len(cluster.Op.Steps)-1].At)
	}
	page.Wrong = groupFindings(cluster.Findings)
	for _, e := range slices.Backward(events) {
		row := eventRow{Event: e, What: eventName(e), Phases: formatPhases(e.Steps, e.At)}
		if e.Took > 0 {
			row.Took = words.Elapsed(e.Took)
		}
		page.Events = append(page.Events, row)
	}
	return page, nil
}

// groupFindings merges the findings that differ only in their node, for display. The Node of a merged finding lists all nodes.
func groupFindings(findings []failover.Finding) []failover.Finding {
	var groups []failover.Finding
	for _, f := range findings {
		i := slices.IndexFunc(groups, func(group failover.Finding) bool {
			aboutNodes := group.Node != "" && f.Node != ""
			group.Node = f.Node
			return aboutNodes && group == f
		})
		if i < 0 {
			groups = append(groups, f)
		} else {
			groups[i].Node += ", " + f.Node
		}
	}
	return groups
}

// clusterHealth returns the label for the cluster's overall health.
func clusterHealth(c client.Cluster) display.Label {
	_, planned := explain.FindPlannedPause(c.Findings)
	switch {
	case !c.Confirmed:
		return display.Label{Class: "warning", Sign: "?", Text: "status unconfirmed"}
	case planned:
		return display.Label{Class: "degraded", Sign: "!", Text: "planned pause"}
	case c.Level == failover.LevelOK && finding.Verdict(c.Findings) == "ok":
		return display.Label{Class: "ok", Sign: "✓", Text: "healthy"}
	case c.Level == failover.LevelOK, c.Level == failover.LevelDegraded:
		return display.Label{Class: "degraded", Sign: "!", Text: "working, but needs attention"}
	case c.Level == failover.LevelNoWrites:
		return display.Label{Class: "no_writes", Sign: "⚠", Text: "writes unavailable"}
	}
	return display.Label{Class: "", Sign: "?", Text: string(c.Level)}
}

func clusterSummary(c client.Cluster) string {
	if !c.Confirmed {
		return fmt.Sprintf("%s cannot reach a Raft leader. According to this node's own view, writes are %s.", c.SeenBy, c.Writes)
	}
	text := "Writes are " + c.Writes + "."
	if c.Site.IsStandby() {
		text = "This is a standby site. " + text
	}
	if c.Primary != "" {
		text += fmt.Sprintf(" The primary is %s.", c.Primary)
	}
	if c.SingleNode != "" {
		text += " Single-node mode: " + c.SingleNode + "."
	}
	if unsafe := slices.DeleteFunc(slices.Clone(c.IfDies), func(l failover.Loss) bool { return l.Safe }); len(c.IfDies) > 0 && len(unsafe) == 0 {
		text += " The cluster tolerates the loss of any single node."
	}
	return text
}

func newNodeRow(c client.Cluster, n failover.NodeStatus) nodeRow {
	row := nodeRow{NodeStatus: n, Role: string(n.Role), Health: display.Label{Class: "ok", Sign: "✓", Text: n.State}, Seen: "never", Behind: display.Undefined, Waits: display.Undefined}
	isBeingPromoted := c.Op != nil && n.ID == c.Op.To
	switch {
	case n.State == failover.StateWitness:
		row.Role = "witness"
	case n.Role == pgcluster.RolePrimary && n.ID != c.Primary && !isBeingPromoted:
		row.Role = "former primary"
	case c.Site.IsStandby() && n.ID == c.Site.Relay:
		row.Role = "relay"
	}
	if !n.Well() {
		row.Health = display.Label{Class: "critical", Sign: "⚠", Text: n.State}
	}
	if n.Age >= 0 {
		row.Seen = words.Elapsed(n.Age) + " ago"
	}
	if n.Role == pgcluster.RoleStandby && n.Gap >= 0 {
		row.Behind = words.Size(n.Gap)
		if n.Lag >= 0 {
			row.Behind += ", " + words.Elapsed(n.Lag)
		}
	}
	switch n.Sync {
	case failover.SyncMember:
		row.Waits = "yes"
	case failover.SyncAsync:
		row.Waits = "no"
	}
	if i := slices.IndexFunc(c.Members, func(m client.ClusterMember) bool { return m.ID == n.ID }); i >= 0 {
		row.Zone = c.Members[i].Zone
	}
	if i := slices.IndexFunc(c.IfDies, func(l failover.Loss) bool { return l.Node == n.ID }); i >= 0 {
		row.Loss = &c.IfDies[i]
	}
	return row
}

func eventName(e failover.Event) string {
	if e.From != "" && e.Node != "" && e.From != e.Node {
		return fmt.Sprintf("%s: %s → %s", display.SentenceCase(e.Kind), e.From, e.Node)
	}
	return strings.TrimSuffix(fmt.Sprintf("%s: %s", display.SentenceCase(e.Kind), e.Node), ": ")
}

// formatPhases lists an operation's phases with their durations. The last phase lasts until end.
func formatPhases(steps []failover.PhaseTime, end time.Time) string {
	var out []string
	for i, s := range steps {
		until := end
		if i+1 < len(steps) {
			until = steps[i+1].At
		}
		text := string(s.Phase)
		if took := until.Sub(s.At); took > 0 {
			text += " " + words.Elapsed(took)
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

// switchoverPage is the form that moves the primary role to another node.
type switchoverPage struct {
	Plan    client.ClusterPlan // the result of a dry run
	Nodes   []switchoverCandidate
	To      pgcluster.NodeID // the node that the user selected as the new primary
	Reason  string           // the reason that the user entered
	Problem string           // why the switchover is not possible, or why it failed
}

// switchoverCandidate is a node that the switchover form offers as the new primary.
type switchoverCandidate struct {
	failover.PlannedNode

	Text string // the node's state and replication lag, and the plan's remark about the node
}

func serveSwitchoverForm(v *web.Visit) error {
	return showSwitchoverForm(v, http.StatusOK, pgcluster.NodeID(v.Request.FormValue("to")), "")
}

// showSwitchoverForm renders the switchover form with the result of a dry run.
func showSwitchoverForm(v *web.Visit, status int, to pgcluster.NodeID, problem string) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	plan, err := v.API.ClusterPlan(ctx, failover.KindSwitchover, to)
	if err != nil {
		return err
	}
	page := switchoverPage{Plan: plan, To: to, Problem: problem, Reason: v.Request.PostFormValue("reason")}
	if plan.Refused != "" && problem == "" {
		page.Problem = "A switchover is not possible now: " + display.Sentence(plan.Refused)
	}
	for _, n := range plan.Nodes {
		if n.Choice == failover.ChoicePrimary {
			continue
		}
		text := n.State
		if n.Gap >= 0 {
			text += ", " + words.Size(n.Gap) + " behind"
		}
		if n.Why != failover.WhyNone && n.Why != "" {
			text += ": " + n.Why
		}
		page.Nodes = append(page.Nodes, switchoverCandidate{n, text})
	}
	return v.Show(status, "switchover", "Switchover", page)
}

func startSwitchover(v *web.Visit) error {
	ctx, cancel := context.WithTimeout(v.Ctx, web.PageTimeout)
	defer cancel()
	to := pgcluster.NodeID(v.Request.PostFormValue("to"))
	if v.Request.PostFormValue("do") == "preview" {
		return showSwitchoverForm(v, http.StatusOK, to, "")
	}
	_, err := v.API.Switchover(ctx, to, v.Request.PostFormValue("reason"))
	p, isProblem := web.AsProblem(err)
	isDenied := isProblem && (p.Status == http.StatusForbidden || p.Status == http.StatusUnauthorized)
	rejected := isProblem && p.Status/100 == 4 && !isDenied
	switch {
	case err == nil:
		return v.Redirect(web.Root + "cluster?done=switchover")
	case rejected:
		return showSwitchoverForm(v, http.StatusConflict, to, "The switchover was refused, and nothing was changed: "+display.Sentence(p.Detail))
	case errors.Is(err, failover.ErrUncertain):
		return showSwitchoverForm(v, http.StatusBadGateway, to, "The switchover may or may not have started. Check the Cluster page before you try again.")
	case errors.Is(err, context.DeadlineExceeded):
		return showSwitchoverForm(v, http.StatusServiceUnavailable, to, "The switchover did not start, because no Raft leader is reachable. Nothing was changed.")
	}
	return err
}
