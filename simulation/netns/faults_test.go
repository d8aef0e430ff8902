package netns_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// Each test is named after the number of its fault in the design. The tests share one cluster, so they do not run in
// parallel.

const (
	pollInterval = 20 * time.Millisecond
	// unreachableTimeout is how long a client keeps trying a node that is cut off.
	unreachableTimeout = 2 * time.Second
	// observationPeriod is how long a test keeps a fault in place, for example to check that no failover follows.
	observationPeriod = 2 * time.Second
	// shrinkBound is the time in which an unreachable standby must leave the sync set. It adds PostgreSQL's timeout,
	// the policy's delay and two requests to the lost host, and doubles the sum for a busy machine.
	shrinkBound = 2 * (4 + 2 + 4) * time.Second
	// slowFailoverTimeout is the time that a request may take when a failover is delayed by slow evidence, a leader
	// election, or a cooldown of up to 8 s. The request may first wait on the isolated node until its deadline of 15 s.
	slowFailoverTimeout = 25 * time.Second
)

func TestF08_hostLost(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F8 host of the primary lost", func(ctx context.Context) error {
			primary, _, err := r.Roles(ctx)
			if err != nil {
				return err
			}
			err = r.Failover(ctx, func() error {
				// Unplug the host first, so that its peers do not see the connections close.
				return errors.Join(r.Unplug(ctx, primary), r.Cluster.KillNode(ctx, primary))
			})
			if err != nil {
				return err
			}
			return r.repair(ctx, func() error { return r.Cluster.StartNode(primary) })
		})
	})
	faulttest.ExpectMove(t, report, true)
}

func TestF10_primaryPartitionedAway(t *testing.T) { //nolint:paralleltest // see above
	faulttest.ExpectMove(t, runUnderLoad(t, partitionPrimary), true)
}

// partitionPrimary cuts the primary off from the other hosts, but not from the clients.
func partitionPrimary(ctx context.Context, r faultRun) error {
	return r.Disturb(ctx, "F10 primary partitioned away", func(ctx context.Context) error {
		primary, _, err := r.Roles(ctx)
		if err != nil {
			return err
		}
		if err := r.Failover(ctx, func() error { return r.Isolate(ctx, primary) }); err != nil {
			return err
		}
		if err := r.checkWritesRefused(ctx, primary); err != nil {
			return err
		}
		if err := r.AwaitEnrolment(ctx, time.Now()); err != nil {
			return fmt.Errorf("the new primary does not serve: %w", err)
		}
		return r.repair(ctx, nil)
	})
}

// An unplugged primary has no client that waits for a commit. After it is plugged in, it therefore responds
// immediately, before it learns that it was replaced.
func TestF10_primaryUnplugged(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F10 primary unplugged, and plugged in again", func(ctx context.Context) error {
			primary, _, err := r.Roles(ctx)
			if err != nil {
				return err
			}
			if err := r.Failover(ctx, func() error { return r.Unplug(ctx, primary) }); err != nil {
				return err
			}
			if err := r.Hold(ctx, observationPeriod); err != nil { // The new primary assigns units that the old primary does not know.
				return err
			}
			return r.repair(ctx, nil)
		})
	})
	faulttest.ExpectMove(t, report, true)
}

func TestF11_cutFromTheLeaderOnly(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F11 primary cut from the Raft leader only", func(ctx context.Context) error {
			c, err := r.awaitRoles(ctx)
			if err != nil {
				return err
			}
			return r.checkNoFailover(ctx, func() error {
				if err := r.Cut(ctx, c.primary, c.leader); err != nil {
					return err
				}
				return r.awaitUnreachable(ctx, c.leader, c.primary)
			})
		})
	})
	faulttest.ExpectMove(t, report, false)
}

// The primary can reach the leader, but no standby can acknowledge its commits. It is alive, but must be replaced.
func TestF12_cutFromBothStandbysOnly(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	report := runUnderLoadWithRules(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F12 primary's PostgreSQL cut from both standbys only", func(ctx context.Context) error {
			primary, _, err := r.Roles(ctx)
			if err != nil {
				return err
			}
			if err := r.Failover(ctx, func() error { return r.CutPort(ctx, primary, pgcluster.DefaultPGPort) }); err != nil {
				return err
			}
			return r.repair(ctx, nil)
		})
	})
	faulttest.ExpectMove(t, report, true)
}

