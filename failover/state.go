package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// State is the cluster state that Raft replicates. It is the only durable record of the cluster's decisions.
type State struct {
	Members  []pgcluster.Member `json:"members"`
	SystemID string             `json:"system_id,omitempty"` // PostgreSQL's system identifier. Once set, it changes only in an upgrade or a rollback.
	Primary  Primary            `json:"primary"`             // The primary that last accepted clients, or that is being created.
	Sync     Sync               `json:"sync"`
	Floor    pgcluster.Position `json:"floor"`             // The lowest position to promote.
	Lineage  pgcluster.Lineage  `json:"lineage,omitempty"` // The timeline switches of the primary's WAL.
	Epochs   []Epoch            `json:"epochs,omitempty"`  // The epochs whose primary accepted clients, oldest first.
	Op       *Operation         `json:"op,omitempty"`
	Ops      uint64             `json:"ops"` // The highest ID given to an operation, absence, job or trial.
	Settings Settings           `json:"settings"`
	Paused   *Pause             `json:"paused,omitempty"`
	// Aside holds the time of each node's newest recorded batch of diverged WAL, by that node's clock.
	Aside   map[pgcluster.NodeID]time.Time `json:"aside,omitempty"`
	History []Event                        `json:"history,omitempty"`
	Gone    []pgcluster.NodeID             `json:"gone,omitempty"` // Former members, in the order of their removal.
	// Folders holds the ID of each member's node directory, as reported by the member.
	Folders map[pgcluster.NodeID]string `json:"folders,omitempty"`
	// Absent holds the nodes that are in maintenance, fenced or being recloned.
	Absent map[pgcluster.NodeID]Absence `json:"absent,omitempty"`
	Audit  []AuditEntry                 `json:"audit,omitempty"` // Operator requests, oldest first.
	Trial  *Trial                       `json:"trial,omitempty"` // The running trial of settings. A leader from an older release drops it.

	// SingleNode is true in single-node mode, which only an operator can choose; see singlenode.go. A leader from an older
	// release would drop it, so such a node cannot be a member in this mode.
	SingleNode bool `json:"single_node,omitempty"`

	Site *Site `json:"site,omitempty"` // Nil unless the cluster has or had a second site. All members must support sites.

	LogicalSlots *LogicalSlots `json:"logical_slots,omitempty"` // An immutable value. A leader from an older release drops it.

	// Forks lists the promotions that may have lost acknowledged commits. A leader from an older release drops the list.
	Forks []pgcluster.Fork `json:"forks,omitempty"`

	Backups *Backups `json:"backups,omitempty"`
	// Restored is the epoch in which a restore last replaced the data, or 0. Anything cached before that epoch is
	// invalid.
	Restored uint64 `json:"restored,omitempty"`

	// Generation identifies the data that the last upgrade or rollback created. Origin is the system ID before the
	// first upgrade. An upgrade starts only if every member's xpd preserves these fields.
	Generation pgcluster.Generation `json:"generation,omitzero"`
	Origin     string               `json:"origin,omitempty"`
	Upgrade    *Upgrade             `json:"upgrade,omitempty"` // The latest major upgrade.

	// Roster is the registry of tokens and console users, or nil until an admin first changes it. It is excluded from
	// JSON so that no dump of the state reveals it. Package raftstore stores it beside the state.
	Roster *pgcluster.Roster `json:"-"`
	// HBA holds the managed pg_hba.conf rules, or is nil until an operator first changes the rules. Package raftstore
	// stores them beside the state, so that a leader from an older release cannot drop them.
	HBA *pgcluster.HBA `json:"-"`
}

// Mode chooses between durability and availability when too few synchronous standbys are available.
//
//openapi:schema {"enum": ["protect", "available"]}
type Mode string

// Modes. The zero value is ModeProtect.
const (
	ModeProtect   Mode = "protect"   // Writes block, so every acknowledged commit is on K standbys.
	ModeAvailable Mode = "available" // Writes continue with fewer standbys, or with none.
)

// Settings is the cluster-wide configuration, which operators change with Configure.
type Settings struct {
	Mode Mode `json:"mode,omitempty"`
	// K is the number of standbys that must confirm a commit. The value 0 means half of the nodes that can be
	// synchronous, rounded down.
	K        int               `json:"k,omitempty"`
	Postgres map[string]string `json:"postgres,omitempty"` // The PostgreSQL settings of every node.
	Version  uint64            `json:"version"`            // Increases with every change of Postgres, State.Members or State.HBA.
}

