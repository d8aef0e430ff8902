package main

import "context"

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
func checkSiteRestriction(ctx context.Context, e *env, command any) error {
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
