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
	printSite(&b, c.Site)
	if len(c.Site.PeerNodes) > 0 {
		writeWrapped(&b, "  ", "nodes of site %s: %s", c.Site.Peer, joinPeerAddresses(c.Site))
	}
	for _, f := range c.Findings {
		if isSiteFinding(f) {
			writeWrapped(&b, "  ", "%s: %s", f.Severity, f.Problem)
			printRemedy(&b, f)
		}
	}
	if c.Confirmed {
		writeWrapped(&b, "  ", "seen by %s; site term %d", c.SeenBy, c.Site.Term)
	} else {
		writeWrapped(&b, "  ", unconfirmedFormat, c.SeenBy)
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
