package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// port only names sockets, in a folder of their own.
const port = "5432"

// origin is how the data were made, and what a server needs to hold their schema.
type origin struct{ Superuser, Encoding, Collate, Ctype, Settings string }

const originSQL = `
SELECT (SELECT rolname::text FROM pg_authid WHERE oid = 10), pg_encoding_to_char(encoding)::text, datcollate, datctype,
	(SELECT string_agg(format(E'%s = %L\n', name, setting), '') FROM pg_settings WHERE name IN ('shared_preload_libraries', 'max_locks_per_transaction'))
FROM pg_database WHERE datname = 'template0'`

// rehearse upgrades a copy of the schema. Rows play no part in pg_upgrade, and to restore the
// schema shows more than its checks do: a view of a column that is gone, for one.
func (s *surveyor) rehearse(ctx context.Context) (err error) {
	var o origin
	err = s.Within(ctx, s.Home, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, originSQL).Scan(&o.Superuser, &o.Encoding, &o.Collate, &o.Ctype, &o.Settings)
	})
	if err == nil {
		err = s.clear(ctx)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.clear(context.WithoutCancel(ctx))) }()
	if err := errors.Join(s.Owner.Mkdir(s.Scratch), s.Owner.Mkdir(s.Sockets)); err != nil {
		return err
	}
	old, fresh := filepath.Join(s.Scratch, "old"), filepath.Join(s.Scratch, "new")
	s.Step("copying the schema")
	var both errgroup.Group
	both.Go(func() error { return s.initdb(ctx, s.New, fresh, o) })
	both.Go(func() error { return s.copySchema(ctx, old, o) })
	if err := both.Wait(); err != nil {
		return fmt.Errorf("copy the schema: %w", err)
	}
	args := []string{
		"--link", "--no-sync", "--jobs=" + strconv.Itoa(runtime.NumCPU()), "-b", s.Old.Dir, "-B", s.New.Dir, "-d", old, "-D", fresh,
		"-U", o.Superuser, "-s", s.Sockets, "-p", port, "-P", port,
	}
	s.Step("pg_upgrade --check on the copy")
	out, err := s.run(ctx, s.New, "pg_upgrade", append(args, "--check")...)
	began := time.Now()
	if err == nil {
		s.Step("pg_upgrade on the copy")
		out, err = s.run(ctx, s.New, "pg_upgrade", args...)
	}
	if err != nil {
		s.Snags = append(s.Snags, pgcluster.Snag{Kind: pgcluster.SnagRehearsal, Detail: s.complaint(out, fresh, err)})
		return ctx.Err()
	}
	s.Rehearsal = time.Since(began)
	return nil
}

// clear removes the copy, also one of an xpd that was killed.
func (s *surveyor) clear(ctx context.Context) error {
	err := postmaster.New(postmaster.Place{Folder: s.Scratch, Data: s.Scratch}, slog.New(slog.DiscardHandler)).KillOrphans(ctx)
	return errors.Join(err, s.Owner.RemoveAll(s.Scratch), s.Owner.RemoveAll(s.Sockets))
}

func (s *surveyor) initdb(ctx context.Context, pg installed.PostgreSQL, data string, o origin) error {
	_, err := s.run(ctx, pg, "initdb", "-D", data, "-U", o.Superuser, "--encoding="+o.Encoding, "--locale=C", "--lc-collate="+o.Collate, "--lc-ctype="+o.Ctype,
		"--data-checksums", "--auth=trust", "--no-sync")
	if err != nil {
		return err
	}
	// Nothing that is in the schema may begin to work, and nobody else may come in.
	conf := o.Settings + fmt.Sprintf(`listen_addresses = ''
unix_socket_directories = '%s'
unix_socket_permissions = 0700
fsync = off
jit = off
autovacuum = off
max_logical_replication_workers = 0
max_worker_processes = 0
`, strings.ReplaceAll(s.Sockets, "'", "''"))
	return s.Owner.ReplaceUnsynced(filepath.Join(data, "postgresql.conf"), []byte(conf))
}

