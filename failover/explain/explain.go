// Package explain produces the user-facing text about a cluster: why writes are blocked, what else is wrong, what a
// change of primary would do, and what an operator can do. All other packages take such text from here.
//
// Package failover computes the facts. Each fact has its own type, so that code distinguishes facts by type and never
// by their text.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Fact is a statement about the cluster. String returns its user-facing text.
type Fact interface{ String() string }

// Absentee is a node that is in maintenance, fenced or being recloned.
type Absentee struct {
	Node pgcluster.NodeID
	Kind string // The kind of absence: maintenance, fence or reclone.
	Ends string // The command that ends the absence.
}

// Absentees lists the absent nodes, for messages about missing nodes.
type Absentees []Absentee

// String describes each absent node, or returns "" if there is none.
func (as Absentees) String() string {
	out := make([]string, len(as))
	for i, a := range as {
		out[i] = fmt.Sprintf("%s is out of service (%s): run %s to bring it back", a.Node, a.Kind, a.Ends)
	}
	return strings.Join(out, "; ")
}

// Needs describes the nodes that must become reachable before a failover is certain to find a candidate with every
// acknowledged commit.
type Needs struct {
	// Primary is the old primary, which has every commit. If it is set and Of is empty, it is the only option. If Count is
	// 0 and Of is not empty, Primary is "", and Of includes the old primary if that node is missing.
	Primary pgcluster.NodeID
	Alone   bool               // True if commits had no synchronous standby.
	Count   int                // The number of nodes from Of that would be enough, or 0 if any one of them is enough.
	Of      []pgcluster.NodeID // The missing nodes.
	Barred  bool               // True if enough nodes are reachable but none of them may be promoted.
	Absent  Absentees          // The nodes that are out of service.
}

// String describes the required nodes, or returns "" if none are required.
func (n Needs) String() string {
	switch {
	case n.Alone:
		return fmt.Sprintf("commits had no synchronous standby, so only %s has every acknowledged commit", n.Primary)
	case n.Barred:
		return appendFacts("no other reachable node may be promoted (nofailover)", n.Absent)
	case n.Count > 1 && n.Primary != "":
		return fmt.Sprintf("a failover needs %s, or %d of: %s", n.Primary, n.Count, List(n.Of))
	case n.Count > 1:
		return fmt.Sprintf("a failover needs %d of: %s", n.Count, List(n.Of))
	case len(n.Of) > 0:
		return "a failover needs one of: " + List(n.Of)
	case n.Primary != "":
		return "a failover needs " + string(n.Primary)
	}
	return ""
}

// appendFacts appends the non-empty texts of others to text, separated by semicolons.
func appendFacts(text string, others ...Fact) string {
	for _, o := range others {
		if factText := o.String(); factText != "" {
			text += "; " + factText
		}
	}
	return text
}

// List joins node IDs with commas.
func List(ids []pgcluster.NodeID) string {
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = string(id)
	}
	return strings.Join(out, ", ")
}

// Tenths rounds t to tenths of a second for display.
func Tenths(t time.Duration) time.Duration { return t.Round(100 * time.Millisecond) }

// Lasted formats a duration without trailing zero units, such as "5m" instead of "5m0s".
func Lasted(t time.Duration) string {
	text := Tenths(t).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

// Time formats t in RFC 3339 and UTC, as all messages do.
func Time(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// standbysStream returns the phrase "k standbys stream", in the singular for k = 1.
func standbysStream(k int) string {
	if k == 1 {
		return "a standby streams"
	}
	return fmt.Sprintf("%d standbys stream", k)
}
