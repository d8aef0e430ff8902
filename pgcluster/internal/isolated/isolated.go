// Package isolated runs PostgreSQL on a node's outdated data, so that the agent can read the data. No client, standby, publisher or
// backup repository has contact with the server.
package isolated

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	pollInterval = 50 * time.Millisecond
	exitTimeout  = 2 * time.Second

	// replayTimeout keeps a standby that never becomes consistent from blocking its node without an error.
	replayTimeout = 30 * time.Minute
)

// Server describes the server to run.
type Server struct {
	Program    string   // the path of postgres
	Args       []string // the arguments that locate the data directory and the node's configuration
	Env        []string
	Dir        string // the working directory
	Credential *syscall.Credential
	IsStandby  bool
	Admin      *pgx.ConnConfig // a superuser's connection; Host is an empty directory for the socket
	Reader     *pgx.ConnConfig // the connection to pass to the caller
}

// listArguments returns the node's arguments, followed by the settings that isolate the server. The command line overrides all files.
func (s Server) listArguments() []string {
	settings := []string{
		"listen_addresses=", "unix_socket_directories=" + s.Admin.Host, fmt.Sprint("port=", s.Admin.Port), "ssl=off",
		"archive_mode=off", "primary_conninfo=", "restore_command=", "archive_cleanup_command=", "recovery_end_command=", "synchronous_standby_names=",
		"max_logical_replication_workers=0", "autovacuum=off", "hot_standby=on", "recovery_min_apply_delay=0", "recovery_target_timeline=current",
		"wal_keep_size=2147483647", // pg_rewind needs the WAL that a checkpoint would remove.
		"logging_collector=off", "log_destination=stderr", "log_min_messages=fatal", "restart_after_crash=off",
	}
	if !s.IsStandby { // A standby needs its primary's value, and its workers cannot write.
		settings = append(settings, "max_worker_processes=0")
	}
	args := append([]string{}, s.Args...)
	for _, setting := range settings {
		args = append(args, "-c", setting)
	}
	return args
}

// Read starts the server, calls read once the server has replayed all of its WAL, and shuts the server down.
func (s Server) Read(ctx context.Context, read func(context.Context, *pgx.Conn) error) error {
	runtime.LockOSThread() // The kernel sends Pdeathsig when the thread that started the process ends.
	defer runtime.UnlockOSThread()
	var log bytes.Buffer
	cmd := exec.CommandContext(ctx, s.Program, s.listArguments()...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.Dir, s.Env, &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: s.Credential, Pdeathsig: syscall.SIGQUIT}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }, exitTimeout
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start PostgreSQL: %w", err)
	}
	running, markExited := context.WithCancel(ctx)
	defer markExited()
	exit := make(chan error, 1)
	go func() {
		exit <- cmd.Wait()
		markExited()
	}()
	var conn *pgx.Conn
	err := s.awaitReplay(running)
	if err == nil {
		conn, err = pgx.ConnectConfig(running, s.Reader)
	}
	if err == nil {
		err = read(running, conn)
		_ = conn.Close(running) // The shutdown ends the session in any case.
	}
	_ = cmd.Process.Signal(syscall.SIGINT) // The signal fails only if the server has exited.
	if exitErr := <-exit; exitErr != nil && ctx.Err() == nil {
		lines := bytes.Split(bytes.TrimSpace(log.Bytes()), []byte("\n"))
		return fmt.Errorf("PostgreSQL failed (%w): %s", exitErr, bytes.Join(lines[max(0, len(lines)-3):], []byte("; ")))
	}
	return errors.Join(err, ctx.Err())
}

// isReplayedSQL is true once a standby has found no more WAL, and waits to search again.
const isReplayedSQL = `
SELECT NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval')`

// awaitReplay waits until a new session sees all of the server's commits.
func (s Server) awaitReplay(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	var conn *pgx.Conn
	err := poll.Until(ctx, pollInterval, func(ctx context.Context) (isReplayed bool, err error) {
		if conn == nil {
			if conn, err = pgx.ConnectConfig(ctx, s.Admin); isStarting(err) {
				return false, nil
			} else if err != nil {
				return false, err
			}
		}
		err = conn.QueryRow(ctx, isReplayedSQL).Scan(&isReplayed)
		return isReplayed, err
	})
	if conn != nil {
		_ = conn.Close(ctx) // The shutdown ends the session in any case.
	}
	if err != nil {
		return fmt.Errorf("wait until PostgreSQL has replayed its WAL: %w", err)
	}
	return nil
}

// isStarting reports whether a connection has failed because the server is not ready yet.
func isStarting(err error) bool {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pgErr.Code == pgerrcode.CannotConnectNow
	}
	return err != nil
}
