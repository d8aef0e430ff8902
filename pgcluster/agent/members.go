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

// member returns the member of either site that is called id, and whether that member exists.
func (ml *memberList) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	members := ml.userSettings.MembersOfAllSites()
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

// slotConsumers returns the peers and, if there is one, the other site. Each has a replication slot on this node.
func (ml *memberList) slotConsumers() []pgcluster.NodeID {
	if len(ml.userSettings.ClusterConfig().Remote) == 0 {
		return ml.peers()
	}
	return append(ml.peers(), pgcluster.OtherSite)
}
