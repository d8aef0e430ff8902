package pgconf

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// LogicalSlotState is the state of logical slots that affects a node's configuration, on versions that can decode on a standby. A
// LogicalSlotState value is immutable once shared. See docs/internals/decisions/logical-slots.md.
type LogicalSlotState struct {
	Failover bool               `json:"failover,omitempty"` // the cluster has a failover slot
	Own      bool               `json:"own,omitempty"`      // a user has created a slot on this standby
	Synced   []string           `json:"synced,omitempty"`   // slots that would survive a promotion of this standby
	Away     []pgcluster.NodeID `json:"away,omitempty"`     // members that do not stream from this primary
}

// syncDatabase is the database to which standbys connect to synchronize the slots of all databases.
const syncDatabase = "postgres"

// Decodes reports whether wal_level is logical. With a lower level, PostgreSQL does not start if a logical slot exists.
func (n Node) Decodes() bool { return n.Settings["wal_level"] == "logical" }

// CopiesSlots reports whether xpd keeps copies of the primary's logical slots on a standby.
func (n Node) CopiesSlots() bool {
	return n.Settings["xpd.copy_logical_slots"] == "on" && n.Decodes() && !n.Version.DecodesOnStandby
}

// logicalSlotSettings returns the settings that logical slots need. s holds the upstream and the sync set that the
// failover controller has chosen.
func (n Node) logicalSlotSettings(s Ordered) map[string]string {
	if s.IsRelay() { // A lost standby site must not keep the primary from removing dead rows.
		return map[string]string{"hot_standby_feedback": "off"}
	}
	settings := map[string]string{}
	syncs := n.Version.SyncsSlots && n.Decodes() && n.LogicalSlots.Failover && s.Source == ""
	if syncs || n.LogicalSlots.Own || n.CopiesSlots() {
		settings["hot_standby_feedback"] = "on" // The primary must retain the catalog rows that the slots need.
	}
	if syncs {
		settings["sync_replication_slots"], settings["synchronized_standby_slots"] = onOff(s.Upstream != ""), n.synchronizedStandbySlots(s)
	}
	return settings
}

// synchronizedStandbySlots returns the value of synchronized_standby_slots. PostgreSQL sends a change to the consumer
// of a failover slot only after all listed slots have confirmed it. A change on any K members of the sync set is as
// safe as an acknowledged commit, so disconnected members are omitted as long as K members remain.
func (n Node) synchronizedStandbySlots(s Ordered) string {
	set, _ := pgcluster.ParseSyncSet(s.Sync) // A standby's placeholder name, _nobody, is not a member and is filtered out below.
	connected := slices.DeleteFunc(slices.Clone(set.Members), func(id pgcluster.NodeID) bool { return slices.Contains(n.LogicalSlots.Away, id) })
	if len(connected) < set.K {
		connected = set.Members
	}
	epoch := n.LastPrimaryEpoch
	if s.Upstream != "" { // A standby may be promoted with this configuration, so name the slots of the next epoch.
		epoch = s.Stream + 1
	}
	var names []string
	for _, id := range connected {
		if _, member := n.Member(id); member {
			names = append(names, pgcluster.SlotName(epoch, id))
		}
	}
	return strings.Join(names, ",")
}
