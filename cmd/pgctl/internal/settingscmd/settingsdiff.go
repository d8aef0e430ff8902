package settingscmd

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning"
)

type settingsDiffCmd struct {
	Node  string `arg:"" optional:"" help:"Node to compare with the configured settings (default: all nodes)."`
	Other string `arg:"" optional:"" help:"Second node to compare with, instead of the configured settings."`
}

// SettingsDiff lists where nodes differ from the desired settings.
type SettingsDiff struct {
	Version     uint64                   `json:"version"` // version of the desired settings
	Differences []settingDifference      `json:"differences"`
	Unanswered  []command.UnansweredNode `json:"unanswered"`
}

// settingDifference is a setting whose value on a node differs from the desired value.
type settingDifference struct {
	Node   pgcluster.NodeID `json:"node"`
	Name   string           `json:"name"`
	Wanted string           `json:"wanted"` // the desired value; "" if the cluster leaves the setting to PostgreSQL or the host
	Runs   string           `json:"runs"`   // the running value; "" if it is PostgreSQL's default
	// Why is the cause: "refused" (by PostgreSQL), "ALTER SYSTEM", "not applied yet", "restart" (pending), "raised" (to
	// match the primary) or "taken back" (xpd reverted a manual change). Scripts may compare these values.
	Why string `json:"why"`
	Do  string `json:"do"` // the remedy
}

// NodesDiff lists where two nodes differ from each other.
type NodesDiff struct {
	Nodes       [2]pgcluster.NodeID      `json:"nodes"`
	Differences []settingPair            `json:"differences"`
	Unanswered  []command.UnansweredNode `json:"unanswered"`
}

// settingPair holds the values of a setting on two nodes. "" is PostgreSQL's default.
type settingPair struct {
	Name   string    `json:"name"`
	Values [2]string `json:"values"`
}

// Run prints the differences. It exits with 1 if there are any, and otherwise with 3 if a node did not respond.
func (c *settingsDiffCmd) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	members, err := c.selectMembers(cluster)
	if err != nil {
		return err
	}
	desired, err := env.Reader.ClusterSettings(ctx)
	if err != nil {
		return env.ExplainReadError(err)
	}
	responses, unanswered := fetchNodeSettings(ctx, env, members)
	var differences int
	if c.Other == "" {
		d := SettingsDiff{Version: desired.Version, Differences: []settingDifference{}, Unanswered: unanswered}
		for _, n := range responses {
			d.Differences = append(d.Differences, diffAgainstDesired(desired, n)...)
		}
		differences, err = len(d.Differences), env.Print(d, d.text())
	} else {
		d := NodesDiff{Nodes: [2]pgcluster.NodeID{members[0].ID, members[1].ID}, Differences: []settingPair{}, Unanswered: unanswered}
		if len(responses) == len(members) {
			d.Differences = append(d.Differences, diffNodes(responses[0], responses[1])...)
		}
		differences, err = len(d.Differences), env.Print(d, d.text())
	}
	switch {
	case err != nil:
		return err
	case differences > 0:
		return exitcode.Error{Code: exitcode.Degraded}
	case len(unanswered) > 0:
		return exitcode.Error{Code: exitcode.Unknown}
	}
	return nil
}

// fetchNodeSettings returns the running settings of the members, and the members that did not respond.
func fetchNodeSettings(ctx context.Context, env *command.Env, members []client.ClusterMember) ([]client.NodeSettings, []command.UnansweredNode) {
	var responses []client.NodeSettings
	unanswered := []command.UnansweredNode{}
	// Use command.RequestTimeout instead of the shorter command.FallbackTimeout, because a node may have to connect to its PostgreSQL first.
	results := command.QueryNodes(ctx, env, command.RequestTimeout, members, func(ctx context.Context, c *client.Client) (client.NodeSettings, error) { return c.NodeSettings(ctx) })
	for i, a := range results {
		switch id := members[i].ID; {
		case a.Err != nil:
			unanswered = append(unanswered, command.UnansweredNode{Node: id, Error: command.DescribeRequestError(env.Conn.Explain(a.Err), command.RequestTimeout)})
		case a.Value.Node != id:
			unanswered = append(unanswered, command.UnansweredNode{Node: id, Error: fmt.Sprintf("a different node, %s, responds at this node's address", a.Value.Node)})
		default:
			responses = append(responses, a.Value)
		}
	}
	return responses, unanswered
}

// selectMembers returns the members that the arguments name or, without arguments, all members except witnesses.
func (c *settingsDiffCmd) selectMembers(cluster client.Cluster) ([]client.ClusterMember, error) {
	var out []client.ClusterMember
	for _, m := range cluster.Members {
		if c.Node == "" && !m.Witness {
			out = append(out, m)
		}
	}
	for _, name := range []string{c.Node, c.Other} {
		if name == "" {
			continue
		}
		m, known := command.FindMember(cluster, pgcluster.NodeID(name))
		switch {
		case !known:
			return nil, fmt.Errorf("the cluster has no node %s\nRun pgctl status to list the nodes", name)
		case m.Witness:
			return nil, fmt.Errorf("%s is a witness and has no PostgreSQL", name)
		}
		out = append(out, m)
	}
	return out, nil
}

