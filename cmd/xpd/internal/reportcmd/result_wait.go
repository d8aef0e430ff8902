package reportcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/report/content"
)

const (
	progressPollInterval = time.Second      // between requests for a computation's progress
	progressLineInterval = 10 * time.Second // between lines of progress, if stderr is not a terminal
)

// ResultWait is the part of a command that waits while the service computes a result.
type ResultWait struct {
	Limit   command.WaitLimit `embed:""`
	Timeout time.Duration     `default:"1m" placeholder:"DURATION" help:"Maximum time to wait. Without this flag, the limit does not apply while the cluster is computing the result."`

	preview func(context.Context) (content.Preview, error) // polls the progress; nil if the result has no preview
}

// AwaitResult calls fetch, and shows the progress of the computation on stderr. Each sign of progress restarts the
// timeout, unless the user has passed --timeout.
func AwaitResult[T any](ctx context.Context, w ResultWait, stderr io.Writer, fetch func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var timedOut atomic.Bool
	timeout := time.AfterFunc(w.Timeout, func() {
		timedOut.Store(true)
		cancel()
	})
	defer timeout.Stop()
	display := resultProgress{w: stderr, began: time.Now()}
	onProgress := func(text string) {
		if !w.Limit.IsExplicit() {
			timeout.Reset(w.Timeout)
		}
		display.show(text)
	}
	var polling sync.WaitGroup
	if w.preview != nil {
		polling.Go(func() { w.pollProgress(ctx, onProgress) })
	}
	result, err := fetch(client.WithComputing(ctx, func(p *client.Problem) {
		progress, _, _ := strings.Cut(p.Detail, ";") // The rest is advice for API clients.
		onProgress(progress)
	}))
	cancel()
	polling.Wait()
	display.bar.Erase(stderr)
	if errors.Is(err, context.Canceled) {
		err = w.explainEnd(err, timedOut.Load(), !display.shownAt.IsZero())
	}
	return result, err
}

// pollProgress reports the progress of the computation until ctx ends.
func (w *ResultWait) pollProgress(ctx context.Context, onProgress func(string)) {
	tick := time.NewTicker(progressPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if p, err := w.preview(ctx); err == nil && p.Progress != nil { // The request for the result reports any errors.
				onProgress(p.Progress.Text())
			}
		}
	}
}

// explainEnd returns the error for a wait that timed out or was interrupted. err is the client's error.
func (w *ResultWait) explainEnd(err error, timedOut, sawProgress bool) error {
	const resume = "continues on the cluster: to get the result, run the command again (without --recompute)"
	_, lastError, failed := strings.Cut(err.Error(), "; last error: ")
	if p, ok := errors.AsType[*client.Problem](err); ok {
		failed = p.Type != client.ProblemComputing
		if strings.Contains(p.Detail, "taken effect") { // This warning is meant for changes.
			lastError = p.Title
		}
	}
	reason := "interrupted"
	if timedOut {
		reason = fmt.Sprintf("no result within --timeout (%s)", w.Timeout)
	}
	switch {
	case sawProgress && (w.Limit.IsExplicit() || !timedOut):
		return fmt.Errorf("%s. The computation %s", reason, resume)
	case failed:
		return fmt.Errorf("%s: %s. Check --server, and run pgctl status", reason, lastError)
	}
	return fmt.Errorf("%s. If the computation has started, it %s. "+
		"If no progress appears, run pgctl status to check that the nodes reach the primary", reason, resume)
}

// resultProgress shows the progress of a computation: on one line of a terminal, and otherwise as occasional lines.
type resultProgress struct {
	w     io.Writer
	began time.Time

	mu      sync.Mutex
	bar     display.ProgressBar
	shownAt time.Time
}

func (p *resultProgress) show(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	text = fmt.Sprintf("waiting for the result (%s): %s", time.Since(p.began).Round(time.Second), text)
	switch {
	case display.IsTerminal(p.w):
		p.bar.Draw(p.w, text, 0, 0)
	case time.Since(p.shownAt) >= progressLineInterval:
		fmt.Fprintln(p.w, text)
	default:
		return
	}
	p.shownAt = time.Now()
}

// noteStoredResult prints the time of a result that was computed before the request. It allows for some clock skew.
func noteStoredResult(w io.Writer, computedAt, newerDataAt, requestedAt time.Time) {
	if !newerDataAt.IsZero() {
		display.Warn(w, content.DescribeNewerData(newerDataAt))
	}
	if requestedAt.Sub(computedAt) > 2*time.Second || !newerDataAt.IsZero() {
		fmt.Fprintf(w, "note: this is a stored result with data as of %s UTC; add --recompute to include later data\n", computedAt.UTC().Format(time.DateTime))
	}
}
