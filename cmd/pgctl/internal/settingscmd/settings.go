package settingscmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/connectcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Settings shows and changes the cluster-wide settings.
type Settings struct {
	Show settingsShowCmd `cmd:"" default:"1" aliases:"list" help:"Show the cluster-wide settings."`
	Set  SettingsSet     `cmd:"" sites:"both" help:"Change cluster-wide settings."`
	Diff settingsDiffCmd `cmd:"" help:"Compare nodes' settings with the configuration or each other." detail:"Exit codes: 0 no differences, 1 differences, 3 unknown."`
}

type settingsShowCmd struct{}

// Run prints the settings.
func (c *settingsShowCmd) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	s, err := env.Reader.ClusterSettings(ctx)
	if err != nil {
		return env.ExplainReadError(err)
	}
	return env.Print(s, settingsText(s)+RolloutText(s))
}

func settingsText(s client.ClusterSettings) string {
	var b strings.Builder
	k := "k: half of the nodes (default)"
	if s.K != 0 {
		k = fmt.Sprintf("k: %d (standbys that must confirm a commit)", s.K)
	}
	modeText := "writes block when too few standbys are available"
	if s.Mode == failover.ModeAvailable {
		modeText = "writes continue with fewer standbys, or with none"
	}
	display.WriteWrapped(&b, "  ", "mode: %s (%s)", s.Mode, modeText)
	display.WriteWrapped(&b, "  ", "%s", k)
	for _, name := range slices.Sorted(maps.Keys(s.Postgres)) {
		fmt.Fprintf(&b, "%s = %s\n", name, s.Postgres[name])
	}
	return b.String()
}

