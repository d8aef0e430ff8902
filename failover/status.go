package failover

import (
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Level summarizes a Status for monitoring.
//
//openapi:schema {"enum": ["ok", "degraded", "no_writes"]}
type Level string

// Levels, from good to bad.
const (
	LevelOK       Level = "ok"        // Writes are accepted, and the cluster would survive the loss of any one node or is in single-node mode.
	LevelDegraded Level = "degraded"  // Writes are accepted, but the cluster has a problem.
	LevelNoWrites Level = "no_writes" // Writes are blocked.
)

// Status is the status of the cluster, for operators and monitoring.
type Status struct {
	Level   Level              `json:"level"`
	Writes  string             `json:"writes"` // The value is "open", or "blocked" followed by the reason.
	Epoch   uint64             `json:"epoch"`
	Primary pgcluster.NodeID   `json:"primary,omitempty"`
	Sync    string             `json:"sync"` // The synchronous replication rule in effect, in the syntax of synchronous_standby_names.
	Op      *Operation         `json:"op,omitempty"`
	Nodes   []NodeStatus       `json:"nodes"`
	Held    string             `json:"held,omitempty"` // The reason why a needed failover does not start.
	Paused  *Pause             `json:"paused,omitempty"`
	Trial   *Trial             `json:"trial,omitempty"`   // The running trial of settings.
	Upgrade *UpgradeStatus     `json:"upgrade,omitempty"` // The major upgrade of PostgreSQL, until it needs no further action.
	IfDies  []Loss             `json:"if_dies"`           // The effect of losing each reachable node.
	Floor   pgcluster.Position `json:"floor"`             // The lowest WAL position that a standby must have reached to be promoted.

	SingleNode string      `json:"single_node,omitempty"` // Present only in single-node mode. It states which protection the cluster lacks.
	Site       *SiteStatus `json:"site,omitempty"`        // Present if the cluster has a second site.
}

// NodeState is a node's state in one word.
type NodeState = explain.State

// States of nodes. If PostgreSQL is not running, the node has the state of the process instead.
const (
	StateOpen      = explain.StateOpen      // The primary, which accepts writes.
	StateClosed    = explain.StateClosed    // Runs as a primary but accepts no clients.
	StateStreaming = explain.StateStreaming // A standby that streams from the primary.
	StateCutOff    = explain.StateCutOff    // A running standby that does not stream.
	StateSilent    = explain.StateSilent    // The node's xpd is unreachable.
	StateEmpty     = explain.StateEmpty     // The node has no data yet.
	StateWitness   = explain.StateWitness   // A witness, which runs no PostgreSQL.
)

// SyncState is a node's role in synchronous replication.
type SyncState = string

// Values of SyncState.
const (
	SyncMember SyncState = "sync"  // In the sync set.
	SyncAsync  SyncState = "async" // Not in the sync set.
	SyncNone   SyncState = "-"     // The primary or a witness.
)

// NodeStatus is the last known status of one node.
//
//openapi:name ClusterNode
type NodeStatus struct {
	ID        pgcluster.NodeID       `json:"id"`
	Role      pgcluster.Role         `json:"role" jsonschema:"enum=none,enum=primary,enum=standby"`
	State     NodeState              `json:"state"`
	Timeline  pgcluster.Timeline     `json:"timeline"`
	LSN       pgcluster.LSN          `json:"lsn"`
	Gap       int64                  `json:"gap_bytes"` // The WAL that the primary has flushed and this node has not, or -1 if unknown.
	Lag       time.Duration          `json:"lag_ns"`    // The replay lag, or -1 if unknown.
	Sync      SyncState              `json:"sync" jsonschema:"enum=sync,enum=async,enum=-"`
	Spare     bool                   `json:"spare,omitempty"`  // True if the node could be a synchronous standby, but is not needed as one because of its zone.
	Age       time.Duration          `json:"age_ns"`           // The age of the node's report, or -1 if there has been no report.
	LeaseLeft time.Duration          `json:"lease_left_ns"`    // The remaining time of the node lease. At 0, the node does not trust its view of the cluster.
	Doing     *pgcluster.OrderStatus `json:"doing,omitempty"`  // The unfinished order that the node is carrying out.
	Absent    *Absence               `json:"absent,omitempty"` // The node's maintenance, fence or reclone.
	// True if the absence is in effect: no commit depends on the node, and its PostgreSQL is in the requested state.
	Released bool `json:"released,omitempty"`
	// The error with which the node's disk refused writes while it was the primary. It stays until the node can write again.
	Refusal string   `json:"refusal,omitempty"`
	Remedy  string   `json:"remedy,omitempty"` // The suggested fix for a repeated failure.
	Notes   []string `json:"notes,omitempty"`  // The node's own messages and other notable facts about the node.

	Version   string `json:"postgres_version,omitempty"`   // The version of the running PostgreSQL.
	Installed string `json:"postgres_installed,omitempty"` // The PostgreSQL version that a restart would run.

	Endpoints *pgcluster.Endpoints `json:"endpoints,omitempty"` // The stable ports for PostgreSQL clients, as the node last reported them.
}

// Well reports whether the node is healthy. A node in maintenance always counts as healthy.
func (n NodeStatus) Well() bool {
	return n.State == StateOpen || n.State == StateStreaming || n.State == StateWitness || n.State == explain.StateDelayed ||
		(n.Absent != nil && n.Absent.Kind == AbsenceMaintenance)
}

// stepDone is the step that an agent reports after it has carried out an order. The step can remain if a later attempt at the
// same order fails, so an unfinished order can have this step too.
const stepDone = "done"

// Busy returns the current step of the node's unfinished order, or "".
func (n NodeStatus) Busy() string {
	if n.Doing == nil || n.Doing.Step == stepDone {
		return ""
	}
	return n.Doing.Step
}

// Loss is the predicted effect if a node failed now.
//
//openapi:inline
type Loss struct {
	Node    pgcluster.NodeID `json:"node"`
	Safe    bool             `json:"safe"` // True if writes would continue without manual action.
	Outcome string           `json:"outcome"`
}

// Explain returns the status of the cluster according to the state s and the observations v.
func Explain(s State, v View, p Policy) Status {
	d := newAssessment(s, v, p)
	blocker := d.writeBlocker()
	out := Status{
		Level: LevelOK, Writes: explain.Writes(blocker), Epoch: s.Primary.Epoch, Primary: s.Primary.Node,
		Sync: s.Sync.target().String(), Op: s.Op, Floor: s.Floor, Paused: s.Paused, Trial: s.Trial, Site: DescribeSite(s, v, p),
	}
	if s.Upgrade.isUnfinished() {
		out.Upgrade = new(DescribeUpgrade(s, v, p))
	}
	if facts := d.singleNodeFacts(); facts != nil {
		out.SingleNode = facts.Summary()
	}
	if held := d.blockedFailover(); held != nil {
		out.Held = held.String()
	}
	healthy := out.Held == "" && out.Paused == nil
	for _, m := range s.Members {
		n := d.nodeStatus(m.ID)
		healthy = healthy && n.Well() && !d.refusesConnections(m.ID)
		out.Nodes = append(out.Nodes, n)
	}
	if blocker != nil {
		out.Level = LevelNoWrites
		return out
	}
	for _, loss := range d.lossOutcomes() {
		healthy = healthy && (loss.Outcome.Safe() || s.SingleNode)
		out.IfDies = append(out.IfDies, newLoss(loss))
	}
	if !healthy || finding.Verdict(explain.Findings(clusterFacts(&d, Group{Confirmed: true}))) == string(SeverityCritical) {
		out.Level = LevelDegraded
	}
	if failing := d.failingAPIWrites(); failing != nil {
		out.Level, out.Writes = LevelNoWrites, explain.Writes(failing)
	}
	return out
}

func newLoss(l explain.Loss) Loss {
	return Loss{Node: l.Node, Safe: l.Outcome.Safe(), Outcome: l.Outcome.String()}
}
