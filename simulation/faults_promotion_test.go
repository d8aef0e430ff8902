package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// phaseLogEntry describes the line that the leader logs when Raft has committed a phase.
type phaseLogEntry struct {
	name  string
	parts []string
	early bool // The phase has changed nothing yet, so the operation is dropped if it involves the leader's node.
}

func phaseEntered(p failover.Phase) phaseLogEntry {
	return phaseLogEntry{
		string(p),
		[]string{`"phase entered"`, fmt.Sprintf(`"phase":%q`, p)},
		p == failover.PhaseCheckpoint || p == failover.PhaseRestart,
	}
}

func epochOpened(kind failover.Kind) phaseLogEntry {
	return phaseLogEntry{"open", []string{`"cluster changed"`, fmt.Sprintf(`"kind":%q`, kind)}, false}
}

func TestF22_LeaderKilledAfterEachPhase(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 4 * faultTimeout, Hung: 30 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		for _, m := range []phaseLogEntry{
			phaseEntered(failover.PhaseRecruit), phaseEntered(failover.PhasePromote), phaseEntered(failover.PhaseBarrier), epochOpened(failover.KindFailover),
		} {
			err := killLeaderAfter(ctx, s, "failover", m, s.Cluster.KillPostgres)
			if err != nil {
				return err
			}
		}
		for _, m := range []phaseLogEntry{
			phaseEntered(failover.PhaseCheckpoint), phaseEntered(failover.PhaseStop), phaseEntered(failover.PhasePromote),
			phaseEntered(failover.PhaseBarrier), epochOpened(failover.KindSwitchover),
		} {
			err := killLeaderAfter(ctx, s, "switchover", m, func(pgcluster.NodeID) error {
				_, err := s.Client.Switchover(ctx, "", "test")
				return err
			})
			if err != nil {
				return err
			}
		}
		err := killLeaderAfter(ctx, s, "restart of all", phaseEntered(failover.PhaseRestart), func(pgcluster.NodeID) error {
			_, err := s.Client.RestartCluster(ctx, "", "F22")
			return err
		})
		if err != nil {
			return err
		}
		return restartInPlace(ctx, s)
	})
}

// restartInPlace lowers a setting, so that the primary restarts without a switchover, and kills the leader during the
// restart. It then restores the setting.
func restartInPlace(ctx context.Context, s *simulation.Session) error {
	lower := "170"
	change := client.SettingsChange{Postgres: map[string]*string{"max_connections": &lower}, Reason: "F22"}
	if _, err := s.Client.ChangeClusterSettings(ctx, change); err != nil {
		return err
	}
	err := killLeaderAfter(ctx, s, "restart in place", phaseEntered(failover.PhaseStop), func(primary pgcluster.NodeID) error {
		return testkit.Until(ctx, "the restart to be accepted", func() bool {
			_, err := s.Client.RestartCluster(ctx, primary, "F22") // refused until every node has written the setting
			return err == nil
		})
	})
	if err != nil {
		return err
	}
	return s.Disturb(ctx, "F22, the setting is put back", func(ctx context.Context) error {
		return setMaxConnections(ctx, s, "")
	})
}

// killLeaderAfter starts an operation, and kills the leader's xpd as soon as the leader logs the phase. The next leader
// continues the operation and opens its epoch. It may need one more epoch if the step in progress did not survive the
// change of leader.
func killLeaderAfter(ctx context.Context, s *simulation.Session, what string, m phaseLogEntry, begin func(primary pgcluster.NodeID) error) error {
	return s.Disturb(ctx, fmt.Sprintf("F22 %s, after %s", what, m.name), func(ctx context.Context) error {
		l, primary, err := awaitLeaderAndPrimary(ctx, s)
		if err != nil {
			return err
		}
		before, err := s.Epoch(ctx)
		if err != nil {
			return err
		}
		log, err := watchLog(s, l)
		if err != nil {
			return err
		}
		if err := begin(primary); err != nil {
			return err
		}
		if _, err := log.await(ctx, m.parts...); err != nil {
			return err
		}
		if err := s.Cluster.KillXPD(l); err != nil {
			return err
		}
		if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
			return fmt.Errorf("writes do not continue without the leader %s: %w", l, err)
		}
		s.Repaired()
		if err := errors.Join(s.Cluster.StartNode(l), s.Cluster.WaitReady(ctx)); err != nil {
			return err
		}
		st, err := awaitOperationEnd(ctx, s)
		if err == nil && (st.Epoch == before && !m.early || st.Epoch > before+2) {
			err = fmt.Errorf("epoch %d became %d without the leader %s", before, st.Epoch, l)
		}
		return err
	})
}

