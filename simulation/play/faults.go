package play

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Names of the node faults. They are JSON keys in Report.Faults, and must not change.
const (
	killPostgres = "kill -9 of the primary's PostgreSQL"
	killXPD      = "kill -9 of an xpd"
	killNode     = "kill -9 of a whole node"
	hangNode     = "a whole node hangs"
	switchover   = "switchover"
)

// hangDuration is long enough for the other nodes to fail over from a hung primary.
const hangDuration = 8 * time.Second

// runNodeFaults injects node faults at regular intervals. The first fault is always the most disruptive one, a kill of
// the primary's PostgreSQL.
func (sim *runner) runNodeFaults(ctx, timeLimit context.Context) error {
	rng := sim.w.Faults()
	others := []string{hangNode, killNode, killXPD, switchover, killPostgres}
	for i := range sim.o.Faults {
		at := time.Duration((float64(i) + 0.5) / float64(sim.o.Faults) * float64(sim.o.Duration))
		if sim.o.Cluster == nil || !sleepUntil(timeLimit, sim.w.Start.Add(at)) {
			return nil
		}
		name := killPostgres
		if i > 0 {
			name = others[(i-1)%len(others)]
		}
		if err := sim.injectNodeFault(ctx, name, rng); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		sim.mu.Lock()
		sim.r.Faults[name]++
		sim.mu.Unlock()
	}
	return nil
}

// injectNodeFault injects one fault and waits until the cluster has recovered.
func (sim *runner) injectNodeFault(ctx context.Context, name string, rng *rand.Rand) error {
	c := sim.o.Cluster
	before, err := c.WaitStatus(ctx, "the cluster accepts writes", func(s failover.Status) bool {
		return s.Primary != "" && s.Level != failover.LevelNoWrites
	})
	if err == nil {
		err = startEventPartition(ctx, c, before.Primary)
	}
	if err != nil {
		return err
	}
	switch name {
	case killXPD, killNode, hangNode:
		id, role := before.Primary, "the primary"
		if members := c.Members(); rng.IntN(2) == 0 {
			id = members[rng.IntN(len(members))].ID
		}
		if id != before.Primary {
			role = "a standby"
		}
		sim.logf("%s, on %s, %s", name, id, role)
		if err := interruptNode(ctx, c, name, id); err != nil {
			return err
		}
		return c.WaitReady(ctx)
	case switchover:
		sim.logf("%s from %s", name, before.Primary)
		_, err = sim.admin.Switchover(ctx, "", "xpd simulate")
	default:
		sim.logf("%s, on %s", name, before.Primary)
		err = c.KillPostgres(before.Primary)
	}
	if err != nil {
		return err
	}
	if _, err := c.WaitStatus(ctx, "the cluster accepts writes in a later epoch", func(s failover.Status) bool {
		return s.Epoch > before.Epoch && s.Level != failover.LevelNoWrites
	}); err != nil {
		return err
	}
	return c.WaitReady(ctx)
}

// interruptNode kills or freezes a node, and then restarts or resumes it.
func interruptNode(ctx context.Context, c *localcluster.Cluster, name string, id pgcluster.NodeID) error {
	var err error
	switch name {
	case hangNode:
		resume, err := localcluster.HangNode(c, id)
		if err != nil {
			return err
		}
		defer resume()
		sleepUntil(ctx, time.Now().Add(hangDuration))
		return nil
	case killNode:
		err = c.KillNode(ctx, id)
	default:
		err = c.KillXPD(id)
	}
	if err != nil {
		return err
	}
	return c.StartNode(id)
}
