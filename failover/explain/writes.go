package explain

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Writes returns "open", or "blocked" with the reason.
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
		text = "not adopted yet (PostgreSQL on " + List(f.Foreign) + " is foreign, and serves its applications as before)"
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
}

func (f FencedPrimary) String() string {
	return fmt.Sprintf("the primary %s is fenced (%s)", f.Node, f.Reason)
}

// LostPrimary is a primary that is about to be replaced.
type LostPrimary struct{ Reason string }

func (f LostPrimary) String() string { return f.Reason }

// SilentPrimary is a primary whose xpd is unreachable and whose PostgreSQL no standby reaches.
type SilentPrimary struct {
	Node  pgcluster.NodeID
	Needs Needs
}

func (f SilentPrimary) String() string {
	return appendFacts(fmt.Sprintf("the primary %s is silent", f.Node), f.Needs)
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
	Needs Needs
}

func (f HungPostgres) String() string {
	return appendFacts(fmt.Sprintf("PostgreSQL on %s does not answer", f.Node), f.Needs)
}

// RunsAsStandby is a recorded primary whose PostgreSQL runs as a standby.
type RunsAsStandby struct{ Node pgcluster.NodeID }

func (f RunsAsStandby) String() string {
	return fmt.Sprintf("PostgreSQL on %s runs as a standby", f.Node)
}

// NotOpen is a primary that does not accept clients yet.
type NotOpen struct{ Node pgcluster.NodeID }

func (f NotOpen) String() string {
	return fmt.Sprintf("PostgreSQL on %s is not open to clients", f.Node)
}

// NoConnections is a PostgreSQL server that accepts no new connections. Existing sessions may still work.
type NoConnections struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f NoConnections) String() string {
	return fmt.Sprintf("PostgreSQL on %s has let nobody connect for %s", f.Node, Tenths(f.For))
}

// StalledWAL is a node whose WAL writes do not complete.
type StalledWAL struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f StalledWAL) String() string {
	return fmt.Sprintf("the disk of %s has not taken any WAL for %s", f.Node, Tenths(f.For))
}

// StalledData is a node whose data disk does not respond at all.
type StalledData struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f StalledData) String() string {
	return fmt.Sprintf("the disk with the data of %s has not answered anything for %s", f.Node, Tenths(f.For))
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
	Of      []pgcluster.NodeID
	Absent  Absentees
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
	return fmt.Sprintf("%s may have died: by what they say themselves, nothing streams from it to %s", f.Primary, List(f.Deny))
}

// Recruiting is an operation that is looking for a node with every acknowledged commit.
type Recruiting struct {
	Kind   string
	Epoch  uint64
	Vain   int    // The number of consecutive failed promotions, or 0 if there were only a few.
	Last   string // The reason why the last promotion failed.
	Lacks  Lacks
	Forced *Forced
}

func (f Recruiting) String() string {
	text := fmt.Sprintf("%s to epoch %d recruits", f.Kind, f.Epoch)
	if f.Vain > 0 {
		text += fmt.Sprintf(" after %d promotions in vain, the last because %s", f.Vain, f.Last)
	}
	text = appendFacts(text, f.Lacks)
	if f.Forced != nil {
		text = appendFacts(text, *f.Forced)
	}
	return text
}

// Lacks is the reason why a failover has no candidate.
type Lacks struct {
	Needs     Needs
	Forbidden []pgcluster.NodeID // Nodes that have every acknowledged commit but are tagged nofailover.
	Absent    Absentees
}

func (f Lacks) String() string {
	text := f.Needs.String()
	more := f.Absent.String()
	if len(f.Forbidden) > 0 {
		more = "no other node has all of the WAL of " + List(f.Forbidden) + ", which must not be promoted (nofailover)"
	}
	if text == "" || more == "" {
		return text + more
	}
	return text + "; " + more
}

// Forced describes a failover with accepted data loss. Wait is the time until it may promote a node.
type Forced struct{ Wait time.Duration }

func (f Forced) String() string {
	if f.Wait > 0 {
		return fmt.Sprintf("data loss is accepted, in %s", max(Tenths(f.Wait), 100*time.Millisecond))
	}
	return "data loss is accepted, and no standby is there to promote"
}

// AwaitsBarrier is a new primary whose first commit is not acknowledged yet.
type AwaitsBarrier struct {
	Kind   string
	To     pgcluster.NodeID
	K      int
	Silent []pgcluster.NodeID
}

func (f AwaitsBarrier) String() string {
	text := fmt.Sprintf("%s of %s waits until %s", f.Kind, f.To, standbysStream(f.K))
	if len(f.Silent) > 0 {
		text += "; silent: " + List(f.Silent)
	}
	return text
}

// InPhase describes a running operation by its current phase.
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
	Reason string // The reason why the failover is needed.
	Fenced bool
	Pause  *Pause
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
		return f.Reason + "; nothing is done, because it is fenced"
	case f.Pause != nil:
		return fmt.Sprintf("%s; nothing is done, because the cluster is paused until %s: %s", f.Reason, Time(f.Pause.Until), f.Pause.Reason)
	case f.Wait > 0:
		return fmt.Sprintf("%s; failovers follow each other quickly, so the next one waits for %s more", f.Reason, max(Tenths(f.Wait), 100*time.Millisecond))
	}
	return f.Reason + "; no standby takes over: " + f.Alone
}