// SettingsSet is the command pgctl settings set, which changes cluster-wide settings.
type SettingsSet struct {
	Mode     string   `enum:"protect,available," default:"" placeholder:"MODE" help:"Behavior when too few standbys are available: protect blocks writes, and available continues with fewer standbys or none."`
	K        int      `default:"-1" nodefault:"" placeholder:"N" help:"Number of standbys that must confirm a commit. 0 means half of the nodes."`
	Settings []string `arg:"" optional:"" name:"NAME=VALUE" help:"PostgreSQL settings for all nodes. NAME= resets a setting."`
	Yes      bool     `short:"y" help:"Skip the confirmation prompt."`
	NoWait   bool     `help:"Do not wait until every node has applied the settings."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run changes the settings and waits until they are in effect, except for settings that need a restart. It asks for
// confirmation if writes could then be acknowledged by fewer nodes.
func (c *SettingsSet) Run(ctx context.Context, env *command.Env) error {
	change, err := c.buildChange()
	if err != nil {
		return err
	}
	if err := CheckSettings(ctx, env, change.Postgres); err != nil {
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
	ctx, cancel := env.WithTimeout(ctx, command.SwitchoverTimeout)
	defer cancel()
	s, err := env.Writer.ChangeClusterSettings(ctx, change)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	if c.NoWait {
		return env.Print(s, settingsText(s)+"The nodes apply the settings automatically. Run pgctl settings to check.\n")
	}
	superseded := false
	now, err := command.PollUntil(ctx, env, "the settings took effect", env.Reader.ClusterSettings, func(now client.ClusterSettings) (bool, string) {
		superseded = isSuperseded(now, s, before, change)
		pending := describePending(now, s, change)
		return superseded || pending == "", pending
	})
	if err != nil {
		return err
	}
	connectcmd.RefreshEndpoints(ctx, env)
	text := settingsText(now) + RolloutText(now)
	if change.Postgres != nil {
		text += AwaitStandbySite(ctx, env, now)
	}
	if err := env.Print(now, text); err != nil {
		return err
	}
	if superseded {
		return fmt.Errorf("another user has changed k or the mode in the meantime, and that change applies instead\nRun pgctl audit to see who made the change")
	}
	if name := findRejectedSetting(now, change); name != "" {
		return fmt.Errorf("PostgreSQL rejected the value of %s and runs without that value\n"+
			"Run pgctl settings set %s=VALUE to set another value, or pgctl settings set %s= to reset the setting", name, name, name)
	}
	return nil
}

// fetchPrevious returns the current settings if the command changes the mode or k (the number of standbys that must
// confirm a commit), and the zero value otherwise.
func (c *SettingsSet) fetchPrevious(ctx context.Context, env *command.Env) (client.ClusterSettings, error) {
	if c.K < 0 && c.Mode == "" {
		return client.ClusterSettings{}, nil
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	s, err := env.Reader.ClusterSettings(ctx)
	if err != nil {
		return s, env.ExplainReadError(err)
	}
	return s, nil
}

// confirm asks for confirmation if the change reduces the durability of acknowledged writes. before holds the current
// settings, as fetchPrevious returns them.
func (c *SettingsSet) confirm(ctx context.Context, env *command.Env, before client.ClusterSettings) error {
	if c.Yes {
		return nil
	}
	if c.Mode == string(failover.ModeAvailable) {
		return env.Confirm(ctx, "Set the mode to available?\nAn acknowledged write may then exist on one node only, and is lost if\nthat node is lost.")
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
		to = "the default"
	}
	currentNote := ""
	if before.Nodes != nil { // An older xpd reports neither Nodes nor KWanted.
		if k >= before.KWanted {
			return nil
		}
		currentNote = fmt.Sprintf(" The current value is %d.", before.KWanted)
	}
	return env.Confirm(ctx, "Set k to %s?%s\nAn acknowledged write may then be on fewer nodes.", to, currentNote)
}

// defaultK returns the value that --k 0 stands for: half of the nodes that are eligible for the sync set, and at least
// 1.
func defaultK(ctx context.Context, env *command.Env) (int, error) {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.Reader.Cluster(ctx)
	if err != nil {
		return 0, env.ExplainReadError(err)
	}
	n := 0
	for _, m := range cluster.Members {
		if !m.Witness && !m.NoSync && !m.Leaving {
			n++
		}
	}
	return max(1, n/2), nil
}

// isSuperseded reports whether another user has changed k or the mode since the cluster accepted change. In that case,
// the current value (now) matches neither the value before the change nor the value in the cluster's response (accepted).
func isSuperseded(now, accepted, before client.ClusterSettings, change client.SettingsChange) bool {
	otherK := change.K != nil && now.K != accepted.K && now.K != before.K
	otherMode := change.Mode != nil && now.Mode != accepted.Mode && now.Mode != before.Mode
	return otherK || otherMode
}

// describePending describes the part of change that is not yet in effect according to now, or returns "". accepted is
// the cluster's response to change. Unreachable nodes are ignored, because they apply the settings when they return.
func describePending(now, accepted client.ClusterSettings, change client.SettingsChange) string {
	staleK := change.K != nil && now.K != accepted.K
	staleMode := change.Mode != nil && now.Mode != accepted.Mode
	if now.Version < accepted.Version || staleK || staleMode {
		return "the responding node has not received the change yet"
	}
	var behind []pgcluster.NodeID
	for _, n := range now.Nodes {
		if change.Postgres != nil && !n.Silent && n.Version < accepted.Version {
			behind = append(behind, n.Node)
		}
	}
	affectsK := change.K != nil || change.Mode != nil
	switch {
	case len(behind) > 0:
		return "the settings are not loaded yet on " + explain.List(behind)
	case affectsK && now.Mode == failover.ModeProtect && now.KInForce != now.KWanted:
		return fmt.Sprintf("k is still %d, and should become %d", now.KInForce, now.KWanted)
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

// RolloutText lists the nodes that do not run with the settings yet, and why.
func RolloutText(s client.ClusterSettings) string {
	var b strings.Builder
	pendingRestart, rejected := map[string][]pgcluster.NodeID{}, map[string][]pgcluster.NodeID{}
	for _, n := range s.Nodes {
		if n.Silent {
			display.WriteWrapped(&b, "  ", "%s is unreachable, and applies the settings when it returns", n.Node)
			continue
		}
		if n.Version < s.Version {
			display.WriteWrapped(&b, "  ", "%s has not loaded the settings yet", n.Node)
		}
		for _, r := range n.Refused {
			rejected[r] = append(rejected[r], n.Node)
		}
		if len(n.Pending) > 0 {
			names := strings.Join(n.Pending, ", ")
			pendingRestart[names] = append(pendingRestart[names], n.Node)
		}
	}
	for _, setting := range slices.Sorted(maps.Keys(rejected)) {
		display.WriteWrapped(&b, "  ", "PostgreSQL on %s ignores a rejected setting: %s", explain.List(rejected[setting]), setting)
	}
	for _, names := range slices.Sorted(maps.Keys(pendingRestart)) {
		display.WriteWrapped(&b, "  ", "%s: restart pending on %s", names, explain.List(pendingRestart[names]))
	}
	if len(pendingRestart) > 0 {
		display.WriteWrapped(&b, "  ", "Run pgctl restart --all to restart the nodes one at a time.")
	}
	return b.String()
}

// buildChange converts the flags and arguments to a request. In its map Postgres, a nil value resets the setting.
func (c *SettingsSet) buildChange() (client.SettingsChange, error) {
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
			return out, fmt.Errorf("invalid setting %q: use NAME=VALUE, or NAME= to reset the setting", s)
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
		return out, fmt.Errorf("nothing to change: give --mode, --k or NAME=VALUE")
	}
	return out, nil
}

// preview prints the changes to the settings.
func (c *SettingsSet) preview(ctx context.Context, env *command.Env) error {
	changes := slices.Clone(c.Settings)
	if c.Mode != "" {
		changes = append(changes, "mode="+c.Mode)
	}
	if c.K >= 0 {
		changes = append(changes, fmt.Sprint("k=", c.K))
	}
	return env.DryRun(ctx, "set "+strings.Join(changes, ", "))
}
