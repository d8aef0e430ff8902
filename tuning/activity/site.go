package activity

import (
	"fmt"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// JudgeSite is like Judge, for a cluster that may be a standby site. The nodes of a standby site do not sample the primary, so
// they cannot tell a slow link from a slow primary. The argument site may be nil.
func JudgeSite(site *explain.SiteStatus, primary pgcluster.NodeID, findings []finding.Finding, nodes []Node, unanswered []Unanswered) Picture {
	if !site.IsStandby() {
		return Judge(primary, findings, nodes, unanswered)
	}
	p := Judge(site.Primary, findings, nodes, unanswered)
	if p.Limit.Kind == Silent && p.Limit.Node == site.Primary {
		p.Limit = Limit{
			SlowNetwork, site.Primary, fmt.Sprintf("requests in this standby site wait for the link or for the primary in site %s", site.Peer),
			fmt.Sprintf("run pgctl top in site %s to check the primary", site.Peer),
		}
	}
	return p
}
