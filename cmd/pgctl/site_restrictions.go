package main

import (
	"context"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/backupcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/restorecmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/settingscmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/tunecmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/upgradecmd"
)

// findSiteRestriction returns the precondition that a command has in a cluster with two sites, or nil. Commands that look up
// the primary need no entry; see command.ExplainNoPrimary.
func findSiteRestriction(selected any) command.Precondition {
	switch c := selected.(type) {
	case *failovercmd.Switchover, *failovercmd.Failover:
		return command.RequireOwnPrimary
	case *backupcmd.BackupSet, *backupcmd.BackupCreate, *backupcmd.BackupTest, *backupcmd.BackupKit, *backupcmd.BackupCancel, *backupcmd.BackupDisable, *tunecmd.TuneApply, *tunecmd.TuneConfirm, *tunecmd.TuneUndo:
		return command.RequireActiveSite
	case *settingscmd.SettingsSet:
		if c.Mode != "" || len(c.Settings) > 0 { // Each site has its own k.
			return command.RequireActiveSite
		}
	case *restorecmd.Restore:
		if c.Cluster {
			return command.RequireOneSite("a restore of the cluster")
		}
	case *upgradecmd.Upgrade:
		if c.To != 0 {
			return command.RequireOneSite("a major upgrade")
		}
	}
	return nil
}

// checkSiteRestriction refuses a command before its prompts, preflight checks and dry run. The cluster refuses the real request
// too, so a command may continue if the status is unavailable.
func checkSiteRestriction(ctx context.Context, e *command.Env, selected any) error {
	check := findSiteRestriction(selected)
	if check == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, command.FallbackTimeout)
	defer cancel()
	if now, err := e.Reader.Cluster(ctx); err == nil && check(now) != "" {
		return command.ExplainRefusal(check(now))
	}
	return nil
}
