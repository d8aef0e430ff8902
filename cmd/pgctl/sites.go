package main

import (
	"context"

	"github.com/alecthomas/kong"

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
	case *backupcmd.BackupSet, *backupcmd.BackupCreate, *backupcmd.BackupTest, *backupcmd.BackupCancel, *backupcmd.BackupDisable, *tunecmd.TuneApply, *tunecmd.TuneConfirm, *tunecmd.TuneUndo:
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

// siteScope says which of two sites a command covers. A command declares its scope in the tag "sites", or inherits it.
type siteScope string

const (
	scopeOneSite   siteScope = ""      // the site that receives the command
	scopeBothSites siteScope = "both"  // the command contacts both sites, or concerns what the sites share
	scopeNamed     siteScope = "named" // the command's own output names the sites
	scopeNoCluster siteScope = "none"
)

// findSiteScope returns the scope of the selected command, given its flags.
func findSiteScope(selected *kong.Node) siteScope {
	switch c := selected.Target.Addr().Interface().(type) {
	case *settingscmd.SettingsSet:
		if c.K >= 0 && c.Mode == "" && len(c.Settings) == 0 {
			return scopeOneSite
		}
	case *restorecmd.Restore:
		if c.To != "" {
			return scopeNoCluster
		}
	}
	for n := selected; n != nil && n.Tag != nil; n = n.Parent {
		if n.Tag.Has("sites") {
			return siteScope(n.Tag.Get("sites"))
		}
	}
	return scopeOneSite
}

// checkSites refuses a command before its prompts, preflight checks and dry run, or says that the command covers only one site.
// The cluster refuses the real request too, so a command may continue if the status is unavailable.
func checkSites(ctx context.Context, e *command.Env, selected *kong.Node) error {
	scope := findSiteScope(selected)
	if scope == scopeNamed || scope == scopeNoCluster {
		return nil
	}
	now, found := e.PeekAtCluster(ctx)
	if !found {
		return nil
	}
	if check := findSiteRestriction(selected.Target.Addr().Interface()); check != nil && check(now) != "" {
		return command.ExplainRefusal(check(now))
	}
	if scope != scopeBothSites || (now.Site != nil && !now.Site.Reachable) {
		e.NoteOneSite(now.Site)
	}
	return nil
}
