package explain

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
)

// PlannedPause is a pause of writes for an upgrade, a rollback or a restore that an operator started and that proceeds normally.
type PlannedPause struct {
	Operation string    // such as "restore"
	Until     time.Time // From then on, the pause counts as an outage.
}

// FindPlannedPause returns the finding about a planned pause, if there is one.
func FindPlannedPause(fs []finding.Finding) (finding.Finding, bool) {
	i := slices.IndexFunc(fs, func(f finding.Finding) bool { return f.Code == CodePlannedPause })
	if i < 0 {
		return finding.Finding{}, false
	}
	return fs[i], true
}

// reportBlockedWrites adds the finding about blocked writes, which is critical unless the pause is planned. The first
// line of pgctl status starts with this text, so scripts rely on the prefixes "no writes" and "planned pause".
func (ck *checker) reportBlockedWrites() {
	switch p := ck.Planned; {
	case ck.Obstacle == nil:
	case p == nil:
		ck.add(CodeNoWrites, finding.SeverityCritical, "", "no writes: "+ck.Obstacle.String(), ck.blockedWritesRemedy())
	default:
		ck.add(CodePlannedPause, finding.SeverityNotice, "",
			fmt.Sprintf("planned pause: writes wait for the %s that an operator started (%s)", p.Operation, ck.Obstacle),
			fmt.Sprintf("wait; pgctl status -w shows the progress. If writes still wait at %s, xpd reports an outage", Time(p.Until)))
	}
}

// isExpectedDuringPause reports whether a finding is expected while xpd stops PostgreSQL and replaces its data.
func (ck *checker) isExpectedDuringPause(f finding.Finding) bool {
	if f.Code == CodeNode {
		return slices.ContainsFunc(ck.Nodes, func(n Node) bool { return n.ID == f.Node && n.Seen() && n.Report.Order.Error == "" })
	}
	return slices.Contains([]finding.Code{CodeBehind, CodeReplay, CodePending, CodeUnreached, CodeOutdated, CodeLeaderPlace}, f.Code)
}
