package columnar

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// read runs a statement in the engine as a report.
func (h *harness) read(ctx context.Context, mayPause bool, sql string) error {
	snapshot := func(use func(pgx.Tx) error) error {
		return pgtx.ReadSnapshot(ctx, h.o.DB, func(_ context.Context, tx pgx.Tx) error { return use(tx) })
	}
	return h.Read(ctx, snapshot, func() bool { return mayPause }, func(s *engine.Session) error { return s.Exec(ctx, sql) })
}

// readEndlessly keeps the engine busy until the test ends.
func (h *harness) readEndlessly(mayPause bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx := h.t.Context(); ctx.Err() == nil; pause(ctx, 10*time.Millisecond) {
			_ = h.read(ctx, mayPause, `SELECT sum(hash(i)) FROM range(1000000000000) t (i)`)
		}
	}()
	h.t.Cleanup(func() { <-done })
}

func (h *harness) readEngineFile(name string) string {
	f := h.follower.Load()
	if f == nil {
		return ""
	}
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", f.process.PID(), name))
	return string(text)
}

func TestEngine_leavesIdlePriorityWhenItStarves(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.o.StarvationWindow = time.Second
	h.startCopy()
	h.checkEqual()
	pid := h.follower.Load().process.PID()
	if attr := testkit.Must(unix.SchedGetAttr(pid, 0))(t); attr.Policy != unix.SCHED_IDLE && attr.Policy != unix.SCHED_NORMAL {
		t.Errorf("the engine has the scheduling policy %d", attr.Policy)
	} else if group := h.readEngineFile("autogroup"); attr.Policy == unix.SCHED_IDLE && group != "" && !strings.Contains(group, "nice 19") {
		t.Errorf("the engine's session has the group %q, want the lowest priority", group)
	}

	// The engine shares one CPU with a busy process.
	busy := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	busy.SysProcAttr = &unix.SysProcAttr{Setsid: true, Pdeathsig: unix.SIGKILL}
	testkit.NoError(t, busy.Start())
	t.Cleanup(func() { _ = busy.Wait() }) // The end of the test's context kills the process.
	var allowed, one unix.CPUSet
	testkit.NoError(t, unix.SchedGetaffinity(0, &allowed))
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	testkit.NoError(t, unix.SchedSetaffinity(busy.Process.Pid, &one))
	h.readEndlessly(false)
	h.await("the engine has normal priority", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
		for _, thread := range threads {
			id, _ := strconv.Atoi(filepath.Base(thread))
			_ = unix.SchedSetaffinity(id, &one)
		}
		f := h.follower.Load()
		if f == nil {
			return false
		}
		attr, err := unix.SchedGetAttr(f.process.PID(), 0)
		return err == nil && attr.Policy == unix.SCHED_NORMAL
	})
	h.checkBuilds(1)
	if n := h.status.restarts.Load(); n != 0 {
		t.Errorf("the change of priority counts as %d failures", n)
	}
}

func TestEngine_pausesForRequestsUnlessAReportIsUrgent(t *testing.T) {
	t.Parallel()
	var busy throttle.Sample
	busy.Latencies[0] = 500
	limiter := throttle.New(nil)
	limiter.Adjust(busy)
	h := newHarness(t)
	h.o.HasNormalPriority = true
	h.startCopyIn(throttle.NewContext(t.Context(), limiter))
	h.checkEqual()
	isStopped := func() bool { return strings.Contains(h.readEngineFile("status"), "T (stopped)") }
	h.readEndlessly(true)
	h.await("the engine is paused", isStopped)

	p := h.follower.Load().pacer
	p.add(1, 0)
	for range 200 {
		if pause(t.Context(), time.Millisecond); isStopped() {
			t.Fatal("the engine is paused during an urgent report")
		}
	}
	p.add(-1, 0)
	h.await("the engine is paused again", isStopped)
}

func TestEngine_returnsMemoryWhenIdle(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.o.HasNormalPriority, h.o.ReleaseDelay = true, time.Second
	h.startCopy()
	h.checkEqual()
	residentMB := func() (n int) {
		_, _ = fmt.Sscan(h.readEngineFile("statm"), new(int), &n)
		return n * os.Getpagesize() >> 20
	}
	const cachedMB = 280
	testkit.NoError(t, h.read(t.Context(), false, fmt.Sprintf(`CREATE TABLE ballast AS SELECT hash(i) AS h FROM range(%d) t (i); COMMIT; SELECT sum(h) FROM ballast`,
		cachedMB<<20/8)))
	if got := residentMB(); got < cachedMB {
		t.Fatalf("the engine has %d MB after a large query, want at least %d", got, cachedMB)
	}
	h.await("the engine has returned its memory", func() bool { return residentMB() < cachedMB*3/4 })
	h.checkEqual()
}

func TestFitMemory(t *testing.T) {
	t.Parallel()
	const gb = 1 << 30
	for _, tt := range []struct{ sharedBuffers, want int64 }{{6 * gb, 4 * gb}, {13 * gb, 2 * gb}, {20 * gb, MinMemoryBytes}} {
		if got := fitMemory(4*gb, 24*gb, tt.sharedBuffers); got != tt.want {
			t.Errorf("beside %d GB of shared buffers, the engine gets %d MB, want %d", tt.sharedBuffers>>30, got>>20, tt.want>>20)
		}
	}
}
