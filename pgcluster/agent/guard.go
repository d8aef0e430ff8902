package agent

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// roleAndOverrides reports whether the server is in recovery and, of a primary, whether
// somebody has changed what is the agent's, and that has not been mended in full.
func (l *leader) roleAndOverrides(ctx context.Context) (recovering, overridden bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := l.work.admin(ctx)
	if err != nil {
		return false, false, err
	}
	recovering, overridden, err = l.guard.Role(ctx, conn)
	return recovering, overridden || l.state.get().Settings.Arming, err
}

// dropOverrides takes back what somebody set with ALTER SYSTEM although it is the agent's.
func (sv *server) dropOverrides(ctx context.Context) error {
	conn, err := sv.work.admin(ctx)
	if err != nil {
		return err
	}
	return sv.guard.Undo(ctx, conn)
}

// prepareSettings settles with what the next start is.
func (sv *server) prepareSettings(ctx context.Context) error {
	if err := sv.findNeeds(ctx); err != nil {
		return err
	}
	reset, err := sv.choices.ResetSystem()
	if err != nil {
		return err
	}
	if len(reset) > 0 {
		sv.log.WarnContext(ctx, "taking back what ALTER SYSTEM set before PostgreSQL starts with it", "settings", strings.Join(reset, ","))
		sv.guard.Changes.Note(time.Now(), reset...)
	}
	if err := sv.choices.Validate(ctx); err != nil { // a clone may have brought settings
		sv.log.WarnContext(ctx, "settings not checked", "error", err)
	}
	if err := sv.choices.FindRejected(ctx); err != nil {
		sv.log.WarnContext(ctx, "not known why PostgreSQL did not start", "error", err)
	}
	return nil
}

// findNeeds looks up what the next start needs at least.
func (sv *server) findNeeds(ctx context.Context) error {
	var needs pgconf.Needs
	if exists(sv.paths.standbySignal()) {
		fields, err := wal.ControlData(ctx, sv.owner, sv.binDir(), sv.paths.data)
		if err != nil {
			return err
		}
		if needs, err = pgconf.StandbyNeeds(fields); err != nil {
			return err
		}
	}
	sv.choices.Need(needs)
	return nil
}

// stopLacking stops a standby that has stopped replaying because its primary got more
// of some settings than it has: it could not be promoted. It reports whether it did;
// the next start raises them.
func (sv *server) stopLacking(ctx context.Context) (bool, error) {
	var paused bool
	err := sv.work.queryRow(ctx, "SELECT CASE WHEN pg_is_in_recovery() THEN pg_get_wal_replay_pause_state() = 'paused' ELSE false END", &paused)
	if err != nil {
		return false, fmt.Errorf("ask whether WAL is replayed: %w", err)
	}
	if !paused {
		return false, nil
	}
	if err := sv.findNeeds(ctx); err != nil {
		return false, err
	}
	conn, err := sv.work.admin(ctx)
	if err != nil {
		return false, err
	}
	lacks, err := sv.choices.Needs().Unmet(ctx, conn)
	if err != nil || len(lacks) == 0 {
		return false, err // somebody has paused it
	}
	sv.log.WarnContext(ctx, "restarting a standby that has less than its primary and cannot replay", "settings", strings.Join(lacks, ","))
	sv.publisher.step("stopping to raise " + strings.Join(lacks, ", "))
	return true, sv.stop(ctx, fastStop)
}
