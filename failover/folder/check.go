package folder

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// verdict is the result of checking a node directory (--dir) against the other nodes' responses.
type verdict string

const (
	verdictWait      verdict = "wait"  // Too few nodes have responded.
	verdictKnown     verdict = "known" // The node continues with its known directory, or joins for the first time.
	verdictBootstrap verdict = "first" // The cluster is bootstrapping, and this node is an initial member.
	// verdictReplaces means that this directory replaces another one, which held the node's Raft votes and its pledges
	// (promises to reject older epochs). The node must not vote until the cluster has recorded the new directory.
	verdictReplaces verdict = "replaces"
)

// dirCheck holds the local facts that a starting node needs to verify its node directory. In another node's response
// (pgcluster.Identity), Folder is that node's directory ID, and Folders holds the directory ID that the cluster records per node.
type dirCheck struct {
	identity // The directory's identity file.

	dir      string
	voters   int    // The number of initial members, of which a bootstrap needs a majority. Unused if join is true.
	join     bool   // True if the node is to be added to an existing cluster.
	replaced string // The ID of a directory that an operator has confirmed as lost.
}

// evaluate checks the directory against the responses of the other nodes. If the node has the wrong directory, the
// error says how to fix that.
func (q dirCheck) evaluate(responses []pgcluster.Identity) (verdict, error) {
	if q.New {
		return q.evaluateNew(responses)
	}
	var foreign *pgcluster.Identity
	for _, a := range responses {
		switch recordedID := a.Folders[q.Node]; {
		case a.Cluster == "": // The other node is bootstrapping too.
		case q.Cluster != "" && a.Cluster != q.Cluster:
			foreign = &a
		case q.isSuperseded(recordedID, a.Applied):
			return "", q.mismatchError(recordedID)
		default:
			return verdictKnown, nil
		}
	}
	if foreign != nil {
		return "", fmt.Errorf("directory %s belongs to node %s of another cluster (its PostgreSQL system ID is %s, but the cluster of %s has %s): "+
			"check that the right disk is mounted and that --dir is correct", q.dir, q.Node, q.Cluster, foreign.Node, foreign.Cluster)
	}
	return verdictKnown, nil // All nodes are starting at once, or no other node is left.
}

// evaluateNew checks an empty directory. It may be the node's first directory, or a bare mount point whose disk is
// missing.
func (q dirCheck) evaluateNew(responses []pgcluster.Identity) (verdict, error) {
	agreeing, leaderless := 1, false // agreeing counts this node and the nodes that know of no earlier directory for it.
	for _, a := range responses {
		recordedID := a.Folders[q.Node]
		switch {
		case recordedID != "" && (recordedID == q.ID || recordedID == q.replaced):
			return verdictReplaces, nil
		case recordedID != "":
			return "", q.mismatchError(recordedID)
		case a.Folder != "" && len(a.Members) == 0: // The other node has started but has no contact with a leader yet.
			leaderless = true
		case !q.join && a.Cluster != "" && !slices.Contains(a.Members, q.Node):
			return "", fmt.Errorf("%s is not a member of the cluster at the configured addresses: start xpd with --join, and add the node with pgctl node add", q.Node)
		default:
			agreeing++
		}
	}
	switch {
	case leaderless:
		return verdictWait, nil
	case q.join && len(responses) > 0:
		return verdictKnown, nil
	case !q.join && agreeing > q.voters/2:
		return verdictBootstrap, nil
	}
	return verdictWait, nil
}

// isSuperseded reports whether the cluster has recorded a newer directory for this node. The argument recordedID is the
// directory ID in the cluster state at the given Raft index. A state proves nothing if it is older than q.Since, the index at
// which the cluster had recorded this directory.
func (q dirCheck) isSuperseded(recordedID string, index uint64) bool {
	return recordedID != "" && recordedID != q.ID && recordedID != q.replaced && index >= q.Since
}

// mismatchError returns the error for a directory that is not the one with the ID recordedID.
func (q dirCheck) mismatchError(recordedID string) error {
	found := "an older directory with ID " + q.ID
	if q.New {
		found = "empty"
	}
	return fmt.Errorf("the cluster expects %[1]s to use the directory with ID %[2]s, but %[3]s is %[4]s: "+
		"check that the right disk is mounted and that --dir is correct. "+
		"If directory %[2]s is permanently lost, start xpd once with --replaced %[2]s, and %[1]s copies all data from the other nodes",
		q.Node, recordedID, q.dir, found)
}
