package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

const (
	readySuffix = ".ready"
	tempSuffix  = ".new" // suffix of a copy in progress

	minFreeBytes = 128 << 20 // bytes that must stay free so that PostgreSQL can start
)

func (a *Archive) wal() wal.Dir      { return wal.In(a.Data, a.Owner) }
func (a *Archive) statusDir() string { return filepath.Join(a.Data, "pg_wal", "archive_status") }

// listReady lists the files that wait for PostgreSQL's archiver, oldest first.
func (a *Archive) listReady() []string {
	entries, err := a.Owner.ReadDir(a.statusDir())
	if err != nil {
		return nil // The data directory does not exist.
	}
	var names []string
	for _, e := range entries {
		if name, ready := strings.CutSuffix(e.Name(), readySuffix); ready {
			names = append(names, name)
		}
	}
	return names
}

func (a *Archive) isStandby() bool {
	_, err := os.Lstat(filepath.Join(a.Data, "standby.signal"))
	return err == nil
}

// SpoolUnarchived copies a former primary's unarchived WAL into the spool directory, from which Run archives the files.
// The argument lineage is the cluster's timeline history. Segments that have diverged from that history are skipped.
// Failures, such as a full disk, are only logged. The node must rejoin anyway, because commits may be waiting for it.
func (a *Archive) SpoolUnarchived(ctx context.Context, lineage pgcluster.Lineage) {
	segments, err := a.wal().Segments()
	if err != nil || len(segments) == 0 || a.isStandby() {
		return // there is nothing to save
	}
	for _, name := range a.listReady() {
		s, ok := wal.ParseSegment(name, segments[0].Size)
		if ok && !lineage.Holds(pgcluster.Position{Timeline: s.Timeline, LSN: s.End()}) {
			continue // The cluster's history diverged before the end of this segment.
		}
		if t, err := wal.ParseTimeline(strings.TrimSuffix(name, ".history"), 16); err == nil && strings.HasSuffix(name, ".history") && t > lineage.Current() {
			continue // A later promotion will use this number, and must be able to archive its own history file.
		}
		err := a.saveFile(name)
		if err == nil { // Mark the file as done, so that this node does not archive it again after a later promotion.
			mark := filepath.Join(a.statusDir(), name)
			err = a.Owner.Rename(mark+readySuffix, mark+".done")
		}
		if err != nil {
			a.Log.ErrorContext(ctx, "failed to spool an unarchived WAL file; the WAL archive may have a gap", "file", name, "error", err)
			continue
		}
		a.Log.InfoContext(ctx, "spooled an unarchived WAL file for later archiving", "file", name)
	}
}

// SpoolLost spools the unarchived WAL that a former primary wrote on the timeline of fork after that position. A restore from that
// timeline can then provide the rows that a promotion has lost. The WAL must be final, and no other node may have written that timeline.
// SpoolLost does nothing without a backup repository, and only logs its failures.
func (a *Archive) SpoolLost(ctx context.Context, fork pgcluster.Position, end pgcluster.LSN) {
	segments, err := a.wal().Segments()
	if err != nil || a.ArchiveFunc() == nil {
		return
	}
	markOf := func(s wal.Segment) string { return filepath.Join(a.statusDir(), s.Name()+".done") }
	segments = slices.DeleteFunc(segments, func(s wal.Segment) bool {
		_, err := a.Owner.ReadFile(markOf(s))
		return err == nil || s.Timeline != fork.Timeline || s.End() <= fork.LSN || uint64(s.End()) >= uint64(end)+s.Size
	})
	if free, err := disk.Free(filepath.Dir(a.SpoolDir)); err == nil && len(segments) > 0 && uint64(len(segments))*segments[0].Size > free/4 {
		a.Log.WarnContext(ctx, "not enough disk space to archive the WAL that a promotion has lost", "segments", len(segments))
		return // The rewind needs the space.
	}
	for _, s := range segments {
		err := a.saveFile(s.Name())
		if err == nil {
			err = a.Owner.Replace(markOf(s), nil)
		}
		if err != nil {
			a.Log.ErrorContext(ctx, "failed to spool WAL that a promotion has lost", "file", s.Name(), "error", err)
			return
		}
	}
}

func (a *Archive) saveFile(name string) error {
	from, err := a.Owner.Open(filepath.Join(a.Data, "pg_wal", name))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer from.Close()
	if free, err := disk.Free(filepath.Dir(a.SpoolDir)); err == nil && free < minFreeBytes {
		return fmt.Errorf("not enough disk space: only %d MB is free in %s", free>>20, filepath.Dir(a.SpoolDir))
	}
	if err := a.Owner.Mkdir(a.SpoolDir); err != nil {
		return err
	}
	path := filepath.Join(a.SpoolDir, name)
	if err := a.Owner.Create(path+tempSuffix, nil); err != nil {
		return err
	}
	to, err := a.Owner.OpenFile(path+tempSuffix, os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	if err = errors.Join(err, to.Sync(), to.Close()); err != nil {
		return errors.Join(err, a.Owner.Remove(path+tempSuffix))
	}
	return a.Owner.RenameDurably(path+tempSuffix, path)
}

// listSpooled lists the saved files that still have to be archived, oldest first.
func (a *Archive) listSpooled() []string {
	entries, err := a.Owner.ReadDir(a.SpoolDir)
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), tempSuffix) {
			names = append(names, e.Name())
		}
	}
	return names
}
