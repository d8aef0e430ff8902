package explain

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Writes returns the status of writes: "open" if obstacle is nil, and otherwise "blocked" with the obstacle as the reason.
func Writes(obstacle Fact) string {
	if obstacle == nil {
		return "open"
	}
	return "blocked: " + obstacle.String()
}

// NotStarted is a cluster that never had a primary.
type NotStarted struct {
	Refusal string             // The reason why the existing data cannot be adopted.
	Waiting []pgcluster.NodeID // The nodes that have not reported.
	Foreign []pgcluster.NodeID // The nodes with a running PostgreSQL that xpd does not manage yet.
}

func (f NotStarted) String() string {
	text := "the cluster has not started yet"
	if len(f.Foreign) > 0 {
		text = "the cluster is not adopted yet (xpd does not manage PostgreSQL on " + List(f.Foreign) + ", which serves its applications as before)"
	}
	if f.Refusal != "" {
		text += ": " + f.Refusal
	}
	if len(f.Waiting) > 0 {
		text += "; waiting for " + List(f.Waiting)
	}
	return text
}

// FencedPrimary is a primary that an operator has fenced.
type FencedPrimary struct {
	Node   pgcluster.NodeID
	Reason string

	Released bool // True if the fence is permanent, because the node runs as plain PostgreSQL.
}

func (f FencedPrimary) String() string {
	if f.Released {
		return fmt.Sprintf("the cluster ended when %s was released to plain PostgreSQL: %s", f.Node, f.Reason)
	}
	return fmt.Sprintf("the primary %s is fenced: %s", f.Node, f.Reason)
}

// LostPrimary is a primary that is about to be replaced.
type LostPrimary struct{ Reason string }

func (f LostPrimary) String() string { return f.Reason }

// SilentPrimary is a primary whose xpd is unreachable and whose PostgreSQL no standby reaches.
type SilentPrimary struct {
	Node  pgcluster.NodeID
	Needs Needs // The nodes that a failover is waiting for.
}

func (f SilentPrimary) String() string {
	return appendFacts(fmt.Sprintf("the primary %s is unreachable", f.Node), f.Needs)
}

// DeadPostgres is a primary whose PostgreSQL does not run.
type DeadPostgres struct {
	Node    pgcluster.NodeID
	Process pgcluster.Process
}

func (f DeadPostgres) String() string {
	return fmt.Sprintf("PostgreSQL on %s is %s", f.Node, f.Process)
}

// HungPostgres is a primary whose PostgreSQL runs but does not respond.
type HungPostgres struct {
	Node  pgcluster.NodeID
	Needs Needs // The nodes that a failover is waiting for.
}

func (f HungPostgres) String() string {
	return appendFacts(fmt.Sprintf("PostgreSQL on %s does not respond", f.Node), f.Needs)
}

// RunsAsStandby is a recorded primary whose PostgreSQL runs as a standby.
type RunsAsStandby struct{ Node pgcluster.NodeID }

func (f RunsAsStandby) String() string {
	return fmt.Sprintf("PostgreSQL on %s runs as a standby", f.Node)
}

// NotOpen is a primary that does not accept clients yet.
type NotOpen struct{ Node pgcluster.NodeID }

func (f NotOpen) String() string {
	return fmt.Sprintf("PostgreSQL on %s does not accept clients yet", f.Node)
}

// NoConnections is a PostgreSQL server that accepts no new connections. Existing sessions may still work.
type NoConnections struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f NoConnections) String() string {
	return fmt.Sprintf("PostgreSQL on %s has accepted no connections for %s", f.Node, Tenths(f.For))
}

// StalledWAL is a node whose WAL writes do not complete.
type StalledWAL struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f StalledWAL) String() string {
	return fmt.Sprintf("WAL writes on %s have been stalled for %s", f.Node, Tenths(f.For))
}

// StalledData is a node whose data disk does not respond at all.
type StalledData struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f StalledData) String() string {
	return fmt.Sprintf("the data disk of %s has not responded for %s", f.Node, Tenths(f.For))
}

// RefusesWrites is a primary on which every write fails with an error.
type RefusesWrites struct {
	Node  pgcluster.NodeID
	Error string
	Disk  bool // True if the disk is the cause.
}

func (f RefusesWrites) String() string { return fmt.Sprintf("%s refuses writes: %s", f.Node, f.Error) }

// TooFewStream is a primary that cannot acknowledge commits, because fewer than K synchronous standbys stream.
type TooFewStream struct {
	Primary pgcluster.NodeID
	K       int
	Of      []pgcluster.NodeID // The sync set.
	Absent  Absentees          // The nodes that are out of service.
}

func (f TooFewStream) String() string {
	return appendFacts(fmt.Sprintf("%s waits for %d of %s to stream", f.Primary, f.K, List(f.Of)), f.Absent)
}

