package main

import (
	"fmt"

	"github.com/xpd-platform/xpd/client"
)

// requireActiveSite refuses in a standby site, and names the nodes to use instead.
func requireActiveSite(now client.Cluster) string {
	switch s := now.Site; {
	case !s.IsStandby():
		return ""
	case s.Term == 0 || s.Removed:
		return describeMissingActiveSite(s)
	default:
		return fmt.Sprintf("%s is a standby site: run this command in the active site %s, whose nodes are %s", s.Name, s.Peer, joinPeerAddresses(s))
	}
}

// requireOwnPrimary is like requireActiveSite, for a user who may have meant to move the primary to this site.
func requireOwnPrimary(now client.Cluster) string {
	return refusalIf(now.Site.IsStandby(), "%s\nTo make this site active, see pgctl site --help", requireActiveSite(now))
}

// requireOneSite refuses an action that a standby site could not follow.
func requireOneSite(action string) precondition {
	return func(now client.Cluster) string {
		if now.Site == nil || now.Site.IsStandby() {
			return requireActiveSite(now)
		}
		return fmt.Sprintf("the standby site %s cannot follow %s: run pgctl site remove first, and afterwards create the site again with empty directories", now.Site.Peer, action)
	}
}
