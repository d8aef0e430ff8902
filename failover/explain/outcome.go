package explain

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Outcome is what the loss of a node would lead to.
type Outcome interface {
	Fact
	// Safe reports whether writes would go on by themselves.
	Safe() bool
}

// GoOn is the loss of a node that no commit has to wait for.
type GoOn struct {
	After time.Duration // with fewer standbys
}

// Safe is true.
func (GoOn) Safe() bool { return true }

func (o GoOn) String() string {
	if o.After > 0 {
		return fmt.Sprintf("writes wait for %s and go on with fewer standbys", o.After)
	}
	return "writes go on"
}

// AwaitStandbys is the loss of a standby that commits wait for.
type AwaitStandbys struct{ K int }

// Safe is false.
func (AwaitStandbys) Safe() bool { return false }

func (o AwaitStandbys) String() string { return "writes wait until " + standbysStream(o.K) }

// StayPaused is the loss of the primary while no standby may take over.
type StayPaused struct{ Until time.Time }

// Safe is false.
func (StayPaused) Safe() bool { return false }

func (o StayPaused) String() string {
	return "writes wait: the cluster is paused until " + Time(o.Until)
}

// AwaitPrimary is the loss of a primary that no standby can replace.
type AwaitPrimary struct {
	Alone  bool // no commit waits for another node; else no other may be promoted
	Needed int  // if it is not 0, so many more of Of would do
	Of     []pgcluster.NodeID
}

// Safe is false.
func (AwaitPrimary) Safe() bool { return false }

func (o AwaitPrimary) String() string {
	switch {
	case o.Alone:
		return "writes wait until it returns: no commit waits for another node at present"
	case o.Needed == 0:
		return "writes wait until it returns: no other node may be promoted"
	}
	return fmt.Sprintf("writes wait until it or %d more of %s return", o.Needed, List(o.Of))
}

// TakeOver is the loss of a primary that one of some nodes replaces.
type TakeOver struct {
	Candidates []pgcluster.NodeID
	Lonely     bool     // commits of the new primary have no standby to wait for
	Unready    []string // why the first candidate would make a poor primary, if all would
}

// Safe reports whether the new primary could serve.
func (o TakeOver) Safe() bool { return !o.Lonely && len(o.Unready) == 0 }

func (o TakeOver) String() string {
	switch {
	case len(o.Unready) > 0:
		return fmt.Sprintf("%s becomes primary, though it %s", o.Candidates[0], NotReady{o.Unready})
	case o.Lonely:
		return fmt.Sprintf("%s becomes primary, and writes wait for a second node", o.Candidates[0])
	case len(o.Candidates) == 1:
		return fmt.Sprintf("%s becomes primary", o.Candidates[0])
	}
	return fmt.Sprintf("one of %s becomes primary", List(o.Candidates))
}
