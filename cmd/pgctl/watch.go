package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
)

const (
	minWatchInterval = 100 * time.Millisecond
	redrawInterval   = 200 * time.Millisecond // for the timers that advance between two polls
	noResponseDelay  = 3 * time.Second        // time without a response after which a view warns
	shownEvents      = 3                      // number of history events below the status
)

// snapshot is the result of one poll of the cluster.
type snapshot struct {
	cluster client.Cluster
	events  []failover.Event // the latest events, oldest first
	top     activity.Picture // the activity sample for pgctl top; set only by activitySource
}

// source polls the cluster once. It takes a few seconds at most, and returns when ctx ends. before is the previous
// status, which supplies the addresses of other nodes.
type source func(ctx context.Context, before client.Cluster) (snapshot, error)

// watchState is the latest snapshot and the outcome of the latest poll.
type watchState struct {
	snapshot
	hasSnapshot bool      // whether any poll has succeeded
	at          time.Time // time of the snapshot, or the start of the watch
	err         error     // error of the latest poll
	phaseStart  time.Time // when the operation's current phase was first observed
}

// view displays the state of a watcher.
type view interface {
	update(w watchState) error              // called after each poll, successful or not
	tick(w watchState, now time.Time) error // called periodically and after a resize
}

// watcher polls a source and passes the results to a view.
type watcher struct {
	poll    source
	every   time.Duration    // polling interval; see nextInterval
	keys    <-chan byte      // key presses; nil without a terminal
	resized <-chan os.Signal // signals that the terminal was resized
	view    view
}

// run polls until ctx ends or the user quits, and returns the last state. Polls run in the background, so the view
// keeps updating while a request hangs.
func (w *watcher) run(ctx context.Context) (watchState, error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()

	redraw := time.NewTicker(redrawInterval)
	defer redraw.Stop()
	next := time.NewTimer(0)
	defer next.Stop()
	type pollResult struct {
		snapshot
		err error
	}
	results := make(chan pollResult, 1) // At most one poll is in flight.
	last := watchState{at: time.Now()}
	pollStart := last.at
	for {
		var err error
		select {
		case <-ctx.Done():
			return last, nil
		case key, keysOpen := <-w.keys:
			if isQuitKey(key) {
				return last, nil
			}
			if !keysOpen {
				w.keys = nil
			}
		case <-next.C:
			pollStart = time.Now()
			before := last.cluster
			wg.Go(func() {
				a, err := w.poll(ctx, before)
				results <- pollResult{a, err}
			})
		case a := <-results:
			if ctx.Err() != nil {
				return last, nil
			}
			last = last.withResult(a.snapshot, a.err)
			if _, denied := errors.AsType[*clientflags.AccessError](a.err); denied && !last.hasSnapshot {
				return last, nil // Retrying cannot fix an access error.
			}
			err = w.view.update(last)
			next.Reset(max(0, w.nextInterval(last)-time.Since(pollStart)))
		case now := <-redraw.C:
			err = w.view.tick(last, now)
		case <-w.resized:
			err = w.view.tick(last, time.Now())
		}
		if err != nil {
			return last, err
		}
	}
}

// nextInterval returns the polling interval, which is shorter during an operation because operations end quickly.
func (w *watcher) nextInterval(last watchState) time.Duration {
	if last.err == nil && last.cluster.Op != nil {
		return min(w.every, minWatchInterval)
	}
	return w.every
}

// withResult returns the state after a poll that returned a and err.
func (w watchState) withResult(a snapshot, err error) watchState {
	if w.err = err; err != nil {
		return w
	}
	now := time.Now()
	if prev, op := w.cluster.Op, a.cluster.Op; op == nil || prev == nil || prev.ID != op.ID || len(prev.Steps) != len(op.Steps) {
		w.phaseStart = now
	}
	w.snapshot, w.hasSnapshot, w.at = a, true, now
	return w
}

