package pgcluster

import (
	"slices"
	"time"
)

// Role is what a PostgreSQL is, or, while it is stopped, what its data directory
// would start as.
type Role string

// Roles. RoleNone means that there is no data directory.
const (
	RoleNone    Role = "none"
	RolePrimary Role = "primary"
	RoleStandby Role = "standby"
)

// Process is the state of the PostgreSQL server process.
type Process string

// Process states. Crashed means that it ended without having been asked to.
const (
	ProcessStopped  Process = "stopped"
	ProcessCrashed  Process = "crashed"
	ProcessStarting Process = "starting"
	ProcessRunning  Process = "running" // answers queries
	ProcessForeign  Process = "foreign" // runs under somebody else's configuration, to be taken over by the first order
)

// Stamp orders the orders that a node receives: an agent refuses one that is
// below the highest it has made durable.
type Stamp struct {
	Epoch uint64 `json:"epoch"` // of the primary that the order is about
	Term  uint64 `json:"term"`  // Raft term of the leader that gives it
	Index uint64 `json:"index"` // of the state that justifies it
}

// Before reports whether s is older than o.
func (s Stamp) Before(o Stamp) bool {
	if s.Epoch != o.Epoch {
		return s.Epoch < o.Epoch
	}
	if s.Term != o.Term {
		return s.Term < o.Term
	}
	return s.Index < o.Index
}

// Sender is one row of pg_stat_replication on the reporting node.
type Sender struct {
	Node         NodeID        `json:"node"`
	Streaming    bool          `json:"streaming"`     // state is streaming, not catchup or backup
	SyncPriority int           `json:"sync_priority"` // as the walsender itself has loaded it; 0 is asynchronous
	Flushed      LSN           `json:"flushed"`
	Replayed     LSN           `json:"replayed"`
	ReplayLag    time.Duration `json:"replay_lag"`
	Slow         time.Duration `json:"slow_ns,omitempty"` // how long it took to confirm WAL in the last ten seconds, in steps of a probe
}

// Receiver is the standby's side of streaming.
type Receiver struct {
	Upstream  NodeID        `json:"upstream"`  // whom the node was told to follow; empty when detached
	Streaming bool          `json:"streaming"` // a walreceiver is connected
	HeardAgo  time.Duration `json:"heard_ago"` // since the upstream last sent anything; meaningful only if Streaming
}

// OrderStatus is how far the agent is with the last order that it accepted.
type OrderStatus struct {
	Kind  OrderKind `json:"kind"`
	Stamp Stamp     `json:"stamp"`
	Step  string    `json:"step"` // what it is doing, for people

	// Of a lead order, once SyncNames and Senders were read after it was accepted:
	SyncSeq uint64 `json:"sync_seq,omitempty"`

	// Of a follow order:
	Upstream NodeID   `json:"upstream,omitempty"`
	Timeline Timeline `json:"timeline,omitempty"` // that the ordered lineage ends in
	Reclone  bool     `json:"reclone,omitempty"`
	Clone    uint64   `json:"clone,omitempty"`
	Sync     string   `json:"sync,omitempty"` // the rule that it is ready to be promoted with, once this is done

	Upgrade UpgradeOrder `json:"upgrade,omitzero"` // of an order of that kind

	Done  bool   `json:"done"`
	Error string `json:"error,omitempty"` // of the last attempt; the agent goes on trying
	Stuck bool   `json:"stuck,omitempty"` // attempts have failed alike for a while
}

