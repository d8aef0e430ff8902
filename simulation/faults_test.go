package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
)

// Each test is named after the number of its fault in the design. The tests share one cluster, so they do not run in
// parallel.

func TestF01_PostgresOfThePrimaryKilled(t *testing.T) { //nolint:paralleltest // see above
	r := runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F1", func(ctx context.Context) error {
			primary, err := s.Cluster.Primary(ctx)
			if err != nil {
				return err
			}
			return s.Failover(ctx, func() error { return s.Cluster.KillPostgres(primary) })
		})
	})
	if d := r.Disturbances[0]; d.From == d.To {
		t.Errorf("%s is primary before and after", d.To)
	}
}

func TestF06_XPDKilled(t *testing.T) { //nolint:paralleltest // see above
	runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		primary, err := s.Cluster.Primary(ctx)
		if err != nil {
			return err
		}
		status, err := s.Client.Cluster(ctx)
		if err != nil {
			return err
		}
		for _, id := range slices.Compact([]pgcluster.NodeID{primary, status.Leader}) {
			err := s.Disturb(ctx, "F6 on "+string(id), func(ctx context.Context) error { return restartXPD(ctx, s, id) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// restartXPD kills a node's xpd, waits until the node is reported as unreachable, and starts xpd again. It checks that
// PostgreSQL was not restarted and that no failover happened.
func restartXPD(ctx context.Context, s *simulation.Session, id pgcluster.NodeID) error {
	epoch, err := s.Epoch(ctx)
	if err != nil {
		return err
	}
	started, err := readPostgresStartTime(ctx, s, id)
	if err != nil {
		return err
	}
	if err := s.Cluster.KillXPD(id); err != nil {
		return err
	}
	if err := awaitState(ctx, s, id, "silent"); err != nil {
		return err
	}
	if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
		return fmt.Errorf("writes do not continue without xpd of %s: %w", id, err)
	}
	if err := s.Cluster.StartNode(id); err != nil {
		return err
	}
	if err := s.Cluster.WaitReady(ctx); err != nil {
		return err
	}
	if now, err := s.Epoch(ctx); err != nil || now != epoch {
		return errors.Join(fmt.Errorf("epoch %d became %d: there was a failover", epoch, now), err)
	}
	if now, err := readPostgresStartTime(ctx, s, id); err != nil || !now.Equal(started) {
		return errors.Join(fmt.Errorf("PostgreSQL of %s was restarted instead of adopted", id), err)
	}
	return nil
}

func readPostgresStartTime(ctx context.Context, s *simulation.Session, id pgcluster.NodeID) (time.Time, error) {
	conn, err := s.Cluster.Admin(ctx, id)
	if err != nil {
		return time.Time{}, err
	}
	defer conn.Close(ctx)
	var at time.Time
	return at, conn.QueryRow(ctx, `SELECT pg_postmaster_start_time()`).Scan(&at)
}

// awaitState waits until another node sees id in the given state.
func awaitState(ctx context.Context, s *simulation.Session, id pgcluster.NodeID, state string) error {
	_, err := s.Cluster.WaitStatus(ctx, fmt.Sprintf("%s is %s", id, state), func(st failover.Status) bool {
		return slices.ContainsFunc(st.Nodes, func(n failover.NodeStatus) bool { return n.ID == id && n.State == state })
	})
	return err
}

func TestF07_XPDAndPostgresOfThePrimaryKilled(t *testing.T) { //nolint:paralleltest // see above
	r := runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F7", func(ctx context.Context) error {
			primary, err := s.Cluster.Primary(ctx)
			if err != nil {
				return err
			}
			if err := s.Failover(ctx, func() error { return s.Cluster.KillNode(ctx, primary) }); err != nil {
				return err
			}
			s.Repaired()
			return s.Cluster.StartNode(primary)
		})
	})
	if d := r.Disturbances[0]; d.From == d.To {
		t.Errorf("%s is primary before and after", d.To)
	}
}

