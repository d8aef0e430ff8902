package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// server is a temporary PostgreSQL server on restored files. It listens only on a socket in a directory that only its
// user can enter. It archives nothing and opens no connections: no scheduled job runs, and no subscription consumes
// changes that are meant for the cluster.
type server struct {
	owner    userfs.Owner
	binDir   string
	data     string
	dir      string // the directory for the socket, configuration and log
	plan     restorePlan
	settings map[string]string
	progress progress
}

// serverPort is used only in the socket's name.
const serverPort = 5432

func (s server) file(name string) string { return filepath.Join(s.dir, name) }

// recoverySettings returns the settings that replay WAL up to the target of a restore plan.
func recoverySettings(plan restorePlan, r restoreResult) map[string]string {
	settings := map[string]string{
		"restore_command": r.restoreCommand, "recovery_target_timeline": strconv.Itoa(int(plan.target.Timeline)), "recovery_target_action": "promote",
	}
	if m := plan.backup.Missing; m.Damaged { // Exit code 1 makes recovery end at the file, as it does at a missing file.
		settings["restore_command"] = "[ %f != " + m.File + " ] || exit 1; " + r.restoreCommand
	}
	switch t := plan.target; {
	case r.stop != 0:
		settings["recovery_target_lsn"], settings["recovery_target_inclusive"] = r.stop.String(), "off"
	case !t.At.IsZero():
		settings["recovery_target_time"] = t.At.UTC().Format("2006-01-02 15:04:05.999999+00")
	case t.Before != 0:
		settings["recovery_target_lsn"], settings["recovery_target_inclusive"] = t.Before.String(), "off"
	}
	return settings
}

// arguments returns the server's command line. Settings are passed as arguments, because those override ALTER SYSTEM
// settings in the restored data.
func (s server) arguments(ctx context.Context) ([]string, error) {
	control, err := wal.ControlData(ctx, s.owner, s.binDir, s.data)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{
		"config_file": s.file("postgresql.conf"), "hba_file": s.file("pg_hba.conf"), "ident_file": s.file("postgresql.conf"),
		"listen_addresses": "", "unix_socket_directories": s.dir, "port": strconv.Itoa(serverPort), "ssl": "off",
		"archive_mode": "off", "archive_command": "", "archive_library": "", "archive_cleanup_command": "", "recovery_end_command": "",
		"hot_standby": "off", "recovery_min_apply_delay": "0", "synchronous_standby_names": "", "default_transaction_read_only": "off",
		"shared_preload_libraries": "", "max_logical_replication_workers": "0", "autovacuum": "off",
		"shared_buffers": "128MB", "huge_pages": "off", "wal_log_hints": "on", "track_commit_timestamp": control["track_commit_timestamp setting"],
		"logging_collector": "off", "log_destination": "stderr", "log_min_messages": "warning", "lc_messages": "C",
	}
	for _, setting := range pgcluster.Settings() {
		if setting.StandbyNeeds != "" {
			settings[setting.Name] = control[setting.StandbyNeeds] // Recovery needs at least the value that the control file records.
		}
	}
	// The control file has the value from the time of the backup, and later WAL may need a higher one.
	prepared, _ := strconv.Atoi(settings["max_prepared_transactions"])
	settings["max_prepared_transactions"] = strconv.Itoa(max(prepared, 2000))
	maps.Copy(settings, s.settings)
	args := []string{"-D", s.data}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		args = append(args, "-c", name+"="+settings[name])
	}
	return args, nil
}