// Report is what an agent says about its node. It is a snapshot of one moment.
type Report struct {
	Node     NodeID  `json:"node"`
	Seq      uint64  `json:"seq"` // grows when anything but a position changes
	SystemID string  `json:"system_id,omitempty"`
	Folder   string  `json:"folder,omitempty"`   // of all that the node keeps; another one has another name
	AnyName  bool    `json:"any_name,omitempty"` // its xpd works with members whose names are not plain
	Roster   bool    `json:"roster,omitempty"`   // its xpd keeps a Roster in the agreed state
	Process  Process `json:"process"`
	Ending   bool    `json:"ending,omitempty"`    // it crashed or was stopped, and what it left running is being ended
	ByOthers bool    `json:"by_others,omitempty"` // it crashed, as far as xpd is concerned, because somebody else had it shut down
	Role     Role    `json:"role"`

	// Data that are there and cannot be started with. Role is what they were last.
	Torn    bool   `json:"torn,omitempty"`    // a rewind has begun and not ended
	Damaged string `json:"damaged,omitempty"` // why their control file cannot be read

	// Of PostgreSQL, as it tells its version: the server that runs, and the program that would be started.
	Version   string `json:"postgres_version,omitempty"`
	Installed string `json:"postgres_installed,omitempty"`

	// Position is the end of the WAL that is flushed on this node. For a server
	// that is not running it is known only if it was stopped in order.
	Position      Position `json:"position"`
	PositionKnown bool     `json:"position_known"`
	Replayed      LSN      `json:"replayed"` // standby only
	Lineage       Lineage  `json:"lineage,omitempty"`

	Pledged   Stamp  `json:"pledged"`   // highest stamp made durable
	Recruited uint64 `json:"recruited"` // epoch that the node is detached for: pledged, not streaming, not primary
	Led       uint64 `json:"led"`       // last epoch in which the node became primary; 0 again after a clone
	Followed  uint64 `json:"followed"`  // last epoch for whose primary the node was pointed at an upstream

	Receiver Receiver `json:"receiver"`
	Senders  []Sender `json:"senders,omitempty"`

	SyncNames string `json:"sync_names,omitempty"` // synchronous_standby_names in force
	Barrier   uint64 `json:"barrier"`              // epoch for which a synchronous commit was acknowledged
	BarrierAt LSN    `json:"barrier_at"`           // a position in that commit, past everything acknowledged before it
	Open      uint64 `json:"open"`                 // epoch for which ordinary clients may write
	Stopping  bool   `json:"stopping,omitempty"`   // this node's xpd is being shut down

	// LeaseLeft is for how long yet this node may trust what it knows of the primary.
	LeaseLeft time.Duration `json:"lease_left"`

	// LeaderFor is for how long this node has heard a Raft leader, and Leaderless for how
	// long it had heard none before that, both but for short breaks; 0 if it does not, or
	// did since it was started.
	LeaderFor  time.Duration `json:"leader_for,omitempty"`
	Leaderless time.Duration `json:"leaderless,omitempty"`

	// AnsweredAgo is how long ago PostgreSQL answered the agent, or was started or
	// found if it has not yet; zero if it is down. One that hangs is not down.
	AnsweredAgo time.Duration `json:"answered_ago"`

	// Evidence of a server that answers and yet does not work; zero while it does, and
	// when it is down.
	ConnectStalled time.Duration `json:"connect_stalled,omitempty"` // since a new connection was last possible
	WriteStalled   time.Duration `json:"write_stalled,omitempty"`   // since WAL that waits for this node's own disk last got on
	DataStalled    time.Duration `json:"data_stalled,omitempty"`    // since the disk of the data last answered anything, while something waits for it

	WriteRefused *Refusal `json:"write_refused,omitempty"` // of a write that was just tried; nil while they go through

	Slots    []SlotWAL  `json:"slots,omitempty"`   // those that hold much, or lost what they held
	Archive  *Archive   `json:"archive,omitempty"` // nil while nothing waits to be archived
	Disks    []Disk     `json:"disks,omitempty"`
	SetAside []SetAside `json:"set_aside,omitempty"`      // diverged WAL that is kept, oldest first
	Ended    *Ended     `json:"ended_sessions,omitempty"` // the last that were ended because writes waited for them

	Config        uint64    `json:"config"`                       // version of the Config that the configuration files have
	Pending       []string  `json:"pending_restart,omitempty"`    // settings that wait for a restart of PostgreSQL
	Higher        []string  `json:"pending_higher,omitempty"`     // of Pending, what a standby may not have less of than its primary, and gets higher
	Lower         []string  `json:"pending_lower,omitempty"`      // the same, and gets lower
	Refused       []string  `json:"refused,omitempty"`            // settings that PostgreSQL does not take, with the reason; it runs without them
	Overrides     []string  `json:"overrides,omitempty"`          // settings and roles of the agent's own that were changed by hand, and taken back
	Weak          []string  `json:"weak,omitempty"`               // roles and databases whose commits do not wait for a standby; a session that says so itself shows nowhere
	Unready       []string  `json:"unready,omitempty"`            // why a change of primary would fail at this node, though all seems well
	Collations    []string  `json:"changed_collations,omitempty"` // databases whose indexes were built with another collation version than this host has
	Crowd         []string  `json:"crowd,omitempty"`              // who holds all connections, where others get none
	LogicalSlots  []string  `json:"logical_slots,omitempty"`      // of a primary; without copies they would not survive the loss of this node
	CopiedSlots   []string  `json:"copied_slots,omitempty"`       // of those, the ones that a promotion of this standby would keep
	UncopiedSlots []string  `json:"uncopied_slots,omitempty"`     // of those, the ones that this standby copies when it is restarted
	UnusedTLS     string    `json:"unused_tls,omitempty"`         // why the files in the TLS folder are not in use, but those of before
	Restarted     uint64    `json:"restarted,omitempty"`          // number of the last restart order that was carried out
	Cloned        uint64    `json:"cloned,omitempty"`             // number of the last clone that was asked for, and made or taken back
	DataBytes     uint64    `json:"data_bytes,omitempty"`         // size of all databases, looked at now and then; 0 unknown
	Wall          time.Time `json:"wall"`                         // this node's clock, to compare clocks by

	FailoverSlots bool `json:"failover_slots,omitempty"` // it has the settings with which PostgreSQL synchronises such slots
	OwnSlots      bool `json:"own_slots,omitempty"`      // of a standby: somebody decodes there

	LogicalSlotsIn uint64      `json:"logical_slots_in,omitempty"` // the epoch in which this node led when LogicalSlots were listed
	Lacks          []string    `json:"lacks,omitempty"`            // locales and libraries that databases need and this host does not have
	Locks          []LockQueue `json:"locks,omitempty"`            // of a primary; those in which xpd waits first

	CertificateEnds time.Time `json:"certificate_ends,omitzero"` // of this node, or its CA before it
	RunsSince       time.Time `json:"runs_since,omitzero"`       // its xpd has seen PostgreSQL answer, by the clock of Wall
	Unheard         []NodeID  `json:"unheard,omitempty"`         // whose xpd this node has not heard for a while
	Unreached       []NodeID  `json:"unreached,omitempty"`       // whose PostgreSQL it could not connect to for a while

	ForbidsPrograms bool `json:"forbids_programs,omitempty"` // its host takes no settings from the cluster for which RunsCode is true

	Tries    bool      `json:"tries,omitempty"`    // this node's xpd knows trials of settings
	Requests *Requests `json:"requests,omitempty"` // that this node's xpd answered lately; nil: none
	Pool     *PoolUse  `json:"exhausted_pool,omitempty"`

	Backups  *BackupReport `json:"backups,omitempty"`
	Sinks    []string      `json:"sinks,omitempty"`    // that it feeds and somebody should see to, and why
	Feeds    []string      `json:"feeds,omitempty"`    // that it runs, likewise
	Untold   []string      `json:"untold,omitempty"`   // receivers of messages that it does not reach, and why
	Delaying bool          `json:"delaying,omitempty"` // its replay waits on purpose

	Upgrades bool          `json:"upgrades,omitempty"` // this node's xpd knows upgrades of PostgreSQL
	Upgrade  UpgradeReport `json:"upgrade,omitzero"`

	Order     OrderStatus `json:"order"`
	LastError string      `json:"last_error,omitempty"` // from PostgreSQL's own log or a failed probe
}

