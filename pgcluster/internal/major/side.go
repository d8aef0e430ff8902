package major

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// RollbackServer is a second server on the node, which runs the old version so that a major upgrade can be rolled back.
// It listens only on a Unix socket, archives nothing, and exits with this process. RollbackServer is not safe for concurrent use.
type RollbackServer struct {
	Workspace

	Data string // the server's data directory

	process *os.Process
	ended   chan struct{} // closed when the process has exited; nil before the first start
}

// Port is the port number in the socket names of a RollbackServer and of its upstream.
const Port = 5432

// Socket returns the path of the PostgreSQL socket in dir.
func Socket(dir string) string { return filepath.Join(dir, ".s.PGSQL."+port) }

// IsRunning reports whether the server was started and has not exited.
func (s *RollbackServer) IsRunning() bool {
	select {
	case <-s.ended:
		return false
	default:
		return s.ended != nil
	}
}

// Start starts the server with extraSettings on top of its fixed settings. It does not wait until the server is ready.
func (s *RollbackServer) Start(ctx context.Context, pg installed.PostgreSQL, extraSettings map[string]string) error {
	args, err := s.prepareArguments(ctx, pg, extraSettings)
	if err == nil {
		err = s.cleanUp(ctx)
	}
	if err != nil {
		return err
	}
	log, err := s.Owner.OpenFile(s.logPath(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	private := installed.Copy{Root: filepath.Join(s.Dir, "running-postgresql"), Owner: s.Owner}
	binDir, _ := private.Prepare(ctx, pg.Dir)                       // After an error, the server runs from the installed files.
	cmd := exec.Command(filepath.Join(binDir, "postgres"), args...) //nolint:noctx // Stop ends the process
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.Data, s.Env, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: s.Owner.Credential, Pdeathsig: syscall.SIGINT}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread() // Pdeathsig fires when the thread that started the process exits.
		defer runtime.UnlockOSThread()
		defer close(ended)
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // The server log has the reason for the exit.
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	s.process, s.ended = cmd.Process, ended
	return nil
}

func (s *RollbackServer) logPath() string { return filepath.Join(s.Dir, "postgres.log") }

// LogTail returns the last two lines of the server log.
func (s *RollbackServer) LogTail() string {
	text, _ := s.Owner.ReadFile(s.logPath()) // An unreadable log counts as empty.
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-2):], "; ")
}

// LastError returns the last ERROR message in the server log, followed by the log's path.
func (s *RollbackServer) LastError() string {
	const mark = "ERROR:  "
	text, _ := s.Owner.ReadFile(s.logPath()) // An unreadable log counts as empty.
	at := bytes.LastIndex(text, []byte(mark))
	if at < 0 {
		return "see " + s.logPath()
	}
	line, _, _ := bytes.Cut(text[at+len(mark):], []byte("\n"))
	return fmt.Sprintf("%.200s; see %s", line, s.logPath())
}

// prepareArguments writes minimal configuration files and returns the server's command line. Settings go on the command
// line, because that overrides ALTER SYSTEM.
func (s *RollbackServer) prepareArguments(ctx context.Context, pg installed.PostgreSQL, extraSettings map[string]string) ([]string, error) {
	conf, hba := filepath.Join(s.Dir, "postgresql.conf"), filepath.Join(s.Dir, "pg_hba.conf")
	err := errors.Join(s.Owner.Mkdir(s.Dir), s.Owner.ReplaceUnsynced(conf, []byte("\n")),
		s.Owner.ReplaceUnsynced(hba, []byte("local all all trust\nlocal replication all trust\n")))
	if err != nil {
		return nil, err
	}
	control, err := wal.ControlData(ctx, s.Owner, pg.Dir, s.Data)
	if err != nil {
		return nil, err
	}
	needs, err := pgconf.StandbyMinimums(control)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{
		"config_file": conf, "hba_file": hba, "ident_file": conf, "unix_socket_directories": s.Dir, "unix_socket_permissions": "0700",
		"listen_addresses": "", "port": port, "ssl": "off", "archive_mode": "off", "synchronous_standby_names": "",
		"shared_preload_libraries": "", "shared_buffers": "256MB", "huge_pages": "off", "wal_level": "replica", "wal_log_hints": "on",
		"wal_keep_size": "256MB", "wal_retrieve_retry_interval": "1s", "logging_collector": "off", "log_checkpoints": "off",
		"restart_after_crash": "off", "default_transaction_read_only": "off",
	}
	for name, minimum := range needs {
		settings[name] = fmt.Sprint(minimum)
	}
	maps.Copy(settings, extraSettings)
	args := []string{"-D", s.Data}
	for name, value := range settings {
		args = append(args, "-c", name+"="+value)
	}
	return args, nil
}

// cleanUp removes the processes and lock files of a previous server.
func (s *RollbackServer) cleanUp(ctx context.Context) error {
	if err := KillIn(ctx, s.Data); err != nil {
		return err
	}
	for _, lock := range []string{filepath.Join(s.Data, "postmaster.pid"), Socket(s.Dir) + ".lock"} {
		if err := s.Owner.Remove(lock); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Stop requests a fast shutdown, and kills the server after timeout. No process of the server remains afterwards.
func (s *RollbackServer) Stop(ctx context.Context, timeout time.Duration) error {
	if s.IsRunning() {
		_ = s.process.Signal(syscall.SIGINT) // An error means that the server has just exited.
		select {
		case <-s.ended:
		case <-time.After(timeout):
			_ = s.process.Kill()
			<-s.ended
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return KillIn(ctx, s.Data)
}

// Copy creates the server's data directory as a standby of the server with the conninfo source. The base backup is
// written to temp and renamed when complete.
func (s *RollbackServer) Copy(ctx context.Context, pg installed.PostgreSQL, source, temp string) error {
	if err := errors.Join(Remove(ctx, s.Owner, temp), s.Owner.Mkdir(s.Dir)); err != nil {
		return err
	}
	err := s.runProgram(ctx, filepath.Join(pg.Dir, "pg_basebackup"), "-D", temp, "-d", source, "-X", "stream", "--checkpoint=fast", "--no-password")
	if err == nil {
		err = s.Owner.Replace(filepath.Join(temp, "standby.signal"), nil)
	}
	if err != nil {
		return errors.Join(err, s.Owner.RemoveAll(temp))
	}
	return s.Owner.RenameDurably(temp, s.Data)
}
