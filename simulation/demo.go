package simulation

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// DemoOptions configures Demo.
type DemoOptions struct {
	Options
	Steady time.Duration // time between the warm-up and the first fault
}

const (
	warmUp        = 2 * time.Second // time to warm up connections, caches and table statistics
	faultInterval = 3 * time.Second // pause between faults
	nodeDowntime  = 4 * time.Second // how long a lost node stays down
)

// Demo puts a ready cluster under load and injects three faults in turn: it kills the primary's PostgreSQL, kills and
// restarts the primary's whole node, and performs a switchover.
func Demo(ctx context.Context, c *localcluster.Cluster, o DemoOptions) (Report, error) {
	return Drive(ctx, c, o.Options, func(ctx context.Context, s *Session) error {
		s.Say("sending %g assignment requests per second, and half as many exposures and purchases", o.Rate)
		if err := s.Hold(ctx, warmUp); err != nil {
			return err
		}
		s.Warm()
		if err := s.Hold(ctx, o.Steady); err != nil {
			return err
		}
		for _, disturb := range []func(context.Context, *Session) error{killPostgres, killAndRestartNode, switchOver} {
			if err := disturb(ctx, s); err != nil {
				return err
			}
			if err := s.Hold(ctx, faultInterval); err != nil {
				return err
			}
		}
		return nil
	})
}

// The names of the faults, as reports show them.
const (
	nameKill       = "kill -9 of the primary's PostgreSQL"
	nameLoss       = "loss and restart of the primary's node"
	nameSwitchover = "switchover"
)

// targetPause returns the maximum acceptable write pause for a fault, or 0 if the fault has no target.
func targetPause(name string) Millis {
	switch name {
	case nameKill, nameSwitchover:
		return Millis(time.Second)
	case nameLoss:
		return Millis(3 * time.Second)
	}
	return 0
}

// targetAboveFloor is how much the p99.9 latency of assignment requests may exceed the noise floor, which is the p99.9 latency of
// empty requests. It applies outside of faults.
const targetAboveFloor = Millis(10 * time.Millisecond)

func killPostgres(ctx context.Context, s *Session) error {
	return s.Disturb(ctx, nameKill, func(ctx context.Context) error {
		primary, err := s.Cluster.Primary(ctx)
		if err != nil {
			return err
		}
		s.Say("kill -9 of PostgreSQL on %s, the primary", primary)
		return s.Failover(ctx, func() error { return s.Cluster.KillPostgres(primary) })
	})
}

func killAndRestartNode(ctx context.Context, s *Session) error {
	return s.Disturb(ctx, nameLoss, func(ctx context.Context) error {
		primary, err := s.Cluster.Primary(ctx)
		if err != nil {
			return err
		}
		s.Say("kill -9 of xpd and PostgreSQL on %s, the primary", primary)
		if err := s.Failover(ctx, func() error { return s.Cluster.KillNode(ctx, primary) }); err != nil {
			return err
		}
		if err := s.Hold(ctx, nodeDowntime); err != nil {
			return err
		}
		s.Say("restarting %s", primary)
		s.Repaired()
		return s.Cluster.StartNode(primary)
	})
}

func switchOver(ctx context.Context, s *Session) error {
	return s.Disturb(ctx, nameSwitchover, func(ctx context.Context) error {
		s.Say("switchover")
		return s.Failover(ctx, func() error {
			if _, err := s.Client.Switchover(ctx, "", "xpd demo"); err != nil {
				return fmt.Errorf("request a switchover: %w", err)
			}
			return nil
		})
	})
}