// awaitOperationEnd returns the status once no node reports an operation. It checks every node, because a node that has
// just started may not know of the operation yet.
func awaitOperationEnd(ctx context.Context, s *simulation.Session) (st failover.Status, err error) {
	err = testkit.Until(ctx, "the operation to end", func() bool {
		for _, m := range s.Cluster.Members() {
			var failed error
			if st, failed = s.Cluster.Status(ctx, m.ID); failed != nil || !isWritableAndIdle(st) {
				return false
			}
		}
		return true
	})
	return st, err
}

func TestF24_PromotionHangs(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	by := faulttest.Rules{Patience: 3 * faultTimeout, Hung: 30 * time.Second}
	runUnderLoadWithRules(t, by, func(ctx context.Context, s *simulation.Session) error {
		err := s.Disturb(ctx, "F24 of a failover", func(ctx context.Context) error {
			primary, standbys, err := s.Roles(ctx)
			if err != nil {
				return err
			}
			return hangPromotion(ctx, s, standbys, func() error { return s.Cluster.KillPostgres(primary) })
		})
		if err != nil {
			return err
		}
		return s.Disturb(ctx, "F24 of a switchover", func(ctx context.Context) error {
			_, standbys, err := s.Roles(ctx)
			if err != nil {
				return err
			}
			return hangPromotion(ctx, s, standbys[:1], func() error {
				_, err := switchOverTo(ctx, s, standbys[0])
				return err
			})
		})
	})
}

// hangPromotion suspends the startup processes of the standbys, starts an operation, and resumes all standbys except
// the chosen candidate. The candidate's promotion never finishes, so the operation must choose another node.
func hangPromotion(ctx context.Context, s *simulation.Session, standbys []pgcluster.NodeID, begin func() error) error {
	epoch, err := s.Epoch(ctx)
	if err != nil {
		return err
	}
	resume := map[pgcluster.NodeID]func() error{}
	defer func() {
		for _, r := range resume {
			_ = r() // The server may have been stopped.
		}
	}()
	for _, id := range standbys {
		if resume[id], err = suspendProcesses(s, id, startupTitle); err != nil {
			return err
		}
	}
	if err := begin(); err != nil {
		return err
	}
	st, err := s.Cluster.WaitStatus(ctx, "a standby is promoted", func(st failover.Status) bool {
		return st.Op != nil && st.Op.Phase == failover.PhasePromote && slices.Contains(standbys, st.Op.To)
	})
	if err != nil {
		return err
	}
	hangs := st.Op.To
	s.Say("the promotion of %s hangs", hangs)
	for id, r := range resume {
		if id != hangs {
			if err := r(); err != nil {
				return err
			}
		}
	}
	st, err = s.Cluster.WaitStatus(ctx, "another epoch is open", func(st failover.Status) bool { return st.Epoch > epoch+1 && isWritableAndIdle(st) })
	if err != nil {
		return err
	}
	if st.Primary == hangs {
		return fmt.Errorf("%s is primary although its promotion hangs", hangs)
	}
	s.Repaired()
	return nil
}

// maxAttempts limits how often a test tries to hit a short time window.
const maxAttempts = 3

func TestF25_NewPrimaryDiesBeforeItsBarrier(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 2 * faultTimeout, Hung: 30 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		for range maxAttempts {
			var first pgcluster.NodeID
			err := s.Disturb(ctx, "F25", func(ctx context.Context) (err error) {
				first, err = promoteTwice(ctx, s, s.Cluster.KillPostgres)
				s.Repaired()
				return err
			})
			if err != nil || first != "" {
				return err
			}
		}
		return fmt.Errorf("in %d tries each barrier was passed before the new primary could be killed", maxAttempts)
	})
}