// Pause suspends automatic failover and the controller's other automatic actions until a given time. Earlier decisions
// remain in effect, so the primary keeps accepting writes.
//
//openapi:name ClusterPause
type Pause struct {
	Until  time.Time `json:"until"`
	Reason string    `json:"reason"`
}

// Config returns the configuration that every node applies without an order.
func (s State) Config() pgcluster.Config {
	return pgcluster.Config{
		Version: s.Settings.Version, Members: s.Members, Settings: s.Settings.Postgres, Archive: archivingMode(s), HBA: s.HBA, Remote: s.PeerMembers(),
	}
}

// Access says whether ordinary clients may write to the primary.
type Access string

// Values of Access. This package calls a primary "open" or "closed" accordingly.
const (
	AccessClosed Access = "closed" // Clients cannot write.
	AccessOpen   Access = "open"   // Clients can write.
)

// Primary is a node's term as primary.
type Primary struct {
	Node   pgcluster.NodeID `json:"node,omitempty"`
	Epoch  uint64           `json:"epoch"`
	Access Access           `json:"access"`
	Base   Base             `json:"base"`
}

// Base identifies the WAL that a node had when the node was chosen to be primary.
//
//openapi:inline
type Base struct {
	Epoch    uint64             `json:"epoch"`    // The last epoch that wrote to the WAL.
	Timeline pgcluster.Timeline `json:"timeline"` // The timeline after which the new primary's timeline is numbered.
}

// Sync is the synchronous replication rule, ANY k (sync set), as Raft records it.
type Sync struct {
	// Durable is the rule from which a failover derives its quorum. It contains every standby that may be the only one
	// to have confirmed a commit.
	Durable pgcluster.SyncSet `json:"durable"`
	// Pending, if set, is the rule that PostgreSQL is switching to: Durable with one member fewer, or with K increased
	// by one.
	Pending *pgcluster.SyncSet `json:"pending,omitempty"`
	// Past is the LSN beyond which every walsender's standby must have flushed before an increased K counts as applied.
	// It is zero until the postmaster has loaded the rule.
	Past pgcluster.LSN `json:"past,omitempty"`
	// Mark is the LSN that K members of Pending must have flushed before Pending becomes Durable. It is zero while the
	// Durable rule can still acknowledge commits.
	Mark pgcluster.LSN `json:"mark"`
	// Seq numbers the rules that were ordered. The same rule can be ordered twice, and only the number shows which
	// order a report refers to.
	Seq uint64 `json:"seq"`
}

// target returns the rule that PostgreSQL should apply.
func (s Sync) target() pgcluster.SyncSet {
	if s.Pending != nil {
		return *s.Pending
	}
	return s.Durable
}

// isRaisingK reports whether the pending change increases K.
func (s Sync) isRaisingK() bool { return s.Pending != nil && s.Pending.K > s.Durable.K }

// leavingMember returns the member that the pending change removes, or "".
func (s Sync) leavingMember() pgcluster.NodeID {
	for _, id := range s.Durable.Members {
		if s.Pending != nil && !s.Pending.Has(id) {
			return id
		}
	}
	return ""
}

// Epoch records an epoch (one node's term as primary) in which clients were accepted.
type Epoch struct {
	Epoch    uint64             `json:"epoch"`
	Node     pgcluster.NodeID   `json:"node"`
	Timeline pgcluster.Timeline `json:"timeline"`
}

// Kind is the type of an operation.
type Kind string

// Kinds of operations.
const (
	KindBootstrap  Kind = "bootstrap"
	KindFailover   Kind = "failover"
	KindSwitchover Kind = "switchover"
	KindRestart    Kind = "restart" // Restarts PostgreSQL on one node or on all nodes.
	KindAdopt      Kind = "adopt"   // Takes over an existing PostgreSQL cluster.
	KindRestore    Kind = "restore" // Replaces all data from a backup.
	KindUpgrade    Kind = "upgrade" // Upgrades to a newer major version of PostgreSQL.
	KindUndo       Kind = "undo"    // Rolls back an upgrade.

	KindSiteSwitchover Kind = "site-switchover" // Hands the active role to the standby site.
	KindTakeover       Kind = "takeover"        // Promotes the first primary of a site that has become active.
)

// Phase is the step an operation is in.
type Phase string

