package tuning

import (
	"cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Initial returns what a PostgreSQL that is about to begin on a host should have otherwise
// than xpd sets it anyway, by name, for short statements. chosen is what people chose.
//
// It is for one node, whose host decides alone: what a standby needs as much of as its
// primary is not in it.
func Initial(h Host, chosen map[string]string) map[string]string {
	settings := map[string]Setting{}
	for _, name := range Settings() {
		settings[name] = Setting{} // there is no PostgreSQL to ask yet
	}
	delete(settings, "wal_keep_size") // the node sees to that, by pgcluster.FitWAL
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