func TestF13_oneWayDrops(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	for _, tt := range []struct { //nolint:paralleltest // see above
		name string
		cut  func(ctx context.Context, r faultRun, primary pgcluster.NodeID, standbys []pgcluster.NodeID) error
	}{
		{"F13 all that the primary sends is lost", func(ctx context.Context, r faultRun, primary pgcluster.NodeID, standbys []pgcluster.NodeID) error {
			return r.CutOneWay(ctx, primary, standbys...)
		}},
		{"F13 all that is sent to the primary is lost", func(ctx context.Context, r faultRun, primary pgcluster.NodeID, standbys []pgcluster.NodeID) error {
			var errs []error
			for _, id := range standbys {
				errs = append(errs, r.CutOneWay(ctx, id, primary))
			}
			return errors.Join(errs...)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			report := runUnderLoadWithRules(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
				return r.Disturb(ctx, tt.name, func(ctx context.Context) error {
					primary, standbys, err := r.Roles(ctx)
					if err != nil {
						return err
					}
					err = r.Failover(ctx, func() error { return tt.cut(ctx, r, primary, standbys) })
					if err != nil {
						return err
					}
					if err := r.checkWritesRefused(ctx, primary); err != nil {
						return err
					}
					return r.repair(ctx, nil)
				})
			})
			faulttest.ExpectMove(t, report, true)
		})
	}
}

// The current primary is cut off repeatedly, whether or not a failover is possible at that moment. Without the
// cooldown, nearly every flap would cause a failover. The first failover is immediate, and the later ones wait 1, 2, 4
// and 8 s.
func TestF14_flappingLink(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	const (
		flaps  = 10
		broken = 1800 * time.Millisecond // longer than the failure detection time
		whole  = 700 * time.Millisecond
		bound  = 5 // Failovers start at 0, 1, 3, 7 and 15 s at the earliest, and each takes time.
	)
	runUnderLoadWithRules(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F14 link of the primary flaps", func(ctx context.Context) error {
			before, err := r.Epoch(ctx)
			if err != nil {
				return err
			}
			for range flaps {
				st, err := r.Cluster.WaitStatus(ctx, "somebody says who is primary", func(st failover.Status) bool { return st.Primary != "" })
				if err != nil {
					return err
				}
				if err := errors.Join(r.Isolate(ctx, st.Primary), r.Hold(ctx, broken), r.Heal(ctx), r.Hold(ctx, whole)); err != nil {
					return err
				}
			}
			r.Repaired()
			if err := r.Cluster.WaitReady(ctx); err != nil {
				return err
			}
			n, err := r.countFailoversSince(ctx, before)
			if err != nil {
				return err
			}
			r.Say("%d flaps of a link made %d failovers", flaps, n)
			if n < 1 || n > bound {
				return fmt.Errorf("%d flaps of a link made %d failovers, want 1 to %d", flaps, n, bound)
			}
			return nil
		})
	})
}

// countFailoversSince counts the failovers that opened an epoch after the given one.
func (r faultRun) countFailoversSince(ctx context.Context, epoch uint64) (n int, err error) {
	events, err := r.Client.ClusterHistory(ctx, 100)
	for _, e := range events {
		if e.Kind == string(failover.KindFailover) && e.Epoch > epoch {
			n++
		}
	}
	return n, err
}

