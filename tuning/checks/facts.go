package checks

import (
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Facts holds the cumulative statistics and the current activity of a node's PostgreSQL. Identifiers are quoted where
// SQL requires it. Durations are in seconds and sizes in bytes.
//
//openapi:name NodeStatistics
type Facts struct {
	Node       pgcluster.NodeID `json:"node"`
	Host       Host             `json:"host"`
	Server     Server           `json:"server"`
	Databases  []Database       `json:"databases"`
	Statements []Statement      `json:"statements"` // The statements with the highest total time.
	Counted    bool             `json:"counted"`    // True if statement statistics from pg_stat_statements are available.
	Unread     []Unread         `json:"unread"`     // The databases whose statistics could not be read.
}

// Host holds kernel counters since the host was started.
//
//openapi:name HostCounters
type Host struct {
	HugePages     int64 `json:"huge_pages"` // The number of reserved huge pages.
	HugePagesFree int64 `json:"huge_pages_free"`
	Sent          int64 `json:"sent"`      // The number of TCP segments sent.
	Resent        int64 `json:"resent"`    // The number of TCP segments retransmitted.
	Overflows     int64 `json:"overflows"` // Connections that were refused because the accept queue was full.
}

// Unread names a database whose statistics could not be read.
//
//openapi:name StatisticsUnread
type Unread struct {
	Database string `json:"database"`
	Error    string `json:"error"`
}

// Server holds the statistics that concern all databases of a node.
//
//openapi:name ServerStatistics
type Server struct {
	At       time.Time         `json:"at"` // When the statistics were read.
	Standby  bool              `json:"standby"`
	Settings map[string]string `json:"settings"` // The settings that the checks use.
	Pending  []string          `json:"pending"`  // Settings that are pending a restart.
	Faults   []string          `json:"faults"`   // Errors in configuration files.
	Trusted  []string          `json:"trusted"`  // Addresses that can connect without a password.
	Chosen   []Chosen          `json:"chosen"`   // Settings of individual roles and databases.

	Writer    Writer       `json:"writer"`
	WAL       WAL          `json:"wal"`
	Archive   Archive      `json:"archive"`
	Caches    []Cache      `json:"caches"`   // The SLRU caches, which hold transaction state.
	Sessions  int64        `json:"sessions"` // The number of client connections.
	Open      []Session    `json:"open"`     // Sessions with an open transaction, oldest first.
	Waits     []Wait       `json:"waits"`    // Sessions that wait for a lock, longest first.
	Prepared  []Prepared   `json:"prepared"`
	Slots     []Slot       `json:"slots"`
	Receivers []Receiver   `json:"receivers"`
	Vacuums   int64        `json:"vacuums"` // The number of running autovacuum workers.
	Roles     []Connection `json:"roles"`   // Roles that have a connection limit.
}

// Chosen is a setting of a role, of a database, or of a role in a database.
//
//openapi:name StatisticsChosen
type Chosen struct {
	Role     string `json:"role"`
	Database string `json:"database"`
	Setting  string `json:"setting"` // The setting as name=value.
}

// Writer counts checkpoints and buffer writes.
//
//openapi:name StatisticsWriter
type Writer struct {
	Since     time.Time `json:"since"`     // When the statistics were reset.
	Timed     int64     `json:"timed"`     // Checkpoints that started on schedule.
	Requested int64     `json:"requested"` // Checkpoints that started early, because of WAL volume or a command.
	Written   int64     `json:"written"`   // Pages written by checkpoints.
	Cleaned   int64     `json:"cleaned"`   // Pages written by the background writer.
	Stopped   int64     `json:"stopped"`   // How often the background writer reached its limit.
	Backends  int64     `json:"backends"`  // Pages written by sessions.
	Synced    int64     `json:"synced"`    // How often sessions had to call fsync themselves.
}

// WAL holds the counters of pg_stat_wal.
//
//openapi:name StatisticsWAL
type WAL struct {
	Since  time.Time `json:"since"`
	Bytes  float64   `json:"bytes"`
	Record int64     `json:"records"`
	Images int64     `json:"images"` // The number of full-page images.
	Full   int64     `json:"full"`   // How often the WAL buffers were full.
}

// Archive holds the counters of pg_stat_archiver.
//
//openapi:name StatisticsArchive
type Archive struct {
	Done     int64      `json:"done"`   // The number of archived WAL files.
	Failed   int64      `json:"failed"` // The number of failed attempts.
	LastDone *time.Time `json:"last_done" jsonschema:"nullable"`
	LastFail *time.Time `json:"last_fail" jsonschema:"nullable"`
	File     string     `json:"file"`  // The last file that could not be archived.
	Ready    int64      `json:"ready"` // The number of WAL files that wait to be archived.
}

// Cache is a row of pg_stat_slru.
//
//openapi:name StatisticsCache
type Cache struct {
	Name  string    `json:"name"`
	Since time.Time `json:"since"`
	Hit   int64     `json:"hit"`
	Read  int64     `json:"read"`
}

// Session is a session with an open transaction.
//
//openapi:name StatisticsSession
type Session struct {
	PID         int     `json:"pid"`
	Database    string  `json:"database"`
	User        string  `json:"user"`
	Application string  `json:"application"`
	State       string  `json:"state"`
	Age         float64 `json:"age"`     // The age of the transaction.
	Idle        float64 `json:"idle"`    // The time since the last change of state.
	Horizon     int64   `json:"horizon"` // The number of transactions by which the session holds back VACUUM.
}

// Wait is a session that waits for a lock.
//
//openapi:name StatisticsWait
type Wait struct {
	PID      int     `json:"pid"`
	Database string  `json:"database"`
	Mode     string  `json:"mode"`     // The requested lock mode.
	Age      float64 `json:"age"`      // How long the session has waited.
	Blockers []int   `json:"blockers"` // The PIDs of the blocking sessions. 0 stands for a prepared transaction.
}

// Prepared is a prepared transaction that is still open.
//
//openapi:name StatisticsPrepared
type Prepared struct {
	Name     string  `json:"name"` // The name, quoted as a literal.
	Database string  `json:"database"`
	Owner    string  `json:"owner"`
	Age      float64 `json:"age"`     // The time since the transaction was prepared.
	Horizon  int64   `json:"horizon"` // The number of transactions by which the prepared transaction holds back VACUUM.
}

// Slot is a replication slot.
//
//openapi:name StatisticsSlot
type Slot struct {
	Name     string `json:"name"`
	Kind     string `json:"kind"` // Either physical or logical.
	Active   bool   `json:"active"`
	Status   string `json:"status"`   // The slot's wal_status: reserved, extended, unreserved or lost. Empty if the slot has never reserved WAL.
	Retained int64  `json:"retained"` // The size of the WAL that the slot retains.
	Horizon  int64  `json:"horizon"`  // The number of transactions by which the slot holds back VACUUM.
}

// Receiver is a client that streams WAL from the node.
//
//openapi:name StatisticsReceiver
type Receiver struct {
	Name    string  `json:"name"`
	Behind  int64   `json:"behind"`  // The size of the WAL that was sent but not yet replayed.
	Lag     float64 `json:"lag"`     // The replay lag.
	Horizon int64   `json:"horizon"` // The number of transactions by which the client holds back VACUUM.
}

// Connection is a role that has a connection limit.
//
//openapi:name StatisticsConnection
type Connection struct {
	Role  string `json:"role"`
	Limit int64  `json:"limit"`
	Used  int64  `json:"used"`
}
