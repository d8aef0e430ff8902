package main

import "context"

// findSiteRestriction returns the precondition that a command has in a cluster with two sites, or nil. Commands that look up
// the primary need no entry; see command.ExplainNoPrimary.
func findSiteRestriction(selected any) Precondition {
	switch c := selected.(type) {
	case *Switchover, *Failover:
		return RequireOwnPrimary
	case *BackupSet, *BackupCreate, *BackupTest, *BackupKit, *BackupCancel, *BackupDisable, *TuneApply, *TuneConfirm, *TuneUndo:
		return RequireActiveSite
	case *SettingsSet:
		if c.Mode != "" || len(c.Settings) > 0 { // Each site has its own k.
			return RequireActiveSite
		}
	case *Restore:
		if c.Cluster {
			return RequireOneSite("a restore of the cluster")
		}
	case *Upgrade:
		if c.To != 0 {
			return RequireOneSite("a major upgrade")
		}
	}
	return nil
}

// checkSiteRestriction refuses a command before its prompts, preflight checks and dry run. The cluster refuses the real request
// too, so a command may continue if the status is unavailable.
func checkSiteRestriction(ctx context.Context, e *Env, selected any) error {
	check := findSiteRestriction(selected)
	if check == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, FallbackTimeout)
	defer cancel()
	if now, err := e.Reader.Cluster(ctx); err == nil && check(now) != "" {
		return ExplainRefusal(check(now))
	}
	return nil
}