func TestF16_StandbyLost(t *testing.T) { //nolint:paralleltest // see above
	r := runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		primary, standbys, err := s.Roles(ctx)
		if err != nil {
			return err
		}
		lost := standbys[0]
		return s.Disturb(ctx, "F16", func(ctx context.Context) error {
			if err := s.Cluster.KillNode(ctx, lost); err != nil {
				return err
			}
			st, err := s.Cluster.WaitStatus(ctx, "the sync set shrinks", func(st failover.Status) bool {
				return !strings.Contains(st.Sync, string(lost))
			})
			if err != nil {
				return err
			}
			if st.Primary != primary || st.Level == failover.LevelNoWrites {
				return fmt.Errorf("the loss of standby %s led to primary %s, %s", lost, st.Primary, st.Level)
			}
			if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
				return fmt.Errorf("writes do not continue without %s: %w", lost, err)
			}
			s.Repaired()
			if err := s.Cluster.StartNode(lost); err != nil {
				return err
			}
			_, err = s.Cluster.WaitStatus(ctx, "the sync set grows", func(st failover.Status) bool {
				return strings.Contains(st.Sync, string(lost))
			})
			return err
		})
	})
	if d := r.Disturbances[0]; d.From != d.To {
		t.Errorf("the loss of a standby moved the primary from %s to %s", d.From, d.To)
	}
}

