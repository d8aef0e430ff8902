package sitecmd

import (
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
)

// siteText formats the result of pgctl site status.
func siteText(c client.Cluster) string {
	var b strings.Builder
	clustertext.PrintSite(&b, c.Site)
	if len(c.Site.PeerNodes) > 0 {
		display.WriteWrapped(&b, "  ", "nodes of site %s: %s", c.Site.Peer, clustertext.JoinPeerAddresses(c.Site))
	}
	for _, f := range c.Findings {
		if isSiteFinding(f) {
			display.WriteWrapped(&b, "  ", "%s: %s", f.Severity, f.Problem)
			clustertext.PrintRemedy(&b, f)
		}
	}
	if c.Confirmed {
		display.WriteWrapped(&b, "  ", "seen by %s; site term %d", c.SeenBy, c.Site.Term)
	} else {
		display.WriteWrapped(&b, "  ", clustertext.UnconfirmedFormat, c.SeenBy)
	}
	return b.String()
}

func isSiteFinding(f failover.Finding) bool {
	switch f.Code {
	case failover.CodeNoWrites, explain.CodeSiteUnreachable, explain.CodeSiteLag, explain.CodeSiteUnready, explain.CodeSiteUnfenced:
		return true
	}
	return false
}