var failure = regexp.MustCompile(`ERROR: +(.*)`)

func (s *surveyor) copySchema(ctx context.Context, data string, o origin) error {
	if err := s.initdb(ctx, s.Old, data, o); err != nil {
		return err
	}
	dump := filepath.Join(s.Scratch, "schema.sql")
	_, err := s.run(ctx, s.Old, "pg_dumpall", "--schema-only", "--no-role-passwords", "--no-tablespaces", "--no-subscriptions", "--no-sync",
		"--lock-wait-timeout=10000", "-w", "-l", s.Home, "-d", s.Source, "-f", dump)
	if err != nil {
		return err
	}
	if _, err := s.run(ctx, s.Old, "pg_ctl", "start", "-D", data, "-l", filepath.Join(s.Scratch, "old.log"), "-o", "-p "+port); err != nil {
		return err
	}
	out, err := s.run(ctx, s.Old, "psql", "-Xq", "-h", s.Sockets, "-p", port, "-U", o.Superuser, "-d", "template1", "-o", "/dev/null", "-f", dump)
	if err != nil {
		return err
	}
	for _, m := range failure.FindAllStringSubmatch(out, 4) {
		if m[1] != `role "`+o.Superuser+`" already exists` {
			s.Snags = append(s.Snags, pgcluster.Snag{Kind: pgcluster.SnagCopy, Detail: m[1]})
		}
	}
	_, err = s.run(ctx, s.Old, "pg_ctl", "stop", "-D", data)
	return err
}

var (
	listFile = regexp.MustCompile(`/.*pg_upgrade_output\.d/\S+\.txt$`)
	creating = regexp.MustCompile(`pg_restore: creating (.+)`)
	database = regexp.MustCompile(`connecting to new database (.+)`)
)

// complaint is what pg_upgrade has said of its failure, with what is in its files: they go with the copy.
func (s *surveyor) complaint(out, fresh string, err error) string {
	// Of several jobs it may name one that has only been ended.
	logs, _ := s.Owner.Glob(filepath.Join(fresh, "pg_upgrade_output.d", "*", "log", "pg_upgrade_dump_*.log")) // then what it said must do
	for _, path := range logs {
		log, _ := s.Owner.ReadFile(path) // likewise
		if refused := last(failure, log); refused != "" {
			return fmt.Sprintf("%s in database %s: %s", last(creating, log), last(database, log), refused)
		}
	}
	var said []string
	for line := range strings.Lines(out) {
		switch line = strings.TrimSpace(line); {
		case strings.HasSuffix(line, " ok"):
			said = nil
		case listFile.MatchString(line):
			list, _ := s.Owner.ReadFile(line) // likewise
			said = append(said, string(list))
		case line != "Failure, exiting":
			said = append(said, line)
		}
	}
	const most = 1200
	text := []rune(strings.Join(strings.Fields(strings.Join(said, " ")), " "))
	return cmp.Or(string(text[:min(len(text), most)]), err.Error())
}

// last returns what the group of an expression matches last.
func last(re *regexp.Regexp, text []byte) string {
	all := re.FindAllSubmatch(text, -1)
	if len(all) == 0 {
		return ""
	}
	return string(all[len(all)-1][1])
}

// run runs a program to its end, or to that of ctx or of this process, and returns all that it has printed.
func (s *surveyor) run(ctx context.Context, pg installed.PostgreSQL, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(pg.Dir, program), args...)
	cmd.Dir, cmd.Env = "/", append([]string{"LC_MESSAGES=C"}, s.Env...)
	if program == "pg_upgrade" { // it wants to write where it is
		cmd.Dir = s.Scratch
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: s.Owner.Credential, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 2 * time.Second
	runtime.LockOSThread() // the signal comes when the thread ends that has started it
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	if err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		err = fmt.Errorf("%s: %w: %s", program, err, strings.Join(lines[max(0, len(lines)-3):], "; "))
	}
	return string(out), err
}
