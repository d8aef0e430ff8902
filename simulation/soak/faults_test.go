package soak_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
)

const (
	// longLivedNode is the node whose xpd is never killed, because a restart would hide a leak. The edges are never killed either.
	longLivedNode pgcluster.NodeID = "n1"
	// faultDuration is long enough for a failover and for the expiry of a node lease.
	faultDuration = 6 * time.Second
)

// injector injects the kinds of fault in random order. A kind repeats only after all kinds have occurred.
type injector struct {
	*simulation.Session

	cluster *cluster
	edge    *edgeproc.Process
	random  *rand.Rand
	pending []int // indexes into the result of listFaults
}

type fault struct {
	name           string
	inject, repair func() error
}

// injectNext injects one fault, repairs it, and waits until the cluster is healthy.
func (in *injector) injectNext(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	primary, standbys, err := in.Roles(ctx)
	if err != nil {
		return err
	}
	in.random.Shuffle(len(standbys), func(i, j int) { standbys[i], standbys[j] = standbys[j], standbys[i] })
	faults := in.listFaults(ctx, primary, standbys[0])
	if len(in.pending) == 0 {
		in.pending = in.random.Perm(len(faults))
	}
	f := faults[in.pending[0]]
	in.pending = slices.Delete(in.pending, 0, 1)
	return in.Disturb(ctx, f.name, func(ctx context.Context) error {
		defer in.Repaired()
		return errors.Join(f.inject(), in.Hold(ctx, faultDuration), f.repair())
	})
}

func (in *injector) listFaults(ctx context.Context, primary, standby pgcluster.NodeID) []fault {
	c, network, sink := in.cluster, in.cluster.network, in.cluster.sharedPath(sinkName)
	killable := primary
	if primary == longLivedNode {
		killable = standby
	}
	automatic := func() error { return nil }
	heal := func() error { return network.Heal(ctx) }
	thaw := func() error { return network.Thaw(ctx, primary) }
	restart := func() error { return c.StartNode(killable) }
	signalEngine := func(id pgcluster.NodeID, signal syscall.Signal) func() error {
		return func() error { return enginetest.Signal(ctx, c.Cluster, id, signal) }
	}
	var erased enginetest.Buyer
	erase := func() (err error) {
		if erased, err = enginetest.AddBuyer(ctx, c.Cluster, c.engine); err != nil {
			return err
		}
		return errors.Join(network.Isolate(ctx, standby), erased.Erase(ctx, primary))
	}
	return []fault{
		{"the primary's report engine is killed", signalEngine(primary, syscall.SIGKILL), automatic},
		{"a standby's report engine hangs", signalEngine(standby, syscall.SIGSTOP), signalEngine(standby, syscall.SIGCONT)},
		{"a user is erased while a standby is isolated", erase, func() error { return errors.Join(heal(), erased.AwaitAbsence(ctx)) }},
		{"the primary's PostgreSQL is killed", func() error { return c.KillPostgres(primary) }, automatic},
		{"a standby's PostgreSQL is killed", func() error { return c.KillPostgres(standby) }, automatic},
		{"the primary's PostgreSQL hangs", func() error { return network.Freeze(ctx, primary, "postgres") }, thaw},
		{"the primary's host is paused", func() error { return network.Freeze(ctx, primary) }, thaw},
		{"the primary is isolated", func() error { return network.Isolate(ctx, primary) }, heal},
		{"a standby is isolated", func() error { return network.Isolate(ctx, standby) }, heal},
		{"5 % of the packets are lost", func() error { return network.Lose(ctx, 0.05) }, heal},
		{fmt.Sprintf("all processes of %s are killed", killable), func() error { return c.KillNode(ctx, killable) }, restart},
		{fmt.Sprintf("xpd on %s is killed", killable), func() error { return c.KillXPD(killable) }, restart},
		{"planned switchover", func() error { _, err := c.api.Switchover(ctx, standby, "soak test"); return err }, automatic},
		{"an edge is paused", func() error { return in.edge.Signal(syscall.SIGSTOP) }, func() error { return in.edge.Signal(syscall.SIGCONT) }},
		{"the sink's directory is missing", func() error { return os.Rename(sink, sink+".away") }, func() error { return os.Rename(sink+".away", sink) }},
	}
}
