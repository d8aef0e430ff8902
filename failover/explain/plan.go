package explain

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Plain is a fact with a fixed text.
type Plain string

func (p Plain) String() string { return string(p) }

// The reasons that a failover or switchover plan gives for choosing or rejecting a node. Each text is shown after the
// node's name, which is its subject.
const (
	Unheard      Plain = "is unreachable"
	NoData       Plain = "has no data"
	HalfRewound  Plain = "has a partly rewound data directory, unusable until a primary accepts writes"
	Damaged      Plain = "has a damaged data directory"
	AsFull       Plain = "has as little disk space as the primary"
	OtherCluster Plain = "has the data of another cluster"
	NoFailover   Plain = "must not be promoted (nofailover)"
	NotRejoined  Plain = "was primary, and has not rejoined"
	EndUnknown   Plain = "has an unknown WAL position"
	ForeignWAL   Plain = "has WAL that diverges from the cluster's history"
	Unsure       Plain = "is not known to have every acknowledged commit"
	NotNeeded    Plain = "not needed"
	OnlyOne      Plain = "the only promotable node with every acknowledged commit"
	InPlace      Plain = "has every acknowledged commit, and restarts as primary"
	HasMost      Plain = "has the most WAL, and data loss is accepted"
	AskedFor     Plain = "the requested node"
	OnlyAtOnce   Plain = "the only node that can take over immediately"
	AtOnce       Plain = "could take over immediately"
	OnlyIfAsked  Plain = "is promoted only on request (nosync)"
	Removing     Plain = "is being removed"
	NotInSyncSet Plain = "is not in the sync set"
	Irrelevant   Plain = "-" // The plan has no reason to give for this node.
)

// LeftOut describes a node that a plan excludes because the node is in maintenance, fenced or being recloned.
type LeftOut struct{ Absence Fact }

func (f LeftOut) String() string { return "is out of service: " + f.Absence.String() }

// NotRunning describes a node whose WAL position is unknown until its PostgreSQL starts.
type NotRunning struct{ Process pgcluster.Process }

func (f NotRunning) String() string {
	return fmt.Sprintf("%s: the WAL position is unknown until PostgreSQL runs", f.Process)
}

// LacksWAL describes a node that is missing Bytes of WAL, which may contain acknowledged commits.
type LacksWAL struct{ Bytes int64 }

func (f LacksWAL) String() string {
	return fmt.Sprintf("is missing %d bytes of WAL that may contain acknowledged commits", f.Bytes)
}

// PassesBy describes a node whose WAL diverged before Position, up to which commits may have been acknowledged.
type PassesBy struct{ Position pgcluster.Position }

func (f PassesBy) String() string {
	return fmt.Sprintf("has WAL that diverges before %s, and commits up to that position may be acknowledged", f.Position)
}

// NotStreaming describes a standby that cannot be a switchover target, because it does not stream or lags too far.
type NotStreaming struct{ Primary pgcluster.NodeID }

func (f NotStreaming) String() string {
	return fmt.Sprintf("does not stream from %s, or is too far behind", f.Primary)
}

// NotReady describes a node or a site that is unfit to take over. Unready lists the problems.
type NotReady struct {
	Unready   []string
	Forceable bool // True if an operator can force the switchover.
}

func (f NotReady) String() string {
	if f.Forceable {
		return "is not ready: " + words.ShortList(f.Unready) + " (fix this first, or repeat the switchover with --force)"
	}
	return "is not ready: " + words.ShortList(f.Unready)
}

// Trait is a criterion for ranking candidates.
type Trait int

// Criteria, in the order of their precedence in a failover.
const (
	BySync      Trait = iota // A node without the nosync tag is better.
	ByRoom                   // A node that is not low on disk space is better.
	ByReadiness              // A node without readiness problems is better.
	ByTimeline               // A higher timeline is better.
	ByWAL                    // More WAL is better.
	ByZone                   // A node outside the old primary's zone is better.
	ByPriority               // A higher priority tag is better.
	ByReplay                 // Less WAL to replay is better.
	ByName                   // The node name breaks ties.
)

// Better is the reason why a node ranks above the node Than.
type Better struct {
	By      Trait
	Than    pgcluster.NodeID
	Have    int64            // The better node's timeline or priority or, for ByWAL and ByReplay, its lead in bytes.
	Other   int64            // The timeline or priority of Than.
	Unready []string         // The readiness problems of Than, for ByReadiness.
	From    pgcluster.NodeID // The old primary, for ByZone.
}

func (f Better) String() string {
	switch f.By {
	case BySync:
		return fmt.Sprintf("%s is promoted only if no other node can be (nosync)", f.Than)
	case ByRoom:
		return fmt.Sprintf("%s is low on disk space", f.Than)
	case ByReadiness:
		return fmt.Sprintf("%s %s", f.Than, NotReady{Unready: f.Unready})
	case ByTimeline:
		return fmt.Sprintf("timeline %d, %s is on %d", f.Have, f.Than, f.Other)
	case ByWAL:
		return fmt.Sprintf("%d bytes more WAL than %s", f.Have, f.Than)
	case ByZone:
		return fmt.Sprintf("%s is in the same zone as %s", f.Than, f.From)
	case ByPriority:
		return fmt.Sprintf("priority %d, %s has %d", f.Have, f.Than, f.Other)
	case ByReplay:
		return fmt.Sprintf("%d bytes less to replay than %s", f.Have, f.Than)
	case ByName:
	}
	return fmt.Sprintf("tied with %s, and first by name", f.Than)
}

// Behind describes an eligible node that ranks below Best.
type Behind struct {
	Best pgcluster.NodeID
	Why  Fact
}

func (f Behind) String() string { return fmt.Sprintf("%s is better: %s", f.Best, f.Why) }

// Lost is a plan's assumption that the currently healthy primary is lost.
type Lost struct{ Node pgcluster.NodeID }

func (f Lost) String() string { return fmt.Sprintf("%s fails together with its host", f.Node) }

// UnderWay describes a running operation that must end first. Kind is the kind of operation, such as "failover".
type UnderWay struct{ Kind, Phase string }

func (f UnderWay) String() string {
	return fmt.Sprintf("%s is in progress (phase %s)", A(f.Kind), f.Phase)
}

// Unread describes a fact that stays unknown until PostgreSQL runs on Nodes, because xpd cannot read their WAL positions.
type Unread struct {
	What  string // The start of the sentence, up to and including a conjunction such as "until".
	Nodes []pgcluster.NodeID
}

func (f Unread) String() string { return f.What + " PostgreSQL runs on " + List(f.Nodes) }