// command prepares the data for recovery, and returns the server's command and its log file. The caller must close the
// file.
func (s server) command(ctx context.Context) (*exec.Cmd, *os.File, error) {
	if len(s.dir) > 90 || strings.Contains(s.dir, ",") { // A socket path is limited to 107 bytes, and a comma separates socket directories.
		return nil, nil, fmt.Errorf("cannot create a Unix socket in %s: choose a directory with a shorter path that contains no comma", s.dir)
	}
	args, err := s.arguments(ctx)
	if err != nil {
		return nil, nil, err
	}
	err = errors.Join(s.owner.Mkdir(s.dir), s.owner.Replace(s.file("postgresql.conf"), nil),
		s.owner.Replace(s.file("pg_hba.conf"), []byte("local all all trust\n")),
		s.owner.RemoveAll(filepath.Join(s.data, "standby.signal")), s.owner.Replace(filepath.Join(s.data, "recovery.signal"), nil))
	if err != nil {
		return nil, nil, err
	}
	log, err := s.owner.OpenFile(s.file("postgres.log"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return nil, nil, err
	}
	cmd := command(ctx, s.owner, s.data, filepath.Join(s.binDir, "postgres"), args...)
	cmd.Stdout, cmd.Stderr = log, log
	return cmd, log, nil
}

// recoverAndRun runs recovery, calls do once the server is a primary, and shuts the server down cleanly. If do is nil,
// it waits for a server that shuts down by itself at its target.
func (s server) recoverAndRun(ctx context.Context, do func(context.Context) error) error {
	// The promotion of a site leaves unused timeline numbers, and the restored data must not take one of them.
	if err := wal.In(s.data, s.owner).ReserveTimelines(s.plan.target.Timeline, s.plan.newestTimeline()); err != nil {
		return err
	}
	cmd, log, err := s.command(ctx)
	if err != nil {
		return err
	}
	defer log.Close()
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	started, exit := make(chan struct{}), make(chan error, 1)
	go func() {
		exit <- runUntilParentExits(cmd, func() { close(started) })
		cancel()
	}()
	select {
	case <-started:
	case err := <-exit:
		return fmt.Errorf("start PostgreSQL: %w", err)
	}
	if err := s.awaitRecovery(running); err != nil {
		if err := <-exit; ctx.Err() != nil || (err == nil && do == nil) {
			return ctx.Err()
		}
		return s.explainFailure(ctx)
	}
	if err = s.checkLatestReached(ctx); err == nil && do != nil {
		err = do(running)
	}
	_ = cmd.Process.Signal(syscall.SIGINT) // if the server has already exited, its exit status reports that
	if <-exit != nil && err == nil {
		return errors.Join(ctx.Err(), s.explainFailure(ctx))
	}
	return err
}

// recoverAndDetach runs recovery and leaves the server running.
func (s server) recoverAndDetach(ctx context.Context) error {
	cmd, log, err := s.command(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Setsid = false, true // so that the server outlives the terminal
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start PostgreSQL: %w", err)
	}
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	exited := make(chan struct{})
	go func() { _ = cmd.Wait(); close(exited); cancel() }() // the server's log explains a failure
	if s.awaitRecovery(running) == nil {
		if err = s.checkLatestReached(ctx); err == nil {
			return nil
		}
	}
	_ = cmd.Process.Signal(syscall.SIGQUIT) // the server may have exited
	if <-exited; ctx.Err() != nil || err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return s.explainFailure(ctx)
}

// Patterns for the server's log. toolFailed matches an error of pgBackRest, which runs as restore_command. The match includes
// the indented lines that follow, because they often hold the cause.
var (
	restoredSegment = regexp.MustCompile(`restored log file "([0-9A-F]{24})"`)
	lastCommit      = regexp.MustCompile(`last completed transaction was at log time (.*)`)
	redoDone        = regexp.MustCompile(`redo done at (\S+)`)
	toolFailed      = regexp.MustCompile(`ERROR: (\[\d+\].*(?:\n+ .*)*)`)
	fatal           = regexp.MustCompile(`(?:FATAL|PANIC): +(.*)`)
)

// lastLogMatch returns the first group of the last match of pattern in the tail of the server's log, or "".
func (s server) lastLogMatch(pattern *regexp.Regexp) string {
	f, err := s.owner.Open(s.file("postgres.log"))
	if err != nil {
		return ""
	}
	defer f.Close()
	tail := make([]byte, 16<<10)
	size, _ := f.Seek(0, io.SeekEnd)
	n, _ := f.ReadAt(tail, max(0, size-int64(len(tail)))) // a short read is expected
	if matches := pattern.FindAllSubmatch(tail[:n], -1); len(matches) > 0 {
		return string(matches[len(matches)-1][1])
	}
	return ""
}

// awaitRecovery returns once recovery has finished or ctx ends. It reads the status in postmaster.pid, because each
// rejected login would add a line to the log.
func (s server) awaitRecovery(ctx context.Context) error {
	return poll.Until(ctx, 100*time.Millisecond, func(context.Context) (bool, error) {
		if name := s.lastLogMatch(restoredSegment); name != "" {
			s.progress("replaying WAL: " + name)
		}
		pid, _ := s.owner.ReadFile(filepath.Join(s.data, "postmaster.pid")) // the file may not exist yet
		return strings.Contains(string(pid), "\nready"), nil
	})
}

// incompleteWarning returns a warning if a restore of the latest state ended before the repository's last segment.
func (s server) incompleteWarning(plan restorePlan) string {
	if warning := plan.missingWALWarning(); warning != "" {
		return warning
	}
	last := s.lastLogMatch(redoDone)
	lsn, err := pgcluster.ParseLSN(last)
	segments, _ := wal.In(s.data, s.owner).Segments() // without segments, the check is skipped
	if !plan.target.IsLatest() || plan.target.Timeline != plan.newestTimeline() || err != nil || len(segments) == 0 {
		return ""
	}
	if end, ok := wal.ParseSegment(plan.lastWAL, segments[0].Size); ok && lsn+2*pgcluster.LSN(end.Size) < end.End() {
		return fmt.Sprintf("WAL after %s is missing from the repository, so the later WAL up to %s could not be replayed", last, plan.lastWAL)
	}
	return ""
}

// explainFailure returns the reason for a failed recovery.
func (s server) explainFailure(ctx context.Context) error {
	return cmp.Or(s.findDamageAtEnd(ctx), s.readFailure())
}

// readFailure returns the reason for a failed recovery that the server's log gives.
func (s server) readFailure() error {
	reason := s.lastLogMatch(fatal)
	if strings.Contains(reason, "could not restore file") {
		return fmt.Errorf("cannot fetch WAL from the backup repository: %s", summarize(cmp.Or(s.lastLogMatch(toolFailed), reason)))
	}
	if !strings.Contains(reason, "recovery ended before") {
		return fmt.Errorf("PostgreSQL failed on the restored data: %s", summarize(reason))
	}
	if at := s.lastLogMatch(lastCommit); at != "" {
		return fmt.Errorf("the repository's WAL ends before the target: the last commit was at %s; restore to an earlier time, or use --latest", at)
	}
	return errors.New("the repository's WAL ends before the target, with no commit after the backup: restore with --latest")
}

func (s server) connect(ctx context.Context, database string) (*pgx.Conn, error) {
	c, err := pgx.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, err
	}
	c.Host, c.Port, c.Fallbacks, c.User, c.Database = s.dir, serverPort, nil, pgconf.AdminRole, database
	c.RuntimeParams = pgcluster.AdminSessionSettings("xpd-restore")
	return pgx.ConnectConfig(ctx, c)
}
