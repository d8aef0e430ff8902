package task_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/task"
)

// interval is so short that poll.Every does not align it with other timers.
const interval = 400 * time.Millisecond

var (
	errBroken   = errors.New("the table\nis missing")
	errExpected = errors.New("planned pause")
)

// fixture runs one task whose steps return a given error.
type fixture struct {
	runner   *task.Runner
	registry *prometheus.Registry
	shutDown func()

	isPrimary atomic.Bool
	stops     atomic.Int64

	mu     sync.Mutex
	err    error
	starts []time.Time
	log    strings.Builder
}

// startTask runs the task, whose steps take the given time, on the primary's node.
func startTask(t *testing.T, spec task.Task, duration time.Duration) *fixture {
	t.Helper()
	f := &fixture{registry: prometheus.NewPedanticRegistry()}
	f.isPrimary.Store(true)
	spec.Name, spec.Stop = "example", func() { f.stops.Add(1) }
	spec.Step = func(context.Context) error {
		started := time.Now()
		time.Sleep(duration)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.starts = append(f.starts, started)
		return f.err
	}
	f.runner = task.NewRunner(task.Options{
		IsPrimary: f.isPrimary.Load, IsExpected: func(err error) bool { return errors.Is(err, errExpected) },
		Logger: slog.New(slog.NewTextHandler(&f.log, nil)), Registry: f.registry,
	}, spec)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = f.runner.Run(ctx) })
	f.shutDown = func() { cancel(); wg.Wait() }
	t.Cleanup(f.shutDown)
	return f
}

// runFor lets time pass while steps return err. It returns the time from each step's start to the next.
func (f *fixture) runFor(d time.Duration, err error) (gaps []time.Duration) {
	f.mu.Lock()
	f.err, f.starts = err, nil
	f.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := 1; i < len(f.starts); i++ {
		gaps = append(gaps, f.starts[i].Sub(f.starts[i-1]))
	}
	return gaps
}

func (f *fixture) readCounter(t *testing.T, name string) float64 {
	t.Helper()
	families, err := f.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == name {
			return family.GetMetric()[0].GetCounter().GetValue()
		}
	}
	t.Fatalf("the metric %s is missing", name)
	return 0
}

func TestRunner_runsOnlyOnThePrimary(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{Interval: interval}, 0)
		f.runFor(3*interval, nil)
		if f.stops.Load() != 0 {
			t.Error("the task was stopped on the primary's node")
		}
		f.isPrimary.Store(false)
		f.runFor(time.Minute, nil)
		if steps := f.readCounter(t, "xpd_task_steps_total"); steps != 3 || f.stops.Load() == 0 {
			t.Errorf("%v steps and %d stops, want 3 steps and then a stop", steps, f.stops.Load())
		}
		f.isPrimary.Store(true)
		f.stops.Store(0)
		f.runFor(interval, nil)
		f.shutDown()
		if steps := f.readCounter(t, "xpd_task_steps_total"); steps != 4 || f.stops.Load() != 1 {
			t.Errorf("%v steps and %d stops, want a fourth step and a stop at shutdown", steps, f.stops.Load())
		}
	})
}

func TestRunner_restsAfterLongSteps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{Interval: interval, PauseFactor: 20}, time.Second)
		if gaps := f.runFor(30*time.Second, nil); !slices.Equal(gaps, []time.Duration{21 * time.Second}) {
			t.Errorf("gaps between steps = %v, want 21s", gaps)
		}
		if busy := f.readCounter(t, "xpd_task_busy_seconds_total"); busy != 2 {
			t.Errorf("busy for %v s, want 2 s", busy)
		}
	})
}