func TestF15_oneOfThreeLinksCut(t *testing.T) { //nolint:paralleltest // see above
	// F11 covers the third link.
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		c, err := r.awaitRoles(ctx)
		if err != nil {
			return err
		}
		for _, cut := range []struct {
			name string
			a, b pgcluster.NodeID
		}{
			{"F15 link of the primary and a standby cut", c.third, c.primary},
			{"F15 link of both standbys cut", c.leader, c.third},
		} {
			err := r.Disturb(ctx, cut.name, func(ctx context.Context) error {
				return r.checkNoFailover(ctx, func() error {
					if err := r.Cut(ctx, cut.a, cut.b); err != nil {
						return err
					}
					return r.awaitUnreachable(ctx, cut.a, cut.b)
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

func TestF16_hostOfAStandbyLost(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F16 host of a standby lost", func(ctx context.Context) error {
			_, standbys, err := r.Roles(ctx)
			if err != nil {
				return err
			}
			lost, at := standbys[0], time.Now()
			if err := errors.Join(r.Unplug(ctx, lost), r.Cluster.KillNode(ctx, lost)); err != nil {
				return err
			}
			_, err = r.Cluster.WaitStatus(ctx, "the sync set shrinks", func(st failover.Status) bool {
				return !strings.Contains(st.Sync, string(lost))
			})
			if err != nil {
				return err
			}
			took := time.Since(at)
			r.Say("the sync set shrinks after %.1f s", took.Seconds())
			if took > shrinkBound {
				return fmt.Errorf("the sync set includes the lost host for %.1f s, want at most %s", took.Seconds(), shrinkBound)
			}
			return r.repair(ctx, func() error { return r.Cluster.StartNode(lost) })
		})
	})
	faulttest.ExpectMove(t, report, false)
}

func TestF23_leaderPartitionedAway(t *testing.T) { //nolint:paralleltest // see above
	report := runUnderLoad(t, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F23 Raft leader, a standby, partitioned away", func(ctx context.Context) error {
			c, err := r.awaitRoles(ctx)
			if err != nil {
				return err
			}
			return r.checkNoFailover(ctx, func() error {
				if err := r.Isolate(ctx, c.leader); err != nil {
					return err
				}
				return r.awaitUnreachable(ctx, c.primary, c.leader)
			})
		})
	})
	faulttest.ExpectMove(t, report, false)
}

// A leader that loses only its Raft connections can still send orders over HTTP, until it notices that it was deposed.
// Only its successor may run the failover.
func TestF23_leaderDeposedButHeard(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	report := runUnderLoadWithRules(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
		return r.Disturb(ctx, "F23 Raft leader cut off from Raft alone, and the primary dies", func(ctx context.Context) error {
			c, err := r.awaitRoles(ctx)
			if err != nil {
				return err
			}
			before, err := r.Epoch(ctx)
			if err != nil {
				return err
			}
			err = r.Failover(ctx, func() error {
				return errors.Join(
					r.Block(ctx, c.leader, pgcluster.DefaultRaftPort, c.primary, c.third),
					r.Block(ctx, c.primary, pgcluster.DefaultRaftPort, c.leader),
					r.Block(ctx, c.third, pgcluster.DefaultRaftPort, c.leader),
					r.Cluster.KillPostgres(c.primary))
			})
			if err != nil {
				return err
			}
			opened, err := r.Cluster.Status(ctx, c.third)
			if err != nil {
				return err
			}
			if err := r.checkStaleOrderRefused(ctx, opened.Primary, before); err != nil {
				return err
			}
			if err := r.Hold(ctx, observationPeriod); err != nil { // The deposed leader may try a failover.
				return err
			}
			if err := errors.Join(r.repair(ctx, nil), r.Cluster.WaitReady(ctx)); err != nil {
				return err
			}
			st, err := r.Client.Cluster(ctx)
			if err == nil && (st.Epoch != before+1 || st.Primary != opened.Primary) {
				err = fmt.Errorf("%s of epoch %d became %s of epoch %d, want epoch %d alone", opened.Primary, opened.Epoch, st.Primary, st.Epoch, before+1)
			}
			return err
		})
	})
	faulttest.ExpectMove(t, report, true)
}

// checkStaleOrderRefused sends the primary an order of the previous epoch, such as a deposed leader may have had in
// flight, and checks that the order is refused as stale.
func (r faultRun) checkStaleOrderRefused(ctx context.Context, primary pgcluster.NodeID, epoch uint64) error {
	if r.Cluster.Trust() != nil {
		return nil // In a secured cluster, an order requires a node's certificate. See F48.
	}
	text, err := os.ReadFile(filepath.Join(r.Cluster.Dir(), "secret"))
	if err != nil {
		return err
	}
	secret, err := pgcluster.ParseSecret(text)
	if err != nil {
		return err
	}
	err = client.NewNodeClient(r.Cluster.Members(), secret.Password(pgcluster.PasswordNode), nil).Order(ctx, pgcluster.Order{
		Node: primary, Kind: pgcluster.OrderStop, Stamp: pgcluster.Stamp{Epoch: epoch, Term: math.MaxUint32},
	})
	if !errors.Is(err, pgcluster.ErrStaleOrder) {
		return fmt.Errorf("%s accepted an order of epoch %d: %w", primary, epoch, cmp.Or(err, errors.New("accepted")))
	}
	r.Say("%s refuses an order of epoch %d: %v", primary, epoch, err)
	return nil
}

