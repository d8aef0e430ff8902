package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/nodecmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/settingscmd"
	"github.com/xpd-platform/xpd/failover"
)

// restartForArchiving restarts each site in which a change of archive_mode is pending, because PostgreSQL reads that setting
// only at startup. It asks for confirmation unless --yes is set. A failure in the standby site is only a warning, because
// backups work without that site.
func (c *BackupSet) restartForArchiving(ctx context.Context, env *command.Env) error {
	stderrEnv := *env
	stderrEnv.Out, stderrEnv.JSON = env.Err, false
	sites, standbyErr := stderrEnv.FetchSites(ctx)
	if len(sites) == 0 {
		return standbyErr
	}
	restartsActive, err := needsRestart(ctx, env)
	if err != nil {
		return err
	}
	var restartsStandby bool
	if len(sites) > 1 {
		restartsStandby, standbyErr = needsRestart(ctx, sites[1].Env)
	}
	restart := nodecmd.Restart{All: true, Yes: c.Yes, ReasonFlag: command.ReasonFlag{Reason: "to archive WAL"}}
	if restartsActive || restartsStandby {
		fmt.Fprintln(env.Err, "PostgreSQL must restart to enable WAL archiving.")
		if err := confirmRestart(ctx, &restart, sites, restartsActive, restartsStandby); errors.Is(err, command.ErrAborted) {
			return errors.New("the restart was not confirmed (use -y to skip the prompt)") // ErrAborted says that nothing was changed.
		} else if err != nil {
			return err
		}
	}
	if restartsStandby { // The standby site goes first, because a switchover in the active site interrupts its replication.
		fmt.Fprintf(env.Err, "site %s:\n", sites[1].Status.Site.Name)
		standbyErr = restart.Perform(ctx, sites[1].Env)
	}
	warnAboutStandbySite(env, sites, standbyErr)
	if !restartsActive {
		return nil
	}
	if restartsStandby {
		fmt.Fprintf(env.Err, "site %s:\n", sites[0].Status.Site.Name)
	}
	return restart.Perform(ctx, &stderrEnv)
}

// confirmRestart asks once for the restarts in all sites. The first site is the active site.
func confirmRestart(ctx context.Context, restart *nodecmd.Restart, sites []command.Site, active, standby bool) error {
	switch s := sites[0].Status.Site; {
	case !standby:
		return restart.Confirm(ctx, sites[0].Env, "")
	case !active:
		return restart.Confirm(ctx, sites[1].Env, " in site "+s.Peer)
	default:
		return restart.Confirm(ctx, sites[0].Env, " in sites "+s.Peer+" and "+s.Name)
	}
}

// warnAboutStandbySite prints a warning if the cluster has a standby site that may still need the restart.
func warnAboutStandbySite(env *command.Env, sites []command.Site, err error) {
	s := sites[0].Status.Site
	if !command.HasPeerSite(s) || (len(sites) > 1 && err == nil) {
		return
	}
	warning := "site " + s.Peer + " may not archive WAL after a takeover until you run pgctl restart --all there"
	if err != nil {
		warning += ": " + err.Error()
	}
	fmt.Fprint(env.Err, display.FormatWarnings([]string{warning}))
}

// needsRestart waits until the nodes of a site have loaded the settings of the backup plan, and reports whether a change
// of archive_mode is pending.
func needsRestart(ctx context.Context, env *command.Env) (bool, error) {
	ctx, cancel := env.WithTimeout(ctx, command.SwitchoverTimeout)
	defer cancel()
	_, err := command.PollUntil(ctx, env, "the site had the backup plan", env.Reader.Backups().Status, func(s failover.BackupStatus) (bool, string) {
		return s.Plan != nil, "waiting for the site to receive the backup plan"
	})
	if err != nil {
		return false, err
	}
	s, err := command.PollUntil(ctx, env, "the nodes had loaded their settings", env.Reader.ClusterSettings, func(s client.ClusterSettings) (bool, string) {
		return settingscmd.AreLoaded(s), "waiting for the nodes to load their settings"
	})
	isPending := func(n client.NodeApplied) bool { return !n.Silent && slices.Contains(n.Pending, "archive_mode") }
	return err == nil && slices.ContainsFunc(s.Nodes, isPending), err
}
