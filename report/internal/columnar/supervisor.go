package columnar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// Options configures a Copy. DB, Node and Logger are required.
type Options struct {
	DB       pgtx.DB
	Node     string
	Program  string // the path of the engine; "" searches for the engine, and Off disables it
	Dir      string // an absolute path; "" disables the engine
	Logger   *slog.Logger
	Registry prometheus.Registerer

	NodeMemoryBytes   int64 // if set, the engine gets less than MemoryBytes where PostgreSQL's shared buffers leave no room
	HasNormalPriority bool  // keeps the engine from waiting for idle CPU time

	StarvationWindow time.Duration // how long the engine may get almost no CPU time; 0 means 10 s
	ReleaseDelay     time.Duration // how long the engine keeps its cache without reports, at least; 0 means 30 s

	MemoryBytes   int64         // 0 means 1 GB
	DiskBytes     int64         // 0 means a fifth of the disk
	StepRows      int           // the number of changed rows after which a step ends; 0 means 200,000
	Interval      time.Duration // the time between two steps of a copy that is up to date; 0 means 2 s
	HangTimeout   time.Duration // how long the engine may take for a trivial query; 0 means 30 s
	CommitTimeout time.Duration // how long a step waits for its commit in PostgreSQL; 0 means 10 s
	RewriteDelay  time.Duration // how long deleted rows stay in the file; 0 derives the delay from the file's size
}

// Off is the value of Options.Program that disables the engine.
const Off = "off"

// Copy is the columnar copy of one node. It serves reads only while Run is running.
type Copy struct {
	o        Options
	status   status
	follower atomic.Pointer[follower] // nil while no engine runs
}

// New returns a Copy and registers its metrics.
func New(o Options) *Copy {
	o.MemoryBytes, o.StepRows = cmp.Or(o.MemoryBytes, 1<<30), cmp.Or(o.StepRows, 200_000)
	o.Interval, o.HangTimeout = cmp.Or(o.Interval, 2*time.Second), cmp.Or(o.HangTimeout, 30*time.Second)
	o.CommitTimeout = cmp.Or(o.CommitTimeout, 10*time.Second)
	o.StarvationWindow, o.ReleaseDelay = cmp.Or(o.StarvationWindow, starvationWindow), cmp.Or(o.ReleaseDelay, 30*time.Second)
	c := &Copy{o: o, status: status{current: Status{Stage: stageStarting}, exactAt: time.Now()}}
	if o.Dir == "" || o.Program == Off {
		c.status.setProblem(errOff)
	} else { // An engine that is off would look like a failed engine to alerts.
		c.registerMetrics()
	}
	return c
}

var (
	errOff     = errors.New("the report engine is switched off")
	errUpdate  = errors.New("cannot update the columnar copy")
	errMissing = errors.New("the report engine is not installed")
)

// Run keeps the engine running and the copy up to date, until ctx ends. No failure of the engine ends Run.
func (c *Copy) Run(ctx context.Context) {
	if errors.Is(c.Status().Problem, errOff) {
		c.discard(ctx) // Erasures would not reach an earlier copy.
		<-ctx.Done()
	}
	var crashes, rebuilds streak
	for isNormal := c.o.HasNormalPriority; ctx.Err() == nil; {
		err := c.serve(ctx, isNormal)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errStarved) || errors.Is(err, errRecovered) {
			isNormal = errors.Is(err, errStarved)
			c.o.Logger.InfoContext(ctx, "restarting the report engine with another CPU priority", "reason", err)
			continue
		}
		if errors.Is(err, errRewritten) {
			if err = c.o.adoptRewrittenFile(); err == nil {
				continue
			}
		}
		failures := &crashes
		if errors.Is(err, errObsolete) || errors.Is(err, errMissing) { // These errors say nothing about the engine's health.
			failures = &rebuilds
		}
		pause(ctx, c.handleFailure(ctx, err, failures.add(time.Now())))
	}
}

// streak counts failures that follow each other closely.
type streak struct {
	length int
	last   time.Time
}

// add counts a failure, and returns the length of the streak.
func (s *streak) add(now time.Time) int {
	const stableAfter = 5 * time.Minute
	if now.Sub(s.last) > stableAfter {
		s.length = 0
	}
	s.length, s.last = s.length+1, now
	return s.length
}

// handleFailure records why the engine has stopped, deletes the copy if necessary, and returns the pause before the next start.
// After a single failure, reports wait for the restart, which is much faster than a large report on PostgreSQL.
func (c *Copy) handleFailure(ctx context.Context, err error, failures int) time.Duration {
	const failuresPerRebuild = 5 // The file itself may make the engine crash.
	delay := backoff.Delay(failures, 200*time.Millisecond, time.Minute)
	switch {
	case errors.Is(err, errMissing):
		c.status.setProblem(err)
		c.discard(ctx)
		return 10 * time.Second
	case errors.Is(err, errObsolete):
		c.o.Logger.InfoContext(ctx, "rebuilding the columnar copy", "reason", err)
		c.discard(ctx)
		return delay
	case errors.Is(err, errNoSpace):
		c.status.setProblem(err)
		delay = c.o.rewriteInterval()
		c.discard(ctx)
	case requiresRebuild(err) || failures%failuresPerRebuild == 0:
		c.discard(ctx)
	}
	if failures > 1 {
		c.status.setProblem(err)
	}
	c.status.restarts.Add(1)
	c.ReportFailure(ctx, err)
	return delay
}

