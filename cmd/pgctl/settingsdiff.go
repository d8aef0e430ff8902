package main

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning"
)

type settingsDiffCmd struct {
	Node  string `arg:"" optional:"" help:"Node to compare with the configured settings (default: all nodes)."`
	Other string `arg:"" optional:"" help:"Second node to compare with, instead of the configured settings."`
}

// settingsDiff lists where nodes differ from the desired settings.
type settingsDiff struct {
	Version     uint64              `json:"version"` // version of the desired settings
	Differences []settingDifference `json:"differences"`
	Unanswered  []unansweredNode    `json:"unanswered"`
}

type unansweredNode struct {
	Node  pgcluster.NodeID `json:"node"`
	Error string           `json:"error"`
}

// settingDifference is a setting whose value on a node differs from the desired value.
type settingDifference struct {
	Node   pgcluster.NodeID `json:"node"`
	Name   string           `json:"name"`
	Wanted string           `json:"wanted"` // "" if the cluster leaves the setting to PostgreSQL or the host
	Runs   string           `json:"runs"`   // "" if it is PostgreSQL's default
	Why    string           `json:"why"`
	Do     string           `json:"do"`
}

// nodesDiff lists where two nodes differ from each other.
type nodesDiff struct {
	Nodes       [2]pgcluster.NodeID `json:"nodes"`
	Differences []settingPair       `json:"differences"`
	Unanswered  []unansweredNode    `json:"unanswered"`
}

// settingPair holds the values of a setting on two nodes. "" is PostgreSQL's default.
type settingPair struct {
	Name   string    `json:"name"`
	Values [2]string `json:"values"`
}

// Run prints the differences. It exits with 1 if there are any, and otherwise with 3 if a node did not respond.
func (c *settingsDiffCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	cluster, err := env.fetchCluster(ctx)
	if err != nil {
		return err
	}
	members, err := c.selectMembers(cluster)
	if err != nil {
		return err
	}
	wanted, err := env.reader.ClusterSettings(ctx)
	if err != nil {
		return env.explainReadError(err)
	}
	answers, unanswered := fetchNodeSettings(ctx, env, members)
	var differences int
	if c.Other == "" {
		d := settingsDiff{Version: wanted.Version, Differences: []settingDifference{}, Unanswered: unanswered}
		for _, n := range answers {
			d.Differences = append(d.Differences, diffAgainstDesired(wanted, n)...)
		}
		differences, err = len(d.Differences), env.print(d, d.text())
	} else {
		d := nodesDiff{Nodes: [2]pgcluster.NodeID{members[0].ID, members[1].ID}, Differences: []settingPair{}, Unanswered: unanswered}
		if len(answers) == len(members) {
			d.Differences = append(d.Differences, diffNodes(answers[0], answers[1])...)
		}
		differences, err = len(d.Differences), env.print(d, d.text())
	}
	switch {
	case err != nil:
		return err
	case differences > 0:
		return exitError{code: exitDegraded}
	case len(unanswered) > 0:
		return exitError{code: exitUnknown}
	}
	return nil
}

// fetchNodeSettings returns the running settings of the members, and the members that did not respond.
func fetchNodeSettings(ctx context.Context, env *env, members []client.ClusterMember) ([]client.NodeSettings, []unansweredNode) {
	var answers []client.NodeSettings
	unanswered := []unansweredNode{}
	// Use the longer timeout, because a node may have to connect to its PostgreSQL first.
	asked := queryNodes(ctx, env, requestTimeout, members, func(ctx context.Context, c *client.Client) (client.NodeSettings, error) { return c.NodeSettings(ctx) })
	for i, a := range asked {
		switch id := members[i].ID; {
		case a.err != nil:
			unanswered = append(unanswered, unansweredNode{id, describeRequestError(env.conn.Explain(a.err), requestTimeout)})
		case a.value.Node != id:
			unanswered = append(unanswered, unansweredNode{id, fmt.Sprintf("%s answers at its address", a.value.Node)})
		default:
			answers = append(answers, a.value)
		}
	}
	return answers, unanswered
}

// selectMembers returns the members to compare.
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
		m, known := findMember(cluster, pgcluster.NodeID(name))
		switch {
		case !known:
			return nil, fmt.Errorf("there is no node %s\npgctl status lists them", name)
		case m.Witness:
			return nil, fmt.Errorf("%s is a witness and has no PostgreSQL", name)
		}
		out = append(out, m)
	}
	return out, nil
}