func TestRunner_backsOffUntilAStepSucceeds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{Interval: interval}, 0)
		want := []time.Duration{interval, 2 * interval, 4 * interval, 8 * interval, 13 * interval, 13 * interval} // The limit of 5 s is rounded up.
		if gaps := f.runFor(17*time.Second, errBroken); !slices.Equal(gaps, want) {
			t.Errorf("gaps between failed steps = %v, want %v", gaps, want)
		}
		if gaps := f.runFor(10*time.Second, nil); len(gaps) == 0 || slices.Max(gaps) != interval {
			t.Errorf("gaps after a success = %v, want %v", gaps, interval)
		}
		f.shutDown()
		if failures, logged := f.readCounter(t, "xpd_task_failures_total"), strings.Count(f.log.String(), "\n"); failures != 7 || logged != 1 {
			t.Errorf("%v failures and %d log lines, want 7 failures and 1 line", failures, logged)
		}
	})
}

// One broken experiment fails every step of the guardrails, and must not delay the other experiments.
func TestRunner_failuresKeepALongInterval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{Interval: 5 * time.Second}, 0)
		if gaps := f.runFor(time.Minute, errBroken); slices.Max(gaps) > 5*time.Second {
			t.Errorf("gaps between failed steps = %v, want at most 5s", gaps)
		}
	})
}

func TestRunner_stopsDuringABackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{Interval: interval}, 0)
		f.runFor(17*time.Second, errBroken)
		f.isPrimary.Store(false)
		if f.runFor(interval, errBroken); f.stops.Load() != 1 {
			t.Errorf("%d stops within one interval, want 1", f.stops.Load())
		}
	})
}

func TestFindings_reportsATaskThatKeepsFailing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		own := finding.Finding{Code: "XPD-D999"}
		f := startTask(t, task.Task{Interval: interval, Findings: func() []finding.Finding { return []finding.Finding{own} }}, 0)
		f.runFor(130*time.Second, errBroken)
		got := f.runner.Findings()
		if len(got) != 2 || got[0] != own || got[1].Code != "XPD-D057" || !strings.HasSuffix(got[1].Problem, ": example (the table is missing)") {
			t.Errorf("findings = %v, want the task's own finding and XPD-D057 with the last error", got)
		}
		f.isPrimary.Store(false)
		if got := f.runner.Findings(); len(got) != 1 {
			t.Errorf("findings after the primary moved = %v, want only the task's own finding", got)
		}
		f.isPrimary.Store(true)
		f.runFor(6*time.Second, nil)
		if got := f.runner.Findings(); len(got) != 1 {
			t.Errorf("findings after a success = %v, want only the task's own finding", got)
		}
	})
}

func TestRun_doesNotWarnOfExpectedErrors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{Interval: interval}, 0)
		f.runFor(time.Minute, errExpected)
		f.shutDown()
		if log := f.log.String(); strings.Contains(log, "WARN") || strings.Count(log, "postponed") != 1 {
			t.Errorf("the log is %q, want one line that is not a warning", log)
		}
	})
}

func TestFindings_ignoresOrdinaryErrors(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(f *fixture){
		"a success":         func(f *fixture) { f.runFor(6*time.Second, nil) },
		"an expected error": func(f *fixture) { f.runFor(time.Hour, errExpected) },
		"a failover": func(f *fixture) {
			f.isPrimary.Store(false)
			f.runFor(interval, errBroken)
			f.isPrimary.Store(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := startTask(t, task.Task{Interval: interval}, 0)
				f.runFor(110*time.Second, errBroken)
				interrupt(f)
				f.runFor(110*time.Second, errBroken)
				if got := f.runner.Findings(); len(got) > 0 {
					t.Errorf("findings = %v, want none", got)
				}
			})
		})
	}
}

func TestFindings_ignoresTwoSlowFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{Interval: interval}, 10*time.Minute)
		f.runFor(25*time.Minute, errBroken)
		if got := f.runner.Findings(); len(got) > 0 {
			t.Errorf("findings = %v, want none", got)
		}
	})
}

func TestRunner_taskWithoutIntervalDoesNotSpin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := startTask(t, task.Task{}, time.Millisecond)
		if steps := len(f.runFor(10*time.Second, nil)); steps < 5 || steps > 20 {
			t.Errorf("%d steps ran in 10 s, want about 10", steps)
		}
	})
}
