package explain

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Writes says whether writes are open, or why they wait.
func Writes(obstacle Fact) string {
	if obstacle == nil {
		return "open"
	}
	return "blocked: " + obstacle.String()
}

// NotStarted is a cluster that never had a primary.
type NotStarted struct {
	Refusal string             // why the data that is there is not taken over
	Waiting []pgcluster.NodeID // that do not report
	Foreign []pgcluster.NodeID // whose PostgreSQL runs as others have set it up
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

// FencedPrimary is a primary that people have stopped for good.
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

// SilentPrimary is a primary whose xpd is not heard, nor its PostgreSQL by any standby.
type SilentPrimary struct {
	Node  pgcluster.NodeID
	Needs Needs
}

func (f SilentPrimary) String() string {
	return also(fmt.Sprintf("the primary %s is silent", f.Node), f.Needs)
}

// DeadPostgres is a primary whose PostgreSQL does not run.
type DeadPostgres struct {
	Node    pgcluster.NodeID
	Process pgcluster.Process
}

func (f DeadPostgres) String() string {
	return fmt.Sprintf("PostgreSQL on %s is %s", f.Node, f.Process)
}

// HungPostgres is a primary whose PostgreSQL runs and does not answer.
type HungPostgres struct {
	Node  pgcluster.NodeID
	Needs Needs
}

func (f HungPostgres) String() string {
	return also(fmt.Sprintf("PostgreSQL on %s does not answer", f.Node), f.Needs)
}

// RunsAsStandby is a primary whose PostgreSQL is none.
type RunsAsStandby struct{ Node pgcluster.NodeID }

func (f RunsAsStandby) String() string {
	return fmt.Sprintf("PostgreSQL on %s runs as a standby", f.Node)
}

// NotOpen is a primary that lets no clients in yet.
type NotOpen struct{ Node pgcluster.NodeID }

func (f NotOpen) String() string {
	return fmt.Sprintf("PostgreSQL on %s is not open to clients", f.Node)
}

// NoConnections is a PostgreSQL that serves at most the sessions that it has.
type NoConnections struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f NoConnections) String() string {
	return fmt.Sprintf("PostgreSQL on %s has let nobody connect for %s", f.Node, Tenths(f.For))
}

// StalledWAL is a disk that takes no WAL.
type StalledWAL struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f StalledWAL) String() string {
	return fmt.Sprintf("the disk of %s has not taken any WAL for %s", f.Node, Tenths(f.For))
}

// StalledData is a disk with data that does not even answer.
type StalledData struct {
	Node pgcluster.NodeID
	For  time.Duration
}

func (f StalledData) String() string {
	return fmt.Sprintf("the disk with the data of %s has not answered anything for %s", f.Node, Tenths(f.For))
}

// RefusesWrites is a primary that answers every write with an error.
type RefusesWrites struct {
	Node  pgcluster.NodeID
	Error string
	Disk  bool // the disk is why
}

func (f RefusesWrites) String() string { return fmt.Sprintf("%s refuses writes: %s", f.Node, f.Error) }

// TooFewStream is a primary that acknowledges nothing.
type TooFewStream struct {
	Primary pgcluster.NodeID
	K       int
	Of      []pgcluster.NodeID
	Absent  Absentees
}

func (f TooFewStream) String() string {
	return also(fmt.Sprintf("%s waits for %d of %s to stream", f.Primary, f.K, List(f.Of)), f.Absent)
}

// MayBeDead is a primary that says that it streams, while its standbys deny it.
type MayBeDead struct {
	Primary pgcluster.NodeID
	Deny    []pgcluster.NodeID
}

func (f MayBeDead) String() string {
	return fmt.Sprintf("%s may have died: by what they say themselves, nothing streams from it to %s", f.Primary, List(f.Deny))
}

// Recruiting is an operation that looks for a node that has everything.
type Recruiting struct {
	Kind   string
	Epoch  uint64
	Vain   int    // promotions that failed in a row, if they are many
	Last   string // why the last of them did
	Lacks  Lacks
	Forced *Forced
}

func (f Recruiting) String() string {
	text := fmt.Sprintf("%s to epoch %d recruits", f.Kind, f.Epoch)
	if f.Vain > 0 {
		text += fmt.Sprintf(" after %d promotions in vain, the last because %s", f.Vain, f.Last)
	}
	text = also(text, f.Lacks)
	if f.Forced != nil {
		text = also(text, *f.Forced)
	}
	return text
}

// Lacks is why a failover chooses no node.
type Lacks struct {
	Needs     Needs
	Forbidden []pgcluster.NodeID // have everything, and must not be promoted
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

// Forced says that people accept that data is lost, and for how long that waits yet.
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

// InPhase is an operation that is on its way.
type InPhase struct {
	Kind  string
	To    pgcluster.NodeID
	Phase string
}

func (f InPhase) String() string {
	return fmt.Sprintf("%s to %s is in phase %s", f.Kind, f.To, f.Phase)
}

// Held is a failover that is called for and does not begin.
type Held struct {
	Reason string // why it is called for
	Fenced bool
	Pause  *Pause
	Wait   time.Duration // since others were shortly before
	Alone  string        // why no standby can take over
}

// Pause is a time in which nothing is done.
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
