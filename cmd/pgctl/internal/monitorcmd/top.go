package monitorcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/watch"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// Top is the command pgctl top, which shows the current bottlenecks.
type Top struct {
	Once bool `help:"Print one snapshot, even in a terminal."`
}

// Run shows the current bottlenecks, and exits with the code of the last sample.
func (c *Top) Run(ctx context.Context, env *command.Env) error {
	if env.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, env.Timeout)
		defer cancel()
	}
	var last watch.State
	var err error
	w := &watch.Watcher{Poll: activitySource(env), Every: activity.Window}
	if _, onTerminal := display.TerminalOf(env.Out); onTerminal && !c.Once && !env.JSON {
		last, err = watch.RunFullScreen(ctx, env, w, func(s watch.ScreenView) watch.View { return &topView{s} }, func(a watch.Snapshot) string { return topText(a.Top) })
	} else {
		a, pollErr := w.Poll(ctx, client.Cluster{})
		if last = last.WithResult(a, pollErr); last.HasSnapshot {
			err = env.Print(a.Top, topText(a.Top))
		}
	}
	switch {
	case err != nil:
		return err
	case !last.HasSnapshot && last.Err != nil:
		return last.Err
	case !last.HasSnapshot || last.Err != nil:
		return exitcode.Error{Code: exitcode.Unknown}
	case topCode(last.Top) != exitcode.OK:
		return exitcode.Error{Code: topCode(last.Top)}
	}
	return nil
}

// topCode returns the exit code for a sample of the cluster's activity (an activity.Picture): 1 for a warning, 2 for a
// critical problem, and 0 otherwise.
func topCode(p activity.Picture) int {
	return map[string]int{string(failover.SeverityWarning): exitcode.Degraded, string(failover.SeverityCritical): exitcode.NoWrites}[p.Level()]
}

var errOtherNode = errors.New("a different node responds at this node's address")

// activitySource returns a source that samples the activity of all nodes at the same time. Each node samples for
// activity.Window, and activity.Patience is the timeout of its request.
func activitySource(e *command.Env) watch.Source {
	status := watch.StatusSource(e)
	return func(ctx context.Context, before client.Cluster) (watch.Snapshot, error) {
		a, err := status(ctx, before)
		if err != nil {
			return a, err
		}
		var nodes []activity.Node
		var unanswered []activity.Unanswered
		for i, got := range command.QueryNodes(ctx, e, activity.Patience, a.Cluster.Members, readNodeActivity) {
			id := a.Cluster.Members[i].ID
			if got.Err == nil && got.Value.Node != id {
				got.Err = errOtherNode
			}
			if got.Err != nil {
				unanswered = append(unanswered, activity.Unanswered{Node: id, Why: command.DescribeRequestError(e.Conn.Explain(got.Err), activity.Patience)})
			} else {
				nodes = append(nodes, got.Value)
			}
		}
		if ctx.Err() != nil {
			return a, exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("the nodes need %s to sample their activity, but the command ended earlier: %w", activity.Window, ctx.Err())}
		}
		// JudgeSite combines the nodes' samples and identifies the bottleneck.
		a.Top = activity.JudgeSite(a.Cluster.Site, a.Cluster.Primary, a.Cluster.Findings, nodes, unanswered)
		return a, nil
	}
}

// topView is the full-screen view of pgctl top.
type topView struct{ watch.ScreenView }

// Update redraws the screen after a poll.
func (v *topView) Update(w watch.State) error { return v.Tick(w, time.Now()) }

// Tick redraws the screen, so that its timers advance.
func (v *topView) Tick(w watch.State, now time.Time) error {
	var b strings.Builder
	v.WriteHeader(&b, now)
	if w.Err != nil || now.Sub(w.At) >= watch.NoResponseDelay+activity.Patience {
		w.WriteNoResponse(&b, now)
	}
	verdictLine := strings.Count(b.String(), "\n")
	if w.HasSnapshot {
		b.WriteString(topText(w.Top))
	} else {
		display.WriteWrapped(&b, "  ", "querying %s", strings.Join(v.Servers, ", "))
	}
	return v.Draw(strings.Split(strings.TrimRight(b.String(), "\n"), "\n"), func(i int, line string) string {
		if i == verdictLine && w.HasSnapshot {
			return v.Paint(line, topCode(w.Top))
		}
		return line
	})
}

func readNodeActivity(ctx context.Context, c *client.Client) (activity.Node, error) {
	return c.Tuning().Activity(ctx)
}
