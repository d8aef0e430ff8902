package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Before a forced promotion, a standby that has pledged replays the newer WAL in the backup repositories. As in catchup.go, the
// agent copies the segments into pg_wal, so a repository that hangs cannot block the promotion that follows.

// archiveCopier is the optional part of [Backups] that provides all archived WAL after a position.
type archiveCopier interface {
	// FetchNewerWAL calls copied after each segment, with the end of that segment and the end of the repository's WAL.
	FetchNewerWAL(ctx context.Context, l pgcluster.Lineage, from pgcluster.LSN, copied func(upTo, end pgcluster.LSN) error) error
}

// maxReplayBacklog limits the copied WAL that waits for its replay, which can delay the promotion beyond the operator's limit.
const maxReplayBacklog = 64 << 20

// replayArchive replays the archived WAL of the lineage l. It returns only errors of the local server, so that the order is retried.
// Any other problem ends the replay and is reported.
func (rc *recruiter) replayArchive(ctx context.Context, l pgcluster.Lineage) error {
	rc.publisher.setStep("looking for newer WAL in the backup repository")
	now, err := rc.observer.observeNow(ctx)
	if err != nil {
		return err
	}
	from := now.position.LSN
	var serverErr error
	problem := rc.copyArchivedWAL(ctx, l, from, func(upTo, end pgcluster.LSN) error {
		rc.publisher.setStep(fmt.Sprintf("replaying WAL from the backup repository: %d of %d MB", (upTo-from)>>20, (end-from)>>20))
		if slices.ContainsFunc(rc.storage.disks(), func(d pgcluster.Disk) bool { return d.Use != "state" && d.Tight() }) {
			return errors.New("the disk is almost full")
		}
		serverErr = rc.awaitReplay(ctx, max(upTo, maxReplayBacklog)-maxReplayBacklog)
		return serverErr
	})
	if ctx.Err() != nil {
		rc.publisher.awaitReplayBeyond(ctx, from)
		return ctx.Err()
	}
	if serverErr != nil {
		return serverErr
	}
	if err := rc.awaitReplay(ctx, ^pgcluster.LSN(0)); err != nil {
		return err
	}
	if problem != nil {
		rc.log.WarnContext(ctx, "cannot replay all WAL of the backup repositories", "error", problem)
		rc.publisher.publish(func(r *pgcluster.Report) { r.Order.ReplayProblem = problem.Error() })
	}
	return nil
}

func (rc *recruiter) copyArchivedWAL(ctx context.Context, l pgcluster.Lineage, from pgcluster.LSN, copied func(upTo, end pgcluster.LSN) error) error {
	copier, ok := rc.backups.(archiveCopier)
	if !ok {
		return errors.ErrUnsupported
	}
	// PostgreSQL would ignore the segments of a timeline that it does not know, and its promotion could then reuse that number.
	if local, err := rc.wal.Lineage(l.Current()); err != nil || !slices.Equal(local, l) {
		return errors.Join(err, fmt.Errorf("the node has not received timeline %d", l.Current()))
	}
	return copier.FetchNewerWAL(ctx, l, from, copied)
}

// replayStateSQL returns the replay position, whether the replay waits for more WAL, and the milliseconds between its attempts.
const replayStateSQL = `
SELECT pg_last_wal_replay_lsn()::text,
	EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
	(SELECT setting::int FROM pg_settings WHERE name = 'wal_retrieve_retry_interval')`

// awaitReplay waits until the replay has reached target, or has found no further record in several attempts.
func (rc *recruiter) awaitReplay(ctx context.Context, target pgcluster.LSN) error {
	last, advanced := pgcluster.LSN(0), time.Now()
	return pollUntil(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		var text string
		var isIdle bool
		var retryMillis int
		if err := rc.work.queryRow(ctx, replayStateSQL, &text, &isIdle, &retryMillis); err != nil {
			return false, fmt.Errorf("read the replay position: %w", err)
		}
		replayed, err := pgcluster.ParseLSN(text)
		if err != nil || replayed >= target {
			return true, err
		}
		if replayed != last {
			last, advanced = replayed, time.Now()
			return false, nil
		}
		if isIdle {
			return time.Since(advanced) >= 3*time.Duration(retryMillis)*time.Millisecond, nil
		}
		stopped, err := rc.server.stopIfSettingsTooLow(ctx)
		if err == nil && stopped {
			err = errSettingsTooLow
		}
		return false, err
	})
}
