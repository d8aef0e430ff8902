package simulation_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// Settings are applied on trial under load. Confirmed settings stay, and all other settings are reverted.
func TestTuneApply(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	by := faulttest.Rules{Patience: 2 * faultTimeout}
	runUnderLoadWithRules(t, by, func(ctx context.Context, s *simulation.Session) error {
		began, err := readMemorySettings(ctx, s, s.Cluster.Members()[0].ID)
		if err != nil {
			return err
		}
		for _, part := range []struct {
			name string
			play func(context.Context, *simulation.Session) error
		}{
			{"settings that are confirmed", applyAndConfirm},
			{"settings that PostgreSQL does not start with", applyUnstartableSettings},
			{"settings that nobody confirms", applyWithoutConfirming},
			{"settings that are taken back later", func(ctx context.Context, s *simulation.Session) error { return undoSettings(ctx, s, began) }},
		} {
			if err := s.Disturb(ctx, part.name, func(ctx context.Context) error {
				defer s.Repaired()
				return part.play(ctx, s)
			}); err != nil {
				return fmt.Errorf("%s: %w", part.name, err)
			}
		}
		return nil
	})
}

// runPgctlTune runs pgctl tune, checks the exit code, and returns the final event.
func runPgctlTune(ctx context.Context, s *simulation.Session, code int, args ...string) (failover.Event, error) {
	d := &pgctlRunner{cluster: s.Cluster}
	got, err := d.pgctl(ctx, append([]string{"--json", "tune"}, args...)...)
	if err == nil && got.code != code {
		err = fmt.Errorf("exit code %d, want %d", got.code, code)
	}
	var e failover.Event
	if err == nil {
		err = json.Unmarshal([]byte(got.out), &e)
	}
	if err != nil {
		return e, fmt.Errorf("pgctl tune %v: %w:\n%s%s", args, err, got.out, got.err)
	}
	return e, nil
}

func applyAndConfirm(ctx context.Context, s *simulation.Session) error {
	e, err := runPgctlTune(ctx, s, 0, "apply", "-y", "--watch=1s", "shared_buffers=130MB", "work_mem=5MB")
	if err != nil || e.Kind != failover.EventConfirmed {
		return errors.Join(err, fmt.Errorf("the trial ended as %s: %s", e.Kind, e.Reason))
	}
	return checkMemorySettings(ctx, s, "130MB", "5MB")
}

func applyUnstartableSettings(ctx context.Context, s *simulation.Session) error {
	return checkSameEpoch(ctx, s, func() error {
		e, err := runPgctlTune(ctx, s, 4, "apply", "-y", "--watch=1s", "shared_preload_libraries=no_such_library", "work_mem=6MB")
		if err != nil || e.Kind != failover.EventTakenBack {
			return errors.Join(err, fmt.Errorf("the trial ended as %s: %s", e.Kind, e.Reason))
		}
		s.Say("taken back: %s", e.Reason)
		return checkMemorySettings(ctx, s, "130MB", "5MB")
	})
}

func applyWithoutConfirming(ctx context.Context, s *simulation.Session) error {
	return checkSameEpoch(ctx, s, func() error {
		trial, err := s.Client.Trials().Begin(ctx, failover.Wish{Set: map[string]string{"work_mem": "7MB"}, Within: time.Second})
		if err != nil {
			return err
		}
		err = testkit.Until(ctx, "it to be taken back", func() bool {
			events, err := s.Client.ClusterHistory(ctx, 5)
			for _, e := range events {
				if err == nil && e.Trial != nil && e.Trial.ID == trial.ID && e.Kind == failover.EventTakenBack {
					return true
				}
			}
			return false
		})
		if err != nil {
			return err
		}
		return checkMemorySettings(ctx, s, "130MB", "5MB")
	})
}

func undoSettings(ctx context.Context, s *simulation.Session, began [2]string) error {
	e, err := runPgctlTune(ctx, s, 0, "undo", "-y")
	if err != nil || e.Kind != failover.EventTakenBack {
		return errors.Join(err, fmt.Errorf("the trial ended as %s: %s", e.Kind, e.Reason))
	}
	return checkMemorySettings(ctx, s, began[0], began[1])
}

// checkMemorySettings checks shared_buffers and work_mem on every node.
func checkMemorySettings(ctx context.Context, s *simulation.Session, buffers, work string) error {
	for _, m := range s.Cluster.Members() {
		got, err := readMemorySettings(ctx, s, m.ID)
		if err != nil || got != [2]string{buffers, work} {
			return errors.Join(err, fmt.Errorf("%s runs with shared_buffers and work_mem %v, want %s and %s", m.ID, got, buffers, work))
		}
	}
	return nil
}

// readMemorySettings returns shared_buffers and work_mem of a node.
func readMemorySettings(ctx context.Context, s *simulation.Session, id pgcluster.NodeID) (got [2]string, err error) {
	conn, err := s.Cluster.Admin(ctx, id)
	if err != nil {
		return got, err
	}
	defer conn.Close(ctx)
	return got, conn.QueryRow(ctx, `SELECT current_setting('shared_buffers'), current_setting('work_mem')`).Scan(&got[0], &got[1])
}
