package major

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// ConnFunc runs do on a superuser's connection to a database of a server.
type ConnFunc func(ctx context.Context, database string, do func(*pgx.Conn) error) error

// Conversion runs pg_upgrade on a standby's data. Data is the current data directory, LinkedCopy is a disposable hard-linked
// copy that pg_upgrade reads, and NewData is the new version's data directory. Call Prepare before Convert.
type Conversion struct {
	Workspace

	Old, New                  installed.PostgreSQL
	Data, LinkedCopy, NewData string

	superuser string          // the bootstrap superuser, which pg_upgrade must connect as
	settings  string          // the settings that both servers need to load the schema
	tables    map[string]bool // file paths of user tables and indexes, without fork and segment suffixes
}

const (
	// initParamsSQL returns what initdb needs to create a matching data directory, the settings needed to load the schema, and
	// the number of user-defined tablespaces.
	initParamsSQL = `
SELECT (SELECT rolname::text FROM pg_authid WHERE oid = 10), pg_encoding_to_char(encoding)::text, datcollate, datctype,
	(SELECT string_agg(format(E'%s = %L\n', name, setting), '') FROM pg_settings
	 WHERE name IN ('shared_preload_libraries', 'max_locks_per_transaction', 'max_prepared_transactions')),
	(SELECT count(*) FROM pg_tablespace WHERE oid >= 16384),
	current_setting('data_checksums')::bool, (SELECT setting::int >> 20 FROM pg_settings WHERE name = 'wal_segment_size')
FROM pg_database WHERE datname = 'template0'`

	// tablesSQL returns the file paths of the permanent user tables and indexes. It includes pg_largeobject, whose files
	// pg_upgrade moves like those of a user's table.
	tablesSQL = `
SELECT pg_relation_filepath(oid) FROM pg_class
WHERE (oid >= 16384 OR oid IN ('pg_catalog.pg_largeobject'::regclass, 'pg_catalog.pg_largeobject_loid_pn_index'::regclass))
	AND relkind IN ('r', 'i', 't', 'm') AND relpersistence = 'p'`
)

