package postmaster

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// A stop order can race with the exit of the server. Signal must then return ErrExited, so that the order continues
// instead of failing and waiting for a retry.
func TestServer_doesNotSignalReapedProcess(t *testing.T) {
	t.Parallel()
	s, err := newServer(os.Getpid(), LogOffset{})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.pidfd.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Signal(syscall.SIGCONT); !errors.Is(err, ErrExited) {
		t.Errorf("Signal() = %v, want ErrExited", err)
	}
}

// SIGHUP would kill a server that has just been started.
func TestServer_Reload_sparesAProcessWithoutAHandler(t *testing.T) {
	t.Parallel()
	process := exec.CommandContext(t.Context(), "sleep", "600")
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	s, err := newServer(process.Process.Pid, LogOffset{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Reload(), s.Signal(syscall.SIGTERM)); err != nil {
		t.Error(err)
	}
	if err := process.Wait(); err == nil || err.Error() != "signal: terminated" {
		t.Errorf("the process has ended with %v, want SIGTERM", err)
	}
}

// newFakePostmaster returns a Postmaster for a new directory. Its server is the script testdata/postgres, which runs
// the shell commands in $PLAY.
func newFakePostmaster(t *testing.T) *Postmaster {
	t.Helper()
	fakeBinDir, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	return New(Options{BinDir: fakeBinDir, WorkDir: dir, Data: dir, Log: filepath.Join(dir, "postgres.log")}, slog.New(slog.DiscardHandler))
}

// A killed server must not count as shut down on request, even if its log shows a request. The request may have gone to
// an earlier server, or may not have completed.
func TestServer_ToldToEnd(t *testing.T) {
	t.Parallel()
	const asked = `echo "2026-01-02 03:04:05 UTC [%s] postmaster LOG:  received fast shutdown request"; `
	own, others := fmt.Sprintf(asked, "$$"), fmt.Sprintf(asked, "1")
	for _, tt := range []struct {
		name, play string
		reaped     bool // whether the watcher is the parent and knows the exit status
		want       bool
	}{
		{"shut down", "exit 0", true, true},
		{"killed", "kill -9 $$", true, false},
		{"killed after a request", own + "kill -9 $$", true, false},
		{"failed", "exit 1", true, false},
		{"failed after a request", own + "exit 1", true, true},
		{"failed after a request to the one before", others + "exit 1", true, false},
		{"found, and shut down", own + "exit 0", false, true},
		{"found, and killed", others + "kill -9 $$", false, false},
		{"found, and killed while a session said so", `echo "[$$] client backend STATEMENT:  SELECT 'shutdown request'"`, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			p := newFakePostmaster(t)
			s, err := p.Start([]string{"PLAY=" + tt.play})
			if err != nil {
				t.Fatal(err)
			}
			p.Watch(s, func() {
				if s.status == nil {
					t.Error("the end of a child is not known")
				}
				if !tt.reaped {
					s.status = nil
				}
				if got := s.WasShutDownOnRequest(); got != tt.want {
					t.Errorf("WasShutDownOnRequest() = %v, want %v", got, tt.want)
				}
			})
			<-s.Exited()
		})
	}
}