// Requests are those for and about units that a node has answered in the last ten seconds.
type Requests struct {
	Count  int           `json:"count"`
	Failed int           `json:"failed"` // by no fault of the client
	P95    time.Duration `json:"p95_ns"` // so long took 95 of 100 at most
}

// Refusal is what a PostgreSQL says that is open to clients and takes no writes. It
// stands, also while the server is down or a standby, until the node could write again.
type Refusal struct {
	For   time.Duration `json:"for"` // since the first refusal
	Error string        `json:"error"`
	Disk  bool          `json:"disk,omitempty"` // for the sake of this node's disk: another node may take writes
}

// LockQueue is sessions that have waited for seconds, and the one at the head of their queue.
type LockQueue struct {
	PID      int           `json:"pid"` // that holds the lock; 0 is a prepared transaction
	User     string        `json:"user"`
	Program  string        `json:"application,omitempty"`
	State    string        `json:"state"` // as in pg_stat_activity
	Database string        `json:"database"`
	Waiting  int           `json:"waiting"`
	For      time.Duration `json:"for"`
	Service  bool          `json:"service,omitempty"` // sessions of xpd's own wait there, for somebody else
}

// Disk is a filesystem that the node depends on.
type Disk struct {
	Use   string `json:"use"` // data, wal or state
	Path  string `json:"path"`
	Free  uint64 `json:"free_bytes"`
	Total uint64 `json:"total_bytes"`

	FullIn time.Duration `json:"full_in,omitempty"` // at the rate of the last hour, or of the last minute if that fills it within one; 0 if it does not fill up, or that is not known yet
}

