package explain

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// isGuarded reports whether writes are blocked because the primary's xpd restricts them to keep a disk from filling up.
func (ck *checker) isGuarded() bool {
	_, refuses := ck.Obstacle.(RefusesWrites)
	return refuses && slices.ContainsFunc(ck.Nodes, func(n Node) bool {
		return n.ID == ck.Primary && n.Report.WriteRefused != nil && n.Report.WriteRefused.Guarded
	})
}

// dropDataRemedy returns the advice for a primary whose writes are restricted for low disk space.
func dropDataRemedy(primary pgcluster.NodeID) string {
	return "enlarge the disks, or drop data: on " + string(primary) + ", run sudo pgctl psql -d DATABASE, then " +
		"SET default_transaction_read_only = off, then DROP TABLE or TRUNCATE; writes then resume automatically"
}
