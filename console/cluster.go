package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// maxEvents is the number of history events that the cluster page shows.
const maxEvents = 20

type clusterPage struct {
	client.Cluster

	Verdict label
	Summary string
	Rows    []nodeRow
	Phases  string // the phases of the running operation so far
	Wrong   []failover.Finding
	Events  []eventRow
}

// nodeRow is a node's status, formatted for display.
type nodeRow struct {
	failover.NodeStatus

	Role, Zone string
	Health     label
	Seen       string
	Behind     string
	Waits      string // whether the node is in the sync set
	Loss       *failover.Loss
}

// eventRow is an event of the cluster's history.
type eventRow struct {
	failover.Event

	What   string
	Took   string
	Phases string
}

func (c *console) cluster(v *visit) error {
	page, err := v.loadClusterPage()
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "cluster", "Cluster", page)
}

// clusterNow renders the part of the cluster page that is refreshed periodically.
func (c *console) clusterNow(v *visit) error {
	page, err := v.loadClusterPage()
	if err != nil {
		return err
	}
	return v.render(http.StatusOK, "cluster", "now", "", page)
}

func (v *visit) loadClusterPage() (clusterPage, error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	now, err := v.api.Cluster(ctx)
	if err != nil {
		return clusterPage{}, err
	}
	events, err := v.api.ClusterHistory(ctx, maxEvents)
	if err != nil {
		return clusterPage{}, err
	}
	page := clusterPage{Cluster: now, Verdict: verdictOf(now), Summary: summaryOf(now)}
	for _, n := range now.Nodes {
		page.Rows = append(page.Rows, newNodeRow(now, n))
	}
	if now.Op != nil && len(now.Op.Steps) > 0 {
		page.Phases = formatPhases(now.Op.Steps, now.Op.Steps[len(now.Op.Steps)-1].At)
	}
	page.Wrong = now.Findings
	for _, e := range slices.Backward(events) {
		row := eventRow{Event: e, What: eventName(e), Phases: formatPhases(e.Steps, e.At)}
		if e.Took > 0 {
			row.Took = words.Elapsed(e.Took)
		}
		page.Events = append(page.Events, row)
	}
	return page, nil
}

func verdictOf(c client.Cluster) label {
	_, planned := explain.FindPlannedPause(c.Findings)
	switch {
	case !c.Confirmed:
		return label{"warning", "?", "not sure"}
	case planned:
		return label{"degraded", "!", "planned pause"}
	case c.Level == failover.LevelOK && finding.Verdict(c.Findings) == "ok":
		return label{"ok", "✓", "all is well"}
	case c.Level == failover.LevelOK, c.Level == failover.LevelDegraded:
		return label{"degraded", "!", "works, but look at it"}
	case c.Level == failover.LevelNoWrites:
		return label{"no_writes", "⚠", "nothing can be written"}
	}
	return label{"", "?", string(c.Level)}
}

func summaryOf(c client.Cluster) string {
	if !c.Confirmed {
		return fmt.Sprintf("%s hears no leader of the cluster. By what it sees itself, writes are %s.", c.SeenBy, c.Writes)
	}
	text := "Writes are " + c.Writes + "."
	if c.Primary != "" {
		text += fmt.Sprintf(" The primary is %s.", c.Primary)
	}
	if unsafe := slices.DeleteFunc(slices.Clone(c.IfDies), func(l failover.Loss) bool { return l.Safe }); len(c.IfDies) > 0 && len(unsafe) == 0 {
		text += " Any one node can be lost."
	}
	return text
}

func newNodeRow(c client.Cluster, n failover.NodeStatus) nodeRow {
	row := nodeRow{NodeStatus: n, Role: string(n.Role), Health: label{"ok", "✓", n.State}, Seen: "never", Behind: undefined, Waits: undefined}
	switch {
	case n.State == failover.StateWitness:
		row.Role = "witness"
	case n.Role == pgcluster.RolePrimary && n.ID != c.Primary && (c.Op == nil || n.ID != c.Op.To):
		row.Role = "was primary"
	}
	if !n.Well() {
		row.Health = label{"critical", "⚠", n.State}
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
		return fmt.Sprintf("%s: %s → %s", sentenceCase(e.Kind), e.From, e.Node)
	}
	return strings.TrimSuffix(fmt.Sprintf("%s: %s", sentenceCase(e.Kind), e.Node), ": ")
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

type switchoverPage struct {
	Plan    client.ClusterPlan
	Nodes   []switchoverCandidate
	To      pgcluster.NodeID
	Reason  string
	Problem string
	Pause   string
}

// switchoverCandidate is a node that the switchover form offers as the new primary.
type switchoverCandidate struct {
	failover.PlannedNode

	Text string
}

func (c *console) switchoverForm(v *visit) error {
	return v.showSwitchoverForm(http.StatusOK, pgcluster.NodeID(v.r.FormValue("to")), "")
}

// showSwitchoverForm renders the switchover form with the result of a dry run.
func (v *visit) showSwitchoverForm(status int, to pgcluster.NodeID, problem string) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	plan, err := v.api.ClusterPlan(ctx, failover.KindSwitchover, to)
	if err != nil {
		return err
	}
	page := switchoverPage{Plan: plan, To: to, Problem: problem, Reason: v.r.PostFormValue("reason")}
	if plan.Refused != "" && problem == "" {
		page.Problem = "It cannot be done now: " + sentence(plan.Refused)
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
	return v.show(status, "switchover", "Switchover", page)
}

func (c *console) switchover(v *visit) error {
	ctx, cancel := context.WithTimeout(v.ctx, pageTimeout)
	defer cancel()
	to := pgcluster.NodeID(v.r.PostFormValue("to"))
	if v.r.PostFormValue("do") == "preview" {
		return v.showSwitchoverForm(http.StatusOK, to, "")
	}
	_, err := v.api.Switchover(ctx, to, v.r.PostFormValue("reason"))
	p, answered := asProblem(err)
	switch {
	case err == nil:
		return v.redirect(Root + "cluster?done=switchover")
	case answered && p.Status/100 == 4 && p.Status != http.StatusForbidden && p.Status != http.StatusUnauthorized:
		return v.showSwitchoverForm(http.StatusConflict, to, "It was refused, and nothing was done: "+sentence(p.Detail))
	case errors.Is(err, failover.ErrUncertain):
		return v.showSwitchoverForm(http.StatusBadGateway, to, "It is not known whether it has begun: look at the page Cluster before you try again.")
	case errors.Is(err, context.DeadlineExceeded):
		return v.showSwitchoverForm(http.StatusServiceUnavailable, to, "No leader of the cluster is heard, and without one nothing is changed. Nothing was done.")
	}
	return err
}