func TestF19_PrimaryAndOneStandbyLost(t *testing.T) { //nolint:paralleltest // see above
	runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		for _, first := range []string{"standby", "primary"} {
			err := s.Disturb(ctx, "F19, the "+first+" returns first", func(ctx context.Context) error {
				primary, standbys, err := s.Roles(ctx)
				if err != nil {
					return err
				}
				order := []pgcluster.NodeID{standbys[0], primary}
				if first == "primary" {
					slices.Reverse(order)
				}
				return killAndRestartNodes(ctx, s, order)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// killAndRestartNodes kills both nodes and checks that writes are blocked. Writes must resume without intervention when
// the first node is back.
func killAndRestartNodes(ctx context.Context, s *simulation.Session, order []pgcluster.NodeID) error {
	for _, id := range order {
		if err := s.Cluster.KillNode(ctx, id); err != nil {
			return err
		}
	}
	blocked, err := s.Cluster.WaitStatus(ctx, "writes are blocked", func(st failover.Status) bool {
		return st.Level == failover.LevelNoWrites
	})
	if err != nil {
		return err
	}
	s.Say("%s", blocked.Writes)
	if err := s.Cluster.StartNode(order[0]); err != nil {
		return err
	}
	if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
		return fmt.Errorf("writes do not continue after the return of %s: %w", order[0], err)
	}
	s.Repaired()
	return s.Cluster.StartNode(order[1])
}

func TestF37_SwitchoverWithALongTransaction(t *testing.T) { //nolint:paralleltest // see above
	r := runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		primary, standbys, err := s.Roles(ctx)
		if err != nil {
			return err
		}
		conn, err := s.Cluster.Admin(ctx, primary)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		if _, err := conn.Exec(ctx, `BEGIN; CREATE TABLE never_committed (); LOCK TABLE never_committed`); err != nil {
			return fmt.Errorf("begin a long transaction: %w", err)
		}
		err = s.Disturb(ctx, "F37", func(ctx context.Context) error {
			return s.Failover(ctx, func() error {
				_, err := switchOverTo(ctx, s, standbys[0])
				return err
			})
		})
		if err != nil {
			return err
		}
		if now, err := s.Cluster.Primary(ctx); err != nil || now != standbys[0] {
			return errors.Join(fmt.Errorf("the primary is %s, want %s", now, standbys[0]), err)
		}
		if _, err := conn.Exec(ctx, `COMMIT`); err == nil {
			return errors.New("a transaction of the old primary was committed after the switchover")
		}
		return nil
	})
	if pause := time.Duration(r.Disturbances[0].Pause); pause > 15*time.Second {
		t.Errorf("writes paused %s: a long transaction blocked the switchover", pause)
	}
}

func TestF37_CandidateDiesMidway(t *testing.T) { //nolint:paralleltest // see above
	runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		for _, phase := range []failover.Phase{failover.PhaseCheckpoint, failover.PhaseStop, failover.PhasePromote} {
			_, standbys, err := s.Roles(ctx)
			if err != nil {
				return err
			}
			err = s.Disturb(ctx, "F37, the candidate dies in "+string(phase), func(ctx context.Context) error {
				return killCandidate(ctx, s, standbys[0], phase)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// switchOverTo requests a switchover once every node sees the candidate in the sync set. A healthy cluster does not imply that:
// a standby that returns during its removal from the set first leaves the set, and then joins again.
func switchOverTo(ctx context.Context, s *simulation.Session, candidate pgcluster.NodeID) (failover.Operation, error) {
	err := poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		primary, standbys, err := s.Roles(ctx)
		if err != nil {
			return false, err
		}
		isMember := func(n failover.NodeStatus) bool { return n.ID == candidate && n.Sync == failover.SyncMember }
		for _, id := range append(standbys, primary) {
			if status, err := s.Cluster.Status(ctx, id); err != nil || !slices.ContainsFunc(status.Nodes, isMember) {
				return false, err
			}
		}
		return true, nil
	})
	if err != nil {
		return failover.Operation{}, fmt.Errorf("wait until %s is in the sync set: %w", candidate, err)
	}
	return s.Client.Switchover(ctx, candidate, "test")
}

// killCandidate requests a switchover and kills the candidate in the given phase, or later if the phase is too short to
// observe.
func killCandidate(ctx context.Context, s *simulation.Session, candidate pgcluster.NodeID, phase failover.Phase) error {
	op, err := switchOverTo(ctx, s, candidate)
	if err != nil {
		return err
	}
	var seen string
	_, err = s.Cluster.WaitStatus(ctx, "the switchover is in "+string(phase), func(st failover.Status) bool {
		switch {
		case st.Op == nil && st.Epoch >= op.Epoch:
			seen = "done"
		case st.Op != nil && slices.ContainsFunc(st.Op.Steps, func(p failover.PhaseTime) bool { return p.Phase == phase }):
			seen = string(st.Op.Phase)
		}
		return seen != ""
	})
	if err != nil {
		return err
	}
	s.Say("%s is lost when the switchover to it is %s", candidate, seen)
	if err := s.Cluster.KillNode(ctx, candidate); err != nil {
		return err
	}
	// Whatever the outcome of the switchover, writes must continue without the candidate.
	if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
		return err
	}
	s.Repaired()
	return s.Cluster.StartNode(candidate)
}

func TestF49_StatementsPreparedBeforeAFailover(t *testing.T) { //nolint:paralleltest // see above
	runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F49", func(ctx context.Context) error {
			primary, err := s.Cluster.Primary(ctx)
			if err != nil {
				return err
			}
			before := time.Now()
			if err := s.Failover(ctx, func() error { return s.Cluster.KillPostgres(primary) }); err != nil {
				return err
			}
			return awaitWarmSessions(ctx, s, before, time.Now())
		})
	})
}

// awaitWarmSessions waits until the new primary has served writes through sessions from before its promotion. On a
// standby, those sessions could only prepare their statements.
func awaitWarmSessions(ctx context.Context, s *simulation.Session, before, after time.Time) error {
	if err := s.AwaitEnrolment(ctx, after); err != nil {
		return err
	}
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return err
	}
	conn, err := s.Cluster.Admin(ctx, primary)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var warm, cold int
	err = pollQuickly(ctx, "a session from before the promotion to serve the new primary", func() (bool, error) {
		err := conn.QueryRow(ctx, `
		SELECT count(*) FILTER (WHERE backend_start < $1), count(*) FILTER (WHERE backend_start >= $1)
		FROM pg_stat_activity
		WHERE usename = 'xpd' AND backend_type = 'client backend' AND query_start > $2`, before, after).Scan(&warm, &cold)
		return warm > 0, err
	})
	if err != nil {
		return err
	}
	s.Say("%s serves through %d sessions from before its promotion, %d from after", primary, warm, cold)
	return nil
}
