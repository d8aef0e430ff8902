package postmaster

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// Timeouts for the stages of a shutdown.
const (
	immediateStopTimeout = 5 * time.Second
	forceStopTimeout     = time.Second
)

// stopAttempt is a shutdown signal and the time to wait for the server to exit.
type stopAttempt struct {
	signal syscall.Signal
	wait   time.Duration
}

// Stop stops the server in bounded time. It requests a fast shutdown and waits for the duration fast, then requests an
// immediate shutdown, and finally kills the server. It returns once the exit has been handled.
func (p *Postmaster) Stop(ctx context.Context, fast time.Duration) error {
	return p.stopWith(ctx, stopAttempt{syscall.SIGINT, fast}, stopAttempt{syscall.SIGQUIT, immediateStopTimeout}, stopAttempt{syscall.SIGKILL, immediateStopTimeout})
}

// ForceStop is a quicker Stop for a server that may hang while the caller is waiting. The server must not have
// acknowledged anything that only a clean shutdown would preserve.
func (p *Postmaster) ForceStop(ctx context.Context) error {
	return p.stopWith(ctx, stopAttempt{syscall.SIGINT, forceStopTimeout}, stopAttempt{syscall.SIGKILL, immediateStopTimeout})
}

func (p *Postmaster) stopWith(ctx context.Context, attempts ...stopAttempt) error {
	s := p.Server()
	if s == nil {
		return nil
	}
	if isFrozen(s.PID) { // A suspended process reacts only to SIGKILL.
		attempts = []stopAttempt{{syscall.SIGKILL, immediateStopTimeout}}
	}
	s.MarkStopping()
	for _, try := range attempts {
		if err := s.Signal(try.signal); err != nil && !errors.Is(err, ErrExited) {
			return fmt.Errorf("stop PostgreSQL: %w", err)
		}
		select {
		case <-s.exited:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("stop PostgreSQL: %w", ctx.Err())
		case <-time.After(try.wait):
			p.logger.WarnContext(ctx, "PostgreSQL did not stop in time", "signal", try.signal.String())
		}
	}
	return errors.New("stop PostgreSQL: the server is still running after SIGKILL")
}