// nodeRoles names the primary, the Raft leader and the remaining node of a three-node cluster.
type nodeRoles struct{ primary, leader, third pgcluster.NodeID }

// awaitRoles waits until the Raft leader is not the primary, and returns the roles.
func (r faultRun) awaitRoles(ctx context.Context) (nodeRoles, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		st, err := r.Client.Cluster(ctx)
		if err != nil {
			return nodeRoles{}, err
		}
		if st.Op == nil && st.Primary != "" && st.Leader != "" && st.Leader != st.Primary {
			others := slices.DeleteFunc(r.Cluster.Members(), func(m pgcluster.Member) bool { return m.ID == st.Primary || m.ID == st.Leader })
			return nodeRoles{primary: st.Primary, leader: st.Leader, third: others[0].ID}, nil
		}
		select {
		case <-ctx.Done():
			return nodeRoles{}, fmt.Errorf("wait for a leader beside the primary: %w", ctx.Err())
		case <-tick.C:
		}
	}
}

// awaitUnreachable waits until viewer reports id as unreachable.
func (r faultRun) awaitUnreachable(ctx context.Context, viewer, id pgcluster.NodeID) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		st, err := r.Cluster.Status(ctx, viewer)
		if err == nil && slices.ContainsFunc(st.Nodes, func(n failover.NodeStatus) bool { return n.ID == id && n.State == failover.StateSilent }) {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("wait until %s is silent for %s: %w", id, viewer, ctx.Err()), err)
		case <-tick.C:
		}
	}
}

// checkWritesRefused checks that the node's xpd is up, but acknowledges no assignment for a new unit.
func (r faultRun) checkWritesRefused(ctx context.Context, id pgcluster.NodeID) error {
	c, err := r.Cluster.NodeClient(id)
	if err != nil {
		return err
	}
	if status, text := r.Cluster.Get(ctx, id, "/healthz"); status != http.StatusOK {
		return fmt.Errorf("/healthz of %s, which is only cut off: %d %s", id, status, text)
	}
	short, cancel := context.WithTimeout(ctx, unreachableTimeout)
	defer cancel()
	got, err := c.Treatments(short, client.Unit{Type: "user", ID: fmt.Sprintf("customer-of-%s-%d", id, time.Now().UnixNano())})
	if err == nil {
		return fmt.Errorf("%s, which is cut off, acknowledged %+v", id, got)
	}
	answer, answered := errors.AsType[*client.Problem](err)
	if (answered && answer.Status != http.StatusServiceUnavailable) || (!answered && !errors.Is(err, context.DeadlineExceeded)) {
		return fmt.Errorf("%s, which is cut off, neither refuses nor waits: %w", id, err)
	}
	r.Say("%s acknowledges nothing: %v", id, err)
	return nil
}

// checkNoFailover injects a fault under load and then heals the network. It checks that writes continued and that the
// epoch is unchanged.
func (r faultRun) checkNoFailover(ctx context.Context, damage func() error) error {
	epoch, err := r.Epoch(ctx)
	if err != nil {
		return err
	}
	if err := damage(); err != nil {
		return err
	}
	if err := r.Hold(ctx, observationPeriod); err != nil {
		return err
	}
	if err := r.AwaitEnrolment(ctx, time.Now()); err != nil {
		return fmt.Errorf("writes do not continue: %w", err)
	}
	if err := r.repair(ctx, nil); err != nil {
		return err
	}
	if err := r.Cluster.WaitReady(ctx); err != nil {
		return err
	}
	if now, err := r.Epoch(ctx); err != nil || now != epoch {
		return errors.Join(fmt.Errorf("epoch %d became %d: there was a failover", epoch, now), err)
	}
	return nil
}

// repair heals the network, and then calls more, if set, to repair the rest of the fault.
func (r faultRun) repair(ctx context.Context, more func() error) error {
	if err := r.Heal(ctx); err != nil {
		return err
	}
	r.Repaired()
	if more == nil {
		return nil
	}
	return more()
}
