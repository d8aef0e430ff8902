package pgcluster

import (
	"slices"
	"time"
)

// Role is the replication role of a PostgreSQL server. For a stopped server, it is the role in which the data directory
// would start.
type Role string

// Roles. RoleNone means that there is no data directory.
const (
	RoleNone    Role = "none"
	RolePrimary Role = "primary"
	RoleStandby Role = "standby"
)

// Process is the state of the PostgreSQL server process.
//
//openapi:schema {"enum": ["stopped", "crashed", "starting", "running", "foreign"]}
type Process string

// Process states. ProcessCrashed means that the server exited without a request from xpd.
const (
	ProcessStopped  Process = "stopped"
	ProcessCrashed  Process = "crashed"
	ProcessStarting Process = "starting"
	ProcessRunning  Process = "running" // responds to queries
	ProcessForeign  Process = "foreign" // runs with a configuration that xpd does not manage; the first order adopts it
)

// Stamp is the sequence number of an order, which is a command from the Raft leader to a node's agent. An agent refuses an
// order whose stamp is below the highest stamp that it has stored durably.
//
//openapi:name OrderStamp
type Stamp struct {
	Epoch uint64 `json:"epoch"` // The epoch of the primary that the order refers to.
	Term  uint64 `json:"term"`  // The Raft term of the leader that sent the order.
	Index uint64 `json:"index"` // The Raft index of the state that justifies the order.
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
//
//openapi:inline
type Sender struct {
	Node         NodeID        `json:"node"`
	Streaming    bool          `json:"streaming"`     // True if the sender's state is streaming, and not catchup or backup.
	SyncPriority int           `json:"sync_priority"` // The priority that the WAL sender has loaded. The value 0 means asynchronous.
	Flushed      LSN           `json:"flushed"`
	Replayed     LSN           `json:"replayed"`
	ReplayLag    time.Duration `json:"replay_lag"`        // The replay lag in nanoseconds.
	Slow         time.Duration `json:"slow_ns,omitempty"` // How long the standby took to confirm WAL in the last ten seconds. The resolution is the probe interval.
}

// Receiver is the standby's side of streaming.
//
//openapi:inline
type Receiver struct {
	Upstream  NodeID        `json:"upstream"`  // The node that this standby was ordered to follow. It is empty while the standby is detached.
	Streaming bool          `json:"streaming"` // True if a WAL receiver is connected.
	HeardAgo  time.Duration `json:"heard_ago"` // The nanoseconds since the upstream last sent a message. The value is meaningful only while streaming.
}

// OrderStatus is the agent's progress with the last order that it accepted.
type OrderStatus struct {
	Kind  OrderKind `json:"kind"`
	Stamp Stamp     `json:"stamp"`
	Step  string    `json:"step"` // A description of the current step.

	// The field is set for a lead order, once the sync names and the senders have been read after the order was accepted.
	SyncSeq uint64 `json:"sync_seq,omitempty"`

	Upstream NodeID   `json:"upstream,omitempty"` // In a follow order, the node to stream from.
	Timeline Timeline `json:"timeline,omitempty"` // In a follow order, the last timeline of the ordered lineage.
	Reclone  bool     `json:"reclone,omitempty"`  // In a follow order, true if the node must clone unless it has already followed this epoch.
	Clone    uint64   `json:"clone,omitempty"`    // In a follow order, the number of the requested clone. In a restore order, the job ID.
	Sync     string   `json:"sync,omitempty"`     // In a follow order, the rule with which the standby is ready for promotion once the order is done.

	Upgrade UpgradeOrder `json:"upgrade,omitzero"` // In an upgrade order, the step of the major upgrade.

	Replay        bool   `json:"replay,omitempty"`         // True for a recruit order that replays the WAL in the backup repositories.
	ReplayProblem string `json:"replay_problem,omitempty"` // The reason why that replay has ended before the end of the archived WAL.

	Done  bool   `json:"done"`
	Error string `json:"error,omitempty"` // The error of the last attempt. The agent keeps retrying.
	Stuck bool   `json:"stuck,omitempty"` // True if attempts have failed with the same error for some time.
}

// Report is an agent's snapshot of its node's status.
//
//openapi:name NodeReport
type Report struct {
	Node     NodeID  `json:"node"`
	Seq      uint64  `json:"seq"` // The sequence number increases when anything other than a position changes.
	SystemID string  `json:"system_id,omitempty"`
	Folder   string  `json:"folder,omitempty"`   // The name of the node's data directory. Each new directory gets a different name.
	AnyName  bool    `json:"any_name,omitempty"` // True if the node's xpd supports member names with capitals or hyphens.
	Roster   bool    `json:"roster,omitempty"`   // True if the node's xpd keeps tokens and users in the cluster state.
	Process  Process `json:"process"`
	Ending   bool    `json:"ending,omitempty"`    // True if PostgreSQL crashed or was stopped, and its remaining processes are being terminated.
	ByOthers bool    `json:"by_others,omitempty"` // True if something other than xpd shut PostgreSQL down. xpd treats that as a crash.
	Role     Role    `json:"role"`

	ManagesHBA bool `json:"manages_hba,omitempty"` // True if the node's xpd applies managed pg_hba.conf rules.

	// True if a rewind has started and not finished. PostgreSQL cannot start, and the role is the last known one.
	Torn    bool   `json:"torn,omitempty"`
	Damaged string `json:"damaged,omitempty"` // The reason why the control file cannot be read. PostgreSQL cannot start, and the role is the last known one.

	Version   string `json:"postgres_version,omitempty"`   // The version of the running PostgreSQL.
	Installed string `json:"postgres_installed,omitempty"` // The PostgreSQL version that a restart would run.

	// The end of the WAL that this node has flushed. For a stopped server, it is known only after a clean shutdown.
	Position      Position `json:"position"`
	PositionKnown bool     `json:"position_known"`
	Replayed      LSN      `json:"replayed"`          // The replay position of a standby.
	Lineage       Lineage  `json:"lineage,omitempty"` // The timeline switches, oldest first.

	Snapshot       Snapshot `json:"snapshot,omitzero"`         // The transactions that a standby has replayed.
	RecoversWrites bool     `json:"recovers_writes,omitempty"` // True if the node's xpd saves lost writes before a rewind or a clone.

	// The partial WAL record that a standby had when it last detached for a failover, if there was one.
	Partial PartialRecord `json:"partial_record,omitzero"`

	Pledged   Stamp  `json:"pledged"`   // The highest stamp that the node has stored durably.
	Recruited uint64 `json:"recruited"` // The epoch for which the node is detached: it has promised to reject older epochs, does not stream, and is not the primary.
	Led       uint64 `json:"led"`       // The last epoch in which the node became the primary. A clone resets it to 0.
	Followed  uint64 `json:"followed"`  // The last epoch for whose primary the node was given an upstream.

	Receiver Receiver `json:"receiver"`
	Senders  []Sender `json:"senders,omitempty"`

	SyncNames string `json:"sync_names,omitempty"` // The value of synchronous_standby_names in effect.
	Barrier   uint64 `json:"barrier"`              // The epoch for which a synchronous commit was acknowledged.
	BarrierAt LSN    `json:"barrier_at"`           // A position in that commit, after all commits that were acknowledged earlier.
	Open      uint64 `json:"open"`                 // The epoch for which ordinary clients can write.
	Stopping  bool   `json:"stopping,omitempty"`   // True while the node's xpd shuts down.

	// How much longer the node can trust its view of the primary, in nanoseconds.
	LeaseLeft time.Duration `json:"lease_left"`

	// How long the node has been in contact with a Raft leader, in nanoseconds and ignoring short breaks. It is 0 if the node
	// has no contact.
	LeaderFor time.Duration `json:"leader_for,omitempty"`
	// How long the node had no leader before that, in nanoseconds and ignoring short breaks. It is 0 if the node has had
	// contact since it started.
	Leaderless time.Duration `json:"leaderless,omitempty"`

	// The nanoseconds since PostgreSQL last responded to the agent or, before its first response, since it was started or
	// found. It is 0 if PostgreSQL is down. A hanging server does not count as down.
	AnsweredAgo time.Duration `json:"answered_ago"`

	// The nanoseconds since a new connection was last possible. Like the next two fields, it is 0 while the server works or is
	// down.
	ConnectStalled time.Duration `json:"connect_stalled,omitempty"`
	WriteStalled   time.Duration `json:"write_stalled,omitempty"` // The nanoseconds since WAL that waits for the node's own disk last made progress.
	DataStalled    time.Duration `json:"data_stalled,omitempty"`  // The nanoseconds since the data disk last responded, while a request waits for it.

	WriteRefused *Refusal `json:"write_refused,omitempty"` // The error of a recent test write on a primary that accepts clients. It stays until the node can write again.

	Slots    []SlotWAL  `json:"slots,omitempty"`   // The replication slots that retain much WAL or have lost their WAL.
	Archive  *Archive   `json:"archive,omitempty"` // The WAL that is waiting to be archived, if there is any.
	Disks    []Disk     `json:"disks,omitempty"`
	SetAside []SetAside `json:"set_aside,omitempty"`      // The diverged WAL that the node keeps, oldest first.
	Ended    *Ended     `json:"ended_sessions,omitempty"` // The last sessions that were terminated because they blocked replay on this standby, and therefore writes.

	Config        uint64    `json:"config"`                       // The version of the settings in the configuration files.
	Pending       []string  `json:"pending_restart,omitempty"`    // The settings that wait for a restart of PostgreSQL.
	Higher        []string  `json:"pending_higher,omitempty"`     // The pending settings that increase and must not be lower on a standby than on its primary.
	Lower         []string  `json:"pending_lower,omitempty"`      // The pending settings that decrease and must not be lower on a standby than on its primary.
	Refused       []string  `json:"refused,omitempty"`            // The settings that PostgreSQL rejects, each with the reason. PostgreSQL runs without them.
	Overrides     []string  `json:"overrides,omitempty"`          // Manual changes to xpd's own settings and roles that xpd has reverted.
	Weak          []string  `json:"weak,omitempty"`               // The roles and databases whose commits do not wait for a standby. A setting in a single session is not detected.
	Unready       []string  `json:"unready,omitempty"`            // The reasons why a change of the primary would fail on this node, although the node seems healthy.
	Collations    []string  `json:"changed_collations,omitempty"` // The databases whose indexes were built with a different collation version than this host has.
	Crowd         []string  `json:"crowd,omitempty"`              // The clients that hold all connections while other clients get none.
	LogicalSlots  []string  `json:"logical_slots,omitempty"`      // The logical slots of a primary. A slot without a copy does not survive the loss of this node.
	CopiedSlots   []string  `json:"copied_slots,omitempty"`       // The primary's logical slots that a promotion of this standby would keep.
	UncopiedSlots []string  `json:"uncopied_slots,omitempty"`     // The primary's logical slots that this standby copies after a restart.
	UnusedTLS     string    `json:"unused_tls,omitempty"`         // The reason why the node still uses its earlier certificates instead of the files in the TLS directory.
	Restarted     uint64    `json:"restarted,omitempty"`          // The number of the last completed restart order.
	Cloned        uint64    `json:"cloned,omitempty"`             // The number of the last requested clone that was completed or cancelled.
	DataBytes     uint64    `json:"data_bytes,omitempty"`         // The size of all databases, measured periodically, or 0 if unknown.
	Wall          time.Time `json:"wall"`                         // The node's clock, for detecting clock skew.

	FailoverSlots bool `json:"failover_slots,omitempty"` // True if the node has the settings that PostgreSQL needs to synchronize failover slots.
	OwnSlots      bool `json:"own_slots,omitempty"`      // True if a client uses logical decoding on this standby.

	LogicalSlotsIn uint64      `json:"logical_slots_in,omitempty"` // The epoch in which this node was the primary when it listed its logical slots.
	Lacks          []string    `json:"lacks,omitempty"`            // The locales, libraries and time zones that databases need and that are missing on this host.
	MD5Roles       []string    `json:"md5_roles,omitempty"`        // The roles that cannot log in because their password is an MD5 hash. Only a primary reports them.
	Locks          []LockQueue `json:"locks,omitempty"`            // The lock queues on a primary. Queues in which xpd waits come first.
	Unlogged       []string    `json:"unlogged,omitempty"`         // The unlogged tables and sequences of a primary whose contents a change of primary would lose.

	LacksLegacyZones bool `json:"lacks_legacy_zones,omitempty"` // True if the host has no time zones such as US/Eastern.

	Subscriptions      []string `json:"subscriptions,omitempty"`       // The subscriptions of all databases.
	HoldsSubscriptions bool     `json:"holds_subscriptions,omitempty"` // True if the node's xpd can disable subscriptions in a promotion.
	ReplaysArchive     bool     `json:"replays_archive,omitempty"`     // True if backups are enabled, and the node's xpd can replay their WAL before a promotion.

	CertificateEnds time.Time `json:"certificate_ends,omitzero"` // The expiry of the node's certificate, or of its CA if that is earlier.
	RunsSince       time.Time `json:"runs_since,omitzero"`       // The time since which xpd has seen PostgreSQL respond, by the node's clock.
	Unheard         []NodeID  `json:"unheard,omitempty"`         // The nodes whose xpd this node has not reached for some time.
	Unreached       []NodeID  `json:"unreached,omitempty"`       // The nodes whose PostgreSQL this node has not reached for some time.

	ForbidsPrograms bool `json:"forbids_programs,omitempty"` // True if the host rejects cluster-wide settings that name programs or libraries.

	Tries    bool      `json:"tries,omitempty"`    // True if the node's xpd supports trials of settings.
	Requests *Requests `json:"requests,omitempty"` // The requests that the node's xpd served in the last ten seconds, if there were any.
	Pool     *PoolUse  `json:"exhausted_pool,omitempty"`

	// The number of requests of the last complete second, by latency. The first bucket ends at 0.1 ms, and each further bucket ends a third later.
	Latencies []int    `json:"latencies,omitempty"`
	Jobs      []string `json:"jobs,omitempty"` // The background jobs that ran on the node in the last second.

	Backups  *BackupReport `json:"backups,omitempty"`
	Delaying bool          `json:"delaying,omitempty"` // True while a configured delay holds back replay.

	Endpoints *Endpoints `json:"endpoints,omitempty"` // The stable ports for PostgreSQL clients, if the node serves them.

	// The findings of the node's features, such as sinks, feeds and notifications.
	Findings []ReportedFinding `json:"findings,omitempty"`

	// Nodes of release 0.3 send and read these three lists instead of Findings.

	// The sinks that need attention, each with the reason. Nodes of release 0.3 use this list and the next two instead of
	// findings.
	Sinks  []string `json:"sinks,omitempty"`
	Feeds  []string `json:"feeds,omitempty"`  // The feeds that need attention, each with the reason.
	Untold []string `json:"untold,omitempty"` // The unreachable notification receivers, each with the reason.

	Upgrades bool          `json:"upgrades,omitempty"` // True if the node's xpd supports major upgrades of PostgreSQL.
	Upgrade  UpgradeReport `json:"upgrade,omitzero"`   // The node's progress in a major upgrade.

	// The progress of the node's clone of a server that is not adopted yet. It is empty once the clone has caught up.
	Cloning string `json:"cloning,omitempty"`

	Releases bool            `json:"releases,omitempty"` // True if the node's xpd supports pgctl release.
	Release  ReleaseProgress `json:"release,omitzero"`

	StoresResults bool `json:"stores_results,omitempty"` // True if the node's xpd needs no incremental aggregates for its reports.

	LatestErasure int64 `json:"latest_erasure_us,omitempty"` // The latest time in the node's erasure ledger, in microseconds since 1970.

	Site NodeSite `json:"site,omitzero"`

	Order     OrderStatus `json:"order"`
	LastError string      `json:"last_error,omitempty"` // The last error from PostgreSQL's log or from a failed probe.
}

// ReportedFinding is a finding of pgctl doctor that a node reports about itself.
//
//openapi:inline
type ReportedFinding struct {
	Code     string `json:"code"`     // One of the codes in docs/reference/doctor-codes.md.
	Severity string `json:"severity"` // The severity is critical, warning or notice.
	Problem  string `json:"problem"`  // A description of the problem.
	Do       string `json:"do"`       // The suggested next step.
}

// Requests summarizes the requests about units, such as assignments, that a node served in the last ten seconds.
//
//openapi:inline
type Requests struct {
	Count  int           `json:"count"`
	Failed int           `json:"failed"` // The number of requests that failed with a server error.
	P95    time.Duration `json:"p95_ns"` // The p95 latency.
}

// Refusal describes a primary that accepts clients but rejects writes. It is reported until the node can write
// again, even while the server is down or is a standby.
//
//openapi:inline
type Refusal struct {
	For   time.Duration `json:"for"` // The nanoseconds since the first refused write.
	Error string        `json:"error"`
	Disk  bool          `json:"disk,omitempty"` // True if the node's disk is the cause, so that another node may be able to accept writes.

	Guarded bool `json:"guarded,omitempty"` // True if xpd restricts writes to keep a disk from filling up. An operator can still drop data.
}

// LockQueue describes sessions that have waited several seconds for a lock, and the session that blocks them.
//
//openapi:inline
type LockQueue struct {
	PID      int           `json:"pid"` // The process that holds the lock. The value 0 means a prepared transaction.
	User     string        `json:"user"`
	Program  string        `json:"application,omitempty"`
	State    string        `json:"state"` // The state in pg_stat_activity.
	Database string        `json:"database"`
	Waiting  int           `json:"waiting"`
	For      time.Duration `json:"for"`               // The waiting time in nanoseconds.
	Service  bool          `json:"service,omitempty"` // True if xpd's own sessions wait in the queue for another client.
}

// Disk is a filesystem that the node depends on.
//
//openapi:inline
type Disk struct {
	Use   string `json:"use" jsonschema:"enum=data,enum=wal,enum=state"`
	Path  string `json:"path"`
	Free  uint64 `json:"free_bytes"`
	Total uint64 `json:"total_bytes"`

	// The nanoseconds until the disk is full at the last hour's rate, or at the last minute's rate if that fills it within an
	// hour. It is 0 if the disk is not filling or the rate is unknown.
	FullIn time.Duration `json:"full_in,omitempty"`
}

// Archive describes the WAL that a node has not yet archived.
//
//openapi:inline
type Archive struct {
	Waiting int           `json:"waiting"`          // The number of waiting files.
	Failed  string        `json:"failed,omitempty"` // The file that a primary's archiver fails to archive.
	For     time.Duration `json:"for,omitempty"`    // If archiving fails, the nanoseconds since the last success.
}

// SlotWAL is the amount of WAL that a replication slot retains for its consumer.
//
//openapi:inline
type SlotWAL struct {
	Slot  string `json:"slot"`
	Bytes uint64 `json:"bytes"`
	Lost  bool   `json:"lost,omitempty"` // True if the slot exceeded its WAL limit, so that its consumer cannot continue.
}

// MinFree returns the free space, in bytes, below which the disk is scarce.
func (d Disk) MinFree() uint64 { return min(d.Total/8, 256<<20) }

// Scarce reports whether the disk is so full that writes are about to be rejected.
func (d Disk) Scarce() bool { return d.Free < d.MinFree() }

// Tight reports whether the disk is scarce or close to being scarce.
func (d Disk) Tight() bool { return d.Free < 2*d.MinFree() }

// HasAmpleSpace reports whether the node has so much free disk space that the data that fills another node's disk cannot explain the
// difference. Nodes with the same data differ by the WAL that they keep. A dedicated WAL disk is meant to be mostly in use.
func (r Report) HasAmpleSpace() bool {
	return !slices.ContainsFunc(r.Disks, func(d Disk) bool {
		return d.Use == "wal" && d.Tight() || d.Use == "data" && d.Free < min(d.Total/3, 2<<30)
	})
}

// SetAside is diverged WAL that a node keeps, although it is not part of the cluster's history. Its commits were not
// acknowledged, unless a forced failover or the promotion of a site has lost them.
type SetAside struct {
	At    time.Time `json:"at"`
	From  Position  `json:"from"` // The position at which the WAL diverged from the cluster's history.
	To    LSN       `json:"to"`   // The end of the diverged WAL, or 0 if unknown.
	Bytes int64     `json:"bytes"`
	Path  string    `json:"path"` // The location on the node.
}

// Ended lists the sessions that xpd terminated on a standby, because one of them blocked replay and writes were waiting
// for replay.
//
//openapi:inline
type Ended struct {
	At       time.Time `json:"at"`
	Sessions []string  `json:"sessions"`       // Descriptions of the sessions with the oldest transactions.
	More     int       `json:"more,omitempty"` // The number of further sessions that are not listed.
}

// Running reports whether PostgreSQL answers queries.
func (r Report) Running() bool { return r.Process == ProcessRunning }

// Down reports whether there is certainly no PostgreSQL process.
func (r Report) Down() bool {
	return (r.Process == ProcessStopped || r.Process == ProcessCrashed) && !r.Ending
}

// Shut reports whether the server has shut down and can no longer commit. Unlike Down, it is also true for a stopped primary whose
// remaining processes are still exiting.
func (r Report) Shut() bool { return r.Down() || (r.Ending && r.Process == ProcessStopped) }

// Outdated reports whether the installed PostgreSQL version differs from the running version.
func (r Report) Outdated() bool {
	return r.Running() && r.Version != "" && r.Installed != "" && r.Version != r.Installed
}

// OutOfRoom reports whether the data disk or the WAL disk was almost full at the last measurement.
func (r Report) OutOfRoom() bool {
	return slices.ContainsFunc(r.Disks, func(d Disk) bool { return d.Use != "state" && d.Free < min(d.Total/16, 64<<20) })
}

// Sender returns the walsender that serves the standby id, and whether there is one.
func (r Report) Sender(id NodeID) (Sender, bool) {
	for _, s := range r.Senders {
		if s.Node == id {
			return s, true
		}
	}
	return Sender{}, false
}
