package explain

import (
	"slices"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// logicalSlotRemedy returns the advice for making the logical slots of the primary, whose report is r, survive a failover.
func (ck *checker) logicalSlotRemedy(r pgcluster.Report) string {
	if !slices.ContainsFunc(ck.Nodes, func(n Node) bool { return n.Data && n.ID != r.Node }) {
		return "add a standby in this site with pgctl node add, because only such a standby can keep a copy of the slots"
	}
	switch v, _ := pgcluster.ParseVersion(r.Version); { // An older xpd reports no version, and runs the oldest supported PostgreSQL.
	case v.SyncsSlots:
		return "make the slots failover slots (ALTER SUBSCRIPTION … SET (failover = true), or the consumer's failover option), " +
			"which the standbys receive once the consumers have advanced"
	case v.DecodesOnStandby:
		return "upgrade PostgreSQL, because this version cannot preserve logical slots in a failover"
	}
	return "make the standbys copy the slots (pgctl settings set xpd.copy_logical_slots=on)"
}

// reportSlotCosts reports the side effects of the settings that xpd has turned on for logical slots.
func (ck *checker) reportSlotCosts(r pgcluster.Report) {
	const vacuumCost = "hot_standby_feedback is on, so long queries on a standby delay vacuum on the primary"
	switch {
	case r.FailoverSlots && r.Node == ck.Primary:
		ck.add(CodeFeedCosts, finding.SeverityNotice, r.Node,
			"failover slots are synchronized to the standbys: the slots' consumers wait for the slowest streaming standby, and "+vacuumCost,
			"no action is needed; this notice ends when the last failover slot is dropped")
	case r.OwnSlots && r.Role == pgcluster.RoleStandby:
		ck.add(CodeFeedCosts, finding.SeverityNotice, r.Node,
			"a client has a logical slot on this standby, and the slot is lost if the standby is rewound or cloned; "+vacuumCost,
			"no action is needed; drop the slot on the standby if it has no consumer")
	}
}
