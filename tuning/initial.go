package tuning

import (
	"cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Initial returns the settings for a new PostgreSQL server on host h, tuned for the Transactions workload. It omits
// values that equal xpd's defaults. The argument userSettings holds the settings that the user has chosen.
//
// Each node computes these settings from its own host, so Initial omits settings that must be at least as high on a
// standby as on the primary.
func Initial(h Host, userSettings map[string]string) map[string]string {
	settings := map[string]Setting{}
	for _, name := range Settings() {
		settings[name] = Setting{} // No server exists yet that could be queried.
	}
	delete(settings, "wal_keep_size") // The node's agent derives this setting from the disk size, with pgcluster.FitWAL.
	const maxConnections = "max_connections"
	settings[maxConnections] = Setting{Value: cmp.Or(userSettings[maxConnections], pgcluster.SettingNamed(maxConnections).Default)}
	out := map[string]string{}
	for _, r := range Recommend([]Facts{{Host: h, Settings: settings}}, Transactions) {
		if definition := pgcluster.SettingNamed(r.Name); definition.StandbyNeeds == "" && definition.Default != r.Proposed {
			out[r.Name] = r.Proposed
		}
	}
	return out
}
