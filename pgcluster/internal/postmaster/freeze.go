package postmaster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
)

// Freeze suspends every process of s with SIGSTOP and returns once all are suspended. The postmaster is suspended
// first, so that it cannot fork new processes.
func (p *Postmaster) Freeze(ctx context.Context, s *Server) error {
	if err := s.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	err := poll.Until(ctx, time.Millisecond, func(context.Context) (bool, error) {
		if !isFrozen(s.PID) {
			return false, nil
		}
		running, err := p.Processes()
		if err != nil {
			return false, err
		}
		running = slices.DeleteFunc(running, isFrozen)
		return len(running) == 0, signalAll(running, syscall.SIGSTOP)
	})
	if err != nil {
		return fmt.Errorf("suspend PostgreSQL's processes: %w", err)
	}
	return nil
}

// Unfreeze resumes a server that Freeze has fully or partly suspended.
func (p *Postmaster) Unfreeze() error {
	pids, err := p.Processes()
	return errors.Join(err, signalAll(pids, syscall.SIGCONT))
}
