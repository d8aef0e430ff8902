package tuning

import (
	"cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Initial returns the settings for a new PostgreSQL server on host h, tuned for the Transactions workload. It omits
// values that equal xpd's defaults. The argument chosen holds the user's settings.
//
// Each node computes these settings from its own host, so Initial omits settings that must be at least as high on a
// standby as on the primary.
func Initial(h Host, chosen map[string]string) map[string]string {
	settings := map[string]Setting{}
	for _, name := range Settings() {
		settings[name] = Setting{} // No server exists yet that could be queried.
	}
	delete(settings, "wal_keep_size") // The agent sets this from pgcluster.FitWAL.
	const sessions = "max_connections"
	settings[sessions] = Setting{Value: cmp.Or(chosen[sessions], pgcluster.SettingNamed(sessions).Default)}
	out := map[string]string{}
	for _, r := range Recommend([]Facts{{Host: h, Settings: settings}}, Transactions) {
		if known := pgcluster.SettingNamed(r.Name); known.StandbyNeeds == "" && known.Default != r.Proposed {
			out[r.Name] = r.Proposed
		}
	}
	return out
}
