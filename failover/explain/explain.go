// Package explain puts into words what is known of a cluster: why writes wait, what else is
// wrong, what a change of primary would do, and what people can do themselves. Every other
// package that tells people of these takes the words from here.
//
// It finds out nothing. Package failover works out the facts, each of a type of its own, so
// that code tells them apart by their types, and never by what they say.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Fact is something that is known of a cluster, and can say so.
type Fact interface{ String() string }

// Absentee is a node that people have the cluster do without.
type Absentee struct {
	Node pgcluster.NodeID
	Kind string
	Ends string // what to type to end that
}

// Absentees are told to people who wait for nodes.
type Absentees []Absentee

// String tells of each, or is empty.
func (as Absentees) String() string {
	out := make([]string, len(as))
	for i, a := range as {
		out[i] = fmt.Sprintf("%s is left out (%s): %s ends that", a.Node, a.Kind, a.Ends)
	}
	return strings.Join(out, "; ")
}

// Needs is what a failover lacks before some node is sure to have every acknowledged commit.
type Needs struct {
	// Primary has everything. It is the only one with Alone, or where Count is 0.
	Primary pgcluster.NodeID
	Alone   bool               // no commit waited for another node
	Count   int                // so many of Of will do
	Of      []pgcluster.NodeID // that are missing
	Barred  bool               // enough are there, and none of them may be promoted
	Absent  Absentees
}

// String says what is needed, or is empty.
func (n Needs) String() string {
	switch {
	case n.Alone:
		return fmt.Sprintf("no commit waited for another node, so only %s has everything", n.Primary)
	case n.Barred:
		return also("no other node that is there may be promoted (nofailover)", n.Absent)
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

// also appends to text what others have to say.
func also(text string, others ...Fact) string {
	for _, o := range others {
		if more := o.String(); more != "" {
			text += "; " + more
		}
	}
	return text
}

// List names nodes.
func List(ids []pgcluster.NodeID) string {
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = string(id)
	}
	return strings.Join(out, ", ")
}

// most is how much of a list in a report is told.
const most = 10

// Few lists the first of items, and how many more there are.
func Few(items []string) string {
	out := strings.Join(items[:min(len(items), most)], ", ")
	if more := len(items) - most; more > 0 {
		out += fmt.Sprintf(" and %d more", more)
	}
	return out
}

// Tenths rounds to what people read.
func Tenths(t time.Duration) time.Duration { return t.Round(100 * time.Millisecond) }

// Lasted shows how long something has lasted, without what is 0.
func Lasted(t time.Duration) string {
	text := Tenths(t).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

// Time shows a time as it is shown everywhere.
func Time(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// standbysStream says what a commit waits for.
func standbysStream(k int) string {
	if k == 1 {
		return "a standby streams"
	}
	return fmt.Sprintf("%d standbys stream", k)
}
