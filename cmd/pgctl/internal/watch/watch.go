package watch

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
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// Timing and size of the views.
const (
	MinWatchInterval = 100 * time.Millisecond // the shortest polling interval
	redrawInterval   = 200 * time.Millisecond // for the timers that advance between two polls
	NoResponseDelay  = 3 * time.Second        // time without a response after which a view warns
	shownEvents      = 3                      // number of history events below the status
)

// Snapshot is the result of one poll of the cluster.
type Snapshot struct {
	Cluster client.Cluster
	Events  []failover.Event // the latest events, oldest first
	Top     activity.Picture // the activity sample for pgctl top; set only by activitySource
}

// Source polls the cluster once. It takes a few seconds at most, and returns when ctx ends. before is the previous
// status, which supplies the addresses of other nodes.
type Source func(ctx context.Context, before client.Cluster) (Snapshot, error)

// State is the latest snapshot and the outcome of the latest poll.
type State struct {
	Snapshot
	HasSnapshot bool      // whether any poll has succeeded
	At          time.Time // time of the snapshot, or the start of the watch
	Err         error     // error of the latest poll
	phaseStart  time.Time // when the operation's current phase was first observed
}

// View displays the state of a watcher.
type View interface {
	Update(w State) error              // called after each poll, successful or not
	Tick(w State, now time.Time) error // called periodically and after a resize
}

// Watcher polls a source and passes the results to a view.
type Watcher struct {
	Poll    Source
	Every   time.Duration    // polling interval; see nextInterval
	Keys    <-chan byte      // key presses; nil without a terminal
	resized <-chan os.Signal // signals that the terminal was resized
	View    View
}

// Run polls until ctx ends or the user quits, and returns the last state. Polls run in the background, so the view
// keeps updating while a request hangs.
func (w *Watcher) Run(ctx context.Context) (State, error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()

	redraw := time.NewTicker(redrawInterval)
	defer redraw.Stop()
	next := time.NewTimer(0)
	defer next.Stop()
	type pollResult struct {
		Snapshot
		err error
	}
	results := make(chan pollResult, 1) // At most one poll is in flight.
	last := State{At: time.Now()}
	pollStart := last.At
	for {
		var err error
		select {
		case <-ctx.Done():
			return last, nil
		case key, keysOpen := <-w.Keys:
			if display.IsQuitKey(key) {
				return last, nil
			}
			if !keysOpen {
				w.Keys = nil
			}
		case <-next.C:
			pollStart = time.Now()
			before := last.Cluster
			wg.Go(func() {
				a, err := w.Poll(ctx, before)
				results <- pollResult{a, err}
			})
		case a := <-results:
			if ctx.Err() != nil {
				return last, nil
			}
			last = last.WithResult(a.Snapshot, a.err)
			if _, denied := errors.AsType[*clientflags.AccessError](a.err); denied && !last.HasSnapshot {
				return last, nil // Retrying cannot fix an access error.
			}
			err = w.View.Update(last)
			next.Reset(max(0, w.nextInterval(last)-time.Since(pollStart)))
		case now := <-redraw.C:
			err = w.View.Tick(last, now)
		case <-w.resized:
			err = w.View.Tick(last, time.Now())
		}
		if err != nil {
			return last, err
		}
	}
}

// nextInterval returns the polling interval, which is shorter during an operation because operations end quickly.
func (w *Watcher) nextInterval(last State) time.Duration {
	if last.Err == nil && last.Cluster.Op != nil {
		return min(w.Every, MinWatchInterval)
	}
	return w.Every
}

// WithResult returns the state after a poll that returned a and err.
func (w State) WithResult(a Snapshot, err error) State {
	if w.Err = err; err != nil {
		return w
	}
	now := time.Now()
	prev, op := w.Cluster.Op, a.Cluster.Op
	sameOperation := prev != nil && op != nil && prev.ID == op.ID
	if !sameOperation || len(prev.Steps) != len(op.Steps) {
		w.phaseStart = now
	}
	w.Snapshot, w.HasSnapshot, w.At = a, true, now
	return w
}

