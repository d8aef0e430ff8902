package main

import (
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
)

// siteText formats the result of pgctl site status.
func siteText(c client.Cluster) string {
	var b strings.Builder
	PrintSite(&b, c.Site)
	if len(c.Site.PeerNodes) > 0 {
		WriteWrapped(&b, "  ", "nodes of site %s: %s", c.Site.Peer, JoinPeerAddresses(c.Site))
	}
	for _, f := range c.Findings {
		if isSiteFinding(f) {
			WriteWrapped(&b, "  ", "%s: %s", f.Severity, f.Problem)
			PrintRemedy(&b, f)
		}
	}
	if c.Confirmed {
		WriteWrapped(&b, "  ", "seen by %s; site term %d", c.SeenBy, c.Site.Term)
	} else {
		WriteWrapped(&b, "  ", UnconfirmedFormat, c.SeenBy)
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
