// Package activity finds the current bottleneck for requests. For a short window, each node repeatedly samples which
// stage its requests are in and what its PostgreSQL sessions wait for. Sampling captures hanging requests as well as
// completed requests. [Judge] combines the samples of all nodes and names the bottleneck, a [Limit].
//
// Numbers of requests and sessions are averages over the window, which equal the seconds spent per second.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package activity

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Window is how long a node samples, and Patience is the timeout for the node's response.
const (
	Window   = 2 * time.Second
	Patience = 2*Window + time.Second
)

// Part is a category in the breakdown of the time that requests take.
type Part = string

// Parts.
const (
	Connection Part = "connection" // waiting for a connection to the primary
	Lookup     Part = "lookup"     // executing xpd's lookup statements in PostgreSQL
	Insert     Part = "insert"     // executing xpd's insert statements in PostgreSQL
	Flush      Part = "flush"      // flushing WAL to the primary's disk
	Standby    Part = "standby"    // waiting for a standby to confirm a commit
	Locks      Part = "locks"      // waiting for a lock in PostgreSQL
	Disk       Part = "disk"       // reading and writing table pages
	Network    Part = "network"    // between xpd and PostgreSQL
	Processor  Part = "processor"  // CPU time in xpd
)

// Parts returns all parts in display order.
func Parts() []Part {
	return []Part{Connection, Lookup, Insert, Flush, Standby, Locks, Disk, Network, Processor}
}

// Label returns the display name of a part.
func Label(p Part) string {
	return map[Part]string{
		Connection: "connection wait", Lookup: "lookup", Insert: "insert", Flush: "WAL flush",
		Standby: "standby acknowledgement", Locks: "locks", Disk: "disk", Network: "network", Processor: "CPU",
	}[p]
}

// PartOf maps a PostgreSQL wait event, given by its type (kind) and name, to a part. work is the part for the statement's own
// execution, Lookup or Insert, and is returned for all other events. The case of event names differs between PostgreSQL versions.
func PartOf(kind, event string, work Part) Part {
	event = strings.ToLower(event)
	switch {
	case kind == "Lock":
		return Locks
	case event == "syncrep":
		return Standby
	case (kind == "IO" || kind == "LWLock") && strings.HasPrefix(event, "wal"):
		return Flush
	case kind == "IO":
		return Disk
	case kind == "Client":
		return Network
	}
	return work
}

// Node is the activity that one node has observed. Numbers of requests and sessions are averages.
//
//openapi:name NodeActivity
type Node struct {
	Node     pgcluster.NodeID  `json:"node"`
	Requests Requests          `json:"requests"`
	Lookups  Queues            `json:"lookups"` // The requests in the node's queues for batched reads.
	Writes   Queues            `json:"writes"`  // The requests in the node's queues for batched writes.
	Pool     pgcluster.PoolUse `json:"pool"`
	Busy     float64           `json:"processors_busy"`          // The utilization of the host's CPUs, from 0 to 1.
	Postgres *Server           `json:"postgres,omitempty"`       // Absent if the node has no PostgreSQL, or if postgres_error is set.
	Unseen   string            `json:"postgres_error,omitempty"` // The reason why PostgreSQL could not be sampled.
	Jobs     *Jobs             `json:"jobs,omitempty"`           // Absent if no background job is running on the node.
}

// Jobs describes the background jobs that are running on a node.
//
//openapi:inline
type Jobs struct {
	Names   []string `json:"names"`
	Share   float64  `json:"share"`   // The share of the time for which the throttle lets the jobs work, from 0 to 1.
	Slowing bool     `json:"slowing"` // True if requests have been slower for several seconds than they are without jobs.
}

func (j Jobs) String() string {
	names := strings.Join(j.Names, ", ")
	if j.Share >= 1 {
		return names + " (full speed)"
	}
	return fmt.Sprintf("%s (throttled to %.0f %% of the time)", names, 100*j.Share)
}

// Requests holds the rate and the latency of requests for treatments, exposures, events and feature flags.
//
//openapi:inline
type Requests struct {
	PerSecond float64       `json:"per_second"` // Completed requests per second.
	Failed    float64       `json:"failed_per_second"`
	P50       time.Duration `json:"p50_ns"`
	P95       time.Duration `json:"p95_ns"`
	P99       time.Duration `json:"p99_ns"`
	UnderWay  float64       `json:"under_way"` // The average number of requests in flight.
}

