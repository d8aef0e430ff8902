package explain

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Plain is a fact that is the same for every node.
type Plain string

func (p Plain) String() string { return string(p) }

// What a plan says of a node.
const (
	Unheard      Plain = "silent"
	NoData       Plain = "has no data"
	HalfRewound  Plain = "its data are half rewound, and of no use until a primary is open"
	Damaged      Plain = "its data are damaged"
	AsFull       Plain = "has as little room on its disk as the primary"
	OtherCluster Plain = "has the data of another cluster"
	NoFailover   Plain = "must not be promoted (nofailover)"
	NotRejoined  Plain = "was primary, and has not rejoined"
	EndUnknown   Plain = "does not know its WAL's end"
	ForeignWAL   Plain = "has WAL that is not the cluster's"
	Unsure       Plain = "it is not known to have everything"
	NotNeeded    Plain = "not needed"
	OnlyOne      Plain = "the only one that has everything and may be promoted"
	InPlace      Plain = "it has everything, and is started again where it is"
	HasMost      Plain = "it has most, and data loss is accepted"
	AskedFor     Plain = "asked for"
	OnlyAtOnce   Plain = "the only one that can take over at once"
	AtOnce       Plain = "could take over at once"
	OnlyIfAsked  Plain = "nosync: only if it is asked for"
	Removing     Plain = "is being removed"
	NotInSyncSet Plain = "is not in the sync set"
	Irrelevant   Plain = "-"
)

// LeftOut is a node that people have the cluster do without.
type LeftOut struct{ Absence Fact }

func (f LeftOut) String() string { return "is left out: " + f.Absence.String() }

// NotRunning is a node whose PostgreSQL has to start before it is known how far its WAL goes.
type NotRunning struct{ Process pgcluster.Process }

func (f NotRunning) String() string {
	return fmt.Sprintf("%s: its WAL's end is known once it runs", f.Process)
}

// LacksWAL is a node that may lack what was acknowledged.
type LacksWAL struct{ Bytes int64 }

func (f LacksWAL) String() string {
	return fmt.Sprintf("lacks %d bytes that may be acknowledged", f.Bytes)
}

// PassesBy is a node whose WAL branched off before a position.
type PassesBy struct{ Position pgcluster.Position }

func (f PassesBy) String() string {
	return fmt.Sprintf("its WAL does not pass through %s, which may be acknowledged", f.Position)
}

// NotStreaming is a standby that cannot take over without a failover.
type NotStreaming struct{ Primary pgcluster.NodeID }

func (f NotStreaming) String() string {
	return fmt.Sprintf("does not stream from %s, or is too far behind", f.Primary)
}

// NotReady is a node where a change of primary would fail.
type NotReady struct{ Unready []string }

func (f NotReady) String() string { return "is not ready: " + Few(f.Unready) }

// Trait is something by which one node is preferred to another.
type Trait int

// Traits, in the order in which they count.
const (
	BySync Trait = iota
	ByRoom
	ByReadiness
	ByTimeline
	ByWAL
	ByZone
	ByPriority
	ByReplay
	ByName
)

// Better says by what a node is preferred to the node Than.
type Better struct {
	By      Trait
	Than    pgcluster.NodeID
	Have    int64 // of the trait: a timeline, a priority, or bytes more
	Other   int64
	Unready []string         // of ByReadiness
	From    pgcluster.NodeID // of ByZone
}

func (f Better) String() string {
	switch f.By {
	case BySync:
		return fmt.Sprintf("%s is promoted only if no other can be (nosync)", f.Than)
	case ByRoom:
		return fmt.Sprintf("%s has no room on its disk", f.Than)
	case ByReadiness:
		return fmt.Sprintf("%s %s", f.Than, NotReady{f.Unready})
	case ByTimeline:
		return fmt.Sprintf("timeline %d, %s is on %d", f.Have, f.Than, f.Other)
	case ByWAL:
		return fmt.Sprintf("%d bytes more WAL than %s", f.Have, f.Than)
	case ByZone:
		return fmt.Sprintf("%s is in the zone of %s", f.Than, f.From)
	case ByPriority:
		return fmt.Sprintf("priority %d, %s has %d", f.Have, f.Than, f.Other)
	case ByReplay:
		return fmt.Sprintf("%d bytes less to replay than %s", f.Have, f.Than)
	case ByName:
	}
	return fmt.Sprintf("like %s in all, and first by name", f.Than)
}

// Behind is a node that would do, and is not the best.
type Behind struct {
	Best pgcluster.NodeID
	Why  Fact
}

func (f Behind) String() string { return fmt.Sprintf("%s is better: %s", f.Best, f.Why) }

// Lost is what a plan supposes of a primary that is there.
type Lost struct{ Node pgcluster.NodeID }

func (f Lost) String() string { return fmt.Sprintf("%s is lost with its host", f.Node) }

// UnderWay is an operation that has to end first.
type UnderWay struct{ Kind, Phase string }

func (f UnderWay) String() string {
	return fmt.Sprintf("%s is under way (phase %s)", A(f.Kind), f.Phase)
}

// Unread are nodes whose PostgreSQL has to run before something is known.
type Unread struct {
	What  string
	Nodes []pgcluster.NodeID
}

func (f Unread) String() string { return f.What + " PostgreSQL runs on " + List(f.Nodes) }
