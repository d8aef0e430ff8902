package explain

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Plain is a fact with a fixed text.
type Plain string

func (p Plain) String() string { return string(p) }

// Reasons that a plan gives for its verdict on a node.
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

// LeftOut describes a node that is in maintenance, fenced or being recloned.
type LeftOut struct{ Absence Fact }

func (f LeftOut) String() string { return "is left out: " + f.Absence.String() }

// NotRunning describes a node whose WAL position is unknown until its PostgreSQL starts.
type NotRunning struct{ Process pgcluster.Process }

func (f NotRunning) String() string {
	return fmt.Sprintf("%s: its WAL's end is known once it runs", f.Process)
}

// LacksWAL describes a node that may lack acknowledged commits.
type LacksWAL struct{ Bytes int64 }

func (f LacksWAL) String() string {
	return fmt.Sprintf("lacks %d bytes that may be acknowledged", f.Bytes)
}

// PassesBy describes a node whose WAL diverged before Position.
type PassesBy struct{ Position pgcluster.Position }

func (f PassesBy) String() string {
	return fmt.Sprintf("its WAL does not pass through %s, which may be acknowledged", f.Position)
}

// NotStreaming describes a standby that cannot be a switchover target, because it does not stream or lags too far.
type NotStreaming struct{ Primary pgcluster.NodeID }

func (f NotStreaming) String() string {
	return fmt.Sprintf("does not stream from %s, or is too far behind", f.Primary)
}

// NotReady describes a node on which a change of primary would fail.
type NotReady struct{ Unready []string }

func (f NotReady) String() string { return "is not ready: " + words.ShortList(f.Unready) }

// Trait is a criterion for ranking candidates.
type Trait int

// Criteria, in order of precedence.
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

// Better is the reason why a node ranks above the node Than.
type Better struct {
	By      Trait
	Than    pgcluster.NodeID
	Have    int64 // The better node's timeline or priority, or its lead in bytes. Other is the value of Than.
	Other   int64
	Unready []string         // Set for ByReadiness.
	From    pgcluster.NodeID // The old primary, for ByZone.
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

// Behind describes an eligible node that ranks below Best.
type Behind struct {
	Best pgcluster.NodeID
	Why  Fact
}

func (f Behind) String() string { return fmt.Sprintf("%s is better: %s", f.Best, f.Why) }

// Lost is a plan's assumption that the currently healthy primary is lost.
type Lost struct{ Node pgcluster.NodeID }

func (f Lost) String() string { return fmt.Sprintf("%s is lost with its host", f.Node) }

// UnderWay describes a running operation that must end first.
type UnderWay struct{ Kind, Phase string }

func (f UnderWay) String() string {
	return fmt.Sprintf("%s is under way (phase %s)", A(f.Kind), f.Phase)
}

// Unread describes something that is unknown until PostgreSQL runs on Nodes.
type Unread struct {
	What  string
	Nodes []pgcluster.NodeID
}

func (f Unread) String() string { return f.What + " PostgreSQL runs on " + List(f.Nodes) }
