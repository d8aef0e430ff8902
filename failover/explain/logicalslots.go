package explain

import (
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// logicalSlotRemedy returns the advice for making the logical slots of primary r survive a failover.
func logicalSlotRemedy(r pgcluster.Report) string {
	switch v, _ := pgcluster.ParseVersion(r.Version); { // An older xpd reports no version, and runs the oldest supported PostgreSQL.
	case v.SyncsSlots:
		return "make them failover slots (ALTER SUBSCRIPTION … SET (failover = true), or the consumer's option of that name), " +
			"which standbys have once their consumers have read on"
	case v.DecodesOnStandby:
		return "upgrade PostgreSQL, which cannot keep them in this version"
	}
	return "have standbys copy them (pgctl settings set xpd.copy_logical_slots=on)"
}

// reportSlotCosts reports the side effects of the settings that xpd has turned on for logical slots.
func (ck *checker) reportSlotCosts(r pgcluster.Report) {
	const vacuum = "hot_standby_feedback is on, so that long queries there keep the primary from vacuuming"
	switch {
	case r.FailoverSlots && r.Node == ck.Primary:
		ck.add(CodeFeedCosts, finding.SeverityNotice, r.Node, "failover slots are synchronised to the standbys: their consumers wait for the slowest one that streams, and "+vacuum,
			"nothing; it ends with the last such slot")
	case r.OwnSlots && r.Role == pgcluster.RoleStandby:
		ck.add(CodeFeedCosts, finding.SeverityNotice, r.Node, "somebody has a logical slot on this standby, which ends if that is rewound or cloned: "+vacuum,
			"nothing; drop the slot there if nobody reads it")
	}
}
