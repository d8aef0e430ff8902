package main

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
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/backup"
)

type restoreCmd struct {
	restoreflags.Flags

	To  string `xor:"where" type:"path" placeholder:"DIR" help:"Restore into this empty local directory, and start a PostgreSQL server there. The cluster is not changed, and --reason is not recorded."`
	Kit string `type:"existingfile" placeholder:"FILE" help:"With --to: read the repositories and credentials from this recovery bundle instead of contacting the cluster."`
	secretFlag

	Cluster bool   `xor:"where" help:"Replace the data of the whole cluster. All later writes are lost, in all databases."`
	Primary string `placeholder:"NODE" help:"With --cluster: confirm the restore with the primary's name instead of at the prompt."`
	DryRun  bool   `help:"Show what would be restored, without changing anything."`
	Yes     bool   `short:"y" help:"Never prompt. With --cluster, you must still confirm the restore with --primary."`
	reasonFlag
}

// Run restores a backup into a local directory, or replaces the data of the whole cluster.
func (c *restoreCmd) Run(ctx context.Context, env *env) error {
	target, err := c.Target(time.Local)
	switch {
	case err != nil:
		return err
	case c.To == "" && !c.Cluster:
		return errors.New("say where: --to FOLDER leaves the cluster as it is, --cluster replaces its data")
	case c.Kit != "" && (c.Cluster || c.DryRun):
		return errors.New("--kit goes with --to alone; xpd restore makes a new cluster from one")
	case c.Kit != "":
		plan, k, err := backup.ReadKit(c.Kit)
		if err != nil {
			return err
		}
		return c.restoreToDirectory(ctx, env, c.Rescue(plan, k, target, env.err), nil)
	}
	s, err := env.fetchBackupStatus(ctx)
	if err != nil {
		return err
	}
	p, err := previewRestore(ctx, env, c.Repository, target)
	if err != nil {
		return explainChangeError(err)
	}
	switch {
	case c.Cluster && len(p.Tablespaces) > 0:
		return errors.New("data with tablespaces are not restored in place: restore them on empty hosts, by xpd restore")
	case c.DryRun:
		return env.print(p, previewText(p, c.Cluster)+"Nothing was done.\n")
	case c.Cluster:
		return c.restoreCluster(ctx, env, p)
	}
	if _, err := os.Stat(c.SecretFile); err != nil && len(s.Plan.Keys()) > 0 {
		return fmt.Errorf("%w\nThe keys are on the hosts: run this on one, as root or postgres; --secret-file says where its files are, and --kit does without", err)
	}
	k, err := credentials.Read(credentials.Beside(c.SecretFile))
	if err != nil {
		return err
	}
	fmt.Fprint(env.err, previewText(p, false))
	return c.restoreToDirectory(ctx, env, c.Rescue(*s.Plan, k, p.Target, env.err), p.Tablespaces)
}

// previewRestore returns the preview of a restore, and continues the search for a restore point until that search ends.
func previewRestore(ctx context.Context, env *env, repository int, target pgcluster.RestoreTarget) (pgcluster.RestorePreview, error) {
	for {
		asking, cancel := env.withTimeout(ctx, repositoryTimeout)
		p, err := env.writer.Backups().Preview(asking, repository, target)
		cancel()
		if err != nil || p.Target.Searched == 0 {
			return p, err
		}
		target = p.Target
		fmt.Fprintf(env.err, "searching for %s: not in the WAL after %s\n", target, target.Searched)
	}
}

func previewText(p pgcluster.RestorePreview, cluster bool) string {
	var b strings.Builder
	writeWrapped(&b, "  ", "To %s: backup %s (%s, of %s), then the WAL of timeline %d.", p.Target, p.Backup.Name, formatBytes(p.Backup.Bytes), p.Backup.Ended.Format(timeLayout), p.Target.Timeline)
	if p.Warning != "" {
		writeWrapped(&b, "  ", "warning: %s", p.Warning)
	}
	if !cluster {
		return b.String()
	}
	writeWrapped(&b, "  ", "LOST is all that was written after that, and until the cluster is closed, in ALL databases: %s; roles, too.", strings.Join(p.Databases, ", "))
	if p.Rows != nil {
		writeWrapped(&b, "  ", "In xpd so far: %s, %s and %s. Those units may get other treatments, and people who were deleted since are back.",
			words.Counted(p.Rows["assignment"], "assignment"), words.Counted(p.Rows["exposure"], "exposure"), words.Counted(p.Rows["event"], "event"))
	}
	writeWrapped(&b, "  ", "The cluster serves while a node restores. Then nobody is served until a second node has a copy. Logical slots end.")
	return b.String()
}

