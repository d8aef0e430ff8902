package explain

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Outcome is the predicted effect of losing a node.
type Outcome interface {
	Fact
	// Safe reports whether writes would continue without manual action.
	Safe() bool
}

// GoOn is the outcome in which writes continue, because commits do not need the lost node.
type GoOn struct {
	After time.Duration // If not 0, writes first block for this long and then continue with fewer standbys.
}

// Safe is true.
func (GoOn) Safe() bool { return true }

func (o GoOn) String() string {
	if o.After > 0 {
		return fmt.Sprintf("writes wait for %s and then continue with fewer standbys", o.After)
	}
	return "writes continue"
}

// AwaitStandbys is the outcome in which writes block until K standbys stream. K standbys must confirm each commit.
type AwaitStandbys struct{ K int }

// Safe is false.
func (AwaitStandbys) Safe() bool { return false }

func (o AwaitStandbys) String() string { return "writes wait until " + standbysStream(o.K) }

// StayPaused is the outcome in which the primary is lost and the cluster's pause prevents a failover.
type StayPaused struct{ Until time.Time }

// Safe is false.
func (StayPaused) Safe() bool { return false }

func (o StayPaused) String() string {
	return "writes wait: the cluster is paused until " + Time(o.Until)
}

// AwaitPrimary is the outcome in which the primary is lost and no standby can replace it.
type AwaitPrimary struct {
	Alone  bool               // True if commits have no synchronous standby.
	Needed int                // How many more nodes of Of would allow a failover. If it is 0 and Alone is false, no node may be promoted.
	Of     []pgcluster.NodeID // The sync set.
}

// Safe is false.
func (AwaitPrimary) Safe() bool { return false }

func (o AwaitPrimary) String() string {
	switch {
	case o.Alone:
		return "writes wait until the primary returns: commits currently have no synchronous standby"
	case o.Needed == 0:
		return "writes wait until the primary returns: no other node may be promoted"
	}
	return fmt.Sprintf("writes wait until the primary or %d more of %s return", o.Needed, List(o.Of))
}

// TakeOver is the outcome in which one of Candidates replaces the lost primary.
type TakeOver struct {
	Candidates []pgcluster.NodeID
	Lonely     bool     // True if the new primary would have no synchronous standby, so that writes would block.
	Unready    []string // The first candidate's readiness problems. It is set only if no candidate is ready.
}

// Safe reports whether the new primary could serve.
func (o TakeOver) Safe() bool { return !o.Lonely && len(o.Unready) == 0 }

func (o TakeOver) String() string {
	switch {
	case len(o.Unready) > 0:
		return fmt.Sprintf("%s becomes primary, though it %s", o.Candidates[0], NotReady{Unready: o.Unready})
	case o.Lonely:
		return fmt.Sprintf("%s becomes primary, and writes wait for a second node", o.Candidates[0])
	case len(o.Candidates) == 1:
		return fmt.Sprintf("%s becomes primary", o.Candidates[0])
	}
	return fmt.Sprintf("one of %s becomes primary", List(o.Candidates))
}
