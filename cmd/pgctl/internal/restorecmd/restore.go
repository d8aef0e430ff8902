package restorecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/restoreflags"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/backupcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/connectcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/backup"
)

// Restore is the command pgctl restore, which restores data to a point in time.
type Restore struct {
	restoreflags.Flags
	databaseRestoreFlags

	To  string `xor:"where" type:"path" placeholder:"DIR" help:"Restore into this empty local directory, and start a PostgreSQL server there. The cluster is not changed, and --reason is not recorded."`
	Kit string `type:"existingfile" placeholder:"FILE" help:"With --to: read the repositories and credentials from this recovery bundle instead of contacting the cluster."`
	backupcmd.SecretFlag

	Cluster bool   `xor:"where" help:"Replace the data of the whole cluster. All later writes are lost, in all databases."`
	Primary string `placeholder:"NODE" help:"With --cluster: confirm the restore with the primary's name instead of at the prompt."`
	DryRun  bool   `help:"Show what would be restored, without changing anything."`
	Yes     bool   `short:"y" help:"Never prompt. With --cluster, you must still confirm the restore with --primary."`
	command.ReasonFlag
}

// Run restores a database or tables into the running cluster, restores a backup into a local directory, or replaces the
// data of the whole cluster.
func (c *Restore) Run(ctx context.Context, env *command.Env) error {
	if err := c.checkCombination(); err != nil {
		return err
	}
	target, err := c.Target(time.Local)
	switch {
	case err != nil && c.From == "":
		return err
	case c.To == "" && !c.Cluster && c.Database == "":
		return errors.New("give a destination: --database NAME restores one database or its tables, " +
			"--to DIR restores a local copy without changing the cluster, and --cluster replaces the cluster's data")
	case c.Kit != "" && (c.To == "" || c.DryRun):
		return errors.New("--kit works only with --to, not with --database, --cluster or --dry-run: to create a new cluster from a recovery bundle, use xpd restore")
	case c.Kit != "":
		plan, k, err := backup.ReadKit(c.Kit)
		if err != nil {
			return err
		}
		return c.restoreToDirectory(ctx, env, c.Rescue(plan, k, target, env.Err), nil)
	case c.Database != "":
		return explainInterrupt(ctx, c.restoreIntoCluster(ctx, env, target))
	}
	s, p, err := c.previewBackup(ctx, env, target)
	switch {
	case err != nil:
		return err
	case c.Cluster && len(p.Tablespaces) > 0:
		return errors.New("--cluster cannot restore a backup that has tablespaces: restore the backup on empty hosts with xpd restore")
	case c.DryRun:
		return env.Print(p, previewText(p, c.Cluster)+"Nothing was changed.\n")
	case c.Cluster:
		return c.restoreCluster(ctx, env, p)
	}
	rescue, err := c.prepareRescue(env, s, p)
	if err != nil {
		return err
	}
	return c.reportDamage(ctx, env, c.restoreToDirectory(ctx, env, rescue, p.Tablespaces))
}

// previewBackup returns the backup status, and the backup that a restore to the target would use.
func (c *Restore) previewBackup(ctx context.Context, env *command.Env, target pgcluster.RestoreTarget) (failover.BackupStatus, pgcluster.RestorePreview, error) {
	s, err := backupcmd.FetchBackupStatus(ctx, env)
	if err != nil {
		return s, pgcluster.RestorePreview{}, err
	}
	p, err := previewRestore(ctx, env, c.Repository, target)
	if err != nil {
		return s, p, command.ExplainChangeError(err)
	}
	return s, p, nil
}

// prepareRescue prints the preview p, and returns a restore on this host that uses the host's credentials.
func (c *Restore) prepareRescue(env *command.Env, s failover.BackupStatus, p pgcluster.RestorePreview) (backup.Rescue, error) {
	if _, err := os.Stat(c.SecretFile); err != nil && len(s.Plan.Keys()) > 0 {
		return backup.Rescue{}, fmt.Errorf("cannot find the repository credentials: %w\nRun this command on a cluster host, as root or postgres. "+
			"Use --secret-file if the cluster secret is elsewhere, or --kit to read the credentials from a recovery bundle", err)
	}
	k, err := credentials.Read(credentials.PathNextTo(c.SecretFile))
	if err != nil {
		return backup.Rescue{}, err
	}
	fmt.Fprint(env.Err, previewText(p, false))
	rescue := c.Rescue(*s.Plan, k, p.Target, env.Err)
	rescue.Damaged = s.Damaged
	return rescue, nil
}