// MayBeDead is a primary whose last report shows streaming standbys, while those standbys (Deny) report that they do
// not stream.
type MayBeDead struct {
	Primary pgcluster.NodeID
	Deny    []pgcluster.NodeID
}

func (f MayBeDead) String() string {
	return fmt.Sprintf("the primary %s may have failed: these standbys report that they do not stream from it: %s", f.Primary, List(f.Deny))
}

// Recruiting is an operation that asks standbys to stop streaming from the old primary, in order to find a node with
// every acknowledged commit.
type Recruiting struct {
	Kind   string // The kind of operation, such as "failover".
	Epoch  uint64
	Vain   int     // The number of consecutive failed promotions, or 0 if there were only a few.
	Last   string  // The reason why the last promotion failed.
	Lacks  Lacks   // The reason why there is no candidate yet.
	Forced *Forced // Nil unless an operator has accepted data loss.
}

func (f Recruiting) String() string {
	text := fmt.Sprintf("%s to epoch %d is recruiting standbys", f.Kind, f.Epoch)
	if f.Vain > 0 {
		text += fmt.Sprintf(" after %d failed promotions (last failure: %s)", f.Vain, f.Last)
	}
	text = appendFacts(text, f.Lacks)
	if f.Forced != nil {
		text = appendFacts(text, *f.Forced)
	}
	return text
}

// Lacks is the reason why a failover has no candidate.
type Lacks struct {
	Needs     Needs              // The nodes that the failover is waiting for.
	Forbidden []pgcluster.NodeID // Nodes that have every acknowledged commit but are tagged nofailover.
	Absent    Absentees          // The nodes that are out of service.
}

func (f Lacks) String() string {
	text := f.Needs.String()
	cause := f.Absent.String()
	if len(f.Forbidden) > 0 {
		cause = "no other node has all of the WAL of " + List(f.Forbidden) + ", which must not be promoted (nofailover)"
	}
	if text == "" || cause == "" {
		return text + cause
	}
	return text + "; " + cause
}

// Forced describes a failover with accepted data loss. Wait is the time until it may promote a node.
type Forced struct{ Wait time.Duration }

func (f Forced) String() string {
	if f.Wait > 0 {
		return fmt.Sprintf("data loss is accepted, and a standby may be promoted in %s", max(Tenths(f.Wait), 100*time.Millisecond))
	}
	return "data loss is accepted, but no standby is available for promotion"
}

// Replaying is a forced failover or promotion whose candidates replay the WAL in the backup repositories.
type Replaying struct {
	Until   time.Time
	Command string // The command that started the operation.
}

func (f Replaying) String() string {
	return "newer WAL is being replayed from the backup repository, until " + Time(f.Until) + " at the latest"
}

func (f Replaying) remedy() string {
	return "wait, because the replay saves acknowledged writes; to promote now without them, run " + f.Command + " --max-replay 0"
}

// AwaitsBarrier is a new primary whose barrier is not acknowledged yet. The barrier is a small commit that K standbys
// must confirm before the primary accepts clients.
type AwaitsBarrier struct {
	Kind   string           // The kind of operation, such as "failover".
	To     pgcluster.NodeID // The new primary.
	K      int
	Silent []pgcluster.NodeID // The unreachable data nodes.
}

func (f AwaitsBarrier) String() string {
	text := fmt.Sprintf("%s waits until %s from the primary %s", f.Kind, standbysStream(f.K), f.To)
	if len(f.Silent) > 0 {
		text += "; unreachable: " + List(f.Silent)
	}
	return text
}

// InPhase describes a running operation by its current phase. Kind is the kind of operation, such as "failover", and To is the
// chosen node.
type InPhase struct {
	Kind  string
	To    pgcluster.NodeID
	Phase string
}

func (f InPhase) String() string {
	return fmt.Sprintf("%s to %s is in phase %s", f.Kind, f.To, f.Phase)
}

// Held is a needed failover that does not start.
type Held struct {
	Reason string        // The reason why the failover is needed.
	Fenced bool          // True if an operator has fenced the primary, which prevents a failover.
	Pause  *Pause        // Nil unless automatic failover is paused.
	Wait   time.Duration // The remaining cooldown after recent failovers.
	Alone  string        // The reason why no standby can take over.
}

// Pause is a period in which the controller takes no automatic action.
type Pause struct {
	Until  time.Time
	Reason string
}

func (f Held) String() string {
	switch {
	case f.Fenced:
		return f.Reason + "; xpd takes no action, because the primary is fenced"
	case f.Pause != nil:
		return fmt.Sprintf("%s; xpd takes no action, because the cluster is paused until %s: %s", f.Reason, Time(f.Pause.Until), f.Pause.Reason)
	case f.Wait > 0:
		return fmt.Sprintf("%s; recent failovers were frequent, so the next failover waits another %s", f.Reason, max(Tenths(f.Wait), 100*time.Millisecond))
	}
	return f.Reason + "; no standby can take over: " + f.Alone
}
