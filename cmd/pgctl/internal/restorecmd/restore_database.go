package restorecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/cmd/internal/restoreflags"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/connectcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/recovery"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/backup"
)

// databaseRestoreFlags select a restore into the running cluster.
type databaseRestoreFlags struct {
	Database    string   `xor:"where" placeholder:"NAME" help:"Restore this database while the other databases keep running. The replaced database is kept under another name. Run the command on the primary's host."`
	As          string   `placeholder:"NAME" help:"With --database: restore into a new database of this name, and leave the live database unchanged."`
	Table       []string `sep:"none" placeholder:"NAME" help:"With --database: restore only this table and its partitions. Replaced rows are kept in another schema. Repeat the flag for more tables."`
	MissingRows bool     `help:"With --table: only insert the rows whose key is missing, and leave all live rows unchanged."`
	Where       string   `placeholder:"CONDITION" help:"With --missing-rows: restore only the rows that meet this SQL condition."`
	WithoutKey  bool     `help:"With --missing-rows: compare whole rows in tables without a key. An updated row then counts as missing."`
	From        string   `xor:"when" placeholder:"DIR|CONNINFO" help:"With --database: copy from a running server instead of a backup. Give the directory of an earlier --to, or connection parameters such as 'host=db4 user=dba'."`
	WorkDir     string   `type:"path" placeholder:"DIR" help:"With --database: put the temporary copy of the backup into this directory (default: the node's directory)."`
}

// checkCombination returns an error for flags that would have no effect, or that select xpd's own data.
func (f databaseRestoreFlags) checkCombination() error {
	needsDatabase := f.As != "" || len(f.Table) > 0 || f.From != "" || f.WorkDir != ""
	switch name := cmp.Or(f.As, f.Database); {
	case f.Database == "" && needsDatabase:
		return errors.New("--as, --table, --from and --work-dir need --database NAME")
	case f.MissingRows && len(f.Table) == 0:
		return errors.New("--missing-rows needs --table NAME")
	case !f.MissingRows && (f.Where != "" || f.WithoutKey):
		return errors.New("--where and --without-key need --missing-rows")
	case f.As != "" && len(f.Table) > 0:
		return errors.New("--as names a new database, so it does not work with --table")
	case strings.Contains(f.From, "://") || strings.Contains(f.From, "password="):
		return errors.New("--from takes a directory or parameters such as 'host=db4 user=dba', but no URL or password: put the password into ~/.pgpass")
	case name == ownDatabase:
		return errors.New("the nodes cache the contents of the database xpd, so only --cluster can restore it: to inspect its earlier state, add --as NAME")
	case name == "template0" || name == "template1":
		return fmt.Errorf("%s belongs to PostgreSQL and cannot be replaced: add --as NAME", name)
	}
	return nil
}

const ownDatabase = "xpd"

// restoreOutcome is the JSON result of a restore into the running cluster.
type restoreOutcome struct {
	DryRun     bool                     `json:"dry_run"`
	Backup     string                   `json:"backup,omitempty"`
	LastCommit string                   `json:"last_commit,omitempty"`
	Warning    string                   `json:"warning,omitempty"` // about the restored backup
	Database   *recovery.DatabaseResult `json:"database,omitempty"`
	Tables     *recovery.TableResult    `json:"tables,omitempty"`
}

