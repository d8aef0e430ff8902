package agent

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// memberList looks up the current members of the cluster.
type memberList struct {
	self         pgcluster.NodeID
	userSettings *pgconf.UserSettings
}

// member returns the member called id, and whether that member exists.
func (ml *memberList) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	members := ml.userSettings.Members()
	i := slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == id })
	if i < 0 {
		return pgcluster.Member{}, false
	}
	return members[i], true
}

// peers returns the other members that run PostgreSQL.
func (ml *memberList) peers() []pgcluster.NodeID {
	var ids []pgcluster.NodeID
	for _, m := range ml.userSettings.Members() {
		if m.ID != ml.self && m.Data() {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
