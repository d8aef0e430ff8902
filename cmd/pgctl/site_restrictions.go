package main

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
)

// findSiteRestriction returns the precondition that a command has in a cluster with two sites, or nil. Commands that look up
// the primary need no entry; see explainNoPrimary.
func findSiteRestriction(command any) precondition {
	switch c := command.(type) {
	case *switchoverCmd, *failoverCmd:
		return requireOwnPrimary
	case *backupSetCmd, *backupCreateCmd, *backupTestCmd, *backupKitCmd, *backupCancelCmd, *backupDisableCmd, *tuneApplyCmd, *tuneConfirmCmd, *tuneUndoCmd:
		return requireActiveSite
	case *settingsSetCmd:
		if c.Mode != "" || len(c.Settings) > 0 { // Each site has its own k.
			return requireActiveSite
		}
	case *restoreCmd:
		if c.Cluster {
			return requireOneSite("a restore of the cluster")
		}
	case *upgradeCmd:
		if c.To != 0 {
			return requireOneSite("a major upgrade")
		}
	}
	return nil
}

// checkSiteRestriction refuses a command before its prompts, preflight checks and dry run. The cluster refuses the real request
// too, so a command may continue if the status is unavailable.
func (e *env) checkSiteRestriction(ctx context.Context, command any) error {
	check := findSiteRestriction(command)
	if check == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	if now, err := e.reader.Cluster(ctx); err == nil && check(now) != "" {
		return explainRefusal(check(now))
	}
	return nil
}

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