// statusSource returns a source that polls the node that responded last. If that node fails or has no contact with the
// Raft leader, the source polls all members, including those that --server does not list.
func statusSource(e *env) source {
	var seenBy pgcluster.NodeID // the node that responded last
	fetch := func(ctx context.Context, c *client.Client) (snapshot, error) {
		now, err := c.Cluster(ctx)
		if err != nil {
			return snapshot{}, err
		}
		events, err := c.ClusterHistory(ctx, shownEvents)
		return snapshot{cluster: now, events: events}, err
	}
	return func(ctx context.Context, before client.Cluster) (snapshot, error) {
		if m, ok := findMember(before, seenBy); ok {
			if a, err := queryNode(ctx, e, fallbackTimeout, m, fetch); err == nil && a.cluster.Confirmed {
				return a, nil
			}
		}
		best, err := pickBestSnapshot(queryNodes(ctx, e, fallbackTimeout, before.Members, fetch))
		if err != nil {
			best, err = queryServers(ctx, e, fetch)
		}
		seenBy = best.cluster.SeenBy
		return best, err
	}
}

// queryServers queries the --server nodes. If the responding node has no contact with the Raft leader, queryServers
// also tries the members that this node lists.
func queryServers(ctx context.Context, e *env, fetch func(context.Context, *client.Client) (snapshot, error)) (snapshot, error) {
	requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	first, err := fetch(requestCtx, e.reader)
	if err != nil {
		return snapshot{}, e.explainReadError(err)
	}
	if !first.cluster.Confirmed {
		better, err := pickBestSnapshot(queryNodes(ctx, e, fallbackTimeout, first.cluster.Members, fetch))
		if err == nil && better.cluster.Confirmed {
			return better, nil
		}
	}
	return first, nil
}

// pickBestSnapshot returns the snapshot of a node that is in contact with the Raft leader or, if there is none, the
// first successful result.
func pickBestSnapshot(results []nodeResult[snapshot]) (snapshot, error) {
	best, err := snapshot{}, errNoResponse
	for _, a := range results {
		if a.err == nil && (err != nil || (a.value.cluster.Confirmed && !best.cluster.Confirmed)) {
			best, err = a.value, nil
		}
	}
	return best, err
}

// runWatcher runs w with the view that suits the output: JSON lines, plain text or a full screen.
func runWatcher(ctx context.Context, e *env, w *watcher) (watchState, error) {
	switch _, ok := terminalOf(e.out); {
	case e.json:
		w.view = &linesView{w: e.out}
		return w.run(ctx)
	case !ok:
		w.view = &blocksView{w: e.out}
		return w.run(ctx)
	}
	return runFullScreen(ctx, e, w, func(s screenView) view { return &s }, func(a snapshot) string { return statusText(a.cluster) })
}

// runFullScreen runs w on the terminal's alternate screen, with the view that newView creates. finalText formats the
// last snapshot for the normal screen.
func runFullScreen(ctx context.Context, e *env, w *watcher, newView func(screenView) view, finalText func(snapshot) string) (watchState, error) {
	terminal, _ := terminalOf(e.out)
	keys, restore, err := captureKeys(e.in)
	if err != nil {
		return watchState{}, err
	}
	defer restore()
	resized := make(chan os.Signal, 1)
	signal.Notify(resized, syscall.SIGWINCH)
	defer signal.Stop(resized)
	if _, err := fmt.Fprint(terminal, escEnter); err != nil {
		return watchState{}, err
	}
	w.keys, w.resized = keys, resized
	w.view = newView(screenView{
		screen: screen{w: terminal, size: terminalSize(terminal)}, servers: e.conn.Servers, every: w.every, capturesKeys: keys != nil, paint: newHighlighter(e.out),
	})
	last, err := w.run(ctx)
	restore()
	text := ""
	if last.hasSnapshot { // Keep the last snapshot readable after leaving the alternate screen.
		text = finalText(last.snapshot)
	}
	_, printErr := fmt.Fprint(terminal, escLeave+output.EscapeControls(text))
	return last, errors.Join(err, printErr)
}
