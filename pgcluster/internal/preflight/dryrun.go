package preflight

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

// port is used only in the names of Unix sockets, which are in a private directory.
const port = "5432"

// initParams are the initdb parameters of the cluster, and the settings that a server needs to load its schema.
type initParams struct{ Superuser, Encoding, Collate, Ctype, Settings string }

const initParamsSQL = `
SELECT (SELECT rolname::text FROM pg_authid WHERE oid = 10), pg_encoding_to_char(encoding)::text, datcollate, datctype,
	(SELECT string_agg(format(E'%s = %L\n', name, setting), '') FROM pg_settings WHERE name IN ('shared_preload_libraries', 'max_locks_per_transaction'))
FROM pg_database WHERE datname = 'template0'`

// dryRun runs pg_upgrade on a copy of the schema, and adds a finding (a Snag) if that fails. pg_upgrade does not read rows,
// and restoring the schema finds more problems than its --check does, such as a view on a removed catalog column.
func (s *checker) dryRun(ctx context.Context) (err error) {
	var o initParams
	err = s.WithConn(ctx, s.AdminDB, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, initParamsSQL).Scan(&o.Superuser, &o.Encoding, &o.Collate, &o.Ctype, &o.Settings)
	})
	if err == nil {
		err = s.removeScratch(ctx)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.removeScratch(context.WithoutCancel(ctx))) }()
	if err := errors.Join(s.Owner.Mkdir(s.Scratch), s.Owner.Mkdir(s.Sockets)); err != nil {
		return err
	}
	oldData, newData := filepath.Join(s.Scratch, "old"), filepath.Join(s.Scratch, "new")
	s.Step("copying the schema")
	var group errgroup.Group
	group.Go(func() error { return s.initdb(ctx, s.New, newData, o) })
	group.Go(func() error { return s.copySchema(ctx, oldData, o) })
	if err := group.Wait(); err != nil {
		return fmt.Errorf("copy the schema: %w", err)
	}
	args := []string{
		"--link", "--no-sync", "--jobs=" + strconv.Itoa(runtime.NumCPU()), "-b", s.Old.Dir, "-B", s.New.Dir, "-d", oldData, "-D", newData,
		"-U", o.Superuser, "-s", s.Sockets, "-p", port, "-P", port,
	}
	s.Step("running pg_upgrade --check on the schema copy")
	out, err := s.runProgram(ctx, s.New, "pg_upgrade", append(args, "--check")...)
	began := time.Now()
	if err == nil {
		s.Step("running pg_upgrade on the schema copy")
		out, err = s.runProgram(ctx, s.New, "pg_upgrade", args...)
	}
	if err != nil {
		s.Snags = append(s.Snags, pgcluster.Snag{Kind: pgcluster.SnagRehearsal, Detail: s.describeFailure(out, newData, err)})
		return ctx.Err()
	}
	s.Rehearsal = time.Since(began) // Rehearsal is the duration of the pg_upgrade dry run.
	return s.checkSearchPaths(ctx, newData, o.Superuser)
}

// removeScratch removes the copy, including a copy that a killed xpd left behind.
func (s *checker) removeScratch(ctx context.Context) error {
	err := postmaster.New(postmaster.Options{WorkDir: s.Scratch, Data: s.Scratch}, slog.New(slog.DiscardHandler)).KillOrphans(ctx)
	return errors.Join(err, s.Owner.RemoveAll(s.Scratch), s.Owner.RemoveAll(s.Sockets))
}

