package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// DamagedWALError means that a restore needs a WAL file that has turned out to be damaged.
type DamagedWALError struct {
	File string
	// Start is the position at which the file starts. A preview of a restore to Start makes a node read the file, after which
	// the cluster treats the file as missing.
	Start pgcluster.RestoreTarget
}

func (e *DamagedWALError) Error() string {
	return fmt.Sprintf("WAL file %s is damaged, so recovery cannot pass it: restore to an earlier time or from another repository. "+
		"pgctl backup list shows the periods that you can restore", e.File)
}

func (a *walArchive) newDamageError(number uint64) error {
	start := pgcluster.RestoreTarget{Before: pgcluster.LSN(number * a.size), Timeline: a.lineage.Current()}
	return &DamagedWALError{File: a.segment(number).Name(), Start: start}
}

// isSuspect reports whether there is a reason to read a segment's file during a check that otherwise only lists files.
func (a *walArchive) isSuspect(name string, file archivedFile) bool {
	return file.size == 0 || slices.Contains(a.source.damaged, pgcluster.DamagedWAL{Place: a.source.repo.Place(), File: name})
}

// isDamaged reads a segment and reports whether its content is wrong. A missing segment is not damaged.
func (a *walArchive) isDamaged(ctx context.Context, name string) (bool, error) {
	_, err := a.readFile(ctx, name)
	if errors.Is(err, errDamaged) || errors.Is(err, errNotArchived) {
		return errors.Is(err, errDamaged), nil
	}
	return false, err
}

// findDamageAtEnd returns a DamagedWALError if one of the segments at which recovery has ended is damaged. The server's log
// cannot tell, because PostgreSQL takes a record with a wrong checksum for the end of the WAL.
func (s server) findDamageAtEnd(ctx context.Context) error {
	a := s.plan.wal
	last := a.numberOf(s.plan.starts[s.plan.backup.Name])
	if segment, ok := wal.ParseSegment(s.lastLogMatch(restoredSegment), a.size); ok {
		last = segment.Number
	}
	for _, n := range []uint64{last, last + 1} {
		name := a.segment(n).Name()
		if name == s.plan.backup.Missing.File {
			break // The plan has already accounted for this file.
		}
		if damaged, _ := a.isDamaged(ctx, name); damaged { // An unreadable repository is no evidence of damage.
			return a.newDamageError(n)
		}
	}
	return nil
}

// checkLatestReached returns an error if a recovery without a target has ended early at a damaged file.
func (s server) checkLatestReached(ctx context.Context) error {
	if !s.plan.target.IsLatest() {
		return nil
	}
	return s.findDamageAtEnd(ctx)
}

// trackDamage gives s the damaged WAL files that the cluster or this node knows of. It also makes s add any other damaged
// file to the node's report, and request a check of the WAL archive.
func (r *Runner) trackDamage(s *source) {
	repo := s.repo
	known := append(slices.Clip(r.Goal().Damaged), pgcluster.DamagedWAL{Place: repo.Place(), File: r.repositoryState(repo).Damaged})
	s.damaged = known
	s.onDamage = func(file string) {
		if !slices.Contains(known, pgcluster.DamagedWAL{Place: repo.Place(), File: file}) {
			r.updateRepository(repo, func(state *repositoryState) { state.Damaged, state.verifyRequested = file, true })
		}
	}
}
