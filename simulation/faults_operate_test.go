package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// These tests cover actions of operators and applications.

func TestF34_CommitsThatDoNotWait(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 2 * faultTimeout}, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F34", func(ctx context.Context) error {
			err := checkSameEpoch(ctx, s, func() error {
				return errors.Join(disableSyncCommitForOtherRole(ctx, s), disableSyncCommitForXPD(ctx, s))
			})
			if err != nil {
				return err
			}
			primary, err := s.Cluster.Primary(ctx)
			if err != nil {
				return err
			}
			return s.Failover(ctx, func() error { return s.Cluster.KillPostgres(primary) })
		})
	})
}

// execOnPrimary runs statements on the primary as the superuser.
func execOnPrimary(ctx context.Context, s *simulation.Session, sql ...string) error {
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return err
	}
	conn, err := s.Cluster.Admin(ctx, primary)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	for _, q := range sql {
		if _, err := conn.Exec(ctx, q); err != nil {
			return fmt.Errorf("%s: %w", q, err)
		}
	}
	return nil
}

// disableSyncCommitForOtherRole turns off synchronous_commit for an application's role, and checks that a metric
// reports it.
func disableSyncCommitForOtherRole(ctx context.Context, s *simulation.Session) error {
	const flag = `{state="weak"} 1`
	err := execOnPrimary(ctx, s, `DROP ROLE IF EXISTS careless`, `CREATE ROLE careless`, `ALTER ROLE careless SET synchronous_commit = off`)
	if err != nil {
		return err
	}
	if err := awaitMetric(ctx, s, flag, true); err != nil {
		return err
	}
	s.Say("a role that commits without waiting is reported")
	if err := execOnPrimary(ctx, s, `DROP ROLE careless`); err != nil {
		return err
	}
	return awaitMetric(ctx, s, flag, false)
}

// awaitMetric waits until a line of the primary's metrics ends in text or, if want is false, until no line does.
func awaitMetric(ctx context.Context, s *simulation.Session, text string, want bool) error {
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return err
	}
	return testkit.Until(ctx, "a metric "+text, func() bool {
		status, body := s.Cluster.Get(ctx, primary, "/metrics")
		return status == http.StatusOK && strings.Contains(body, text+"\n") == want
	})
}

// disableSyncCommitForXPD turns off synchronous_commit for xpd's own role, and waits until xpd reverts the change.
func disableSyncCommitForXPD(ctx context.Context, s *simulation.Session) error {
	if err := execOnPrimary(ctx, s, `ALTER ROLE xpd SET synchronous_commit = off`); err != nil {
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
	defer conn.Close(context.WithoutCancel(ctx))
	return testkit.Until(ctx, "the setting of xpd's role to be taken back", func() bool {
		var weak bool
		err := conn.QueryRow(ctx, `
SELECT EXISTS (SELECT FROM pg_db_role_setting WHERE setrole = 'xpd'::regrole AND setconfig::text LIKE '%synchronous_commit%')`).Scan(&weak)
		return err == nil && !weak
	})
}

func TestF38_PausedThenThePrimaryDies(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	r := runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		for _, end := range []struct {
			name   string
			pause  time.Duration
			resume bool
		}{{"F38, resumed", time.Hour, true}, {"F38, until the pause ends", 6 * time.Second, false}} {
			err := s.Disturb(ctx, end.name, func(ctx context.Context) error {
				return killPrimaryWhilePaused(ctx, s, end.pause, end.resume)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	faulttest.ExpectMove(t, r, true)
}

func TestF38_SwitchoverDuringPause(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	r := runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F38, switchover", func(ctx context.Context) error {
			defer s.Repaired()
			if _, err := s.Client.PauseCluster(ctx, time.Hour, "maintenance of F38"); err != nil {
				return err
			}
			op, err := s.Client.Switchover(ctx, "", "during the pause")
			if err == nil {
				_, err = s.Cluster.WaitStatus(ctx, "the old primary is in the sync set", func(st failover.Status) bool {
					return st.Epoch == op.Epoch && st.Paused != nil && strings.Contains(st.Sync, string(op.From))
				})
			}
			return errors.Join(err, s.Client.ResumeCluster(ctx, "done"))
		})
	})
	faulttest.ExpectMove(t, r, true)
}

