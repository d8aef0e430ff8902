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

// Within runs do on a superuser's connection to a database of a server.
type Within func(ctx context.Context, database string, do func(*pgx.Conn) error) error

// Conversion is pg_upgrade on a standby's data. Prepare comes first.
type Conversion struct {
	Shop

	Old, New          installed.PostgreSQL
	Data, Twin, Fresh string

	superuser string          // that initdb has made: pg_upgrade works as no other
	settings  string          // that both servers need to read the schema
	tables    map[string]bool // files of people's tables and indexes, without fork and segment
}

const (
	originSQL = `
SELECT (SELECT rolname::text FROM pg_authid WHERE oid = 10), pg_encoding_to_char(encoding)::text, datcollate, datctype,
	(SELECT string_agg(format(E'%s = %L\n', name, setting), '') FROM pg_settings
	 WHERE name IN ('shared_preload_libraries', 'max_locks_per_transaction', 'max_prepared_transactions')),
	(SELECT count(*) FROM pg_tablespace WHERE oid >= 16384),
	current_setting('data_checksums')::bool, (SELECT setting::int >> 20 FROM pg_settings WHERE name = 'wal_segment_size')
FROM pg_database WHERE datname = 'template0'`

	tablesSQL = `SELECT pg_relation_filepath(oid) FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'i', 't', 'm') AND relpersistence = 'p'`
)