// Phases; doc.go shows in which order each kind passes through them.
const (
	PhaseInit       Phase = "init"       // initdb creates the cluster's first data directory.
	PhaseCheckpoint Phase = "checkpoint" // The primary runs a checkpoint so that its shutdown is short.
	PhaseRepoint    Phase = "repoint"    // Other standbys switch to streaming from the candidate, while the primary is open.
	PhaseStop       Phase = "stop"       // The old primary shuts down.
	PhaseRecruit    Phase = "recruit"    // Nodes pledge (durably promise) to reject the old primary, and report their WAL positions.
	PhasePromote    Phase = "promote"    // The chosen node becomes primary, closed to clients.
	PhaseBarrier    Phase = "barrier"    // The standbys acknowledge a first commit of the new primary.
	PhaseRestart    Phase = "restart"    // Nodes restart one at a time, while the primary is open.
	PhaseAdopt      Phase = "adopt"      // An existing primary starts under xpd, closed to clients.
	PhaseClose      Phase = "close"      // PostgreSQL stops on every node.
	PhaseRestore    Phase = "restore"    // A restored copy replaces one node's data.
	PhasePrepare    Phase = "prepare"    // Nodes prepare for the new version, while the primary is open.
	PhaseConvert    Phase = "convert"    // pg_upgrade runs on a standby.
	PhaseLink       Phase = "link"       // Other standbys get the same converted data.
	PhaseSeal       Phase = "seal"       // The primary keeps running but accepts no clients.
	PhaseDrain      Phase = "drain"      // The old version applies the last writes.
	PhaseFence      Phase = "fence"      // The other site, if it is reachable, stops its primary.
)

// PhaseOpen is the last entry in Operation.Steps once the new primary accepts clients. Operation.Phase never has this value.
const PhaseOpen = "open"

// Operation is a running operation, such as a change of the primary.
//
//openapi:name ClusterOperation
type Operation struct {
	ID    uint64           `json:"id"`
	Kind  Kind             `json:"kind" jsonschema:"enum=bootstrap,enum=failover,enum=switchover,enum=restart,enum=adopt,enum=restore,enum=upgrade,enum=undo,enum=site-switchover,enum=takeover"`
	Epoch uint64           `json:"epoch"` // The epoch of the primary that the operation will start.
	Phase Phase            `json:"phase"`
	From  pgcluster.NodeID `json:"from,omitempty"` // The last primary that accepted clients.
	To    pgcluster.NodeID `json:"to,omitempty"`   // The chosen node. The choice is durable from the promote phase on.
	// If true, the old primary is restarted instead of being replaced, for example because too few standbys are running for a
	// failover.
	InPlace bool              `json:"in_place,omitempty"`
	Base    Base              `json:"base"`
	Sync    pgcluster.SyncSet `json:"sync"` // The synchronous replication rule for the new epoch.
	// If true, the new primary can accept writes without a synchronous standby, as the mode "available" allows.
	Alone bool `json:"alone,omitempty"`
	// The nodes that were chosen in earlier epochs of this operation and failed. Each had reached the lowest position to promote
	// when it was chosen.
	Tried  []pgcluster.NodeID `json:"tried,omitempty"`
	Failed pgcluster.NodeID   `json:"failed,omitempty"` // The node that was chosen in the previous epoch and failed.
	Reason string             `json:"reason"`
	// The nodes that still have to restart, while "to" is the current node. In an upgrade or a rollback, the nodes that build
	// the same data as "to".
	Todo     []pgcluster.NodeID `json:"todo,omitempty"`
	All      bool               `json:"all,omitempty"`      // True if all nodes are restarted.
	Forced   *Forced            `json:"forced,omitempty"`   // Present if an operator has accepted the loss of acknowledged writes.
	Copy     uint64             `json:"copy,omitempty"`     // In a restore, the job that restored the data for the chosen node.
	Lineage  pgcluster.Lineage  `json:"lineage,omitempty"`  // In a restore, the timeline switches of the restored data, oldest first.
	Evidence []string           `json:"evidence,omitempty"` // Each node's observations at the start of the operation.
	// How long the old primary was known to be unhealthy before the operation started.
	Unwell time.Duration `json:"unwell_ns,omitempty"`
	Began  time.Time     `json:"began"`
	Steps  []PhaseTime   `json:"steps"`
	// In the repoint phase, true while the pooled endpoints finish their transactions before the primary stops.
	Draining bool `json:"draining,omitempty"`
	// In a forced operation, present until the candidates have replayed the newer WAL in the backup repositories.
	Replay *Replay `json:"replay,omitempty"`
}

// PhaseTime is the time at which an operation entered a phase, by the clock of the leader at that time.
//
//openapi:name ClusterStep
type PhaseTime struct {
	Phase Phase            `json:"phase"`
	Epoch uint64           `json:"epoch"`
	Node  pgcluster.NodeID `json:"node,omitempty"` // In the restart phase, the node that is restarted.
	At    time.Time        `json:"at"`
}

