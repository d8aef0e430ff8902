package command

import (
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
)

// RequireActiveSite refuses in a standby site, and names the nodes to use instead.
func RequireActiveSite(now client.Cluster) string {
	switch s := now.Site; {
	case !s.IsStandby():
		return ""
	case s.Term == 0 || s.Removed:
		return clustertext.DescribeMissingActiveSite(s)
	default:
		return fmt.Sprintf("%s is a standby site: run this command in the active site %s, whose nodes are %s", s.Name, s.Peer, clustertext.JoinPeerAddresses(s))
	}
}

// RequireOwnPrimary is like RequireActiveSite, for a user who may have meant to move the primary to this site.
func RequireOwnPrimary(now client.Cluster) string {
	return RefusalIf(now.Site.IsStandby(), "%s\nTo make this site active, see pgctl site --help", RequireActiveSite(now))
}

// RequireOneSite refuses an action that a standby site could not follow.
func RequireOneSite(action string) Precondition {
	return func(now client.Cluster) string {
		if now.Site == nil || now.Site.IsStandby() {
			return RequireActiveSite(now)
		}
		return fmt.Sprintf("the standby site %s cannot follow %s: run pgctl site remove first, and afterwards create the site again with empty directories", now.Site.Peer, action)
	}
}