// Prepare does all that can be done while the standby runs, in whose database home it may ask.
func (c *Conversion) Prepare(ctx context.Context, within Within, home string) error {
	if err := errors.Join(Remove(ctx, c.Owner, c.Twin, c.Fresh), c.Owner.Mkdir(c.Dir)); err != nil {
		return err
	}
	var encoding, collate, ctype string
	var spaces, segment int
	var checksums bool
	err := within(ctx, home, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, originSQL).Scan(&c.superuser, &encoding, &collate, &ctype, &c.settings, &spaces, &checksums, &segment)
	})
	if err != nil {
		return fmt.Errorf("ask how the data were made: %w", err)
	}
	if spaces > 0 {
		return errors.New("xpd upgrades no cluster with tablespaces of its own: ALTER TABLE ALL IN TABLESPACE … SET TABLESPACE pg_default, and drop them")
	}
	c.tables = map[string]bool{}
	err = EachDatabase(ctx, within, home, func(conn *pgx.Conn) error {
		paths, err := texts(ctx, conn, tablesSQL)
		for _, path := range paths {
			c.tables[path] = true
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("list tables: %w", err)
	}
	args := []string{
		"-D", c.Fresh, "-U", c.superuser, "--encoding=" + encoding, "--locale=C", "--lc-collate=" + collate, "--lc-ctype=" + ctype,
		"--wal-segsize=" + strconv.Itoa(segment), "--auth-local=trust", "--auth-host=scram-sha-256", "--no-sync",
	}
	if checksums {
		args = append(args, "--data-checksums")
	} else if c.New.Checksums {
		args = append(args, "--no-data-checksums")
	}
	if err := c.run(ctx, filepath.Join(c.New.Dir, "initdb"), args...); err != nil {
		return err
	}
	return errors.Join(c.trySettings(ctx), syncAll(c.Owner, c.Fresh))
}

const autoConf = "postgresql.auto.conf"

// trySettings finds out now what would keep the new version from starting after the point of no return.
func (c *Conversion) trySettings(ctx context.Context) error {
	chosen, err := c.Owner.ReadFile(filepath.Join(c.Data, autoConf))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.Owner.ReplaceUnsynced(filepath.Join(c.Fresh, autoConf), chosen); err != nil {
		return err
	}
	if err := c.run(ctx, filepath.Join(c.New.Dir, "postgres"), "-D", c.Fresh, "-C", "port"); err != nil {
		return fmt.Errorf("PostgreSQL %d does not take what ALTER SYSTEM has set, which ALTER SYSTEM RESET takes back: %w", c.New.Major, err)
	}
	return c.Owner.ReplaceUnsynced(filepath.Join(c.Fresh, autoConf), []byte(c.settings))
}

// Convert makes Fresh of the data, whose standby has stopped with the last checkpoint of its
// primary. When it returns they are durable.
func (c *Conversion) Convert(ctx context.Context, control wal.Control, end pgcluster.LSN, step func(string)) error {
	segments, err := wal.In(c.Data, c.Owner).Holding(control, end)
	if err == nil {
		err = Remove(ctx, c.Owner, c.Twin)
	}
	if err == nil {
		err = c.makeTwin(segments)
	}
	if err != nil {
		return fmt.Errorf("make a twin of the data: %w", err)
	}
	// pg_upgrade takes no standby. There is nothing left to replay, so this writes to no table.
	if err := c.run(ctx, filepath.Join(c.Old.Dir, "postgres"), "--single", "-F", "-D", c.Twin, "template1"); err != nil {
		return err
	}
	step("running pg_upgrade")
	const quick = "-c fsync=off -c jit=off"
	err = c.run(ctx, filepath.Join(c.New.Dir, "pg_upgrade"), "--link", "--no-sync", "--jobs="+strconv.Itoa(runtime.NumCPU()),
		"-b", c.Old.Dir, "-B", c.New.Dir, "-d", c.Twin, "-D", c.Fresh, "-U", c.superuser, "-s", c.Dir, "-p", port, "-P", port, "-o", quick, "-O", quick)
	if err != nil {
		return fmt.Errorf("%w%s", err, c.causes())
	}
	if err := fs.WalkDir(c.Owner.DirFS(c.Data), ".", c.carry); err != nil {
		return err
	}
	return syncAll(c.Owner, c.Fresh)
}

// makeTwin copies all that a server on the twin may write to, and links the rest.
func (c *Conversion) makeTwin(segments []string) error {
	needed := []string{"PG_VERSION", "base", "global", "pg_commit_ts", "pg_logical", "pg_multixact", "pg_subtrans", "pg_twophase", "pg_xact"}
	empty := []string{"", "pg_dynshmem", "pg_notify", "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_tblspc", "pg_wal"}
	for _, dir := range empty {
		if err := c.Owner.Mkdir(filepath.Join(c.Twin, dir)); err != nil {
			return err
		}
	}
	histories, _ := fs.Glob(c.Owner.DirFS(c.Data), "pg_wal/*.history") // the pattern is good
	for _, name := range segments {
		needed = append(needed, "pg_wal/"+name)
	}
	for _, top := range slices.Concat(needed, histories) {
		if err := fs.WalkDir(c.Owner.DirFS(c.Data), top, c.twinOf); err != nil {
			return err
		}
	}
	return errors.Join(
		c.Owner.ReplaceUnsynced(filepath.Join(c.Twin, "postgresql.conf"), []byte(c.settings)),
		c.Owner.ReplaceUnsynced(filepath.Join(c.Twin, "pg_hba.conf"), []byte("local all all trust\n")),
		c.Owner.ReplaceUnsynced(filepath.Join(c.Twin, "pg_ident.conf"), nil))
}

func (c *Conversion) twinOf(path string, e fs.DirEntry, err error) error {
	from, to := filepath.Join(c.Data, path), filepath.Join(c.Twin, path)
	switch {
	case err != nil:
		return err
	case e.IsDir():
		return c.Owner.Mkdir(to)
	case strings.Contains(path, "pgsql_tmp"):
		return nil
	case c.tables[relation(path)]:
		return c.Owner.Link(from, to)
	}
	return copyFile(c.Owner, from, to)
}

// relation returns the first file of what a file is a fork or a segment of.
func relation(path string) string {
	if i := strings.IndexAny(path, "_."); i >= 0 {
		return path[:i]
	}
	return path
}

// notCarried are names in a data directory that are PostgreSQL's own, or that the new data have themselves.
var notCarried = regexp.MustCompile(`^(base|global|log|lost\+found|PG_VERSION|current_logfiles|postgresql\.conf|.*\.signal|(pg_|pgsql_tmp|postmaster\.|backup_|tablespace_map).*)$`)

// carry brings along what pg_upgrade knows nothing of, and a server may not start without: ALTER
// SYSTEM, the marks of xpd, and small files of people's, such as certificates.
func (c *Conversion) carry(path string, e fs.DirEntry, err error) error {
	const small = 1 << 20
	from, to := filepath.Join(c.Data, path), filepath.Join(c.Fresh, path)
	switch {
	case err != nil:
		return err
	case path == ".":
		return c.Owner.ReplaceUnsynced(filepath.Join(c.Fresh, autoConf), nil)
	case notCarried.MatchString(path) && e.IsDir():
		return fs.SkipDir
	case notCarried.MatchString(path):
		return nil
	case e.IsDir():
		return c.Owner.Mkdir(to)
	}
	if info, err := os.Stat(from); err == nil && info.Mode().IsRegular() && info.Size() <= small {
		return copyFile(c.Owner, from, to)
	}
	return nil
}

// causes returns what pg_upgrade has written to files of why it failed. They go with the data.
func (c *Conversion) causes() (found string) {
	lists, _ := c.Owner.Glob(filepath.Join(c.Fresh, "pg_upgrade_output.d", "*", "*.txt"))       // there may be none
	logs, _ := c.Owner.Glob(filepath.Join(c.Fresh, "pg_upgrade_output.d", "*", "log", "*.log")) // likewise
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
