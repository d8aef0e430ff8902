package netns_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// These tests inject faults into whole hosts. They share one cluster with the tests of link faults.

// A paused host keeps its connections open, and does not know that time has passed when it resumes. Its PostgreSQL must
// not acknowledge the commits that were pending.
func TestF05_hostOfThePrimaryPaused(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F5 host of the primary paused", func(ctx context.Context) error {
			primary, _, err := r.Roles(ctx)
			if err != nil {
				return err
			}
			defer r.Thaw(context.WithoutCancel(ctx), primary) //nolint:errcheck // only a cleanup after a failure; the call below is checked
			if err := r.Failover(ctx, func() error { return r.Freeze(ctx, primary) }); err != nil {
				return err
			}
			if err := r.Hold(ctx, observationPeriod); err != nil { // The new primary assigns units that the paused host does not know.
				return err
			}
			return r.repair(ctx, func() error { return r.Thaw(ctx, primary) })
		})
	})
	faulttest.ExpectMove(t, report, true)
}

func TestF05_hostOfTheLeaderPaused(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F5 host of the Raft leader, a standby, paused", func(ctx context.Context) error {
			c, err := r.awaitRoles(ctx)
			if err != nil {
				return err
			}
			defer r.Thaw(context.WithoutCancel(ctx), c.leader) //nolint:errcheck // as above
			return r.checkNoFailover(ctx, func() error {
				if err := r.Freeze(ctx, c.leader); err != nil {
					return err
				}
				if err := r.awaitUnreachable(ctx, c.primary, c.leader); err != nil {
					return err
				}
				return errors.Join(r.Hold(ctx, observationPeriod), r.Thaw(ctx, c.leader)) // The old leader then sends its stale orders.
			})
		})
	})
	faulttest.ExpectMove(t, report, false)
}

func TestF09_hostOfPrimaryAndLeaderLost(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		primary, err := r.LeadFromPrimary(ctx, r.Network)
		if err != nil {
			return err
		}
		return r.Disturb(ctx, "F9 host of the primary and Raft leader lost", func(ctx context.Context) error {
			err := r.Failover(ctx, func() error {
				return errors.Join(r.Unplug(ctx, primary), r.Unblock(ctx), r.Cluster.KillNode(ctx, primary))
			})
			if err != nil {
				return err
			}
			return r.repair(ctx, func() error { return r.Cluster.StartNode(primary) })
		})
	})
	faulttest.ExpectMove(t, report, true)
}

// Hosts come back in any order, some much later than others. Writes must resume with the first two hosts.
func TestF20_allHostsPowerCycled(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
		for _, order := range []string{"the primary first", "the primary last", "all at once"} {
			err := r.Disturb(ctx, "F20 all hosts power-cycled, "+order, func(ctx context.Context) error {
				primary, standbys, err := r.Roles(ctx)
				if err != nil {
					return err
				}
				rand.Shuffle(len(standbys), func(i, j int) { standbys[i], standbys[j] = standbys[j], standbys[i] })
				hosts := slices.Insert(standbys, 0, primary)
				if order == "the primary last" {
					slices.Reverse(hosts)
				}
				if err := r.cutPower(ctx, hosts); err != nil {
					return err
				}
				return r.powerUp(ctx, hosts, order != "all at once")
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// cutPower kills all processes on the hosts at about the same time.
func (r faultRun) cutPower(ctx context.Context, hosts []pgcluster.NodeID) error {
	var g errgroup.Group
	for _, id := range hosts {
		g.Go(func() error { return r.Cluster.KillNode(ctx, id) })
	}
	return g.Wait()
}

// powerUp starts the hosts in order. If staggered is true, it pauses before the second host, and starts the third only
// after writes have resumed.
func (r faultRun) powerUp(ctx context.Context, hosts []pgcluster.NodeID, staggered bool) error {
	r.Repaired()
	for i, id := range hosts {
		if staggered && i == 1 {
			if err := r.Hold(ctx, observationPeriod); err != nil {
				return err
			}
		}
		if staggered && i == 2 {
			if err := r.AwaitEnrolment(ctx, time.Now()); err != nil {
				return fmt.Errorf("two of three hosts are back, %v, and writes do not continue: %w", hosts[:i], err)
			}
		}
		r.Say("%s is back", id)
		if err := r.Cluster.StartNode(id); err != nil {
			return err
		}
	}
	return nil
}

// TCP retransmits lost packets, so packet loss must not cause a failover.
func TestF45_packetLoss(t *testing.T) { //nolint:paralleltest // see above
	const (
		share = 0.05
		lossy = 8 * time.Second
	)
	skipUnlessSlow(t)
	report := runUnderLoadWithRules(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F45 5 % of all packets lost", func(ctx context.Context) error {
			return r.checkNoFailover(ctx, func() error {
				if err := r.Lose(ctx, share); err != nil {
					return err
				}
				return r.Hold(ctx, lossy)
			})
		})
	})
	faulttest.ExpectMove(t, report, false)
}

// A slow host must not be replaced. All its packets arrive 300 ms late, including responses and a standby's
// acknowledgements.
func TestF45_delay(t *testing.T) { //nolint:paralleltest // see above
	const (
		delay  = 300 * time.Millisecond
		during = 5 * time.Second
	)
	skipUnlessSlow(t)
	report := runUnderLoadWithRules(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
		for _, part := range []string{"a standby", "the primary"} {
			err := r.Disturb(ctx, "F45 packets of "+part+" delayed by 300 ms", func(ctx context.Context) error {
				primary, standbys, err := r.Roles(ctx)
				if err != nil {
					return err
				}
				host := standbys[0]
				if part == "the primary" {
					host = primary
				}
				return r.checkNoFailover(ctx, func() error {
					return errors.Join(r.Delay(ctx, host, delay), r.Hold(ctx, during))
				})
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	faulttest.ExpectMove(t, report, false)
}
