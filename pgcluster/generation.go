package pgcluster

// Generation says which data count once an upgrade, or its undoing, has replaced them by others
// with the same rows. Every order names it, and a node that has an older one changes over first.
type Generation struct {
	ID       uint64 `json:"id"` // of the operation that made it
	Major    int    `json:"major"`
	Epoch    uint64 `json:"epoch"`    // that counts as having written these data
	Replaces string `json:"replaces"` // the system id before
	Undoes   bool   `json:"undoes,omitempty"`
	Keeper   NodeID `json:"keeper,omitempty"` // keeps the data before as the way back, until the upgrade is finished
	Fresh    bool   `json:"fresh,omitempty"`  // no client has been let in yet
	Made     bool   `json:"made,omitempty"`   // in an order: what its node has made for the operation counts
}

// UpgradeStep is a node's part in a phase of an upgrade or its undoing. None of them changes the
// data that count.
type UpgradeStep string

// Steps of an upgrade, then those of its undoing.
const (
	StepPrepare UpgradeStep = "prepare" // find the programs; the source makes empty data with them
	StepConvert UpgradeStep = "convert" // stop at End; the source runs pg_upgrade
	StepLink    UpgradeStep = "link"    // join the source's new catalogs to this node's own tables
	StepSeal    UpgradeStep = "seal"    // the primary runs on, and lets nobody but agents in
	StepDrain   UpgradeStep = "drain"   // the way back takes the last writes, and is shut down
	StepHalt    UpgradeStep = "halt"    // its copy stops at End
)

// UpgradeOrder is what an order of the kind OrderUpgrade says.
type UpgradeOrder struct {
	ID     uint64      `json:"id"` // of the operation
	Step   UpgradeStep `json:"step"`
	Major  int         `json:"major"`
	Source NodeID      `json:"source"` // makes the next data; of StepDrain, has the last writes
	End    Position    `json:"end,omitzero"`
}

// UpgradeGoal is what the cluster has agreed on about upgrades, for work that needs no order.
type UpgradeGoal struct {
	Ops        uint64 // the highest number of an operation
	Op         uint64 // of the upgrade or undoing that is under way
	Generation uint64
	Primary    NodeID // empty while none is open
	Keeper     NodeID // empty without a way back
	Major      int    // of the way back
	Undo       uint64 // the undoing that is got ready for: all others copy the way back
	Analyze    bool   // the planner has only rough statistics
	Unpublish  bool   // nothing is to be kept for the way back any more
}

// UpgradeReport is what a node says about upgrades.
type UpgradeReport struct {
	Last uint64    `json:"last,omitempty"` // the highest number of such an operation that it knows
	Made *MadeData `json:"made,omitempty"` // by the source

	Analyzed    uint64 `json:"analyzed,omitempty"`    // the generation for which that is done
	Unpublished uint64 `json:"unpublished,omitempty"` // likewise
	Synced      uint64 `json:"synced,omitempty"`      // likewise: a promotion would keep the slots of the way back

	WayBack *WayBack `json:"way_back,omitempty"` // of the keeper, or of a copy
}

// MadeData are the data of a primary that was shut down, ready to become the next generation.
type MadeData struct {
	ID       uint64   `json:"id"`
	SystemID string   `json:"system_id"`
	End      Position `json:"end"`
	Lineage  Lineage  `json:"lineage,omitempty"`
}

// WayBack is how the old version follows what is written to the new one.
type WayBack struct {
	Undo    uint64 `json:"undo,omitempty"` // that was asked for when this was found
	Follows bool   `json:"follows"`
	Behind  uint64 `json:"behind_bytes"`
	Trouble string `json:"trouble,omitempty"` // why it does not follow now; it may pass
	Broken  string `json:"broken,omitempty"`  // why an undoing would lose writes
	Lost    int64  `json:"lost,omitempty"`    // and how many rows at most; -1: not known
}
