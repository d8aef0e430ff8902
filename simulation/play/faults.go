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

// Faults, as people read them.
const (
	killPostgres = "kill -9 of the primary's PostgreSQL"
	killXPD      = "kill -9 of an xpd"
	killNode     = "kill -9 of a whole node"
	hangNode     = "a whole node hangs"
	switchover   = "switchover"
)

// hangFor is long enough for the others to take over from a primary.
const hangFor = 8 * time.Second

// faults breaks the cluster now and then, and always first what hurts most.
func (l *life) faults(ctx, over context.Context) error {
	rng := l.w.Faults()
	others := []string{hangNode, killNode, killXPD, switchover, killPostgres}
	for i := range l.o.Faults {
		at := time.Duration((float64(i) + 0.5) / float64(l.o.Faults) * float64(l.o.Duration))
		if l.o.Cluster == nil || !until(over, l.w.Start.Add(at)) {
			return nil
		}
		name := killPostgres
		if i > 0 {
			name = others[(i-1)%len(others)]
		}
		if err := l.fail(ctx, name, rng); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		l.mu.Lock()
		l.r.Faults[name]++
		l.mu.Unlock()
	}
	return nil
}

// fail returns once the cluster has healed.
func (l *life) fail(ctx context.Context, name string, rng *rand.Rand) error {
	c := l.o.Cluster
	before, err := c.WaitStatus(ctx, "writes are open", func(s failover.Status) bool {
		return s.Primary != "" && s.Level != failover.LevelNoWrites
	})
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
		l.say("%s, on %s, %s", name, id, role)
		if err := takeOut(ctx, c, name, id); err != nil {
			return err
		}
		return c.WaitReady(ctx)
	case switchover:
		l.say("%s from %s", name, before.Primary)
		_, err = l.admin.Switchover(ctx, "", "xpd simulate")
	default:
		l.say("%s, on %s", name, before.Primary)
		err = c.KillPostgres(before.Primary)
	}
	if err != nil {
		return err
	}
	if _, err := c.WaitStatus(ctx, "another epoch is open", func(s failover.Status) bool {
		return s.Epoch > before.Epoch && s.Level != failover.LevelNoWrites
	}); err != nil {
		return err
	}
	return c.WaitReady(ctx)
}

// takeOut kills or hangs a node, and has it come back.
func takeOut(ctx context.Context, c *localcluster.Cluster, name string, id pgcluster.NodeID) error {
	var err error
	switch name {
	case hangNode:
		resume, err := localcluster.HangNode(c, id)
		if err != nil {
			return err
		}
		defer resume()
		until(ctx, time.Now().Add(hangFor))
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