// restoreIntoCluster restores a database or tables on the primary, which must run on this host.
func (c *Restore) restoreIntoCluster(ctx context.Context, env *command.Env, target pgcluster.RestoreTarget) error {
	primary, socketDir, err := locatePrimary(ctx, env)
	if err != nil {
		return err
	}
	progress := restoreflags.NewProgress(env.Err)
	r, err := recovery.Open(ctx, primary.With("dbname", ownDatabase).With("target_session_attrs", "primary"), progress)
	if err != nil {
		return err
	}
	defer r.Close(ctx)
	if r.BinDir, err = backup.FindBinaries(r.Major()); err != nil && c.PGBin == "" {
		return err
	} else if err != nil {
		r.BinDir = c.PGBin
	}
	question, err := c.describeRestore(ctx, r)
	if err != nil {
		return err
	}
	if c.Database == ownDatabase {
		fmt.Fprintln(env.Err, "warning: the copy will contain the users who were erased after the target, so drop the copy after use")
	}
	if env.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, env.Timeout)
		defer cancel()
	}
	ctx, stopWatching := r.WatchDiskSpace(ctx)
	defer stopWatching()
	x := &liveRestore{Restore: c, env: env, restorer: r, question: question, outcome: restoreOutcome{DryRun: c.DryRun}}
	if c.From == "" {
		err = x.copyFromBackup(ctx, target, cmp.Or(c.WorkDir, filepath.Dir(socketDir)), progress)
	} else if err = x.confirm(ctx); err == nil {
		err = x.copyFrom(ctx, c.parseSource(primary))
	}
	switch {
	case errors.Is(err, recovery.ErrUnknownOutcome):
		return fmt.Errorf("%w\nWait until pgctl status shows that writes are open, and check the data. You can run the same command again", err)
	case err != nil && errors.Is(context.Cause(ctx), recovery.ErrNoSpace):
		return fmt.Errorf("%w\nThe live data is unchanged", context.Cause(ctx))
	case err != nil:
		return explainInterrupt(ctx, err)
	}
	return env.Print(x.outcome, x.outcome.text())
}

// explainInterrupt replaces the error of a restore into the running cluster, if ctx has ended before the commit.
func explainInterrupt(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil || errors.Is(err, recovery.ErrUnknownOutcome) {
		return err
	}
	return errors.New("the restore was interrupted, and the live data is unchanged: run the same command again to start over")
}

// locatePrimary returns the connection string and the socket directory of the primary, which must run on this host.
func locatePrimary(ctx context.Context, env *command.Env) (recovery.Conninfo, string, error) {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return "", "", err
	}
	primary, found := command.FindMember(cluster, cluster.Primary)
	if !found {
		return "", "", command.ExplainNoPrimary(cluster)
	}
	host, port, err := net.SplitHostPort(primary.Postgres)
	if err != nil {
		return "", "", fmt.Errorf("invalid PostgreSQL address: %w", err)
	}
	if !connectcmd.IsLocalHost(ctx, host) {
		return "", "", fmt.Errorf("--database works only on the primary's host: run the command on %s (%s), as root or postgres", primary.ID, host)
	}
	node, err := env.NodeClient(primary, env.Direct)
	if err != nil {
		return "", "", err
	}
	socket, err := node.NodeSocket(ctx)
	if err != nil {
		return "", "", fmt.Errorf("cannot locate the socket of %s: %w", primary.ID, command.ExplainOldNode(err))
	}
	if err := unix.Access(socket.Directory, unix.X_OK); err != nil {
		return "", "", fmt.Errorf("cannot reach the primary's socket in %s: %w\nRun the command as root or postgres", socket.Directory, err)
	}
	return socketConninfo(socket.Directory, port), socket.Directory, nil
}

func socketConninfo(dir, port string) recovery.Conninfo {
	return recovery.Conninfo("user=xpd_admin target_session_attrs=any").With("host", dir).With("port", port)
}

// copyPort is the port in the socket name of a restored copy.
const copyPort = "5432"

// parseSource returns the connection string for --from. Parameters that the flag omits are those of the live database.
func (c *Restore) parseSource(primary recovery.Conninfo) recovery.Conninfo {
	if dir, err := filepath.Abs(c.From); err == nil && (filepath.IsAbs(c.From) || !strings.Contains(c.From, "=")) {
		return socketConninfo(dir, copyPort).With("dbname", c.Database)
	}
	return primary.With("dbname", c.Database) + " " + recovery.Conninfo(c.From)
}

