package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// settingsCmd shows and changes the cluster-wide settings.
type settingsCmd struct {
	Show settingsShowCmd `cmd:"" default:"1" aliases:"list" help:"Show the cluster-wide settings."`
	Set  settingsSetCmd  `cmd:"" help:"Change cluster-wide settings."`
	Diff settingsDiffCmd `cmd:"" help:"Compare nodes' settings with the configuration or each other." detail:"Exit codes: 0 no differences, 1 differences, 3 unknown."`
}

type settingsShowCmd struct{}

// Run prints the settings.
func (c *settingsShowCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	s, err := env.reader.ClusterSettings(ctx)
	if err != nil {
		return env.explainReadError(err)
	}
	return env.print(s, settingsText(s)+rolloutText(s))
}

func settingsText(s client.ClusterSettings) string {
	var b strings.Builder
	k := "k: half of the nodes (default)"
	if s.K != 0 {
		k = fmt.Sprintf("k: a commit waits for %d", s.K)
	}
	what := "writes wait when too few standbys are there"
	if s.Mode == failover.ModeAvailable {
		what = "writes go on with fewer standbys, in the end with none"
	}
	writeWrapped(&b, "  ", "mode: %s (%s)", s.Mode, what)
	writeWrapped(&b, "  ", "%s", k)
	for _, name := range slices.Sorted(maps.Keys(s.Postgres)) {
		fmt.Fprintf(&b, "%s = %s\n", name, s.Postgres[name])
	}
	return b.String()
}

type settingsSetCmd struct {
	Mode     string   `enum:"protect,available," default:"" placeholder:"MODE" help:"Behavior when too few standbys are available: protect blocks writes, and available continues with fewer standbys or none."`
	K        int      `default:"-1" nodefault:"" placeholder:"N" help:"Number of standbys that must confirm a commit. 0 means half of the nodes."`
	Settings []string `arg:"" optional:"" name:"NAME=VALUE" help:"PostgreSQL settings for all nodes. NAME= resets a setting."`
	Yes      bool     `short:"y" help:"Skip the confirmation prompt."`
	NoWait   bool     `help:"Do not wait until every node has applied the settings."`
	dryRunFlag
	reasonFlag
}

// Run changes the settings and waits until they are in effect, except for settings that need a restart. It asks for
// confirmation if writes could then be acknowledged by fewer nodes.
func (c *settingsSetCmd) Run(ctx context.Context, env *env) error {
	change, err := c.buildChange()
	if err != nil {
		return err
	}
	if c.DryRun {
		return c.preview(ctx, env)
	}
	before, err := c.fetchPrevious(ctx, env)
	if err != nil {
		return err
	}
	if err := c.confirm(ctx, env, before); err != nil {
		return err
	}
	ctx, cancel := env.withTimeout(ctx, switchoverTimeout)
	defer cancel()
	s, err := env.writer.ChangeClusterSettings(ctx, change)
	if err != nil {
		return explainChangeError(err)
	}
	if c.NoWait {
		return env.print(s, settingsText(s)+"every node takes them by itself; pgctl settings shows how far they are\n")
	}
	overtaken := false
	now, err := pollUntil(ctx, env, "the settings were in force", env.reader.ClusterSettings, func(now client.ClusterSettings) (bool, string) {
		overtaken = isSuperseded(now, s, before, change)
		missing := describePending(now, s, change)
		return overtaken || missing == "", missing
	})
	if err != nil {
		return err
	}
	if err := env.print(now, settingsText(now)+rolloutText(now)); err != nil {
		return err
	}
	if overtaken {
		return fmt.Errorf("somebody else has changed k or mode since, and that counts\npgctl audit shows who")
	}
	if name := findRejectedSetting(now, change); name != "" {
		return fmt.Errorf("PostgreSQL does not take %s and runs without it\n"+
			"pgctl settings set %s=VALUE gives another value, %s= takes it back", name, name, name)
	}
	return nil
}

// fetchPrevious returns the current settings if the command changes k or the mode, and the zero value otherwise.
func (c *settingsSetCmd) fetchPrevious(ctx context.Context, env *env) (client.ClusterSettings, error) {
	if c.K < 0 && c.Mode == "" {
		return client.ClusterSettings{}, nil
	}
	ctx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	s, err := env.reader.ClusterSettings(ctx)
	if err != nil {
		return s, env.explainReadError(err)
	}
	return s, nil
}

// confirm asks for confirmation if the change reduces the durability of acknowledged writes.
func (c *settingsSetCmd) confirm(ctx context.Context, env *env, before client.ClusterSettings) error {
	if c.Yes {
		return nil
	}
	if c.Mode == string(failover.ModeAvailable) {
		return env.confirm(ctx, "Go on with mode available?\nAn acknowledged write may then be on one node only, and lost with it.")
	}
	if c.K < 0 || c.K == before.K {
		return nil
	}
	k, to := c.K, fmt.Sprint(c.K)
	if c.K == 0 {
		var err error
		if k, err = defaultK(ctx, env); err != nil {
			return err
		}
		to = "by default"
	}
	now := ""
	if before.Nodes != nil { // An older xpd reports neither Nodes nor KWanted.
		if k >= before.KWanted {
			return nil
		}
		now = fmt.Sprintf(" It is %d now.", before.KWanted)
	}
	return env.confirm(ctx, "Go on with k %s?%s\nAn acknowledged write may then be on fewer nodes.", to, now)
}

