package pgcluster

import "errors"

// ErrStaleOrder is returned for an order whose stamp (its sequence number) is below the stamp that the node has stored
// durably. Such an order comes from a deposed leader or from a past epoch.
var ErrStaleOrder = errors.New("superseded by a newer command from the Raft leader")

// ErrWrongSystem is returned when a node's data directory belongs to another
// cluster.
var ErrWrongSystem = errors.New("data directory belongs to another cluster")

// OrderKind is the type of an order, which is a command from the Raft leader to a node's agent. An order describes a
// desired state, so repeating it has no effect, and a later order replaces it.
type OrderKind string

// The complete list of order kinds. To pledge to an epoch is to promise durably to reject orders and WAL of older epochs.
const (
	// OrderInit runs initdb and starts a primary that is closed to clients. The agent refuses the order if a data
	// directory exists.
	OrderInit OrderKind = "init"
	// OrderRecruit makes the node pledge to the epoch. A standby detaches from its upstream and waits until its
	// walreceiver has exited. A primary stops. A stopped standby starts detached, so that the end of its WAL is known.
	OrderRecruit OrderKind = "recruit"
	// OrderLead makes the node the primary of the epoch. A standby is promoted, and a stopped primary is started in
	// place, at most once per epoch. The agent then enforces Sync. If Barrier is set, the agent runs the barrier commit, a
	// small commit that the standbys must acknowledge. If Open is set, the agent admits clients.
	OrderLead OrderKind = "lead"
	// OrderFollow makes the node a streaming standby of Upstream, whose lineage is Lineage. Depending on the local WAL,
	// the node follows directly, rewinds or clones.
	OrderFollow OrderKind = "follow"
	// OrderCheckpoint runs a checkpoint, so that a following fast shutdown is short.
	OrderCheckpoint OrderKind = "checkpoint"
	// OrderStop makes the node pledge to the epoch, wait a limited time for running transactions, and shut down
	// cleanly. If Upstream is set, it names the next primary, and the shutdown waits only until that node has all WAL.
	OrderStop OrderKind = "stop"
	// OrderRestart restarts a standby to apply the settings in its configuration files. The standby keeps its upstream.
	// The agent restarts once for each Restart number.
	OrderRestart OrderKind = "restart"
	// OrderRest puts the node in maintenance mode: the agent neither starts nor stops PostgreSQL while operators work
	// on the host.
	OrderRest OrderKind = "rest"
	// OrderRestore stops PostgreSQL and replaces the data directory with the copy that the job with ID Clone has
	// restored. Lineage is the lineage of that copy.
	OrderRestore OrderKind = "restore"
	// OrderUpgrade runs one step of a major upgrade or a rollback.
	OrderUpgrade OrderKind = "upgrade"
)

// Order is the desired state of one node. A field comment starts with the order kinds that use the field. For other
// kinds, the field is zero.
type Order struct {
	Node  NodeID    `json:"node"`
	Kind  OrderKind `json:"kind"`
	Stamp Stamp     `json:"stamp"`

	SystemID string  `json:"system_id,omitempty"` // all: the cluster's system identifier, checked against the data directory
	Upstream NodeID  `json:"upstream,omitempty"`  // follow: the node to stream from; stop: the next primary, if known
	Lineage  Lineage `json:"lineage,omitempty"`   // follow: the upstream's lineage; restore: the copy's lineage; recruit: see Replay
	Reclone  bool    `json:"reclone,omitempty"`   // follow: clone, unless the node has already led or followed this epoch
	Clone    uint64  `json:"clone,omitempty"`     // follow: the ID of a clone request, which the node executes once; restore: the job ID
	Discard  bool    `json:"discard,omitempty"`   // follow: delete the existing data before cloning
	Void     bool    `json:"void,omitempty"`      // follow: cancel the clone request Clone by recording it as done
	Sync     SyncSet `json:"sync"`                // lead: the synchronous standbys to enforce; follow: if not empty, those to preset for a promotion
	SyncSeq  uint64  `json:"sync_seq,omitempty"`  // lead: the sequence number of this change of Sync
	Barrier  bool    `json:"barrier,omitempty"`   // lead: run the barrier commit
	Open     bool    `json:"open,omitempty"`      // lead: admit clients
	Restart  uint64  `json:"restart,omitempty"`   // restart: the sequence number of the restart

	Superseded bool `json:"superseded,omitempty"` // follow: the node's data predates a restore, so no diverged WAL is saved

	Forks []Fork `json:"forks,omitempty"` // follow: the promotions that may have lost commits, whose rows the node saves before it rejoins

	Lossy  bool `json:"lossy,omitempty"`  // lead: the node may lack acknowledged commits, so its subscriptions must not resume
	Replay bool `json:"replay,omitempty"` // recruit: also replay the WAL of Lineage that the backup repositories have

	Upgrade    UpgradeOrder `json:"upgrade,omitzero"`
	Generation Generation   `json:"generation,omitzero"` // all: which major upgrade or rollback created the current data; zero if none
	Site       SiteOrder    `json:"site,omitzero"`
}
