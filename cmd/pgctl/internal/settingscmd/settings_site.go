package settingscmd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
)

// standbySiteTimeout limits the wait for the standby site, which normally copies a change within a second.
const standbySiteTimeout = command.ChangeTimeout

// AwaitStandbySite waits until a standby site has loaded the PostgreSQL settings of the active site, and describes the nodes
// there that do not run with them yet. A failure is only a warning, because that site copies the settings by itself.
func AwaitStandbySite(ctx context.Context, env *command.Env, active client.ClusterSettings) string {
	ctx, cancel := context.WithTimeout(ctx, standbySiteTimeout)
	defer cancel()
	sites, err := env.FetchSites(ctx)
	var standby client.ClusterSettings
	if len(sites) > 1 {
		standby, err = command.PollUntil(ctx, env, "the standby site had loaded the settings", sites[1].Reader.ClusterSettings, func(s client.ClusterSettings) (bool, string) {
			return maps.Equal(s.Postgres, active.Postgres) && AreLoaded(s), "waiting for the standby site to load the settings"
		})
	}
	if err != nil {
		fmt.Fprint(env.Err, display.FormatWarnings([]string{"run pgctl settings in the standby site to check the settings there: " + err.Error()}))
		return ""
	}
	if text := RolloutText(standby); text != "" {
		return "In site " + sites[1].Status.Site.Name + ":\n" + text
	}
	return ""
}

// AreLoaded reports whether every reachable node has loaded the settings.
func AreLoaded(s client.ClusterSettings) bool {
	return !slices.ContainsFunc(s.Nodes, func(n client.NodeApplied) bool { return !n.Silent && n.Version < s.Version })
}
