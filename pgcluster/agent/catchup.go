package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// A standby whose upstream no longer has the next WAL catches up from the backup repository. The agent copies the segments into pg_wal
// as part of a follow order. A restore_command would keep fetching WAL after the standby has pledged to a new epoch.

// walFetcher is the optional part of [Backups] with which a standby catches up. FetchWAL returns [errors.ErrUnsupported] if backups are disabled.
type walFetcher interface {
	FetchWAL(ctx context.Context, l pgcluster.Lineage, from pgcluster.LSN) (segments int, err error)
}

// maxStuckRounds is the number of consecutive diagnoses without progress after which a standby is cloned.
const maxStuckRounds = 5

// streamRepair tracks the attempts to get a standby to stream.
type streamRepair struct {
	log         postmaster.LogOffset // the start of the messages that have not been examined
	position    pgcluster.LSN        // the end of the WAL at the last diagnosis
	stuckRounds int
}

// repairStream examines why the node does not stream, and removes the cause if it can. It reports whether only a clone can help.
func (j *joiner) repairStream(ctx context.Context, o pgcluster.Order, repair *streamRepair) (needsClone bool) {
	isStandbySite := o.Site.Source != ""
	walIsGone := slices.ContainsFunc(j.dialer.version().WALGone, repair.log.Contains)
	// Such a node has the history file of an abandoned timeline, which PostgreSQL will not leave.
	wrongTimeline := isStandbySite && repair.log.Contains("is not a child of database system timeline")
	position := j.findNextWAL(repair.log)
	if repair.stuckRounds++; position != repair.position || (!walIsGone && !wrongTimeline) {
		repair.stuckRounds = 0
	}
	switch {
	case walIsGone && j.mayHaveReplayedDivergedWAL(o):
		return true
	case walIsGone:
		// The relay of a standby site may still obtain the WAL for the other nodes.
		if err := j.fetchArchivedWAL(ctx, o, position); errors.Is(err, errors.ErrUnsupported) && !isStandbySite {
			return true
		}
	case repair.log.Contains(slotInUse):
		j.evictFormerRelay(ctx, o)
	}
	repair.log, repair.position = j.postmaster.MarkLog(), position
	return repair.stuckRounds >= maxStuckRounds
}

// mayHaveReplayedDivergedWAL reports whether the server has started without the segment of a timeline switch. For a server that accepts
// connections, chooseRejoinMethod has checked the position.
func (j *joiner) mayHaveReplayedDivergedWAL(o pgcluster.Order) bool {
	_, isMissing := j.wal.FindMissingSwitch(o.Lineage)
	return isMissing && !j.publisher.Report().Running()
}

// findNextWAL returns the position from which the server needs WAL. A rewound server accepts no connections until it has replayed the WAL up
// to the time of the rewind, so only its log has that position.
func (j *joiner) findNextWAL(log postmaster.LogOffset) pgcluster.LSN {
	if r := j.publisher.Report(); r.Running() {
		return r.Position.LSN
	}
	return j.wal.StartOf(log.WordAfter("requested WAL segment "))
}

// cloneForLackOfWAL is the last resort after repairStream.
func (j *joiner) cloneForLackOfWAL(ctx context.Context, o pgcluster.Order) error {
	j.log.WarnContext(ctx, "cloning, because the node cannot get the WAL that it needs", "upstream", o.Upstream)
	return j.rewindOrClone(ctx, o, wal.Clone)
}

// fetchArchivedWAL copies the next WAL from the backup repository, where the server finds it when it retries.
func (j *joiner) fetchArchivedWAL(ctx context.Context, o pgcluster.Order, from pgcluster.LSN) error {
	fetcher, ok := j.backups.(walFetcher)
	if !ok {
		return errors.ErrUnsupported
	}
	j.publisher.setStep("catching up from the backup repository")
	segments, err := fetcher.FetchWAL(ctx, o.Lineage, from)
	if segments > 0 {
		j.log.InfoContext(ctx, "copied WAL from the backup repository", "from", from, "segments", segments)
		j.publisher.awaitReplayBeyond(ctx, from)
	} else {
		j.log.WarnContext(ctx, "neither the upstream nor a backup repository provides the next WAL", "from", from, "error", err)
	}
	return err
}

// awaitReplayBeyond waits briefly until the server has found the copied WAL, even if a new order has ended ctx. A recruit order could
// otherwise take the server's pause between two retries for the end of its WAL.
func (p *publisher) awaitReplayBeyond(ctx context.Context, from pgcluster.LSN) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 500*time.Millisecond)
	defer cancel()
	_ = p.await(ctx, func(r pgcluster.Report) (bool, error) { return r.Replayed > from, nil }) // The WAL may hold no further record.
}