// diffAgainstDesired lists where a node differs from the cluster's settings, including manual changes by ALTER SYSTEM.
func diffAgainstDesired(wanted client.ClusterSettings, n client.NodeSettings) []settingDifference {
	runs := settingsByName(n)
	var out []settingDifference
	for _, name := range slices.Sorted(maps.Keys(wanted.Postgres)) {
		d := settingDifference{Node: n.Node, Name: name, Wanted: wanted.Postgres[name], Runs: runs[name].Value}
		if d.classify(runs[name], wanted, n) {
			out = append(out, d)
		}
	}
	for _, s := range n.Settings {
		if _, known := wanted.Postgres[s.Name]; known {
			continue
		}
		d := settingDifference{Node: n.Node, Name: s.Name, Runs: s.Value}
		if d.classify(s, wanted, n) {
			out = append(out, d)
		}
	}
	for _, o := range n.Overrides {
		out = append(out, settingDifference{
			Node: n.Node, Name: o, Runs: "xpd's own", Why: "taken back", Do: "nothing: ALTER SYSTEM of what is xpd's own was undone; tell whoever did it",
		})
	}
	return out
}

// classify sets d.Why and d.Do if the setting differs from the desired value, and reports whether it does.
func (d *settingDifference) classify(s pgcluster.RunningSetting, wanted client.ClusterSettings, n client.NodeSettings) bool {
	set := d.Wanted != ""
	refusal := slices.IndexFunc(n.Refused, func(r string) bool { return set && strings.HasPrefix(r, d.Name+"="+d.Wanted+": ") })
	switch {
	case refusal >= 0:
		_, why, _ := strings.Cut(n.Refused[refusal], ": ")
		d.Why, d.Do = "refused", fmt.Sprintf("PostgreSQL does not take %s=%s: %s; pgctl settings set %s=VALUE", d.Name, d.Wanted, why, d.Name)
	case path.Base(s.File) == "postgresql.auto.conf" && (!set || s.Written != d.Wanted):
		d.Why = "ALTER SYSTEM"
		d.Do = fmt.Sprintf("in psql on %s: ALTER SYSTEM RESET %s; SELECT pg_reload_conf()", d.Node, d.Name)
	case set && n.Version < wanted.Version && s.Written != d.Wanted:
		d.Why, d.Do = "not applied yet", fmt.Sprintf("wait; if it stays, look at what pgctl status says of %s", d.Node)
	case s.Pending:
		d.Why, d.Do = "restart", fmt.Sprintf("pgctl restart %s (%s waits for it), or --all", d.Node, d.Name)
	case set && s.Written != d.Wanted:
		d.Why, d.Do = "raised", fmt.Sprintf("%s keeps %s=%s until the primary has less: pgctl restart --all", d.Node, d.Name, s.Written)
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
	here, there := settingsByName(a), settingsByName(b)
	names := maps.Clone(here)
	maps.Copy(names, there)
	var out []settingPair
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if values := [2]string{here[name].Value, there[name].Value}; values[0] != values[1] {
			out = append(out, settingPair{name, values})
		}
	}
	return out
}

func (d settingsDiff) text() string {
	var b strings.Builder
	rows := [][]string{{"NODE", "SETTING", "WANTED", "RUNS WITH", "WHY"}}
	var do []string
	for _, s := range d.Differences {
		rows = append(rows, []string{string(s.Node), s.Name, orDash(s.Wanted), orDefault(s.Runs), s.Why})
		if !slices.Contains(do, s.Do) {
			do = append(do, s.Do)
		}
	}
	switch {
	case len(d.Differences) > 0:
		b.WriteString(output.FormatTable(rows, output.CutEnd(2, 12), output.CutEnd(3, 12), output.CutMiddle(0, 6), output.CutEnd(1, 12)))
	case len(d.Unanswered) == 0:
		fmt.Fprintf(&b, "all is as wanted (version %d)\n", d.Version)
	}
	writeNotCompared(&b, d.Unanswered)
	if len(do) > 0 {
		b.WriteString("\nwhat to do:\n")
	}
	for i, what := range do {
		writeWrapped(&b, "     ", "%d. %s", i+1, what)
	}
	return b.String()
}

func (d nodesDiff) text() string {
	var b strings.Builder
	rows := [][]string{{"SETTING", string(d.Nodes[0]), string(d.Nodes[1])}}
	for _, u := range d.Differences {
		rows = append(rows, []string{u.Name, orDefault(u.Values[0]), orDefault(u.Values[1])})
	}
	switch {
	case len(d.Differences) > 0:
		b.WriteString(output.FormatTable(rows, output.CutEnd(1, 20), output.CutEnd(2, 20), output.CutEnd(0, 20)))
	case len(d.Unanswered) == 0:
		writeWrapped(&b, "  ", "%s and %s run with the same settings", d.Nodes[0], d.Nodes[1])
	}
	if slices.ContainsFunc(d.Differences, func(u settingPair) bool { return slices.Contains(tuning.Settings(), u.Name) }) {
		writeWrapped(&b, "  ", "A node begins with what suits its host, so that hosts of unlike size differ; pgctl settings set NAME=VALUE is for all nodes")
	}
	writeNotCompared(&b, d.Unanswered)
	return b.String()
}

func writeNotCompared(b *strings.Builder, nodes []unansweredNode) {
	for _, u := range nodes {
		writeWrapped(b, "  ", "%s is not compared: %s", u.Node, u.Error)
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