// Event is an entry in the cluster's history.
//
//openapi:inline
type Event struct {
	At    time.Time `json:"at"`
	Epoch uint64    `json:"epoch"`
	// The kind of event, such as bootstrap, failover, switchover, aborted, added, removed or maintenance. The kinds grow and shrink
	// change the members of the sync set, and raise and lower change the number of standbys that must confirm a commit.
	Kind   string           `json:"kind"`
	Node   pgcluster.NodeID `json:"node,omitempty"`
	From   pgcluster.NodeID `json:"from,omitempty"`
	Reason string           `json:"reason"`
	Took   time.Duration    `json:"took_ns,omitempty"` // The time from the decision until the primary accepted writes.
	Steps  []PhaseTime      `json:"steps,omitempty"`
	Unwell time.Duration    `json:"unwell_ns,omitempty"` // How long the old primary was known to be unhealthy before the decision.

	Evidence []string            `json:"evidence,omitempty"`  // Each node's observations at the start of a failover.
	SetAside *pgcluster.SetAside `json:"set_aside,omitempty"` // The diverged WAL that the node keeps.
	Lost     *DataLoss           `json:"lost,omitempty"`      // The data that a failover without a quorum lost.
	Trial    *TrialRecord        `json:"trial,omitempty"`     // The trial of settings that started or ended.
}

// Limits of State.History and State.Epochs.
const (
	maxHistory = 200
	maxEpochs  = 200
)

// clone returns a copy that the rules may modify. It copies Sync.Pending, Op, Trial, Site and Upgrade, and clips the slices
// that rules append to. Existing slice elements stay shared and must not be modified.
func (s State) clone() State {
	s.Epochs = slices.Clip(s.Epochs)
	s.History = slices.Clip(s.History)
	if s.Sync.Pending != nil {
		p := *s.Sync.Pending
		s.Sync.Pending = &p
	}
	if s.Op != nil {
		op := *s.Op
		op.Tried = slices.Clip(op.Tried)
		op.Steps = slices.Clip(op.Steps)
		s.Op = &op
	}
	if s.Trial != nil {
		t := *s.Trial
		s.Trial = &t
	}
	if s.Site != nil {
		s.Site = new(*s.Site)
	}
	if s.Upgrade != nil {
		s.Upgrade = new(*s.Upgrade)
	}
	return s
}

// Cluster returns the cluster's permanent ID, which is its first system ID.
func (s State) Cluster() string { return cmp.Or(s.Origin, s.SystemID) }

// Member returns the member called id, and whether that member exists.
func (s State) Member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	i := slices.IndexFunc(s.Members, func(m pgcluster.Member) bool { return m.ID == id })
	if i < 0 {
		return pgcluster.Member{}, false
	}
	return s.Members[i], true
}

// wasOpened reports whether the primary of epoch ever accepted clients. It returns true for epochs that are too old to be in
// s.Epochs.
func (s State) wasOpened(epoch uint64) bool {
	if len(s.Epochs) == 0 {
		return false
	}
	if len(s.Epochs) == maxEpochs && epoch < s.Epochs[0].Epoch {
		return true
	}
	return slices.ContainsFunc(s.Epochs, func(e Epoch) bool { return e.Epoch == epoch })
}

// timelineBefore returns the timeline of the last epoch before epoch whose primary accepted clients, or 1, the timeline of
// initdb, if there is none.
func (s State) timelineBefore(epoch uint64) pgcluster.Timeline {
	for _, e := range slices.Backward(s.Epochs) {
		if e.Epoch < epoch {
			return e.Timeline
		}
	}
	return 1
}

// busyReason returns the refusal for a request that must wait until op ends.
func (op *Operation) busyReason() string {
	return explain.UnderWay{Kind: string(op.Kind), Phase: string(op.Phase)}.String()
}

// enterPhase moves op to phase ph and appends that step to op.Steps, which keeps the last maxHistory steps.
func (op *Operation) enterPhase(ph Phase, v View) {
	op.Phase = ph
	step := PhaseTime{Phase: ph, Epoch: op.Epoch, At: v.Wall}
	if ph == PhaseRestart {
		step.Node = op.To
	}
	op.Steps = append(op.Steps, step)
	if over := len(op.Steps) - maxHistory; over > 0 {
		op.Steps = slices.Delete(op.Steps, 0, over)
	}
}