// Archive is what a node has yet to send to the WAL archive.
type Archive struct {
	Waiting int           `json:"waiting"`          // files
	Failed  string        `json:"failed,omitempty"` // the file that the archiver of a primary cannot archive
	For     time.Duration `json:"for,omitempty"`    // since it archived anything, if it fails
}

// SlotWAL is WAL that a server keeps for whoever reads through a replication slot.
type SlotWAL struct {
	Slot  string `json:"slot"`
	Bytes uint64 `json:"bytes"`
	Lost  bool   `json:"lost,omitempty"` // it was more than a slot may hold: who reads there cannot go on
}

// Scarce reports whether so little is free that writes are about to be refused.
func (d Disk) Scarce() bool { return d.Total > 0 && d.Free < min(d.Total/8, 256<<20) }

// SetAside is WAL that a node had and the cluster did not: nothing in it was ever
// acknowledged.
type SetAside struct {
	At    time.Time `json:"at"`
	From  Position  `json:"from"` // where it left the cluster's history
	To    LSN       `json:"to"`   // its end; 0 if that is not known
	Bytes int64     `json:"bytes"`
	Path  string    `json:"path"`
}

// Ended are sessions of a standby that xpd ended: one of them held up its replay, and writes
// waited for that.
type Ended struct {
	At       time.Time `json:"at"`
	Sessions []string  `json:"sessions"`       // for people; the oldest transactions
	More     int       `json:"more,omitempty"` // that are not named
}

// Running reports whether PostgreSQL answers queries.
func (r Report) Running() bool { return r.Process == ProcessRunning }

// Down reports whether there is certainly no PostgreSQL process.
func (r Report) Down() bool {
	return (r.Process == ProcessStopped || r.Process == ProcessCrashed) && !r.Ending
}

// Shut reports whether no commit is possible any more, though processes may be left: a primary
// that was stopped has written its last.
func (r Report) Shut() bool { return r.Down() || (r.Ending && r.Process == ProcessStopped) }

// Outdated reports whether another PostgreSQL is installed than the one that runs.
func (r Report) Outdated() bool {
	return r.Running() && r.Version != "" && r.Installed != "" && r.Version != r.Installed
}

// OutOfRoom reports whether the node has next to no room for data or WAL, as of a moment ago.
func (r Report) OutOfRoom() bool {
	return slices.ContainsFunc(r.Disks, func(d Disk) bool { return d.Use != "state" && d.Free < min(d.Total/16, 64<<20) })
}

// Sender returns the walsender that serves id.
func (r Report) Sender(id NodeID) (Sender, bool) {
	for _, s := range r.Senders {
		if s.Node == id {
			return s, true
		}
	}
	return Sender{}, false
}
