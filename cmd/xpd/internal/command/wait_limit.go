package command

import (
	"context"
	"slices"
	"time"

	"github.com/alecthomas/kong"
)

// WaitLimit is the part of a command that decides how long the command waits for a feed's run, a training or a result.
type WaitLimit struct {
	limited bool // The user has passed --timeout explicitly.
}

// AfterApply is a kong hook that records whether the user has passed --timeout. Only an explicit --timeout limits the wait,
// because a large load takes much longer than the flag's default, which is meant for one request.
func (l *WaitLimit) AfterApply(parsed *kong.Context) error {
	l.limited = slices.ContainsFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "timeout" })
	return nil
}

// IsExplicit reports whether the user has passed --timeout.
func (l *WaitLimit) IsExplicit() bool { return l.limited }

// Wait calls wait, and cancels it after timeout if the user has passed --timeout. It reports whether wait failed for that reason.
func (l *WaitLimit) Wait(ctx context.Context, timeout time.Duration, wait func(context.Context) error) (timedOut bool, err error) {
	if !l.limited {
		return false, wait(ctx)
	}
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err = wait(ctx)
	return err != nil && !time.Now().Before(deadline), err
}

// WaitFlags control whether and how long a command waits for the feed run or model training that it requests.
type WaitFlags struct {
	WaitLimit

	NoWait bool `help:"Do not wait for the run. By default the command waits until the run ends, or until a --timeout that you set."`
}
