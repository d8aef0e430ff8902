package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/netns"
)

// FailoverOptions configures BenchFailover. Rounds is how often each scenario runs.
type FailoverOptions struct {
	Options
	Rounds int
	Only   string // comma-separated substrings that select scenarios by name; empty selects all
}

// scenario is one way of losing the primary, with the targets for the write pause.
type scenario struct {
	name         string
	p50, max     time.Duration // upper bounds for the median and the longest write pause
	minGap       time.Duration // minimum time since the previous failover, so that its cooldown and recovery do not affect this one
	primaryLeads bool          // the Raft leader runs on the primary's host, and is lost with it
	inject       func(context.Context, *failoverBench, pgcluster.NodeID) error
	repair       func(context.Context, *failoverBench, pgcluster.NodeID) error // optional
}

// scenarios returns the scenarios in the order in which they run. Each name that starts with a code such as F1 refers to that row
// of the fault table in docs/internals/testing.md, and users select scenarios by these codes.
func scenarios() []scenario {
	const ms = time.Millisecond
	// Consecutive failovers wait for a cooldown, which grows each time unless the primary is known to be dead; see
	// package failover. These gaps are half a second longer than the cooldown.
	const gapIfDead, gapIfUnreachable = 5500 * ms, 10500 * ms
	// A planned switchover should start on a stable cluster. The previous round restarted the old primary, and every
	// node needs time to reconnect to it.
	const gapForSwitchover = 5000 * ms
	return []scenario{
		{"F1 PostgreSQL killed", 500 * ms, 1000 * ms, gapIfDead, false, injectPostgresKill, nil},
		{"F3 PostgreSQL stopped by a signal", 3000 * ms, 4000 * ms, gapIfUnreachable, false, injectPostgresFreeze, thawNode},
		{"F7 xpd and PostgreSQL killed", 2200 * ms, 3000 * ms, gapIfUnreachable, false, injectNodeKill, restartNode},
		{"F7 crash of a primary that led Raft", 4000 * ms, 5000 * ms, gapIfUnreachable, true, injectNodeKill, restartNode},
		{"F8 host lost", 2200 * ms, 3000 * ms, gapIfUnreachable, false, injectHostLoss, restartNode},
		{"F8 loss of a primary that led Raft", 4000 * ms, 5000 * ms, gapIfUnreachable, true, injectHostLoss, restartNode},
		{"switchover", 400 * ms, 1000 * ms, gapForSwitchover, false, requestSwitchover, nil},
	}
}

// failoverBench is a Session whose nodes run in separate network namespaces.
type failoverBench struct {
	*Session

	network      *netns.Network
	lastFailover time.Time // when the previous failover finished
}

// BenchFailover measures how long writes pause when the primary fails. The cluster must be ready and run on the hosts
// of network.
func BenchFailover(ctx context.Context, c *localcluster.Cluster, network *netns.Network, o FailoverOptions) (FailoverReport, error) {
	out := FailoverReport{Rounds: o.Rounds}
	report, err := Drive(ctx, c, o.Options, func(ctx context.Context, s *Session) error {
		if err := s.Hold(ctx, warmUp); err != nil {
			return err
		}
		s.Warm()
		b := &failoverBench{Session: s, network: network}
		for _, sc := range scenarios() {
			if !slices.ContainsFunc(strings.Split(o.Only, ","), func(part string) bool { return strings.Contains(sc.name, part) }) {
				continue
			}
			for i := range o.Rounds {
				s.Say("%s, round %d of %d", sc.name, i+1, o.Rounds)
				if err := b.runScenario(ctx, sc); err != nil {
					return fmt.Errorf("%s, round %d: %w", sc.name, i+1, err)
				}
			}
		}
		return nil
	})
	if err != nil {
		return FailoverReport{}, err
	}
	out.Report = report
	out.Scenarios = summarizeScenarios(report.Disturbances)
	return out, nil
}

// runScenario places the Raft leader as the scenario requires, injects the fault, waits until a new primary accepts
// writes, and repairs the fault.
func (b *failoverBench) runScenario(ctx context.Context, sc scenario) error {
	if err := b.Hold(ctx, max(0, sc.minGap-time.Since(b.lastFailover))); err != nil {
		return err
	}
	var primary pgcluster.NodeID
	var err error
	if sc.primaryLeads {
		primary, err = b.LeadFromPrimary(ctx, b.network)
	} else {
		primary, err = b.LeadFromStandby(ctx)
	}
	if err != nil {
		return err
	}
	return b.Disturb(ctx, sc.name, func(ctx context.Context) error {
		epoch, err := b.Epoch(ctx)
		if err != nil {
			return err
		}
		if err := sc.inject(ctx, b, primary); err != nil {
			return err
		}
		if err := b.awaitLaterEpoch(ctx, epoch, primary); err != nil {
			return err
		}
		b.lastFailover = time.Now()
		if err := b.network.Heal(ctx); err != nil {
			return err
		}
		b.Repaired()
		if sc.repair == nil {
			return nil
		}
		return sc.repair(ctx, b, primary)
	})
}

// awaitLaterEpoch waits until a surviving node reports that the cluster accepts writes in a later epoch. It skips the lost node,
// because a request to that node would block until a timeout.
func (b *failoverBench) awaitLaterEpoch(ctx context.Context, epoch uint64, lost pgcluster.NodeID) error {
	return b.await(ctx, "the cluster to accept writes in a later epoch", statusInterval, func() bool {
		return slices.ContainsFunc(b.otherNodes(lost), func(id pgcluster.NodeID) bool {
			st, err := b.Cluster.Status(ctx, id)
			return err == nil && st.Epoch > epoch && st.Level != failover.LevelNoWrites
		})
	})
}

func injectPostgresKill(_ context.Context, b *failoverBench, primary pgcluster.NodeID) error {
	return b.Cluster.KillPostgres(primary)
}

func injectPostgresFreeze(ctx context.Context, b *failoverBench, primary pgcluster.NodeID) error {
	return b.network.Freeze(ctx, primary, "postgres")
}

func thawNode(ctx context.Context, b *failoverBench, primary pgcluster.NodeID) error {
	return b.network.Thaw(ctx, primary)
}

func injectNodeKill(ctx context.Context, b *failoverBench, primary pgcluster.NodeID) error {
	if err := b.Cluster.KillXPD(primary); err != nil {
		return err
	}
	return errors.Join(b.Cluster.KillNode(ctx, primary), b.network.Unblock(ctx))
}

func injectHostLoss(ctx context.Context, b *failoverBench, primary pgcluster.NodeID) error {
	// Disconnect the host first, so that its peers do not see the connections close.
	if err := b.network.Unplug(ctx, primary); err != nil {
		return err
	}
	return errors.Join(b.network.Unblock(ctx), b.Cluster.KillNode(ctx, primary))
}

func restartNode(_ context.Context, b *failoverBench, primary pgcluster.NodeID) error {
	return b.Cluster.StartNode(primary)
}

func requestSwitchover(ctx context.Context, b *failoverBench, _ pgcluster.NodeID) error {
	if _, err := b.Client.Switchover(ctx, "", "bench"); err != nil {
		return fmt.Errorf("request a switchover: %w", err)
	}
	return nil
}