func (c *restoreCmd) restoreToDirectory(ctx context.Context, env *env, r backup.Rescue, live map[string]string) error {
	done, err := r.Look(ctx, c.To, live)
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted: nothing is left of the copy")
	}
	if err != nil {
		return err
	}
	as := ""
	if os.Geteuid() == 0 {
		as = "runuser -u " + c.PGUser + " -- "
	}
	word := func(s string) string {
		if strings.ContainsFunc(s, func(r rune) bool { return r < '-' || strings.ContainsRune(";<>?[\\]`{|}~", r) }) {
			return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
		}
		return s
	}
	return env.print(done, fmt.Sprintf(`%sPostgreSQL answers there, and nowhere else:
  psql -h %[2]s -p 5432 -U xpd_admin xpd
  pg_dump -h %[2]s -p 5432 -U xpd_admin --table NAME DATABASE
When you are done:
  %[3]s%[4]s/pg_ctl stop -D %[5]s && rm -r %[2]s
`, done.Reached(), word(c.To), as, word(done.BinDir), word(done.Data)))
}

func (c *restoreCmd) restoreCluster(ctx context.Context, env *env, p pgcluster.RestorePreview) error {
	fmt.Fprint(env.err, previewText(p, true))
	if c.Primary == "" && !c.Yes {
		c.Primary = env.prompt(ctx, "To go on, type the name of the primary (pgctl status): ")
	}
	if c.Primary == "" {
		return errors.New("not confirmed: nothing was done (--primary NODE does not ask)")
	}
	asking, cancel := env.withTimeout(ctx, changeTimeout)
	defer cancel()
	s, err := env.writer.Backups().Restore(asking, pgcluster.NodeID(c.Primary), c.Repository, p.Target, c.Reason)
	if err != nil {
		return explainChangeError(err)
	}
	ctx, cancel = env.withTimeout(ctx, recloneTimeout)
	defer cancel()
	run, err := awaitJob(ctx, env, *s.Job)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w; pgctl backup cancel ends the restore while the cluster serves", err)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe cluster is as it was", err)
	}
	event, err := awaitRestored(ctx, env, run)
	if err != nil {
		return err
	}
	if event.Kind != string(failover.KindRestore) {
		return fmt.Errorf("the cluster has the data that it had: %s", event.Reason)
	}
	if run.Warning != "" {
		fmt.Fprintf(env.err, "WARNING: %s.\n", run.Warning)
	}
	return env.print(event, eventText(event)+"Writes are open. The other nodes copy the data by themselves, and a full backup follows.\n")
}

// awaitRestored waits until the cluster reopens after a restore job, and returns the corresponding event.
func awaitRestored(ctx context.Context, env *env, run failover.BackupRun) (failover.Event, error) {
	var event failover.Event
	_, err := env.pollCluster(ctx, "the cluster was open again", func(now client.Cluster) (bool, string) {
		if op := now.Op; op != nil && op.Kind == failover.KindRestore {
			if op.Phase == failover.PhaseBarrier {
				return false, "the others copy the data of " + string(op.To)
			}
			return false, "the cluster is closed: " + string(op.Phase)
		}
		events, _ := env.reader.ClusterHistory(ctx, recentEvents) // After an error, the next poll retries.
		i := slices.IndexFunc(events, func(e failover.Event) bool {
			return len(e.Steps) > 0 && e.Steps[0].Phase == failover.PhaseClose && e.Steps[0].At.Equal(run.Ended)
		})
		if i >= 0 {
			event = events[i]
		}
		return i >= 0, "the cluster is closed"
	})
	return event, err
}
