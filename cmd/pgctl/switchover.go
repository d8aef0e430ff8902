package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

type switchoverCmd struct {
	To     string `placeholder:"NODE" help:"Node to promote (default: the best standby by disk space, priority, zone and replication lag)."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	DryRun bool   `help:"Show the plan without changing anything, like pgctl plan switchover. Exit codes: 0 possible, 3 unknown, 4 refused."`
	reasonFlag

	WaitForTransactions time.Duration `placeholder:"DURATION" help:"Wait up to this long until no transaction has been open for a second. If one remains, change nothing."`
}

// Run asks for confirmation, because writes pause, and then performs the switchover and waits for it to finish.
func (c *switchoverCmd) Run(ctx context.Context, env *env) error {
	if c.DryRun {
		return (&planCmd{What: string(failover.KindSwitchover), Node: c.To}).Run(ctx, env)
	}
	if c.WaitForTransactions < 0 {
		return fmt.Errorf("--wait-for-transactions must not be negative, but is %s", c.WaitForTransactions)
	}
	impact := fetchImpact(ctx, env)
	fmt.Fprint(env.err, impact.describeEmptiedTables())
	if c.WaitForTransactions == 0 {
		fmt.Fprint(env.err, impact.describeTransactions())
	}
	if err := c.confirm(ctx, env); err != nil {
		return err
	}
	if c.WaitForTransactions > 0 {
		if err := awaitNoLongTransactions(ctx, env, c.WaitForTransactions); err != nil {
			return err
		}
	}
	ctx, cancel := env.withTimeout(ctx, switchoverTimeout)
	defer cancel()
	op, err := env.writer.Switchover(ctx, pgcluster.NodeID(c.To), c.Reason)
	if err != nil {
		return explainChangeError(err)
	}
	fmt.Fprintf(env.err, "switchover from %s to %s, epoch %d\n", op.From, op.To, op.Epoch)
	event, err := awaitOperation(ctx, env, op)
	if err != nil {
		return err
	}
	if err := env.print(event, eventText(event)); err != nil {
		return err
	}
	return checkSwitchoverResult(op, event)
}

// confirm asks for confirmation. --timeout does not limit the wait for the answer.
func (c *switchoverCmd) confirm(ctx context.Context, env *env) error {
	if c.Yes {
		return nil
	}
	readCtx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	before, err := env.fetchCluster(readCtx)
	if err != nil {
		return err
	}
	to := c.To
	if to == "" {
		to = "the best eligible standby"
	}
	return env.confirm(ctx, "Move the primary role from %s to %s?\nWrites pause briefly.", orNone(string(before.Primary)), to)
}

// awaitOperation prints the phases of op as they begin, and returns the event that ends op.
func awaitOperation(ctx context.Context, env *env, op failover.Operation) (failover.Event, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	p := newProgress(env.err)
	defer p.end()
	for {
		now, err := env.reader.Cluster(ctx)
		switch {
		case err != nil: // The client retries until ctx ends, which is handled below.
		case now.Op != nil && now.Op.ID == op.ID:
			p.showSteps(op, now.Op.Steps)
		default:
			// Either the operation is over, or the responding node has not learned of it yet.
			events, err := env.reader.ClusterHistory(ctx, recentEvents)
			if e, ended := findEndEvent(events, op); err == nil && ended {
				p.showSteps(op, e.Steps)
				p.finish(e.At.Sub(op.Began) - p.at)
				return e, nil
			}
		}
		select {
		case <-ctx.Done():
			return failover.Event{}, explainInterruptedWait(ctx)
		case <-tick.C:
			p.tick()
		}
	}
}

// explainInterruptedWait returns the error for a wait that ctx ended before the operation did.
func explainInterruptedWait(ctx context.Context) error {
	return fmt.Errorf("%s: the cluster continues the operation without pgctl, and completes or reverts it automatically\n"+
		"Run pgctl status to see the progress, and pgctl history to see the outcome", describeContextEnd(ctx))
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