// describeRestore checks the live side of the restore before the slow part begins, and returns the question to confirm. The
// question is empty if the restore replaces nothing.
func (c *Restore) describeRestore(ctx context.Context, r *recovery.Restorer) (string, error) {
	if len(c.Table) > 0 {
		question := fmt.Sprintf("Restore %s in database %s?\nLater changes to the rows are undone, and the replaced rows are kept.", strings.Join(c.Table, ", "), c.Database)
		if c.MissingRows {
			question = fmt.Sprintf("Insert the missing rows of %s in database %s?", strings.Join(c.Table, ", "), c.Database)
		}
		return question, r.CheckDatabase(ctx, c.Database)
	}
	live, err := r.InspectDatabase(ctx, cmp.Or(c.As, c.Database))
	switch {
	case live.Exists && c.As != "":
		return "", fmt.Errorf("database %q already exists: choose another name for --as", c.As)
	case err != nil || !live.Exists:
		return "", err
	}
	var b strings.Builder
	writeWarnings(&b, live.Warnings)
	display.WriteWrapped(&b, "", "When the restored database is complete, all sessions in %s end (%d now). "+
		"The replaced database keeps all writes up to then, under another name.", c.Database, live.Sessions)
	return b.String() + "Replace database " + c.Database + "?", nil
}

// liveRestore is the state of a restore into the running cluster.
type liveRestore struct {
	*Restore

	env      *command.Env
	restorer *recovery.Restorer
	question string // see describeRestore
	outcome  restoreOutcome
}

func (x *liveRestore) confirm(ctx context.Context) error {
	if x.question == "" || x.DryRun || x.Yes {
		return nil
	}
	return x.env.Confirm(ctx, "%s", x.question)
}

// copyFromBackup restores the backup into a temporary server in a subdirectory of workDir, and copies from there.
func (x *liveRestore) copyFromBackup(ctx context.Context, target pgcluster.RestoreTarget, workDir string, progress func(step string)) error {
	s, p, err := x.previewBackup(ctx, x.env, target)
	if err != nil {
		return err
	}
	rescue, err := x.prepareRescue(x.env, s, p)
	if err != nil {
		return err
	}
	if err := x.confirm(ctx); err != nil {
		return err
	}
	rescue.Progress = progress
	dir := filepath.Join(workDir, "xpd-restore")
	err = rescue.WithCopy(ctx, dir, p.Tablespaces, func(restored backup.Rescued) error {
		x.outcome.Backup, x.outcome.LastCommit, x.outcome.Warning = restored.Backup.Name, restored.LastCommit, restored.Warning
		if restored.Backup.Major == x.restorer.Major() {
			x.restorer.BinDir = restored.BinDir
		}
		return x.copyFrom(ctx, socketConninfo(dir, copyPort).With("dbname", x.Database))
	})
	return x.reportDamage(ctx, x.env, err)
}

// copyFrom copies the database or the tables from a running server.
func (x *liveRestore) copyFrom(ctx context.Context, source recovery.Conninfo) error {
	var err error
	if len(x.Table) == 0 {
		x.outcome.Database = &recovery.DatabaseResult{}
		*x.outcome.Database, err = x.restorer.RestoreDatabase(ctx, source, recovery.DatabaseRequest{
			Name: cmp.Or(x.As, x.Database), Replace: x.question != "", DryRun: x.DryRun,
		})
	} else {
		x.outcome.Tables = &recovery.TableResult{}
		*x.outcome.Tables, err = x.restorer.RestoreTables(ctx, source, recovery.TableRequest{
			Database: x.Database, Tables: x.Table, MissingRows: x.MissingRows, WithoutKey: x.WithoutKey, Where: x.Where, DryRun: x.DryRun,
		})
	}
	if err != nil && !errors.Is(err, recovery.ErrUnknownOutcome) {
		return fmt.Errorf("%w\nThe live data is unchanged", err)
	}
	return err
}
