package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/tuning/activity"
)

type topCmd struct {
	Once bool `help:"Print one snapshot, even in a terminal."`
}

// Run shows the current bottlenecks, and exits with the code of the last sample.
func (c *topCmd) Run(ctx context.Context, env *env) error {
	if env.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, env.timeout)
		defer cancel()
	}
	var last watchState
	var err error
	w := &watcher{poll: activitySource(env), every: activity.Window}
	if _, onTerminal := terminalOf(env.out); onTerminal && !c.Once && !env.json {
		last, err = runFullScreen(ctx, env, w, func(s screenView) view { return &topView{s} }, func(a snapshot) string { return topText(a.top) })
	} else {
		a, pollErr := w.poll(ctx, client.Cluster{})
		if last = last.withResult(a, pollErr); last.hasSnapshot {
			err = env.print(a.top, topText(a.top))
		}
	}
	switch {
	case err != nil:
		return err
	case !last.hasSnapshot && last.err != nil:
		return last.err
	case !last.hasSnapshot || last.err != nil:
		return exitError{code: exitUnknown}
	case topCode(last.top) != exitOK:
		return exitError{code: topCode(last.top)}
	}
	return nil
}

// topCode returns the exit code for a sample of the cluster's activity (an activity.Picture): 1 for a warning, 2 for a
// critical problem, and 0 otherwise.
func topCode(p activity.Picture) int {
	return map[string]int{string(failover.SeverityWarning): exitDegraded, string(failover.SeverityCritical): exitNoWrites}[p.Level()]
}

var errOtherNode = errors.New("a different node responds at this node's address")

// activitySource returns a source that samples the activity of all nodes at the same time. Each node samples for
// activity.Window, and activity.Patience is the timeout of its request.
func activitySource(e *env) source {
	status := statusSource(e)
	return func(ctx context.Context, before client.Cluster) (snapshot, error) {
		a, err := status(ctx, before)
		if err != nil {
			return a, err
		}
		var nodes []activity.Node
		var unanswered []activity.Unanswered
		for i, got := range queryNodes(ctx, e, activity.Patience, a.cluster.Members, readNodeActivity) {
			id := a.cluster.Members[i].ID
			if got.err == nil && got.value.Node != id {
				got.err = errOtherNode
			}
			if got.err != nil {
				unanswered = append(unanswered, activity.Unanswered{Node: id, Why: describeRequestError(e.conn.Explain(got.err), activity.Patience)})
			} else {
				nodes = append(nodes, got.value)
			}
		}
		if ctx.Err() != nil {
			return a, exitError{exitUnknown, fmt.Errorf("the nodes need %s to sample their activity, but the command ended earlier: %w", activity.Window, ctx.Err())}
		}
		// JudgeSite combines the nodes' samples and identifies the bottleneck.
		a.top = activity.JudgeSite(a.cluster.Site, a.cluster.Primary, a.cluster.Findings, nodes, unanswered)
		return a, nil
	}
}

// topView is the full-screen view of pgctl top.
type topView struct{ screenView }

func (v *topView) update(w watchState) error { return v.tick(w, time.Now()) }

func (v *topView) tick(w watchState, now time.Time) error {
	var b strings.Builder
	v.writeHeader(&b, now)
	if w.err != nil || now.Sub(w.at) >= noResponseDelay+activity.Patience {
		w.writeNoResponse(&b, now)
	}
	verdictLine := strings.Count(b.String(), "\n")
	if w.hasSnapshot {
		b.WriteString(topText(w.top))
	} else {
		writeWrapped(&b, "  ", "querying %s", strings.Join(v.servers, ", "))
	}
	return v.draw(strings.Split(strings.TrimRight(b.String(), "\n"), "\n"), func(i int, line string) string {
		if i == verdictLine && w.hasSnapshot {
			return v.paint(line, topCode(w.top))
		}
		return line
	})
}

func readNodeActivity(ctx context.Context, c *client.Client) (activity.Node, error) {
	return c.Tuning().Activity(ctx)
}
