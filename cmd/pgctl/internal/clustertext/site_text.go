package clustertext

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
)

// PrintSite writes the roles of the sites and the state of the replication between them. It writes nothing if s is nil.
func PrintSite(b *strings.Builder, s *failover.SiteStatus) {
	if s == nil {
		return
	}
	if s.Term == 0 || s.Removed {
		display.WriteWrapped(b, "  ", "site %s: standby, without an active site", s.Name)
		return
	}
	peer := "standby"
	switch {
	case !s.Reachable:
		peer = "unreachable for " + display.FormatDuration(s.Silent)
	case s.HandedOver:
		peer = "taking over"
	case s.IsStandby():
		peer = "active, primary " + display.OrNone(string(s.Primary))
	}
	if s.Unfenced {
		peer += ", NOT FENCED"
	}
	display.WriteWrapped(b, "  ", "site %s (this site): %s; site %s: %s", s.Name, s.Role, s.Peer, peer)
	display.WriteWrapped(b, "  ", "site replication: %s", DescribeSiteStream(s))
}

// DescribeSiteStream returns the state and the lag of the replication between the sites.
func DescribeSiteStream(s *failover.SiteStatus) string {
	state := "not streaming"
	if s.Streaming {
		state = "streaming"
	}
	if s.Relay != "" {
		state += ", relay " + string(s.Relay)
	}
	return fmt.Sprintf("%s, lag %s (%s)", state, display.FormatDuration(s.Lag), display.FormatBytes(s.LagBytes))
}

// JoinPeerAddresses returns the nodes of the other site as a value for --server.
func JoinPeerAddresses(s *failover.SiteStatus) string {
	var addresses []string
	for _, n := range s.PeerNodes {
		addresses = append(addresses, n.HTTP)
	}
	return strings.Join(addresses, ",")
}

// DescribeMissingActiveSite explains why the standby site s has no contact with an active site.
func DescribeMissingActiveSite(s *failover.SiteStatus) string {
	return explain.NoActiveSite{Site: *s}.String() + ": run pgctl site status to see what to do"
}
