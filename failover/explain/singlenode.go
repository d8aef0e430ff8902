package explain

import (
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The codes of the findings about single-node mode.
const (
	CodeSingleNode finding.Code = "XPD-D100" // The cluster is in single-node mode.
	CodeNoBackups  finding.Code = "XPD-D101" // A cluster in single-node mode has no backup repository.
)

// SingleNode describes a cluster in single-node mode. It is also the outcome of losing that cluster's primary.
type SingleNode struct {
	Standbys   []pgcluster.NodeID // The running standbys, which are all asynchronous.
	HasBackups bool
	OtherSite  string // The name of the second site, if there is one.
}

// Safe is false.
func (SingleNode) Safe() bool { return false }

func (s SingleNode) String() string {
	return "the service is down until the node returns; losing the node's disk loses " + s.describeLoss()
}

func (s SingleNode) describeLoss() string {
	switch {
	case len(s.Standbys) > 0:
		return "the writes that have not reached " + List(s.Standbys)
	case s.OtherSite != "":
		return "the writes that have not reached site " + s.OtherSite
	case s.HasBackups:
		return "the writes that have not reached the backup repository"
	}
	return "all data"
}

// Summary states which protection the cluster lacks.
func (s SingleNode) Summary() string {
	if len(s.Standbys) > 0 {
		return "there is no automatic failover, and replication to " + List(s.Standbys) + " is asynchronous"
	}
	if s.OtherSite != "" {
		return "there is no failover within this site"
	}
	return "there is no redundancy and no failover"
}

// checkSingleNode reports single-node mode as a notice, because the operator chose the mode. Missing backups are a warning.
func (ck *checker) checkSingleNode() {
	s := ck.SingleNode
	if s == nil {
		return
	}
	ck.add(CodeSingleNode, finding.SeverityNotice, "", "single-node mode: "+s.Summary(),
		"for automatic failover, grow the cluster to three nodes with pgctl node add: see docs/operations/single-node.md")
	if !s.HasBackups && !ck.Site.IsStandby() {
		ck.add(CodeNoBackups, finding.SeverityWarning, "", "no backup repository is configured, and losing the primary's disk loses "+s.describeLoss(),
			"run pgctl backup set with a repository outside this host")
	}
}
