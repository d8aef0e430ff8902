package fence_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/failover/lease"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster/fence"
)

const waitTimeout = 30 * time.Second

// helperVariable is the environment variable that makes the test binary run as the fence helper, like xpd fence. Its
// value is the path of the PID file and the path of the watchdog device, separated by a comma.
const helperVariable = "XPD_FENCE_TEST_HELPER"

func TestMain(m *testing.M) {
	if value := os.Getenv(helperVariable); value != "" {
		runHelper(value)
		return
	}
	m.Run()
}

func runHelper(value string) {
	pidFile, watchdog, _ := strings.Cut(value, ",")
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	err := fence.Run(ctx, fence.Options{
		Beats: os.NewFile(fence.BeatsFD, "beats"), PIDFile: pidFile, Watchdog: watchdog, Now: lease.Boottime,
		Logger: slog.New(slog.NewJSONHandler(os.Stderr, nil)),
	})
	if err != nil {
		panic(err)
	}
}

// helper is a running fence helper process, with the pipe for its heartbeats.
type helper struct {
	t     *testing.T
	pid   int
	beats *os.File
	ended chan error
	log   *bytes.Buffer // safe to read only after the process has exited
}

// startHelper starts a helper process, which is killed when the test ends.
func startHelper(t *testing.T, pidFile, watchdog string) *helper {
	t.Helper()
	theirs, ours, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	h := &helper{t: t, beats: ours, ended: make(chan error, 1), log: &bytes.Buffer{}}
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "/proc/self/exe")
	cmd.Env = append(os.Environ(), helperVariable+"="+pidFile+","+watchdog)
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stderr = h.log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	h.pid = cmd.Process.Pid
	done := make(chan struct{})
	go func() {
		h.ended <- cmd.Wait()
		close(done)
	}()
	t.Cleanup(func() {
		_ = ours.Close()
		_ = cmd.Process.Kill()
		<-done
		if t.Failed() {
			t.Logf("the helper logged:\n%s", h.log)
		}
	})
	return h
}

func (h *helper) sendBeat(b fence.Beat) {
	h.t.Helper()
	if err := json.NewEncoder(h.beats).Encode(b); err != nil {
		h.t.Fatal(err)
	}
}

// awaitExit waits until the helper exits, and fails the test unless the exit is successful.
func (h *helper) awaitExit() {
	h.t.Helper()
	select {
	case err := <-h.ended:
		if err != nil {
			h.t.Fatalf("the helper ended: %v", err)
		}
	case <-time.After(waitTimeout):
		h.t.Fatal("the helper does not end")
	}
}

