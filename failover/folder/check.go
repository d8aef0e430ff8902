package folder

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// verdict is the result of checking a data directory against the other nodes' responses.
type verdict string

const (
	verdictWait  verdict = "wait"  // Too few nodes have responded.
	verdictKnown verdict = "known" // The node continues with its known directory, or joins for the first time.
	verdictFirst verdict = "first" // The cluster is bootstrapping, and this node is an initial member.
	// verdictReplaces means that the node's pledges and votes were stored in another directory, which this one
	// replaces.
	verdictReplaces verdict = "replaces"
)

// dirCheck holds the local facts that a starting node needs to verify its data directory.
type dirCheck struct {
	identity

	dir      string
	voters   int    // The number of initial members, if this node is one of them.
	join     bool   // True if the node is to be added to an existing cluster.
	replaced string // The ID of a directory that an operator has confirmed as lost.
}

// evaluate checks the directory against the responses of all other nodes that responded. If the directory is the wrong
// one, the error says how to fix that.
func (q dirCheck) evaluate(answers []pgcluster.Identity) (verdict, error) {
	if q.New {
		return q.evaluateNew(answers)
	}
	var foreign *pgcluster.Identity
	for _, a := range answers {
		switch known := a.Folders[q.Node]; {
		case a.Cluster == "": // The other node is bootstrapping too.
		case q.Cluster != "" && a.Cluster != q.Cluster:
			foreign = &a
		case q.isSuperseded(known, a.Applied):
			return "", q.mismatchError(known)
		default:
			return verdictKnown, nil
		}
	}
	if foreign != nil {
		return "", fmt.Errorf("%s is the folder of %s in another cluster (PostgreSQL system %s; %s belongs to %s): "+
			"is its disk mounted, and is --dir right?", q.dir, q.Node, q.Cluster, foreign.Node, foreign.Cluster)
	}
	return verdictKnown, nil // All nodes are starting at once, or no other node is left.
}

// evaluateNew checks an empty directory. It may be the node's first directory, or a bare mount point whose disk is
// missing.
func (q dirCheck) evaluateNew(answers []pgcluster.Identity) (verdict, error) {
	first, leaderless := 1, false
	for _, a := range answers {
		known := a.Folders[q.Node]
		switch {
		case known != "" && (known == q.ID || known == q.replaced):
			return verdictReplaces, nil
		case known != "":
			return "", q.mismatchError(known)
		case a.Folder != "" && len(a.Members) == 0: // The other node has started but has no contact with a leader yet.
			leaderless = true
		case !q.join && a.Cluster != "" && !slices.Contains(a.Members, q.Node):
			return "", fmt.Errorf("%s is no node of the cluster at these addresses: start it with --join and add it with pgctl node add", q.Node)
		default:
			first++
		}
	}
	switch {
	case leaderless:
		return verdictWait, nil
	case q.join && len(answers) > 0:
		return verdictKnown, nil
	case !q.join && first > q.voters/2:
		return verdictFirst, nil
	}
	return verdictWait, nil
}

// isSuperseded reports whether the cluster has recorded a newer directory for this node. The argument known is the
// recorded directory ID as of the given Raft index.
func (q dirCheck) isSuperseded(known string, index uint64) bool {
	return known != "" && known != q.ID && known != q.replaced && index >= q.Since
}

func (q dirCheck) mismatchError(known string) error {
	found := "an older one, " + q.ID
	if q.New {
		found = "empty"
	}
	return fmt.Errorf("the cluster knows %s with folder %s, and %s is %s: is its disk mounted, and is --dir right? "+
		"If folder %s is lost for good, start xpd once with --replaced %s, and %s gets everything from the others",
		q.Node, known, q.dir, found, known, known, q.Node)
}