// reportDamage returns err. If err names a damaged WAL file, it first makes a node read that file, so that the cluster
// shortens the restorable period and takes a new backup.
func (c *Restore) reportDamage(ctx context.Context, env *command.Env, err error) error {
	if damage, ok := errors.AsType[*backup.DamagedWALError](err); ok {
		_, _ = previewRestore(ctx, env, c.Repository, damage.Start) // The node refuses the target, because the file is damaged.
	}
	return err
}

// previewRestore returns the preview of a restore, and continues the search for a restore point until that search ends.
// Repositories are numbered from 1. Target.Searched is the LSN that an unfinished search has reached, and 0 afterwards.
func previewRestore(ctx context.Context, env *command.Env, repository int, target pgcluster.RestoreTarget) (pgcluster.RestorePreview, error) {
	for {
		requestCtx, cancel := env.WithTimeout(ctx, backupcmd.RepositoryTimeout)
		p, err := env.Writer.Backups().Preview(requestCtx, repository, target)
		cancel()
		if err != nil || p.Target.Searched == 0 {
			return p, err
		}
		target = p.Target
		fmt.Fprintf(env.Err, "searching for %s: not found in the WAL after %s\n", target, target.Searched)
	}
}

// previewText describes a restore. If replacesCluster is true, the text also lists the data loss and the downtime.
func previewText(p pgcluster.RestorePreview, replacesCluster bool) string {
	var b strings.Builder
	display.WriteWrapped(&b, "  ", "Restore to %s: backup %s (%s, finished at %s), then the WAL of timeline %d.",
		p.Target, p.Backup.Name, display.FormatBytes(p.Backup.Bytes), p.Backup.Ended.Format(display.TimeLayout), p.Target.Timeline)
	if p.Warning != "" {
		display.WriteWrapped(&b, "  ", "warning: %s", p.Warning)
	}
	if !replacesCluster {
		return b.String()
	}
	display.WriteWrapped(&b, "  ", "All writes from that point until the cluster stops accepting clients are LOST, in ALL databases: %s. Changes to roles are lost too.",
		strings.Join(p.Databases, ", "))
	if p.Rows != nil {
		display.WriteWrapped(&b, "  ", "So far, xpd would lose %s, %s and %s. The affected units may get different treatments. Users in the erasure ledger stay erased.",
			words.CountNoun(p.Rows["assignment"], "assignment"), words.CountNoun(p.Rows["exposure"], "exposure"), words.CountNoun(p.Rows["event"], "event"))
		display.WriteWrapped(&b, "  ", "Events that xpd import archived has restored since that point are lost too, but are not counted here. Import their files again afterward.")
	}
	if p.Recovered > 0 {
		display.WriteWrapped(&b, "  ", "WARNING: xpd has recovered up to %s of lost writes since that point (see pgctl lost-writes). "+
			"The restore discards these rows too, even if they were acknowledged earlier, and xpd does not recover them again.", words.CountNoun(p.Recovered, "row"))
	}
	display.WriteWrapped(&b, "  ", "Share links that were revoked and sinks that were deleted since that point return. The restore names them when it ends.")
	display.WriteWrapped(&b, "  ", "The cluster keeps serving requests while one node restores the backup. "+
		"The cluster is then unavailable until the restored copy has started and any synchronous standby has cloned it. Logical replication slots are lost. "+
		"Subscriptions do not receive the lost rows again, so copy their tables again afterward.")
	return b.String()
}