func (c *Copy) discard(ctx context.Context) {
	if c.o.Dir == "" {
		return
	}
	if err := c.o.deleteFiles(); err != nil {
		c.ReportFailure(ctx, fmt.Errorf("cannot delete the columnar copy: %w", err))
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_ = unregister(ctx, c.o.DB, c.o.Node) // Otherwise Prune deletes the row after a day.
}

// serve runs one engine process, at normal or at idle priority, and returns why the process had to end.
func (c *Copy) serve(ctx context.Context, isNormal bool) error {
	process, err := c.start(ctx, isNormal)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	f := &follower{Options: c.o, status: &c.status, process: process, fail: fail, turn: make(chan struct{}, 1)}
	f.pacer = f.newPacer(ctx)
	c.status.clearProblem(errMissing)
	c.follower.Store(f)
	var workers sync.WaitGroup
	for name, work := range map[string]func(context.Context) error{
		"the report engine's watchdog":    f.watch,
		"the update of the columnar copy": f.follow,
		"the report engine's memory":      f.manageMemory,
		"the report engine's priority":    func(ctx context.Context) error { return f.watchPriority(ctx, isNormal) },
	} {
		workers.Go(func() { fail(panics.Catch(ctx, name, func() error { return work(ctx) })) })
	}
	<-ctx.Done()
	c.follower.Store(nil)
	process.Stop()
	workers.Wait()
	c.status.setStarting()
	return context.Cause(ctx)
}

func (c *Copy) start(ctx context.Context, isNormal bool) (*engine.Process, error) {
	program, err := engine.Find(c.o.Program)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMissing, err)
	}
	if err := c.o.prepareDir(); err != nil {
		return nil, err
	}
	space, err := c.o.checkSpace()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*c.o.HangTimeout)
	defer cancel()
	process, err := engine.Start(ctx, program, engine.Config{File: c.o.file(), MemoryBytes: c.o.MemoryBytes, SpillBytes: space, HasNormalPriority: isNormal})
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("the engine did not start within %v", 2*c.o.HangTimeout)
	}
	return process, err
}

// watch returns when the engine has exited or hangs, or when disk space runs out.
func (f *follower) watch(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.process.Exited():
		case <-poll.PaceOf(ctx).Tick(f.Interval):
		}
		if _, err := f.checkSpace(); err != nil {
			return err
		}
		if err := f.ping(ctx); errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("the engine did not respond for %v", f.HangTimeout)
		} else if err != nil {
			return err
		}
	}
}

func (f *follower) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, f.HangTimeout)
	defer cancel()
	s, err := f.process.Connect(ctx)
	if err != nil {
		return err
	}
	defer s.Close()
	return s.Exec(ctx, `SELECT 1`)
}

// follow runs steps until the engine must be restarted. It retries after other errors, such as those of a failover.
func (f *follower) follow(ctx context.Context) error {
	const maxFailures = 10
	isLarge := true
	for failures := 0; ctx.Err() == nil; {
		done, err := f.runStep(ctx, isLarge)
		_, isEngineError := errors.AsType[*engine.Error](err)
		switch {
		case requiresRebuild(err), errors.Is(err, errStepTimeout), isEngineError && failures >= maxFailures:
			return err
		case err != nil:
			if failures++; failures >= 3 {
				f.status.setProblem(fmt.Errorf("%w: %w", errUpdate, err))
			}
		case f.isRewriteDue(done.next):
			return f.rewrite(ctx)
		default:
			f.status.clearProblem(errUpdate)
			failures, isLarge = 0, !done.isExact || done.keys > f.StepRows/10
		}
		if err != nil || done.isExact {
			select {
			case <-ctx.Done():
			case <-poll.PaceOf(ctx).Tick(f.Interval):
			}
		}
	}
	return ctx.Err()
}

var errStepTimeout = errors.New("an update of the columnar copy did not finish within 30 minutes")

// runStep runs a step. A large step is a background job, which pauses in favor of requests.
func (f *follower) runStep(ctx context.Context, isLarge bool) (done batch, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 30*time.Minute, errStepTimeout)
	defer cancel()
	step := func(ctx context.Context) (err error) {
		done, err = f.step(ctx)
		return err
	}
	if isLarge {
		err = throttle.Run(ctx, "columnar_copy", step)
	} else {
		err = step(ctx)
	}
	return done, cmp.Or(context.Cause(ctx), err)
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
