package agent

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// roleAndOverrides reports whether the server is in recovery and, for a primary, whether ALTER SYSTEM has overridden a setting
// that the agent manages. The override also counts while some sessions may not wait for standbys again yet (Settings.Arming).
func (l *leader) roleAndOverrides(ctx context.Context) (recovering, overridden bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := l.work.connection(ctx)
	if err != nil {
		return false, false, err
	}
	recovering, overridden, err = l.guard.Role(ctx, conn)
	return recovering, overridden || l.state.get().Settings.Arming, err
}

// dropOverrides reverts ALTER SYSTEM changes to agent-owned settings.
func (sv *server) dropOverrides(ctx context.Context) error {
	conn, err := sv.work.connection(ctx)
	if err != nil {
		return err
	}
	return sv.guard.Undo(ctx, conn)
}

// prepareSettings determines the settings for the next start. It finds a standby's minimum values, reverts forbidden
// ALTER SYSTEM changes, and identifies the settings that PostgreSQL rejects.
func (sv *server) prepareSettings(ctx context.Context) error {
	if err := sv.findMinimumSettings(ctx); err != nil {
		return err
	}
	reset, err := sv.userSettings.ResetSystem()
	if err != nil {
		return err
	}
	if len(reset) > 0 {
		sv.log.WarnContext(ctx, "reverting ALTER SYSTEM changes before starting PostgreSQL", "settings", strings.Join(reset, ","))
		sv.guard.Changes.Record(time.Now(), reset...)
	}
	if err := sv.userSettings.Validate(ctx); err != nil { // a clone may have brought new settings
		sv.log.WarnContext(ctx, "cannot validate the PostgreSQL settings", "error", err)
	}
	if err := sv.userSettings.FindRejected(ctx); err != nil {
		sv.log.WarnContext(ctx, "cannot determine which setting prevented PostgreSQL from starting", "error", err)
	}
	return nil
}

// findMinimumSettings determines the minimum values of the settings that a standby needs for its next start.
func (sv *server) findMinimumSettings(ctx context.Context) error {
	var needs pgconf.Minimums
	if exists(sv.paths.standbySignal()) {
		fields, err := wal.ControlData(ctx, sv.owner, sv.binDir(), sv.paths.data)
		if err != nil {
			return err
		}
		if needs, err = pgconf.StandbyMinimums(fields); err != nil {
			return err
		}
	}
	sv.userSettings.SetMinimums(needs)
	return nil
}

// stopIfSettingsTooLow stops a standby whose replay has paused because some settings are lower than on its primary.
// Such a standby cannot be promoted, and the next start raises the settings. The result reports whether the standby was
// stopped.
func (sv *server) stopIfSettingsTooLow(ctx context.Context) (bool, error) {
	var paused bool
	err := sv.work.queryRow(ctx, "SELECT CASE WHEN pg_is_in_recovery() THEN pg_get_wal_replay_pause_state() = 'paused' ELSE false END", &paused)
	if err != nil {
		return false, fmt.Errorf("cannot check whether WAL replay is paused: %w", err)
	}
	if !paused {
		return false, nil
	}
	if err := sv.findMinimumSettings(ctx); err != nil {
		return false, err
	}
	conn, err := sv.work.connection(ctx)
	if err != nil {
		return false, err
	}
	tooLow, err := sv.userSettings.Minimums().Unmet(ctx, conn)
	if err != nil || len(tooLow) == 0 {
		return false, err // replay was paused manually
	}
	sv.log.WarnContext(ctx, "restarting the standby, which cannot replay WAL because some settings are lower than on the primary",
		"settings", strings.Join(tooLow, ","))
	sv.publisher.setStep("stopping PostgreSQL to raise " + strings.Join(tooLow, ", "))
	return true, sv.stop(ctx, fastStopTimeout)
}
