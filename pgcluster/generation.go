package pgcluster

// Generation identifies the cluster's current data directories after a major upgrade or a rollback has replaced them
// with new directories that hold the same rows. Every order (a command from the Raft leader) carries the generation. A
// node with an older generation switches its data directory before it carries out the order.
type Generation struct {
	ID       uint64 `json:"id"` // the ID of the upgrade or rollback that created the generation
	Major    int    `json:"major"`
	Epoch    uint64 `json:"epoch"`            // nodes record this epoch as the last one in which the new data was a primary or a standby
	Replaces string `json:"replaces"`         // the previous system identifier
	Undoes   bool   `json:"undoes,omitempty"` // the generation results from a rollback
	Keeper   NodeID `json:"keeper,omitempty"` // the node that keeps the previous data for a rollback, until the upgrade is finished
	Fresh    bool   `json:"fresh,omitempty"`  // no client has been admitted yet
	Made     bool   `json:"made,omitempty"`   // in an order: the node must use the data that it built for the operation
}

// UpgradeStep is a node's task in one phase of a major upgrade or a rollback. No step modifies the data of the current
// generation.
type UpgradeStep string

// The steps of an upgrade, followed by the steps of a rollback. The source node builds the new data. The rollback server
// runs the old version and receives the new version's writes. End is the WAL position in UpgradeOrder.End.
const (
	StepPrepare UpgradeStep = "prepare" // find the new binaries; the source node runs initdb with them
	StepConvert UpgradeStep = "convert" // stop at End; the source node runs pg_upgrade
	StepLink    UpgradeStep = "link"    // combine the source's new catalogs with this node's own table files
	StepSeal    UpgradeStep = "seal"    // keep the primary running, but admit only agents
	StepDrain   UpgradeStep = "drain"   // apply the last writes to the rollback server, then shut it down
	StepHalt    UpgradeStep = "halt"    // stop the copy of the rollback server at End
)

// UpgradeOrder holds the parameters of an order of kind OrderUpgrade.
//
//openapi:inline
type UpgradeOrder struct {
	ID     uint64      `json:"id"` // The ID of the operation.
	Step   UpgradeStep `json:"step"`
	Major  int         `json:"major"`
	Source NodeID      `json:"source"` // The node that builds the next data. In the drain step, the node that has the last writes.
	End    Position    `json:"end,omitzero"`
}

// UpgradeGoal is the part of the cluster state that drives the background work after a major upgrade, for which the Raft
// leader sends no order. The rollback server runs the old version and receives the writes of the new version.
type UpgradeGoal struct {
	Ops        uint64 // the highest ID of an upgrade or rollback so far
	Op         uint64 // the ID of the cluster operation that is replacing the data, or 0; the background work pauses meanwhile
	Generation uint64 // the ID of the current Generation
	Primary    NodeID // empty while no primary accepts clients
	Keeper     NodeID // the node that runs the rollback server; empty if there is none
	Major      int    // the major version of the rollback server
	Undo       uint64 // the ID of the rollback being prepared, for which all other nodes clone the rollback server; 0 if none
	Analyze    bool   // ANALYZE is needed, because the planner has only rough statistics
	Unpublish  bool   // the publications for rollback replication must be removed
}

// UpgradeReport is a node's progress in a major upgrade or a rollback.
//
//openapi:inline
type UpgradeReport struct {
	Last uint64    `json:"last,omitempty"` // The highest ID of an upgrade or a rollback that the node knows.
	Made *MadeData `json:"made,omitempty"` // The data that the source node has built.

	Analyzed    uint64 `json:"analyzed,omitempty"`    // The generation for which ANALYZE has finished.
	Unpublished uint64 `json:"unpublished,omitempty"` // The generation whose rollback publications have been removed.
	Synced      uint64 `json:"synced,omitempty"`      // The generation for which a promotion would keep the slots of rollback replication.

	WayBack *WayBack `json:"way_back,omitempty"` // The status of rollback replication on the node that keeps the old version, or on a copy.
}

// MadeData describes the data directory of a cleanly stopped primary that is ready to become the next generation.
//
//openapi:inline
type MadeData struct {
	ID       uint64   `json:"id"`
	SystemID string   `json:"system_id"`
	End      Position `json:"end"`
	Lineage  Lineage  `json:"lineage,omitempty"`
}

// WayBack is the status of rollback replication, which copies writes from the new version to the old version.
type WayBack struct {
	Undo    uint64 `json:"undo,omitempty"`    // The rollback that had been requested when this status was determined.
	Follows bool   `json:"follows"`           // True if the old version is receiving the writes of the new version.
	Behind  uint64 `json:"behind_bytes"`      // The replication lag in bytes.
	Trouble string `json:"trouble,omitempty"` // The reason why replication is interrupted. The problem can be temporary.
	Broken  string `json:"broken,omitempty"`  // The reason why a rollback would lose writes.
	Lost    int64  `json:"lost,omitempty"`    // The maximum number of rows that a rollback would lose, or -1 if unknown.
}