// diffAgainstDesired lists where a node differs from the cluster's settings, including manual changes by ALTER SYSTEM.
func diffAgainstDesired(desired client.ClusterSettings, n client.NodeSettings) []settingDifference {
	running := settingsByName(n)
	var out []settingDifference
	for _, name := range slices.Sorted(maps.Keys(desired.Postgres)) {
		d := settingDifference{Node: n.Node, Name: name, Wanted: desired.Postgres[name], Runs: running[name].Value}
		if d.classify(running[name], desired, n) {
			out = append(out, d)
		}
	}
	for _, s := range n.Settings {
		if _, known := desired.Postgres[s.Name]; known {
			continue
		}
		d := settingDifference{Node: n.Node, Name: s.Name, Runs: s.Value}
		if d.classify(s, desired, n) {
			out = append(out, d)
		}
	}
	for _, o := range n.Overrides {
		out = append(out, settingDifference{
			Node: n.Node, Name: o, Runs: "xpd's own", Why: "taken back",
			Do: "no fix is needed: xpd reverted an ALTER SYSTEM of a setting that xpd manages; notify the user who ran it",
		})
	}
	return out
}

// classify sets d.Why and d.Do if the setting s of node n differs from the desired value, and reports whether it does.
// s.Written is the value in the node's configuration files, which may not be in effect yet.
func (d *settingDifference) classify(s pgcluster.RunningSetting, desired client.ClusterSettings, n client.NodeSettings) bool {
	configured := d.Wanted != ""
	refusal := slices.IndexFunc(n.Refused, func(r string) bool { return configured && strings.HasPrefix(r, d.Name+"="+d.Wanted+": ") })
	switch {
	case refusal >= 0:
		_, reason, _ := strings.Cut(n.Refused[refusal], ": ")
		d.Why, d.Do = "refused", fmt.Sprintf("PostgreSQL rejected %s=%s: %s; run pgctl settings set %s=VALUE", d.Name, d.Wanted, reason, d.Name)
	case path.Base(s.File) == "postgresql.auto.conf" && (!configured || s.Written != d.Wanted):
		d.Why = "ALTER SYSTEM"
		d.Do = fmt.Sprintf("in psql on %s: ALTER SYSTEM RESET %s; SELECT pg_reload_conf()", d.Node, d.Name)
	case configured && n.Version < desired.Version && s.Written != d.Wanted:
		d.Why, d.Do = "not applied yet", fmt.Sprintf("wait; if the difference persists, check %s in pgctl status", d.Node)
	case s.Pending:
		d.Why, d.Do = "restart", fmt.Sprintf("run pgctl restart %s, or pgctl restart --all, to apply %s", d.Node, d.Name)
	case configured && s.Written != d.Wanted:
		d.Why, d.Do = "raised", fmt.Sprintf("%s keeps %s=%s until the primary runs with a lower value: run pgctl restart --all", d.Node, d.Name, s.Written)
	}
	return d.Why != ""
}

func settingsByName(n client.NodeSettings) map[string]pgcluster.RunningSetting {
	out := map[string]pgcluster.RunningSetting{}
	for _, s := range n.Settings {
		out[s.Name] = s
	}
	return out
}

// diffNodes lists the settings whose running values differ between two nodes.
func diffNodes(a, b client.NodeSettings) []settingPair {
	first, second := settingsByName(a), settingsByName(b)
	names := maps.Clone(first)
	maps.Copy(names, second)
	var out []settingPair
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if values := [2]string{first[name].Value, second[name].Value}; values[0] != values[1] {
			out = append(out, settingPair{name, values})
		}
	}
	return out
}

func (d SettingsDiff) text() string {
	var b strings.Builder
	rows := [][]string{{"NODE", "SETTING", "DESIRED", "RUNNING", "CAUSE"}}
	var remedies []string
	for _, s := range d.Differences {
		rows = append(rows, []string{string(s.Node), s.Name, orDash(s.Wanted), orDefault(s.Runs), s.Why})
		if !slices.Contains(remedies, s.Do) {
			remedies = append(remedies, s.Do)
		}
	}
	switch {
	case len(d.Differences) > 0:
		b.WriteString(output.FormatTable(rows, output.CutEnd(2, 12), output.CutEnd(3, 12), output.CutMiddle(0, 6), output.CutEnd(1, 12)))
	case len(d.Unanswered) == 0:
		fmt.Fprintf(&b, "no differences from the configured settings (version %d)\n", d.Version)
	}
	writeNotCompared(&b, d.Unanswered)
	if len(remedies) > 0 {
		b.WriteString("\nwhat to do:\n")
	}
	for i, remedy := range remedies {
		display.WriteWrapped(&b, "     ", "%d. %s", i+1, remedy)
	}
	return b.String()
}

func (d NodesDiff) text() string {
	var b strings.Builder
	rows := [][]string{{"SETTING", string(d.Nodes[0]), string(d.Nodes[1])}}
	for _, u := range d.Differences {
		rows = append(rows, []string{u.Name, orDefault(u.Values[0]), orDefault(u.Values[1])})
	}
	switch {
	case len(d.Differences) > 0:
		b.WriteString(output.FormatTable(rows, output.CutEnd(1, 20), output.CutEnd(2, 20), output.CutEnd(0, 20)))
	case len(d.Unanswered) == 0:
		display.WriteWrapped(&b, "  ", "%s and %s run with the same settings", d.Nodes[0], d.Nodes[1])
	}
	if slices.ContainsFunc(d.Differences, func(u settingPair) bool { return slices.Contains(tuning.Settings(), u.Name) }) {
		display.WriteWrapped(&b, "  ", "Each node starts with defaults that suit its host, so hosts of different sizes have different values. "+
			"Run pgctl settings set NAME=VALUE to use the same value on all nodes.")
	}
	writeNotCompared(&b, d.Unanswered)
	return b.String()
}

func writeNotCompared(b *strings.Builder, nodes []command.UnansweredNode) {
	for _, u := range nodes {
		display.WriteWrapped(b, "  ", "%s was not compared: %s", u.Node, u.Error)
	}
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func orDefault(s string) string {
	if s == "" {
		return "(default)"
	}
	return s
}