// restoreToDirectory restores a backup into the --to directory, starts PostgreSQL there, and prints how to use the copy.
// r holds the repositories, credentials and target of the restore. liveTablespaces holds the cluster's tablespaces, or is
// nil if the cluster was not contacted.
func (c *Restore) restoreToDirectory(ctx context.Context, env *command.Env, r backup.Rescue, liveTablespaces map[string]string) error {
	restored, err := r.Look(ctx, c.To, liveTablespaces) // Look performs the restore and starts the server.
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted: the partial copy was deleted")
	}
	if err != nil {
		return err
	}
	runAs := ""
	if os.Geteuid() == 0 {
		runAs = "runuser -u " + c.PGUser + " -- "
	}
	shellQuote := func(s string) string {
		if strings.ContainsFunc(s, func(r rune) bool { return r < '-' || strings.ContainsRune(";<>?[\\]`{|}~", r) }) {
			return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
		}
		return s
	}
	return env.Print(restored, fmt.Sprintf(`%sPostgreSQL accepts connections only through its Unix socket:
  psql -h %[2]s -p 5432 -U xpd_admin xpd
To copy a database or a table into the cluster, on the primary's host:
  pgctl restore --from %[2]s --database NAME [--table NAME]
The copy still contains the users who were erased after the target. When you are done:
  %[3]s%[4]s/pg_ctl stop -D %[5]s && rm -r %[2]s
`, restored.Reached(), shellQuote(c.To), runAs, shellQuote(restored.BinDir), shellQuote(restored.Data)))
}

// restoreCluster replaces the cluster's data after the user has confirmed with the primary's name.
func (c *Restore) restoreCluster(ctx context.Context, env *command.Env, p pgcluster.RestorePreview) error {
	fmt.Fprint(env.Err, previewText(p, true))
	if c.Primary == "" && !c.Yes {
		c.Primary = env.Prompt(ctx, "To continue, type the name of the primary (see pgctl status): ")
	}
	if c.Primary == "" {
		return errors.New("not confirmed, so nothing was changed (use --primary NODE to skip the prompt)")
	}
	requestCtx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	s, err := env.Writer.Backups().Restore(requestCtx, pgcluster.NodeID(c.Primary), c.Repository, p.Target, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	ctx, cancel = env.WithTimeout(ctx, command.RecloneTimeout)
	defer cancel()
	run, err := backupcmd.AwaitJob(ctx, env, *s.Job)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w; pgctl backup cancel cancels the restore as long as the cluster still serves requests", err)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe cluster is unchanged", err)
	}
	event, err := awaitRestored(ctx, env, run)
	if err != nil {
		return err
	}
	if event.Kind != string(failover.KindRestore) {
		return fmt.Errorf("the restore did not complete, and the cluster keeps its previous data: %s", event.Reason)
	}
	if run.Warning != "" {
		fmt.Fprintf(env.Err, "WARNING: %s.\n", run.Warning)
	}
	fmt.Fprint(env.Err, failovercmd.DescribeDisabledSubscriptions(ctx, env))
	connectcmd.AwaitEndpoints(ctx, env)
	return env.Print(event, clustertext.EventText(event)+"The cluster accepts writes again.\nAny other nodes copy the data automatically, and a full backup follows.\n")
}

// awaitRestored waits until the cluster accepts clients again after a restore job, and returns the corresponding event.
func awaitRestored(ctx context.Context, env *command.Env, run failover.BackupRun) (failover.Event, error) {
	var event failover.Event
	_, err := env.PollCluster(ctx, "the cluster accepted clients again", func(now client.Cluster) (bool, string) {
		if op := now.Op; op != nil && op.Kind == failover.KindRestore {
			if op.Phase == failover.PhaseBarrier && now.SingleNode == "" {
				return false, "the other nodes are copying the data from " + string(op.To)
			}
			return false, "the cluster is not accepting clients: phase " + string(op.Phase)
		}
		events, _ := env.Reader.ClusterHistory(ctx, command.RecentEvents) // After an error, the next poll retries.
		i := slices.IndexFunc(events, func(e failover.Event) bool {
			return len(e.Steps) > 0 && e.Steps[0].Phase == failover.PhaseClose && e.Steps[0].At.Equal(run.Ended)
		})
		if i >= 0 {
			event = events[i]
		}
		return i >= 0, "the cluster is not accepting clients"
	})
	return event, err
}