func (s *checker) initdb(ctx context.Context, pg installed.PostgreSQL, data string, o initParams) error {
	_, err := s.runProgram(ctx, pg, "initdb", "-D", data, "-U", o.Superuser, "--encoding="+o.Encoding, "--locale=C", "--lc-collate="+o.Collate, "--lc-ctype="+o.Ctype,
		"--data-checksums", "--auth=trust", "--no-sync")
	if err != nil {
		return err
	}
	// The copy must not start any background work, and must not accept other users.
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

var errorPattern = regexp.MustCompile(`ERROR: +(.*)`)

func (s *checker) copySchema(ctx context.Context, data string, o initParams) error {
	if err := s.initdb(ctx, s.Old, data, o); err != nil {
		return err
	}
	dump := filepath.Join(s.Scratch, "schema.sql")
	_, err := s.runProgram(ctx, s.Old, "pg_dumpall", "--schema-only", "--no-role-passwords", "--no-tablespaces", "--no-subscriptions", "--no-sync",
		"--lock-wait-timeout=10000", "-w", "-l", s.AdminDB, "-d", s.Source, "-f", dump)
	if err != nil {
		return err
	}
	if _, err := s.runProgram(ctx, s.Old, "pg_ctl", "start", "-D", data, "-l", filepath.Join(s.Scratch, "old.log"), "-o", "-p "+port); err != nil {
		return err
	}
	out, err := s.runProgram(ctx, s.Old, "psql", "-Xq", "-h", s.Sockets, "-p", port, "-U", o.Superuser, "-d", "template1", "-o", "/dev/null", "-f", dump)
	if err != nil {
		return err
	}
	for _, m := range errorPattern.FindAllStringSubmatch(out, 4) {
		if m[1] != `role "`+o.Superuser+`" already exists` {
			s.Snags = append(s.Snags, pgcluster.Snag{Kind: pgcluster.SnagCopy, Detail: m[1]})
		}
	}
	_, err = s.runProgram(ctx, s.Old, "pg_ctl", "stop", "-D", data)
	return err
}

var (
	listFilePattern = regexp.MustCompile(`/.*pg_upgrade_output\.d/\S+\.txt$`)
	creatingPattern = regexp.MustCompile(`pg_restore: creating (.+)`)
	databasePattern = regexp.MustCompile(`connecting to new database (.+)`)
)

// describeFailure summarizes why pg_upgrade failed. It includes the contents of pg_upgrade's output files, which are
// deleted with the copy.
func (s *checker) describeFailure(out, newData string, err error) string {
	// With parallel jobs, pg_upgrade may blame a job that was merely terminated, so search all logs.
	logs, _ := s.Owner.Glob(filepath.Join(newData, "pg_upgrade_output.d", "*", "log", "pg_upgrade_dump_*.log")) // On an error, fall back to the output.
	for _, path := range logs {
		log, _ := s.Owner.ReadFile(path) // An unreadable log is skipped.
		if message := lastSubmatch(errorPattern, log); message != "" {
			return fmt.Sprintf("%s in database %s: %s", lastSubmatch(creatingPattern, log), lastSubmatch(databasePattern, log), message)
		}
	}
	var lines []string
	for line := range strings.Lines(out) {
		switch line = strings.TrimSpace(line); {
		case strings.HasSuffix(line, " ok"):
			lines = nil
		case listFilePattern.MatchString(line):
			list, _ := s.Owner.ReadFile(line) // An unreadable list is omitted.
			lines = append(lines, string(list))
		case line != "Failure, exiting":
			lines = append(lines, line)
		}
	}
	const maxLength = 1200
	text := []rune(strings.Join(strings.Fields(strings.Join(lines, " ")), " "))
	return cmp.Or(string(text[:min(len(text), maxLength)]), err.Error())
}

// lastSubmatch returns the first group of the last match of re in text, or "".
func lastSubmatch(re *regexp.Regexp, text []byte) string {
	matches := re.FindAllSubmatch(text, -1)
	if len(matches) == 0 {
		return ""
	}
	return string(matches[len(matches)-1][1])
}

// runProgram runs a PostgreSQL binary and returns its combined output. The program is killed if ctx ends or this
// process exits.
func (s *checker) runProgram(ctx context.Context, pg installed.PostgreSQL, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(pg.Dir, program), args...)
	cmd.Dir, cmd.Env = "/", append([]string{"LC_MESSAGES=C"}, s.Env...)
	if program == "pg_upgrade" { // pg_upgrade needs a writable working directory.
		cmd.Dir = s.Scratch
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: s.Owner.Credential, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 2 * time.Second
	runtime.LockOSThread() // Pdeathsig fires when the thread that started the process exits.
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	if err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		err = fmt.Errorf("%s: %w: %s", program, err, strings.Join(lines[max(0, len(lines)-3):], "; "))
	}
	return string(out), err
}
