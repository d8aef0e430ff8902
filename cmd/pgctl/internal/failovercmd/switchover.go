package failovercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Switchover is the command pgctl switchover, which moves the primary role to another node.
type Switchover struct {
	To     string `placeholder:"NODE" help:"Node to promote (default: the best standby by disk space, priority, zone and replication lag)."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	DryRun bool   `help:"Show the plan without changing anything, like pgctl plan switchover. Exit codes: 0 possible, 3 unknown, 4 refused."`
	Force  bool   `help:"Switch over even if the node has a full disk or cannot archive WAL."`
	command.ReasonFlag

	WaitForTransactions time.Duration `placeholder:"DURATION" help:"Wait up to this long until no transaction has been open for a second. If one remains, change nothing."`
}

// Run asks for confirmation, because writes pause, and then performs the switchover and waits for it to finish.
func (c *Switchover) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return (&Plan{What: string(failover.KindSwitchover), Node: c.To, force: c.Force}).Run(ctx, env)
	}
	if c.WaitForTransactions < 0 {
		return fmt.Errorf("--wait-for-transactions must not be negative, but is %s", c.WaitForTransactions)
	}
	impact := FetchImpact(ctx, env)
	fmt.Fprint(env.Err, c.describeTarget(ctx, env), impact.DescribeEmptiedTables())
	if c.WaitForTransactions == 0 {
		fmt.Fprint(env.Err, impact.DescribeTransactions())
	}
	if err := c.confirm(ctx, env); err != nil {
		return err
	}
	if c.WaitForTransactions > 0 {
		if err := AwaitNoLongTransactions(ctx, env, c.WaitForTransactions); err != nil {
			return err
		}
	}
	ctx, cancel := env.WithTimeout(ctx, command.SwitchoverTimeout)
	defer cancel()
	op, err := env.Writer.StartSwitchover(ctx, wire.SwitchoverRequest{To: pgcluster.NodeID(c.To), Reason: c.Reason, Force: c.Force})
	if err != nil {
		return command.ExplainChangeError(err)
	}
	fmt.Fprintf(env.Err, "switchover from %s to %s, epoch %d\n", op.From, op.To, op.Epoch)
	event, err := AwaitOperation(ctx, env, op)
	if err != nil {
		return err
	}
	if err := env.Print(event, clustertext.EventText(event)); err != nil {
		return err
	}
	if err := checkSwitchoverResult(op, event); err != nil {
		return err
	}
	return AwaitSoleVoter(ctx, env)
}

// describeTarget returns the warnings about the node that would be promoted.
func (c *Switchover) describeTarget(ctx context.Context, env *command.Env) string {
	ctx, cancel := context.WithTimeout(ctx, min(command.RequestTimeout, cmp.Or(env.Timeout, command.RequestTimeout)))
	defer cancel()
	plan, _ := fetchPlan(ctx, env, failover.KindSwitchover, pgcluster.NodeID(c.To), c.Force) // The request itself explains an error.
	return display.FormatWarnings(plan.Warnings)
}

// confirm asks for confirmation. --timeout does not limit the wait for the answer.
func (c *Switchover) confirm(ctx context.Context, env *command.Env) error {
	if c.Yes {
		return nil
	}
	readCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	before, err := env.FetchCluster(readCtx)
	if err != nil {
		return err
	}
	to := c.To
	if to == "" {
		to = "the best eligible standby"
	}
	return env.Confirm(ctx, "Move the primary role from %s to %s?\nWrites pause briefly.", display.OrNone(string(before.Primary)), to)
}

// AwaitOperation prints the phases of op as they begin, and returns the event that ends op.
func AwaitOperation(ctx context.Context, env *command.Env, op failover.Operation) (failover.Event, error) {
	tick := time.NewTicker(command.PollInterval)
	defer tick.Stop()
	p := display.NewProgress(env.Err)
	defer p.End()
	announcedReplay := false
	for {
		now, err := env.Reader.Cluster(ctx)
		switch {
		case err != nil: // The client retries until ctx ends, which is handled below.
		case now.Op != nil && now.Op.ID == op.ID:
			p.ShowSteps(op, now.Op.Steps)
			if now.Op.Replay.IsRunning() && !announcedReplay {
				announcedReplay = true
				p.End()
				fmt.Fprintln(env.Err, DescribeRunningReplay(now.Op.Replay))
			}
		default:
			// Either the operation is over, or the responding node has not learned of it yet.
			events, err := env.Reader.ClusterHistory(ctx, command.RecentEvents)
			if e, ended := findEndEvent(events, op); err == nil && ended {
				p.ShowSteps(op, e.Steps)
				p.Finish(e.At.Sub(op.Began) - p.At)
				return e, nil
			}
		}
		select {
		case <-ctx.Done():
			return failover.Event{}, explainInterruptedWait(ctx)
		case <-tick.C:
			p.Tick()
		}
	}
}

// explainInterruptedWait returns the error for a wait that ctx ended before the operation did.
func explainInterruptedWait(ctx context.Context) error {
	return fmt.Errorf("%s: the cluster continues the operation without pgctl, and completes or reverts it automatically\n"+
		"Run pgctl status to see the progress, and pgctl history to see the outcome", command.DescribeContextEnd(ctx))
}

// findEndEvent returns the event that ended op, which is the event with the same first step, and whether that event exists.
func findEndEvent(events []failover.Event, op failover.Operation) (failover.Event, bool) {
	i := slices.IndexFunc(events, func(e failover.Event) bool {
		return len(e.Steps) > 0 && len(op.Steps) > 0 &&
			e.Steps[0].Epoch == op.Steps[0].Epoch && e.Steps[0].At.Equal(op.Steps[0].At)
	})
	if i < 0 {
		return failover.Event{}, false
	}
	return events[i], true
}

// checkSwitchoverResult returns an error unless op ended as requested.
func checkSwitchoverResult(op failover.Operation, e failover.Event) error {
	switch {
	case e.Kind == string(failover.KindSwitchover) && e.Node == op.To:
		return nil
	case op.Kind == failover.KindFailover && e.Kind == string(failover.KindFailover):
		return nil // A switchover from a fenced primary runs as a lossless failover.
	case e.Kind == string(failover.KindSwitchover) || e.Kind == string(failover.KindFailover):
		return fmt.Errorf("the switchover did not complete as planned: a %s made %s the primary\nRun pgctl status to see the state of the cluster", e.Kind, e.Node)
	}
	return fmt.Errorf("the switchover was %s, and the primary was not moved: %s", e.Kind, e.Reason)
}