// promoteTwice kills the primary's PostgreSQL, and then calls kill on the new primary between its promotion and its
// barrier. The remaining standby is suspended, so that it cannot acknowledge the barrier. promoteTwice returns the
// killed new primary, or "" if that node passed its barrier too early.
func promoteTwice(ctx context.Context, s *simulation.Session, kill func(pgcluster.NodeID) error) (pgcluster.NodeID, error) {
	primary, standbys, err := s.Roles(ctx)
	if err != nil {
		return "", err
	}
	epoch, err := s.Epoch(ctx)
	if err != nil {
		return "", err
	}
	if err := s.Cluster.KillPostgres(primary); err != nil {
		return "", err
	}
	passed := func(st failover.Status) bool { return st.Epoch > epoch && isWritableAndIdle(st) }
	var first pgcluster.NodeID
	err = pollQuickly(ctx, "the choice of a new primary", func() (bool, error) {
		st, err := s.Client.Cluster(ctx)
		switch {
		case err != nil || passed(st.Status):
			return true, err
		case st.Op != nil && st.Op.Phase == failover.PhasePromote && st.Op.To != primary:
			first = st.Op.To
		}
		return first != "", nil
	})
	if err != nil || first == "" {
		return "", err
	}
	second := standbys[0]
	if second == first {
		second = standbys[1]
	}
	resume, err := suspendPostgres(s.Cluster.Dir(), second)
	defer resume()
	if err != nil {
		return "", err
	}
	st, err := s.Cluster.WaitStatus(ctx, "the barrier is waited for", func(st failover.Status) bool {
		return passed(st) || st.Op != nil && st.Op.Phase == failover.PhaseBarrier && st.Op.To == first
	})
	if err != nil || passed(st) {
		return "", err
	}
	if err := kill(first); err != nil {
		return "", err
	}
	s.Say("%s was promoted and killed before its barrier", first)
	resume()
	st, err = s.Cluster.WaitStatus(ctx, "another epoch is open", func(st failover.Status) bool { return st.Epoch > epoch+1 && isWritableAndIdle(st) })
	if err == nil && st.Primary == first {
		err = fmt.Errorf("%s, which died, was chosen again", first)
	}
	return first, err
}

func TestF26_OneTimelineTwice(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 2 * faultTimeout, Hung: 30 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		for range maxAttempts {
			twice := false
			err := s.Disturb(ctx, "F26", func(ctx context.Context) error {
				first, err := promoteTwice(ctx, s, func(id pgcluster.NodeID) error { return s.Cluster.KillNode(ctx, id) })
				if err != nil || first == "" {
					return err
				}
				if twice, err = hasPrimaryTimeline(ctx, s, first); err != nil {
					return err
				}
				before, err := readDataDirInode(s, first)
				if err != nil {
					return err
				}
				s.Repaired()
				if err := errors.Join(s.Cluster.StartNode(first), s.Cluster.WaitReady(ctx)); err != nil {
					return err
				}
				after, err := readDataDirInode(s, first)
				if err == nil && twice && after == before {
					err = fmt.Errorf("%s kept its data, although it is on a different timeline with the same number", first)
				}
				return err
			})
			if err != nil || twice {
				return err
			}
		}
		return fmt.Errorf("in %d tries no timeline number was used twice", maxAttempts)
	})
}

// hasPrimaryTimeline reports whether the lost node was promoted to the same timeline number as the current primary.
func hasPrimaryTimeline(ctx context.Context, s *simulation.Session, lost pgcluster.NodeID) (bool, error) {
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return false, err
	}
	conn, err := s.Cluster.Admin(ctx, primary)
	if err != nil {
		return false, err
	}
	defer conn.Close(ctx)
	var timeline string
	if err := conn.QueryRow(ctx, `SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)`).Scan(&timeline); err != nil {
		return false, err
	}
	_, err = os.Stat(filepath.Join(s.Cluster.Dir(), string(lost), "pg", "data", "pg_wal", timeline+".history"))
	twice := err == nil
	s.Say("%s is on timeline %s; %s had made it too: %v", primary, timeline, lost, twice)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return twice, err
}

// readDataDirInode returns the inode of a node's data directory. A clone changes the inode.
func readDataDirInode(s *simulation.Session, id pgcluster.NodeID) (uint64, error) {
	info, err := os.Stat(filepath.Join(s.Cluster.Dir(), string(id), "pg", "data"))
	if err != nil {
		return 0, err
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, errors.New("no inode numbers here")
	}
	return st.Ino, nil
}