// killPrimaryWhilePaused kills the primary's PostgreSQL during a pause. It checks that no failover starts and that the
// status shows the pause. Then it resumes the cluster or lets the pause expire.
func killPrimaryWhilePaused(ctx context.Context, s *simulation.Session, pause time.Duration, resume bool) error {
	const watched = 3 * time.Second
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return err
	}
	p, err := s.Client.PauseCluster(ctx, pause, "maintenance of F38")
	if err != nil {
		return err
	}
	return s.Failover(ctx, func() error {
		if err := s.Cluster.KillPostgres(primary); err != nil {
			return err
		}
		// The responding node may learn of the crash before it learns of the pause.
		st, err := s.Cluster.WaitStatus(ctx, "writes are blocked in a pause", func(st failover.Status) bool {
			return st.Level == failover.LevelNoWrites && st.Paused != nil
		})
		if err != nil {
			return err
		}
		if st.Paused.Reason != "maintenance of F38" || !st.Paused.Until.Equal(p.Until) {
			return fmt.Errorf("the status does not show the pause until %s: %+v", p.Until, st.Paused)
		}
		s.Say("paused: writes %s", st.Writes)
		if err := s.Hold(ctx, watched); err != nil {
			return err
		}
		now, err := awaitStatus(ctx, s, primary)
		if err != nil || now.Epoch != st.Epoch || now.Op != nil {
			return errors.Join(fmt.Errorf("an operation began during the pause: epoch %d, operation %+v", now.Epoch, now.Op), err)
		}
		s.Repaired()
		if !resume {
			return nil
		}
		return s.Client.ResumeCluster(ctx, "done")
	})
}

func TestF42_MaxConnectionsUpAndDown(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	by := faulttest.Rules{Patience: 3 * faultTimeout, Hung: 25 * time.Second}
	runUnderLoadWithRules(t, by, func(ctx context.Context, s *simulation.Session) error {
		for _, step := range []struct {
			name, value string
			lower       bool
		}{{"up", "230", false}, {"down", "170", true}, {"back", "", false}} {
			err := s.Disturb(ctx, "F42 max_connections "+step.name, func(ctx context.Context) error {
				return checkRestartOrder(ctx, s, step.lower, func() error { return setMaxConnections(ctx, s, step.value) })
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// checkRestartOrder checks that a rolling restart opens exactly one epoch. Normally the standbys restart first, and the
// primary then hands over its role. If a setting is lowered, the primary restarts first and keeps its role.
func checkRestartOrder(ctx context.Context, s *simulation.Session, lower bool, restart func() error) error {
	old, standbys, err := s.Roles(ctx)
	if err != nil {
		return err
	}
	epoch, err := s.Epoch(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := restart(); err != nil {
		return err
	}
	st, err := s.Cluster.WaitStatus(ctx, "all are restarted", isWritableAndIdle)
	if err != nil {
		return err
	}
	if st.Epoch != epoch+1 || (st.Primary == old) != lower {
		return fmt.Errorf("%s, primary of epoch %d, was followed by %s of epoch %d", old, epoch, st.Primary, st.Epoch)
	}
	primary, err := readPostgresStartTime(ctx, s, old)
	if err != nil {
		return err
	}
	for _, id := range standbys {
		at, err := readPostgresStartTime(ctx, s, id)
		if err != nil {
			return err
		}
		if !at.After(began) || !primary.After(began) || at.After(primary) != lower {
			return fmt.Errorf("%s was started at %s and %s, the primary of before, at %s: a setting gets lower: %t", id, at, old, primary, lower)
		}
	}
	return nil
}

// setMaxConnections changes max_connections on all nodes and restarts the cluster. An empty value restores the default.
func setMaxConnections(ctx context.Context, s *simulation.Session, value string) error {
	change := client.SettingsChange{Postgres: map[string]*string{"max_connections": &value}, Reason: "F42"}
	want := value
	if value == "" {
		change.Postgres["max_connections"], want = nil, "200"
	}
	if _, err := s.Client.ChangeClusterSettings(ctx, change); err != nil {
		return err
	}
	err := testkit.Until(ctx, "the restart to be accepted", func() bool {
		_, err := s.Client.RestartCluster(ctx, "", "F42") // refused until every node has written the setting
		return err == nil
	})
	if err != nil {
		return err
	}
	for _, m := range s.Cluster.Members() {
		err := testkit.Until(ctx, fmt.Sprintf("max_connections of %s to be %s", m.ID, want), func() bool {
			conn, err := s.Cluster.Admin(ctx, m.ID)
			if err != nil {
				return false
			}
			defer conn.Close(context.WithoutCancel(ctx))
			var got string
			return conn.QueryRow(ctx, `SHOW max_connections`).Scan(&got) == nil && got == want
		})
		if err != nil {
			return err
		}
	}
	s.Repaired()
	return nil
}
