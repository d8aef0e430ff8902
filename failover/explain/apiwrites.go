package explain

import (
	"slices"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// CodeWritesFail means that the writes of a node's API keep failing. The node reports this finding itself.
const CodeWritesFail finding.Code = "XPD-D071"

// ReportsFailingWrites reports whether r has the finding CodeWritesFail.
func ReportsFailingWrites(r pgcluster.Report) bool {
	return slices.ContainsFunc(finding.ReadReport(r), isAboutFailingWrites)
}

func isAboutFailingWrites(f finding.Finding) bool { return f.Code == CodeWritesFail }

// FailingWrites is a cluster whose primary is open, but whose API cannot write.
type FailingWrites struct{ Nodes []pgcluster.NodeID }

func (f FailingWrites) String() string { return "API requests keep failing on " + List(f.Nodes) }