// StatusSource returns a source that polls the node that responded last. If that node fails or has no contact with the
// Raft leader, the source polls all members, including those that --server does not list.
func StatusSource(e *command.Env) Source {
	var seenBy pgcluster.NodeID // the node that responded last
	fetch := func(ctx context.Context, c *client.Client) (Snapshot, error) {
		now, err := c.Cluster(ctx)
		if err != nil {
			return Snapshot{}, err
		}
		events, err := c.ClusterHistory(ctx, shownEvents)
		return Snapshot{Cluster: now, Events: events}, err
	}
	return func(ctx context.Context, before client.Cluster) (Snapshot, error) {
		if m, ok := command.FindMember(before, seenBy); ok {
			if a, err := command.QueryNode(ctx, e, command.FallbackTimeout, m, fetch); err == nil && a.Cluster.Confirmed {
				return a, nil
			}
		}
		best, err := pickBestSnapshot(command.QueryNodes(ctx, e, command.FallbackTimeout, before.Members, fetch))
		if err != nil {
			best, err = queryServers(ctx, e, fetch)
		}
		seenBy = best.Cluster.SeenBy
		return best, err
	}
}

// queryServers queries the --server nodes. If the responding node has no contact with the Raft leader, queryServers
// also tries the members that this node lists.
func queryServers(ctx context.Context, e *command.Env, fetch func(context.Context, *client.Client) (Snapshot, error)) (Snapshot, error) {
	requestCtx, cancel := context.WithTimeout(ctx, command.RequestTimeout)
	defer cancel()
	first, err := fetch(requestCtx, e.Reader)
	if err != nil {
		return Snapshot{}, e.ExplainReadError(err)
	}
	if !first.Cluster.Confirmed {
		better, err := pickBestSnapshot(command.QueryNodes(ctx, e, command.FallbackTimeout, first.Cluster.Members, fetch))
		if err == nil && better.Cluster.Confirmed {
			return better, nil
		}
	}
	return first, nil
}

// pickBestSnapshot returns the snapshot of a node that is in contact with the Raft leader or, if there is none, the
// first successful result.
func pickBestSnapshot(results []command.NodeResult[Snapshot]) (Snapshot, error) {
	best, err := Snapshot{}, command.ErrNoResponse
	for _, a := range results {
		isFirst := err != nil
		isBetter := a.Value.Cluster.Confirmed && !best.Cluster.Confirmed
		if a.Err == nil && (isFirst || isBetter) {
			best, err = a.Value, nil
		}
	}
	return best, err
}

// RunWatcher runs w with the view that suits the output: JSON lines, plain text or a full screen.
func RunWatcher(ctx context.Context, e *command.Env, w *Watcher) (State, error) {
	switch _, ok := display.TerminalOf(e.Out); {
	case e.JSON:
		w.View = &LinesView{W: e.Out}
		return w.Run(ctx)
	case !ok:
		w.View = &BlocksView{W: e.Out}
		return w.Run(ctx)
	}
	return RunFullScreen(ctx, e, w, func(s ScreenView) View { return &s }, func(a Snapshot) string { return clustertext.StatusText(a.Cluster) })
}

// RunFullScreen runs w on the terminal's alternate screen, with the view that newView creates. finalText formats the
// last snapshot for the normal screen.
func RunFullScreen(ctx context.Context, e *command.Env, w *Watcher, newView func(ScreenView) View, finalText func(Snapshot) string) (State, error) {
	terminal, _ := display.TerminalOf(e.Out)
	keys, restore, err := display.CaptureKeys(e.In)
	if err != nil {
		return State{}, err
	}
	defer restore()
	resized := make(chan os.Signal, 1)
	signal.Notify(resized, syscall.SIGWINCH)
	defer signal.Stop(resized)
	if _, err := fmt.Fprint(terminal, display.EscEnter); err != nil {
		return State{}, err
	}
	w.Keys, w.resized = keys, resized
	w.View = newView(ScreenView{
		Screen: display.Screen{W: terminal, Size: display.TerminalSize(terminal)}, Servers: e.Conn.Servers, Every: w.Every, capturesKeys: keys != nil, Paint: display.NewHighlighter(e.Out),
	})
	last, err := w.Run(ctx)
	restore()
	text := ""
	if last.HasSnapshot { // Keep the last snapshot readable after leaving the alternate screen.
		text = finalText(last.Snapshot)
	}
	_, printErr := fmt.Fprint(terminal, display.EscLeave+output.EscapeControls(text))
	return last, errors.Join(err, printErr)
}
