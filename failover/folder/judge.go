package folder

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// verdict is what the other nodes' answers mean for a folder.
type verdict string

const (
	verdictWait  verdict = "wait"  // too few have answered to tell
	verdictKnown verdict = "known" // it goes on where it left off, or never was anywhere
	verdictFirst verdict = "first" // a cluster begins, and this is one of its first folders
	// verdictReplaces: what the node pledged and voted was in another folder.
	verdictReplaces verdict = "replaces"
)

// question is what a node that starts wants to know.
type question struct {
	mark

	dir      string
	voters   int    // the first members, of a node that is one of them
	join     bool   // the node is to be added to a cluster
	replaced string // the folder whose loss people have confirmed
}

// judge decides by what the other nodes say, of which all that answer have. It returns an
// error that says what to do for a folder that is not the node's.
func (q question) judge(answers []pgcluster.Identity) (verdict, error) {
	if q.New {
		return q.judgeNew(answers)
	}
	var foreign *pgcluster.Identity
	for _, a := range answers {
		switch known := a.Folders[q.Node]; {
		case a.Cluster == "": // it begins itself
		case q.Cluster != "" && a.Cluster != q.Cluster:
			foreign = &a
		case q.outdated(known, a.Applied):
			return "", q.refuse(known)
		default:
			return verdictKnown, nil
		}
	}
	if foreign != nil {
		return "", fmt.Errorf("%s is the folder of %s in another cluster (PostgreSQL system %s; %s belongs to %s): "+
			"is its disk mounted, and is --dir right?", q.dir, q.Node, q.Cluster, foreign.Node, foreign.Cluster)
	}
	return verdictKnown, nil // everybody starts at once, or nobody else is left
}

// judgeNew decides about an empty folder. It may be the first of its node, or what is
// there while the disk with the right one is not.
func (q question) judgeNew(answers []pgcluster.Identity) (verdict, error) {
	first, leaderless := 1, false
	for _, a := range answers {
		known := a.Folders[q.Node]
		switch {
		case known != "" && (known == q.ID || known == q.replaced):
			return verdictReplaces, nil
		case known != "":
			return "", q.refuse(known)
		case a.Folder != "" && len(a.Members) == 0: // it has started, and hears no leader yet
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

// outdated reports whether the node has had another folder since, as is known at an index.
func (q question) outdated(known string, index uint64) bool {
	return known != "" && known != q.ID && known != q.replaced && index >= q.Since
}

func (q question) refuse(known string) error {
	found := "an older one, " + q.ID
	if q.New {
		found = "empty"
	}
	return fmt.Errorf("the cluster knows %s with folder %s, and %s is %s: is its disk mounted, and is --dir right? "+
		"If folder %s is lost for good, start xpd once with --replaced %s, and %s gets everything from the others",
		q.Node, known, q.dir, found, known, known, q.Node)
}
