package main

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
)

// printSite writes the roles of the sites and the state of the replication between them. It writes nothing if s is nil.
func printSite(b *strings.Builder, s *failover.SiteStatus) {
	if s == nil {
		return
	}
	if s.Term == 0 || s.Removed {
		writeWrapped(b, "  ", "site %s: standby, without an active site", s.Name)
		return
	}
	peer := "standby"
	switch {
	case !s.Reachable:
		peer = "unreachable for " + formatDuration(s.Silent)
	case s.HandedOver:
		peer = "taking over"
	case s.IsStandby():
		peer = "active, primary " + orNone(string(s.Primary))
	}
	if s.Unfenced {
		peer += ", NOT FENCED"
	}
	writeWrapped(b, "  ", "site %s (this site): %s; site %s: %s", s.Name, s.Role, s.Peer, peer)
	writeWrapped(b, "  ", "site replication: %s", describeSiteStream(s))
}

func describeSiteStream(s *failover.SiteStatus) string {
	state := "not streaming"
	if s.Streaming {
		state = "streaming"
	}
	if s.Relay != "" {
		state += ", relay " + string(s.Relay)
	}
	return fmt.Sprintf("%s, lag %s (%s)", state, formatDuration(s.Lag), formatBytes(s.LagBytes))
}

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

// joinPeerAddresses returns the nodes of the other site as a value for --server.
func joinPeerAddresses(s *failover.SiteStatus) string {
	var addresses []string
	for _, n := range s.PeerNodes {
		addresses = append(addresses, n.HTTP)
	}
	return strings.Join(addresses, ",")
}

// describeMissingActiveSite explains why the standby site s has no contact with an active site.
func describeMissingActiveSite(s *failover.SiteStatus) string {
	return explain.NoActiveSite{Site: *s}.String() + ": run pgctl site status to see what to do"
}

func formatWarnings(warnings []string) string {
	var b strings.Builder
	for _, w := range warnings {
		writeWrapped(&b, "  ", "warning: %s", w)
	}
	return b.String()
}