// startPostgres starts a real server and returns the server and its data directory.
func startPostgres(t *testing.T) (c *pgtest.Cluster, data string) {
	t.Helper()
	c = pgtest.NewCluster(t, 1)
	conn, err := pgx.Connect(t.Context(), c.DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if err := conn.QueryRow(t.Context(), "SHOW data_directory").Scan(&data); err != nil {
		t.Fatal(err)
	}
	if data, err = filepath.EvalSymlinks(data); err != nil {
		t.Fatal(err)
	}
	return c, data
}

// acceptsConnections reports whether a connection to PostgreSQL succeeds.
func acceptsConnections(ctx context.Context, c *pgtest.Cluster) bool {
	conn, err := pgx.Connect(ctx, c.DSN(0))
	if err != nil {
		return false
	}
	return conn.Close(ctx) == nil
}

func readPostmasterPID(t *testing.T, data string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(data, "postmaster.pid"))
	if err != nil {
		t.Fatal(err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(line)
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

// If xpd dies, PostgreSQL keeps running until the node lease expires. The helper then shuts PostgreSQL down cleanly.
func TestRun_closesPostgresAfterTheLease(t *testing.T) {
	t.Parallel()
	c, data := startPostgres(t)
	watchdog := filepath.Join(t.TempDir(), "watchdog")
	if err := os.WriteFile(watchdog, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	h := startHelper(t, filepath.Join(t.TempDir(), "fence.pid"), watchdog)
	const left = 2 * time.Second
	until := lease.Boottime() + left
	h.sendBeat(fence.Beat{Until: until, Primary: true, Fenced: true, Data: data})
	if err := h.beats.Close(); err != nil {
		t.Fatal(err)
	}
	h.awaitExit() // The helper exits once PostgreSQL has stopped.
	if now := lease.Boottime(); now < until {
		t.Errorf("PostgreSQL was stopped %v before the lease ended", until-now)
	}
	if acceptsConnections(t.Context(), c) {
		t.Error("PostgreSQL lives on")
	}
	if _, err := os.Stat(filepath.Join(data, "postmaster.pid")); err == nil {
		t.Error("PostgreSQL was not shut down cleanly")
	}
	text, err := os.ReadFile(watchdog)
	if err != nil || len(text) < 2 || strings.Trim(string(text), "\x00") != "V" || text[len(text)-1] != 'V' {
		t.Errorf("the watchdog got %q, %v: want keepalives, and to be disarmed once there is no primary to guard", text, err)
	}
	c.Start(0)
}

// A hung xpd keeps the pipe open but sends no heartbeats. The postmaster hangs too, so the helper must kill PostgreSQL.
func TestRun_killsAPostgresThatHangs(t *testing.T) {
	t.Parallel()
	c, data := startPostgres(t)
	h := startHelper(t, filepath.Join(t.TempDir(), "fence.pid"), "")
	if err := syscall.Kill(readPostmasterPID(t, data), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	h.sendBeat(fence.Beat{Until: lease.Boottime(), Primary: true, Fenced: true, Data: data})
	testkit.Await(t, "no process of PostgreSQL is left", func() bool {
		entries, err := filepath.Glob("/proc/[0-9]*/cwd")
		for _, e := range entries {
			if cwd, linkErr := os.Readlink(e); linkErr == nil && cwd == data {
				return false
			}
		}
		return err == nil
	})
	select {
	case err := <-h.ended:
		t.Errorf("the helper ended although xpd may resume its heartbeats: %v", err)
	default:
	}
	c.Stop(0)                          // This reaps the killed postmaster.
	h.sendBeat(fence.Beat{Data: data}) // Lift the fence, so that the helper does not stop the next server.
	if err := h.beats.Close(); err != nil {
		t.Fatal(err)
	}
	h.awaitExit()
	c.Start(0)
}

// An xpd that runs without a fence terminates the helper of the previous xpd.
func TestRetire(t *testing.T) {
	t.Parallel()
	pidFile := filepath.Join(t.TempDir(), "fence.pid")
	if err := fence.Retire(t.Context(), pidFile); err != nil {
		t.Errorf("Retire() without a helper = %v", err)
	}
	h := startHelper(t, pidFile, "")
	h.sendBeat(fence.Beat{Primary: true, Fenced: true})
	testkit.Await(t, "the helper holds its file", func() bool {
		text, err := os.ReadFile(pidFile)
		return err == nil && strings.TrimSpace(string(text)) == strconv.Itoa(h.pid)
	})
	if err := fence.Retire(t.Context(), pidFile); err != nil {
		t.Errorf("Retire() = %v", err)
	}
	h.awaitExit()
}

// If the synchronous quorum protects the primary, the helper does not stop PostgreSQL. TestBeat_Due covers an xpd that
// keeps sending heartbeats, because here a scheduling delay of one second would look like a hang.
func TestRun_leavesPostgresAlone(t *testing.T) {
	t.Parallel()
	c, data := startPostgres(t)
	h := startHelper(t, filepath.Join(t.TempDir(), "fence.pid"), "")
	ticker := time.NewTicker(fence.Every)
	defer ticker.Stop()
	h.sendBeat(fence.Beat{Until: lease.Boottime() + time.Hour, Primary: true, Fenced: true, Data: data})
	h.sendBeat(fence.Beat{Until: lease.Boottime(), Primary: true, Data: data}) // not fenced any more
	if err := h.beats.Close(); err != nil {
		t.Fatal(err)
	}
	for range 8 {
		<-ticker.C
	}
	if !acceptsConnections(t.Context(), c) {
		t.Fatal("PostgreSQL was stopped")
	}
	select {
	case err := <-h.ended:
		t.Fatalf("the helper exited while PostgreSQL runs: %v", err)
	default:
	}
	c.Stop(0)
	h.awaitExit()
	c.Start(0)
}

// A new xpd replaces the running helper. Neither the old nor the new helper stops PostgreSQL.
func TestSupervisor_replacesTheHelper(t *testing.T) {
	t.Parallel()
	c, data := startPostgres(t)
	dir := t.TempDir()
	pidFile := filepath.Join(dir, "fence.pid")
	former := startHelper(t, pidFile, "")
	former.sendBeat(fence.Beat{Until: lease.Boottime() + time.Hour, Primary: true, Fenced: true, Data: data})
	testkit.Await(t, "the helper holds its file", func() bool { return readLivePID(pidFile) == former.pid })

	log := filepath.Join(dir, "fence.log")
	s := fence.Supervisor{
		Command: []string{"/usr/bin/env", helperVariable + "=" + pidFile + ",", "/proc/self/exe"},
		Dir:     dir, PIDFile: pidFile, LogFile: log, Logger: slog.New(slog.DiscardHandler),
		Beat: func() fence.Beat {
			return fence.Beat{Until: lease.Boottime() + time.Hour, Primary: true, Fenced: true, Data: data}
		},
	}
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s.Command[2] = exe // Inside env, /proc/self/exe would refer to env itself.
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	former.awaitExit()
	testkit.Await(t, "another holds the file", func() bool { pid := readLivePID(pidFile); return pid > 0 && pid != former.pid })

	// The supervisor restarts a helper that dies.
	second := readLivePID(pidFile)
	if err := syscall.Kill(second, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, "a third holds the file", func() bool { pid := readLivePID(pidFile); return pid > 0 && pid != second })
	if !acceptsConnections(t.Context(), c) {
		t.Error("PostgreSQL was stopped by a helper that was replaced")
	}

	// The helper outlives xpd for as long as PostgreSQL runs.
	cancel()
	if err := <-done; err != nil {
		t.Errorf("Run() = %v", err)
	}
	third := readLivePID(pidFile)
	if err := syscall.Kill(third, 0); err != nil {
		t.Errorf("the helper ended with its xpd: %v", err)
	}
	c.Stop(0)
	testkit.Await(t, "the helper is gone", func() bool { return !isAlive(third) })
	c.Start(0)
	if t.Failed() {
		text, _ := os.ReadFile(log)
		t.Logf("%s", text)
	}
}

func readLivePID(path string) int {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || !isAlive(pid) {
		return 0
	}
	return pid
}

// isAlive reports whether the process exists and is not a zombie.
func isAlive(pid int) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return err == nil
}
