package columnar

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// The engine normally gets only idle CPU time. An unprivileged process cannot raise its priority again, so a starving engine is restarted
// at normal priority, where the throttle alone protects the requests.
const (
	starvationWindow = 10 * time.Second
	normalPriority   = 10 * time.Minute // for at least this long
)

// These errors mean that the engine must be started again, with another priority.
var (
	errStarved   = errors.New("the report engine gets almost no CPU time")
	errRecovered = errors.New("the report engine returns to idle priority")
)

// isStarved reports whether the engine has got less than a twentieth of the CPU time that it wanted between two readings.
func isStarved(before, after engine.CPUTimes) bool {
	const minWait = starvationWindow / 25 // The throttle may have paused the engine for 95 % of the time.
	running, waiting := after.Running-before.Running, after.Waiting-before.Waiting
	return waiting >= minWait && waiting > 20*running
}

// watchPriority returns when the engine needs another priority.
func (f *follower) watchPriority(ctx context.Context, isNormal bool) error {
	started, before := time.Now(), f.process.ReadCPUTimes()
	for pause(ctx, f.StarvationWindow); ctx.Err() == nil; pause(ctx, f.StarvationWindow) {
		after, isNeeded := f.process.ReadCPUTimes(), f.readers.Load() > 0 || f.status.get().Stage != ""
		switch {
		case !isNormal && isNeeded && isStarved(before, after):
			return errStarved
		case isNormal && !isNeeded && !f.HasNormalPriority && time.Since(started) > normalPriority:
			return errRecovered
		}
		before = after
	}
	return ctx.Err()
}

// pacer applies the throttle to the engine's process while all of its reports may pause.
type pacer struct {
	start func() (stop func())

	mu               sync.Mutex
	prompt, pausable int
	stop             func() // nil while the process runs freely
}

func (f *follower) newPacer(ctx context.Context) *pacer {
	return &pacer{start: func() func() { return throttle.PaceProcess(ctx, "reports", f.process.PID()) }}
}

// add changes the numbers of reports.
func (p *pacer) add(prompt, pausable int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.prompt, p.pausable = p.prompt+prompt, p.pausable+pausable
	switch mayPause := p.prompt == 0 && p.pausable > 0; {
	case mayPause && p.stop == nil:
		p.stop = p.start()
	case !mayPause && p.stop != nil:
		p.stop()
		p.stop = nil
	}
}

// run calls read for a report that counts as prompt until mayPause returns true. The answer can change, because a report learns the age of
// its run only from the data. The interval is short, because an engine at full speed uses up a CPU quota within one period of 100 ms.
func (p *pacer) run(mayPause func() bool, read func() error) error {
	const askInterval = 20 * time.Millisecond
	var asker sync.WaitGroup
	defer asker.Wait()
	done := make(chan struct{})
	defer close(done)
	asker.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(askInterval):
			}
			if mayPause() {
				p.add(-1, 1)
				<-done
				p.add(1, -1)
				return
			}
		}
	})
	return read()
}
