package failover

import (
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Level sums a Status up for monitoring.
type Level string

// Levels, from good to bad.
const (
	LevelOK       Level = "ok"        // writes are open and the loss of any one node is survived
	LevelDegraded Level = "degraded"  // writes are open, but something is wrong
	LevelNoWrites Level = "no_writes" // writes wait
)

// Status is what a person or a monitor wants to know of the cluster.
type Status struct {
	Level   Level              `json:"level"`
	Writes  string             `json:"writes"` // open, or blocked and why; Level tells the two apart
	Epoch   uint64             `json:"epoch"`
	Primary pgcluster.NodeID   `json:"primary,omitempty"`
	Sync    string             `json:"sync"` // the rule in the notation of PostgreSQL
	Op      *Operation         `json:"op,omitempty"`
	Nodes   []NodeStatus       `json:"nodes"`
	Held    string             `json:"held,omitempty"` // why a failover that is called for does not begin
	Paused  *Pause             `json:"paused,omitempty"`
	Trial   *Trial             `json:"trial,omitempty"`   // of settings
	Upgrade *UpgradeStatus     `json:"upgrade,omitempty"` // of PostgreSQL, until nothing is left to do about it
	IfDies  []Loss             `json:"if_dies"`
	Floor   pgcluster.Position `json:"floor"`
}

// NodeState is what a node is at, in a word.
type NodeState = explain.State

// States of nodes. A PostgreSQL that does not run is in the state of its process.
const (
	StateOpen      = explain.StateOpen      // the primary, which clients may write to
	StateClosed    = explain.StateClosed    // runs as a primary, and lets nobody in
	StateStreaming = explain.StateStreaming // from the primary
	StateCutOff    = explain.StateCutOff    // a standby that runs and does not stream
	StateSilent    = explain.StateSilent    // its xpd is not heard
	StateEmpty     = explain.StateEmpty     // no data yet
	StateWitness   = explain.StateWitness   // no PostgreSQL, on purpose
)

// SyncState says whether commits may wait for a node.
type SyncState = string

// What commits make of a node.
const (
	SyncMember SyncState = "sync"  // in the sync set
	SyncAsync  SyncState = "async" // not in it
	SyncNone   SyncState = "-"     // the primary, or a witness
)

// NodeStatus is one node as it was last seen.
type NodeStatus struct {
	ID        pgcluster.NodeID       `json:"id"`
	Role      pgcluster.Role         `json:"role"`
	State     NodeState              `json:"state"`
	Timeline  pgcluster.Timeline     `json:"timeline"`
	LSN       pgcluster.LSN          `json:"lsn"`
	Gap       int64                  `json:"gap_bytes"` // WAL flushed on the primary and not here; -1 unknown
	Lag       time.Duration          `json:"lag_ns"`    // of replay; -1 unknown
	Sync      SyncState              `json:"sync"`
	Spare     bool                   `json:"spare,omitempty"` // it could be waited for, and need not be: enough nodes of the primary's zone are
	Age       time.Duration          `json:"age_ns"`          // of the report; -1 never seen
	LeaseLeft time.Duration          `json:"lease_left_ns"`   // for how long yet the node trusts what it knows; 0: not at all
	Doing     *pgcluster.OrderStatus `json:"doing,omitempty"`
	Absent    *Absence               `json:"absent,omitempty"`   // people have the cluster do without it
	Released  bool                   `json:"released,omitempty"` // and so it does: no commit rests on it, and its PostgreSQL is as they want it
	Refusal   string                 `json:"refusal,omitempty"`  // of writes, by its disk: they were tried while it was the primary, and it could not write since
	Remedy    string                 `json:"remedy,omitempty"`   // what people can do about what fails again and again
	Notes     []string               `json:"notes,omitempty"`    // what it says itself, and what is remarkable about it

	Version   string `json:"postgres_version,omitempty"`   // that runs
	Installed string `json:"postgres_installed,omitempty"` // and that a restart would run
}

// Well reports whether the node is as it should be: one in maintenance may be anything.
func (n NodeStatus) Well() bool {
	return n.State == StateOpen || n.State == StateStreaming || n.State == StateWitness || n.State == explain.StateDelayed ||
		(n.Absent != nil && n.Absent.Kind == AbsenceMaintenance)
}

// stepDone is what an agent says that has carried out an order, also while it tries again.
const stepDone = "done"

// Busy returns what the node is doing, or "".
func (n NodeStatus) Busy() string {
	if n.Doing == nil || n.Doing.Step == stepDone {
		return ""
	}
	return n.Doing.Step
}

// Loss says what would happen if a node died now.
type Loss struct {
	Node    pgcluster.NodeID `json:"node"`
	Safe    bool             `json:"safe"` // writes would go on by themselves
	Outcome string           `json:"outcome"`
}

// Explain describes the cluster as s and v show it.
func Explain(s State, v View, p Policy) Status {
	d := assess(s, v, p)
	obstacle := d.obstacle()
	out := Status{
		Level: LevelOK, Writes: explain.Writes(obstacle), Epoch: s.Primary.Epoch, Primary: s.Primary.Node,
		Sync: s.Sync.target().String(), Op: s.Op, Floor: s.Floor, Paused: s.Paused, Trial: s.Trial,
	}
	if s.Upgrade.unfinished() {
		out.Upgrade = new(DescribeUpgrade(s, v, p))
	}
	if held := d.held(); held != nil {
		out.Held = held.String()
	}
	well := out.Held == "" && out.Paused == nil
	for _, m := range s.Members {
		n := d.nodeStatus(m.ID)
		well = well && n.Well() && !d.refuses(m.ID)
		out.Nodes = append(out.Nodes, n)
	}
	if obstacle != nil {
		out.Level = LevelNoWrites
		return out
	}
	for _, loss := range d.losses() {
		well = well && loss.Outcome.Safe()
		out.IfDies = append(out.IfDies, told(loss))
	}
	if !well || explain.Verdict(explain.Findings(factsOf(&d, Group{Confirmed: true}))) == string(SeverityCritical) {
		out.Level = LevelDegraded
	}
	return out
}

func told(l explain.Loss) Loss {
	return Loss{Node: l.Node, Safe: l.Outcome.Safe(), Outcome: l.Outcome.String()}
}
