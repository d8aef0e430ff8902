package agent

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// memberList looks up the current members of the cluster.
type memberList struct {
	self    pgcluster.NodeID
	choices *pgconf.UserSettings
}

// member returns the member called id.
func (ro *memberList) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	members := ro.choices.Members()
	i := slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == id })
	if i < 0 {
		return pgcluster.Member{}, false
	}
	return members[i], true
}

// peers returns the other members that run PostgreSQL.
func (ro *memberList) peers() []pgcluster.NodeID {
	var ids []pgcluster.NodeID
	for _, m := range ro.choices.Members() {
		if m.ID != ro.self && m.Data() {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
