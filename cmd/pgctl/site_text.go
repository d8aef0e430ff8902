package main

import (
	"fmt"
	"strings"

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