// Prepare does the work that is possible while the standby still runs. It sends cluster-wide queries to the database
// adminDB.
func (c *Conversion) Prepare(ctx context.Context, withConn ConnFunc, adminDB string) error {
	if err := errors.Join(Remove(ctx, c.Owner, c.LinkedCopy, c.NewData), c.Owner.Mkdir(c.Dir)); err != nil {
		return err
	}
	var encoding, collate, ctype string
	var tablespaces, segment int
	var checksums bool
	err := withConn(ctx, adminDB, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, initParamsSQL).Scan(&c.superuser, &encoding, &collate, &ctype, &c.settings, &tablespaces, &checksums, &segment)
	})
	if err != nil {
		return fmt.Errorf("query the initdb parameters of the current data: %w", err)
	}
	if tablespaces > 0 {
		return errors.New("xpd cannot upgrade a cluster that has user-defined tablespaces: " +
			"run ALTER TABLE ALL IN TABLESPACE … SET TABLESPACE pg_default, then drop the tablespaces")
	}
	c.tables = map[string]bool{}
	err = EachDatabase(ctx, withConn, adminDB, func(conn *pgx.Conn) error {
		paths, err := queryStrings(ctx, conn, tablesSQL)
		for _, path := range paths {
			c.tables[path] = true
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("list tables: %w", err)
	}
	args := []string{
		"-D", c.NewData, "-U", c.superuser, "--encoding=" + encoding, "--locale=C", "--lc-collate=" + collate, "--lc-ctype=" + ctype,
		"--wal-segsize=" + strconv.Itoa(segment), "--auth-local=trust", "--auth-host=scram-sha-256", "--no-sync",
	}
	if checksums {
		args = append(args, "--data-checksums")
	} else if c.New.Checksums {
		args = append(args, "--no-data-checksums")
	}
	if err := c.runProgram(ctx, filepath.Join(c.New.Dir, "initdb"), args...); err != nil {
		return err
	}
	return errors.Join(c.checkSettings(ctx), syncFileSystem(c.Owner, c.NewData))
}

const autoConf = "postgresql.auto.conf"

// checkSettings verifies that the new version accepts the ALTER SYSTEM settings. A rejected setting would otherwise
// prevent the start when the old data can no longer be used. Afterwards, the new postgresql.auto.conf holds only c.settings.
func (c *Conversion) checkSettings(ctx context.Context) error {
	content, err := c.Owner.ReadFile(filepath.Join(c.Data, autoConf))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.Owner.ReplaceUnsynced(filepath.Join(c.NewData, autoConf), content); err != nil {
		return err
	}
	if err := c.runProgram(ctx, filepath.Join(c.New.Dir, "postgres"), "-D", c.NewData, "-C", "port"); err != nil {
		return fmt.Errorf("PostgreSQL %d rejects a setting that was made with ALTER SYSTEM; remove the setting with ALTER SYSTEM RESET: %w", c.New.Major, err)
	}
	return c.Owner.ReplaceUnsynced(filepath.Join(c.NewData, autoConf), []byte(c.settings))
}

// Convert builds NewData from Data and syncs it to disk. The standby must have stopped at its primary's shutdown
// checkpoint. The argument end is the end of the standby's WAL, and progress receives the name of the current step.
func (c *Conversion) Convert(ctx context.Context, control wal.Control, end pgcluster.LSN, progress func(string)) error {
	segments, err := wal.In(c.Data, c.Owner).SegmentsSinceCheckpoint(control, end)
	if err == nil {
		err = Remove(ctx, c.Owner, c.LinkedCopy)
	}
	if err == nil {
		err = c.buildLinkedCopy(segments)
	}
	if err != nil {
		return fmt.Errorf("cannot create a hard-linked copy of the data directory: %w", err)
	}
	// pg_upgrade rejects a standby, so end recovery in single-user mode. No WAL is left to replay, so no table is
	// written.
	if err := c.runProgram(ctx, filepath.Join(c.Old.Dir, "postgres"), "--single", "-F", "-D", c.LinkedCopy, "template1"); err != nil {
		return err
	}
	progress("running pg_upgrade")
	const quick = "-c fsync=off -c jit=off" // server options that speed up pg_upgrade
	err = c.runProgram(ctx, filepath.Join(c.New.Dir, "pg_upgrade"), "--link", "--no-sync", "--jobs="+strconv.Itoa(runtime.NumCPU()),
		"-b", c.Old.Dir, "-B", c.New.Dir, "-d", c.LinkedCopy, "-D", c.NewData, "-U", c.superuser, "-s", c.Dir, "-p", port, "-P", port, "-o", quick, "-O", quick)
	if err != nil {
		return fmt.Errorf("%w%s", err, c.readFailureDetails())
	}
	if err := fs.WalkDir(c.Owner.DirFS(c.Data), ".", c.copyExtraFile); err != nil {
		return err
	}
	return syncFileSystem(c.Owner, c.NewData)
}

// buildLinkedCopy builds the copy in LinkedCopy. It copies every file that a server on the copy may write to, and hard-links the rest.
// segments names the WAL segments to include.
func (c *Conversion) buildLinkedCopy(segments []string) error {
	needed := []string{"PG_VERSION", "base", "global", "pg_commit_ts", "pg_logical", "pg_multixact", "pg_subtrans", "pg_twophase", "pg_xact"}
	empty := []string{"", "pg_dynshmem", "pg_notify", "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_tblspc", "pg_wal"}
	for _, dir := range empty {
		if err := c.Owner.Mkdir(filepath.Join(c.LinkedCopy, dir)); err != nil {
			return err
		}
	}
	histories, _ := fs.Glob(c.Owner.DirFS(c.Data), "pg_wal/*.history") // Glob fails only for an invalid pattern.
	for _, name := range segments {
		needed = append(needed, "pg_wal/"+name)
	}
	for _, top := range slices.Concat(needed, histories) {
		if err := fs.WalkDir(c.Owner.DirFS(c.Data), top, c.addToLinkedCopy); err != nil {
			return err
		}
	}
	return errors.Join(
		c.Owner.ReplaceUnsynced(filepath.Join(c.LinkedCopy, "postgresql.conf"), []byte(c.settings)),
		c.Owner.ReplaceUnsynced(filepath.Join(c.LinkedCopy, "pg_hba.conf"), []byte("local all all trust\n")),
		c.Owner.ReplaceUnsynced(filepath.Join(c.LinkedCopy, "pg_ident.conf"), nil))
}

func (c *Conversion) addToLinkedCopy(path string, e fs.DirEntry, err error) error {
	from, to := filepath.Join(c.Data, path), filepath.Join(c.LinkedCopy, path)
	switch {
	case err != nil:
		return err
	case e.IsDir():
		return c.Owner.Mkdir(to)
	case strings.Contains(path, "pgsql_tmp"):
		return nil
	case c.tables[relationPath(path)]:
		return c.Owner.Link(from, to)
	}
	return copyFile(c.Owner, from, to)
}

// relationPath strips the fork and segment suffixes from the path of a relation file.
func relationPath(path string) string {
	if i := strings.IndexAny(path, "_."); i >= 0 {
		return path[:i]
	}
	return path
}

// managedFiles matches the entries of a data directory that belong to PostgreSQL, or that the new data directory
// already has.
var managedFiles = regexp.MustCompile(`^(base|global|log|lost\+found|PG_VERSION|current_logfiles|postgresql\.conf|.*\.signal|(pg_|pgsql_tmp|postmaster\.|backup_|tablespace_map).*)$`)

// copyExtraFile is a [fs.WalkDirFunc] that copies files which pg_upgrade ignores but a server may need to start:
// postgresql.auto.conf, xpd's marker files, and small user files such as certificates.
func (c *Conversion) copyExtraFile(path string, e fs.DirEntry, err error) error {
	const small = 1 << 20 // bytes; larger files are not copied
	from, to := filepath.Join(c.Data, path), filepath.Join(c.NewData, path)
	switch {
	case err != nil:
		return err
	case path == ".":
		return c.Owner.ReplaceUnsynced(filepath.Join(c.NewData, autoConf), nil)
	case managedFiles.MatchString(path) && e.IsDir():
		return fs.SkipDir
	case managedFiles.MatchString(path):
		return nil
	case e.IsDir():
		return c.Owner.Mkdir(to)
	}
	if info, err := os.Stat(from); err == nil && info.Mode().IsRegular() && info.Size() <= small {
		return copyFile(c.Owner, from, to)
	}
	return nil
}

// readFailureDetails returns the errors in pg_upgrade's output files, which are deleted with NewData.
func (c *Conversion) readFailureDetails() (found string) {
	lists, _ := c.Owner.Glob(filepath.Join(c.NewData, "pg_upgrade_output.d", "*", "*.txt")) // There may be no such files.
	logs, _ := c.Owner.Glob(filepath.Join(c.NewData, "pg_upgrade_output.d", "*", "log", "*.log"))
	for _, path := range slices.Concat(lists, logs) {
		text, _ := c.Owner.ReadFile(path)
		for line := range strings.Lines(string(text)) {
			if len(found) < 400 && (strings.HasSuffix(path, ".txt") || strings.Contains(line, "ERROR:") || strings.Contains(line, "FATAL:")) {
				found += " " + strings.TrimSpace(line)
			}
		}
	}
	return found
}

func copyFile(owner userfs.Owner, from, to string) error {
	in, err := owner.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	return writeFile(owner, to, in)
}

func writeFile(owner userfs.Owner, path string, content io.Reader) error {
	out, err := owner.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, content)
	return errors.Join(err, out.Close())
}
