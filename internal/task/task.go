// Package task runs the background tasks that only the primary's node performs, such as sinks,
// feeds and guardrails.
//
// A feature describes its work as a [Task]. The [Runner] decides when each step runs, backs off
// after failures and panics, exports metrics, and reports a task that keeps failing to pgctl doctor.
package task

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// maxBackoff limits the delay after a failed step. A task with a longer interval keeps its interval.
const maxBackoff = 5 * time.Second

// Task is periodic work on the primary's node. Step and Stop never run concurrently.
type Task struct {
	// Name identifies the task in logs, metrics and findings, so it never changes.
	Name string
	// Interval is the pause between two steps. The default is one second. On an idle single node, the pause lasts until
	// the next write to PostgreSQL, but at most poll.RestInterval.
	Interval time.Duration
	// PauseFactor extends the pause to this multiple of the last step's duration, which limits
	// the task's share of a CPU.
	PauseFactor int
	// Throttled makes each step a job of package throttle. The step should call throttle.Yield between
	// batches. A task that starts workers leaves Throttled false, and its workers call throttle.Run.
	Throttled bool
	// Step does one round of work. The primary can change during a step, so a step must be safe
	// while another node runs the same task. The context ends when the runner stops.
	Step func(ctx context.Context) error
	// Stop is optional. It ends the task's workers and clears its state. The runner calls Stop
	// at every interval while the node is not the primary's node, after a panic in Step, and at shutdown.
	Stop func()
	// Findings is optional. It returns the feature's own findings. Every node calls Findings for
	// each report, concurrently with Step, so the function must not block.
	Findings func() []finding.Finding
}

// Options configures a Runner.
type Options struct {
	// IsPrimary reports whether this node runs the primary and the primary accepts clients.
	IsPrimary func() bool
	// IsExpected is optional. It reports whether the state of the cluster explains an error.
	// Such an error causes no warning, no longer delay and no finding.
	IsExpected func(err error) bool
	Logger     *slog.Logger
	// Registry is optional.
	Registry prometheus.Registerer
	// Panics is optional. Without it, a panic in a task ends the process.
	Panics *panics.Recorder
}

// Runner runs tasks, each in its own goroutine.
type Runner struct {
	o     Options
	tasks []*scheduledTask
}

// scheduledTask is a task with the runner's state for it.
type scheduledTask struct {
	Task

	recorder *panics.Recorder

	steps, failures, busySeconds prometheus.Counter

	streak    atomic.Pointer[failureStreak] // The streak is nil unless the last step failed.
	remaining time.Duration                 // The backoff time that must still pass before the next step.
	lastCall  time.Time                     // The end of the last call of stepIfDue.
}

// failureStreak describes the consecutive failures of a task.
type failureStreak struct {
	count       int
	first, last time.Time
	lastError   string
}

// NewRunner returns a Runner for the tasks and registers its metrics.
func NewRunner(o Options, tasks ...Task) *Runner {
	metrics, labels := promauto.With(o.Registry), []string{"task"}
	steps := metrics.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_task_steps_total", Help: "Steps of a background task that this node has run.",
	}, labels)
	failures := metrics.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_task_failures_total", Help: "Steps of a background task that failed on this node.",
	}, labels)
	busySeconds := metrics.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_task_busy_seconds_total", Help: "Time that this node has spent in steps of a background task.",
	}, labels)
	r := &Runner{o: o}
	for _, t := range tasks {
		t.Interval = cmp.Or(t.Interval, time.Second)
		r.tasks = append(r.tasks, &scheduledTask{
			Task: t, recorder: o.Panics,
			steps: steps.WithLabelValues(t.Name), failures: failures.WithLabelValues(t.Name), busySeconds: busySeconds.WithLabelValues(t.Name),
		})
	}
	return r
}

// Run runs a single task without metrics, for programs other than the daemon. See [Runner.Run].
func Run(ctx context.Context, t Task, isPrimary func() bool, logger *slog.Logger) error {
	return NewRunner(Options{IsPrimary: isPrimary, Logger: logger}, t).Run(ctx)
}

// Run runs the tasks until ctx ends, and returns nil when all of them have stopped.
func (r *Runner) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for _, t := range r.tasks {
		wg.Go(func() {
			defer t.stop()
			ctx := context.WithValue(panics.NewContext(ctx, r.o.Panics), workerNameKey{}, t.workerName())
			poll.PaceOf(ctx).Every(ctx, t.Interval, t.PauseFactor, func(ctx context.Context) { r.stepIfDue(ctx, t) })
		})
	}
	wg.Wait()
	return nil
}

// stepIfDue is the only place that decides whether a task runs. It is called at every interval,
// even during a backoff, so that a task stops promptly when the primary moves.
func (r *Runner) stepIfDue(ctx context.Context, t *scheduledTask) {
	t.remaining = max(0, t.remaining-max(t.Interval, time.Since(t.lastCall))) // The pause is longer while the node rests.
	defer func() { t.lastCall = time.Now() }()
	switch {
	case !r.o.IsPrimary():
		t.stop()
	case t.remaining == 0:
		r.runStep(ctx, t)
	}
}

// runStep runs one step and updates the task's metrics. After a failure, it extends the failure streak and sets the backoff.
// An expected error restarts the streak instead. An error is logged only if it differs from the previous step's error.
func (r *Runner) runStep(ctx context.Context, t *scheduledTask) {
	started := time.Now()
	err := panics.Catch(ctx, t.workerName(), func() error {
		if t.Throttled {
			return throttle.Run(ctx, t.Name, t.Step)
		}
		return t.Step(ctx)
	})
	t.steps.Inc()
	t.busySeconds.Add(time.Since(started).Seconds())
	if err == nil || ctx.Err() != nil {
		t.streak.Store(nil)
		return
	}
	t.failures.Inc()
	now, previous := time.Now(), t.streak.Load()
	streak := failureStreak{count: 1, first: now, last: now, lastError: err.Error()}
	isExpected := r.o.IsExpected != nil && r.o.IsExpected(err)
	switch {
	case previous != nil && previous.lastError == streak.lastError:
	case isExpected:
		r.o.Logger.InfoContext(ctx, "background task postponed", "task", t.Name, "reason", err)
	default:
		r.o.Logger.WarnContext(ctx, "background task failed", "task", t.Name, "error", err)
	}
	if previous != nil && !isExpected {
		streak.count, streak.first = previous.count+1, previous.first
	}
	t.streak.Store(&streak)
	t.remaining = max(backoff.Delay(streak.count, t.Interval, maxBackoff), panics.Delay(err))
	if panics.Is(err) {
		t.callStop() // The panic may have left the task's state inconsistent.
	}
}

// workerName returns the name under which the task's panics are reported.
func (t *scheduledTask) workerName() string { return "task " + t.Name }

// stop calls Task.Stop, if set. It also clears the task's failures and backoff, because a change of primary often causes failures.
func (t *scheduledTask) stop() {
	t.streak.Store(nil)
	t.remaining = 0
	t.callStop()
}

func (t *scheduledTask) callStop() {
	if t.Stop != nil {
		_ = t.recorder.Catch(t.workerName(), func() error { t.Stop(); return nil }) // The recorder reports a panic.
	}
}
