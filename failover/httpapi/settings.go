package httpapi

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/poll"
)

// settingsOf builds the response with the cluster-wide settings in st and their status on each node that runs PostgreSQL.
func (s *server) settingsOf(st failover.State) wire.ClusterSettings {
	out := wire.ClusterSettings{
		Mode: st.Settings.Mode, K: st.Settings.K, Postgres: st.Settings.Postgres, Version: st.Settings.Version,
		KInForce: st.Sync.Durable.K, KWanted: st.K(), Nodes: []wire.NodeApplied{},
	}
	if st.IsStandbySite() { // No sync set has to change, because a takeover starts with the wanted k.
		out.KInForce = out.KWanted
	}
	v := s.View()
	for _, m := range st.Members {
		if !m.Data() {
			continue
		}
		o, seen := v.Reports[m.ID]
		out.Nodes = append(out.Nodes, wire.NodeApplied{
			Node: m.ID, Silent: !seen || v.Now-o.At >= s.Policy.Silence,
			Version: o.Report.Config, Pending: o.Report.Pending, Refused: o.Report.Refused,
		})
	}
	if out.Mode == "" {
		out.Mode = failover.ModeProtect
	}
	if out.Postgres == nil {
		out.Postgres = map[string]string{}
	}
	return out
}

func (s *server) settings(*http.Request) (wire.ClusterSettings, error) {
	st, _ := s.State()
	return s.settingsOf(st), nil
}

// settingsTimeout limits how long a request waits for the nodes to load the latest settings.
const settingsTimeout = 3 * time.Second

// awaitSettings waits, for at most settingsTimeout, until the reports on this node show the latest settings as loaded. Each node
// collects the reports separately, so a client can see the settings as loaded on another node before the leader does. Without
// the wait, the leader could then refuse the client's restart or trial because the settings still seem to be pending.
func (s *server) awaitSettings(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	// After a timeout, package failover refuses the request and names the node.
	_ = poll.Until(ctx, 20*time.Millisecond, func(context.Context) (bool, error) {
		st, _ := s.State()
		return !failover.SettingsPending(st, s.View(), s.Policy), nil
	})
}

func (s *server) changeSettings(a changeRequest[wire.SettingsChange]) (wire.ClusterSettings, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.ClusterSettings{}, err
	}
	describeReason := func(changes string) string {
		if a.in.Reason == "" && a.requester.String() == "" {
			return changes
		}
		return fmt.Sprintf("%s: %s", changes, a.historyReason(a.in.Reason))
	}
	st, err := s.commitChange(a.Context(), a.auditEntry("settings "+describeChange(a.in), a.in.Reason), withEventReason(describeReason, func(st failover.State, v failover.View) (failover.State, error) {
		next := applyChange(a.in, st.Settings)
		return failover.Configure(st, v, s.Policy, next.Mode, next.K, next.Postgres)
	}))
	return s.settingsOf(st), err
}

// describeChange lists the changed settings on one line.
func describeChange(c wire.SettingsChange) string {
	var out []string
	if c.Mode != nil {
		out = append(out, "mode="+string(*c.Mode))
	}
	if c.K != nil {
		out = append(out, fmt.Sprintf("k=%d", *c.K))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Postgres)) {
		value := ""
		if v := c.Postgres[name]; v != nil {
			value = *v
		}
		out = append(out, fmt.Sprintf("%s=%q", name, redactSetting(name, value)))
	}
	return strings.Join(out, " ")
}

// applyChange returns the settings that result from applying c to the settings in to. It does not modify the caller's map.
func applyChange(c wire.SettingsChange, to failover.Settings) failover.Settings {
	if c.Mode != nil {
		to.Mode = *c.Mode
	}
	if c.K != nil {
		to.K = *c.K
	}
	to.Postgres = maps.Clone(to.Postgres)
	for name, value := range c.Postgres {
		switch {
		case value == nil:
			delete(to.Postgres, name)
		case *value != "" && *value == redactSetting(name, to.Postgres[name]): // The client wrote back the redacted value, so keep the stored secret.
		case to.Postgres == nil:
			to.Postgres = map[string]string{name: *value}
		default:
			to.Postgres[name] = *value
		}
	}
	return to
}