// defaultK returns the value that --k 0 stands for: half of the nodes that are eligible for the sync set, and at least
// 1.
func defaultK(ctx context.Context, env *env) (int, error) {
	ctx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	cluster, err := env.reader.Cluster(ctx)
	if err != nil {
		return 0, env.explainReadError(err)
	}
	n := 0
	for _, m := range cluster.Members {
		if !m.Witness && !m.NoSync && !m.Leaving {
			n++
		}
	}
	return max(1, n/2), nil
}

// isSuperseded reports whether another user has changed k or the mode since change was accepted as s. In that case, the
// value in now matches neither before nor s.
func isSuperseded(now, s, before client.ClusterSettings, change client.SettingsChange) bool {
	otherK := change.K != nil && now.K != s.K && now.K != before.K
	otherMode := change.Mode != nil && now.Mode != s.Mode && now.Mode != before.Mode
	return otherK || otherMode
}

// describePending describes the part of change, accepted as s, that is not yet in effect according to now. It returns
// "" if nothing is pending. Unreachable nodes are ignored, because they apply the settings when they return.
func describePending(now, s client.ClusterSettings, change client.SettingsChange) string {
	if now.Version < s.Version || change.K != nil && now.K != s.K || change.Mode != nil && now.Mode != s.Mode {
		return "the node that answers has not heard of it yet"
	}
	var behind []pgcluster.NodeID
	for _, n := range now.Nodes {
		if change.Postgres != nil && !n.Silent && n.Version < s.Version {
			behind = append(behind, n.Node)
		}
	}
	switch {
	case len(behind) > 0:
		return "not loaded yet on " + explain.List(behind)
	case (change.K != nil || change.Mode != nil) && now.Mode == failover.ModeProtect && now.KInForce != now.KWanted:
		return fmt.Sprintf("commits wait for %d, and are to wait for %d", now.KInForce, now.KWanted)
	}
	return ""
}

// findRejectedSetting returns the name of a setting in change that a PostgreSQL server rejects, or "". Unreachable
// nodes are ignored, because their last report predates the change.
func findRejectedSetting(now client.ClusterSettings, change client.SettingsChange) string {
	for _, name := range slices.Sorted(maps.Keys(change.Postgres)) {
		for _, n := range now.Nodes {
			if !n.Silent && slices.ContainsFunc(n.Refused, func(r string) bool { return strings.HasPrefix(r, name+"=") }) {
				return name
			}
		}
	}
	return ""
}

// rolloutText lists the nodes that do not run with the settings yet, and why.
func rolloutText(s client.ClusterSettings) string {
	var b strings.Builder
	waits, refuse := map[string][]pgcluster.NodeID{}, map[string][]pgcluster.NodeID{}
	for _, n := range s.Nodes {
		if n.Silent {
			writeWrapped(&b, "  ", "%s is silent, and takes the settings when it is back", n.Node)
			continue
		}
		if n.Version < s.Version {
			writeWrapped(&b, "  ", "%s has not loaded them yet", n.Node)
		}
		for _, r := range n.Refused {
			refuse[r] = append(refuse[r], n.Node)
		}
		if len(n.Pending) > 0 {
			what := strings.Join(n.Pending, ", ")
			waits[what] = append(waits[what], n.Node)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(refuse)) {
		writeWrapped(&b, "  ", "PostgreSQL on %s runs without what it refuses: %s", explain.List(refuse[what]), what)
	}
	for _, what := range slices.Sorted(maps.Keys(waits)) {
		writeWrapped(&b, "  ", "%s: waits for a restart on %s", what, explain.List(waits[what]))
	}
	if len(waits) > 0 {
		writeWrapped(&b, "  ", "pgctl restart --all restarts them one after the other")
	}
	return b.String()
}

func (c *settingsSetCmd) buildChange() (client.SettingsChange, error) {
	out := client.SettingsChange{Reason: c.Reason}
	if c.Mode != "" {
		out.Mode = new(failover.Mode(c.Mode))
	}
	if c.K >= 0 {
		out.K = &c.K
	}
	for _, s := range c.Settings {
		name, value, ok := strings.Cut(s, "=")
		if !ok || name == "" {
			return out, fmt.Errorf("setting %q: want NAME=VALUE, or NAME= to take it back", s)
		}
		if out.Postgres == nil {
			out.Postgres = map[string]*string{}
		}
		out.Postgres[name] = nil
		if value != "" {
			out.Postgres[name] = &value
		}
	}
	if out.Mode == nil && out.K == nil && out.Postgres == nil {
		return out, fmt.Errorf("nothing to change: want --mode, --k or NAME=VALUE")
	}
	return out, nil
}