// Queues shows where batched requests are waiting. A node sends queued requests to PostgreSQL in batches (group commit).
//
//openapi:name ActivityQueues
type Queues struct {
	Carried  Steps   `json:"carried"`  // Requests that are in a running batch, by the stage of the batch.
	Behind   Steps   `json:"behind"`   // Queued requests, by the stage of the batch ahead of them.
	Sessions float64 `json:"sessions"` // The average number of database sessions that the batches used.
}

// Steps counts requests by the stage that their batch is in.
//
//openapi:name ActivitySteps
type Steps struct {
	Here       float64 `json:"in_xpd"`     // The batch is being processed in xpd.
	Primary    float64 `json:"primary"`    // The batch waits for a primary to become available.
	Connection float64 `json:"connection"` // The batch waits for a connection to the primary.
	Database   float64 `json:"database"`   // The batch waits for PostgreSQL's response.
}

func (s Steps) sum() float64 { return s.Here + s.Primary + s.Connection + s.Database }

// Server is the activity of a PostgreSQL server.
//
//openapi:name ActivityServer
type Server struct {
	Connections int `json:"connections"`
	Allowed     int `json:"connections_allowed"` // The connection limit for roles other than superusers.

	Lookups map[Part]float64 `json:"lookups"` // Sessions that served the lookup queues of any node, by what they spent time on.
	Writes  map[Part]float64 `json:"writes"`  // Sessions that served the write queues of any node, by what they spent time on.

	Standbys   []Sender    `json:"standbys"`
	Statements []Statement `json:"statements"`    // The statements, busiest first.
	Sessions   []Session   `json:"sessions"`      // The sessions at the end of the sample, except idle ones that block no other session.
	More       int         `json:"more_sessions"` // The number of sessions that were omitted because the list is limited.
}

// Sender is the WAL sender of a standby that commits may wait for.
//
//openapi:inline
type Sender struct {
	Node    pgcluster.NodeID `json:"node"`
	Longest time.Duration    `json:"longest_ns"` // The longest time that the standby took to confirm WAL.
}

// Who identifies the client of a session.
type Who struct {
	User     string `json:"user"` // The role, or the type of a PostgreSQL background process.
	Program  string `json:"application"`
	Database string `json:"database"`
	Service  bool   `json:"service"` // The session belongs to xpd.
}

func (w Who) String() string {
	switch {
	case w.Service:
		return "xpd"
	case w.Program != "":
		return w.User + " (" + w.Program + ")"
	}
	return w.User
}

// Statement is a statement that sessions ran during the sample.
//
//openapi:inline
type Statement struct {
	Who

	Text     string  `json:"text"` // The statement without its constants.
	Sessions float64 `json:"sessions"`
	Wait     string  `json:"wait"` // The most frequent wait event. Empty if there is none.
}

// Waits returns the wait event for display, or "nothing".
func (s Statement) Waits() string { return cmp.Or(s.Wait, "nothing") }

// Session is a PostgreSQL process.
//
//openapi:inline
type Session struct {
	Who

	PID       int           `json:"pid"` // 0 stands for a prepared transaction.
	State     string        `json:"state"`
	Wait      string        `json:"wait"`
	Table     string        `json:"table,omitempty"`      // The table whose lock the session waits for.
	For       time.Duration `json:"for_ns"`               // The age of the transaction.
	Waited    time.Duration `json:"waited_ns,omitempty"`  // How long the session has waited for its lock. Earlier releases omit the field.
	Text      string        `json:"text"`                 // The latest statement, without its constants.
	BlockedBy []int         `json:"blocked_by,omitempty"` // The PIDs of the sessions that block this session.
}

// String describes the session's client and state.
func (s Session) String() string {
	switch {
	case s.PID == 0:
		return "a prepared transaction"
	case s.State == "":
		return fmt.Sprintf("%d %s", s.PID, s.Who)
	case len(s.BlockedBy) > 0:
		return fmt.Sprintf("%d %s, waiting, %s", s.PID, s.Who, words.Elapsed(s.lockWait()))
	}
	return fmt.Sprintf("%d %s, %s, %s", s.PID, s.Who, s.State, words.Elapsed(s.For))
}
