package agent

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// roster knows the members of the cluster.
type roster struct {
	self    pgcluster.NodeID
	choices *pgconf.Choices
}

// member returns the member called id.
func (ro *roster) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	all := ro.choices.Members()
	i := slices.IndexFunc(all, func(m pgcluster.Member) bool { return m.ID == id })
	if i < 0 {
		return pgcluster.Member{}, false
	}
	return all[i], true
}

// peers are the other members that have a PostgreSQL.
func (ro *roster) peers() []pgcluster.NodeID {
	var ids []pgcluster.NodeID
	for _, m := range ro.choices.Members() {
		if m.ID != ro.self && m.Data() {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
