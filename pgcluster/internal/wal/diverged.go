package wal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

const (
	keepDiverged  = 5 // directories of diverged WAL to retain, if disk space allows
	manifestFile  = "about.json"
	reservedBytes = 64 << 20 // bytes that must stay free so that the server can start
)

// Diverged stores a node's diverged WAL, which the cluster never received. Each Save creates a subdirectory of Dir.
type Diverged struct {
	Dir   string
	Owner userfs.Owner
	Log   *slog.Logger
}

// manifest describes a directory of diverged WAL, and is stored there. The manifest is written last, which marks completion.
type manifest struct {
	pgcluster.SetAside // the path, time, WAL range and size of the saved WAL

	Checkpoint pgcluster.LSN `json:"checkpoint"` // the data directory's latest checkpoint, which identifies the data directory
}

// Save copies the WAL that only this node has, in complete segments, from the point where the local timeline history
// (lineage) diverges from the upstream's. from is the node's pg_wal directory, and c is its control file. Save deletes older copies
// if there are more than keepDiverged, or to make disk space.
func (d Diverged) Save(ctx context.Context, from Dir, c Control, upstream pgcluster.Lineage) error {
	local, err := from.Lineage(c.NewestTimeline())
	if err != nil {
		return err
	}
	forkPoint, diverged := findDivergence(upstream, local)
	if !diverged && len(local) > 0 {
		forkPoint.LSN = local[len(local)-1].At
	}
	f := manifest{SetAside: pgcluster.SetAside{At: time.Now().UTC(), From: forkPoint}, Checkpoint: c.Checkpoint}
	end, known, err := from.End(c)
	if err != nil {
		return err
	}
	if f.To = end.LSN; !known {
		f.To, _ = from.FindEnd(c, local)
	}
	segments, err := from.Segments()
	if err != nil {
		return err
	}
	segments = slices.DeleteFunc(segments, func(s Segment) bool {
		atOrAfterFork := s.Timeline == forkPoint.Timeline && s.Number >= segmentOf(s.Timeline, forkPoint.LSN, s.Size).Number
		return (!atOrAfterFork && !descendsFrom(local, forkPoint.Timeline, s.Timeline)) || !s.hasPage(from, s.start())
	})
	if len(segments) == 0 || d.isAlreadySaved(f) {
		return nil
	}
	if err := d.freeDiskSpace(ctx, uint64(len(segments))*segments[0].Size+reservedBytes); err != nil {
		return err
	}
	f.Path = filepath.Join(d.Dir, divergedDirName(c.NewestTimeline(), f.SetAside, d.listManifests()))
	if err := d.copySegments(ctx, from, segments, f); err != nil {
		return fmt.Errorf("save diverged WAL: %w", err)
	}
	d.Log.InfoContext(ctx, "saved diverged WAL", "folder", f.Path, "segments", len(segments))
	return d.prune()
}

func (d Diverged) copySegments(ctx context.Context, from Dir, segments []Segment, f manifest) error {
	if err := d.Owner.Mkdir(f.Path); err != nil {
		return err
	}
	for _, s := range segments {
		n, err := d.copyDurably(ctx, from.file(s.Name()), filepath.Join(f.Path, s.Name()))
		if err != nil {
			return errors.Join(err, d.Owner.RemoveAll(f.Path))
		}
		f.Bytes += n
	}
	b, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return d.Owner.Replace(filepath.Join(f.Path, manifestFile), append(b, '\n'))
}

// isAlreadySaved reports whether an earlier, interrupted attempt has saved the same WAL of the same data directory.
func (d Diverged) isAlreadySaved(candidate manifest) bool {
	return slices.ContainsFunc(d.listManifests(), func(f manifest) bool {
		return f.Checkpoint == candidate.Checkpoint && f.From == candidate.From && f.To == candidate.To
	})
}

// divergedDirName returns the name for a new directory. The name ends in a sequence number above all existing numbers,
// because the clock may step back. The timestamp in the name is only for humans.
func divergedDirName(t pgcluster.Timeline, s pgcluster.SetAside, existing []manifest) string {
	var last uint64
	for _, f := range existing {
		last = max(last, f.sequence())
	}
	return fmt.Sprintf("%d-%s-%s-%d", t, strings.ReplaceAll(s.From.LSN.String(), "/", "_"), s.At.Format("20060102T150405Z"), last+1)
}

// sequence returns the sequence number at the end of the directory's name. It returns 0 for names from older releases,
// which have three parts and end in the timestamp.
func (f manifest) sequence() uint64 {
	parts := strings.Split(filepath.Base(f.Path), "-")
	if len(parts) != 4 {
		return 0
	}
	n, err := strconv.ParseUint(parts[3], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// isComplete reports whether the directory was written completely.
func (f manifest) isComplete() bool { return !f.At.IsZero() }

// listManifests describes the directories of diverged WAL, oldest first. Incomplete directories sort first, so that
// they are deleted first.
func (d Diverged) listManifests() []manifest {
	entries, err := d.Owner.ReadDir(d.Dir)
	if err != nil {
		return nil // The agent creates the directory when it starts.
	}
	var manifests []manifest
	for _, e := range entries {
		path := filepath.Join(d.Dir, e.Name())
		var f manifest
		b, err := d.Owner.ReadFile(filepath.Join(path, manifestFile))
		if err == nil {
			err = json.Unmarshal(b, &f)
		}
		if err != nil {
			f = manifest{}
		}
		f.Path = path
		manifests = append(manifests, f)
	}
	slices.SortFunc(manifests, compareAge)
	return manifests
}

// compareAge orders directories from oldest to newest. The timestamp matters only for directories without a sequence
// number.
func compareAge(x, y manifest) int {
	switch {
	case x.isComplete() && !y.isComplete():
		return 1
	case !x.isComplete() && y.isComplete():
		return -1
	}
	return cmp.Or(cmp.Compare(x.sequence(), y.sequence()), x.At.Compare(y.At), strings.Compare(x.Path, y.Path))
}

// List lists the complete directories of diverged WAL, oldest first.
func (d Diverged) List() []pgcluster.SetAside {
	var complete []pgcluster.SetAside
	for _, f := range d.listManifests() {
		if f.isComplete() {
			complete = append(complete, f.SetAside)
		}
	}
	return complete
}

func (d Diverged) prune() error {
	manifests := d.listManifests()
	for _, f := range manifests[:max(0, len(manifests)-keepDiverged)] {
		if err := d.Owner.RemoveAll(f.Path); err != nil {
			return fmt.Errorf("remove old diverged WAL: %w", err)
		}
	}
	return nil
}

// freeDiskSpace deletes the oldest directories until need bytes are free, because the node cannot rejoin before its WAL
// is saved. It deletes no complete directory if deleting all of them would not be enough.
func (d Diverged) freeDiskSpace(ctx context.Context, need uint64) error {
	free, err := disk.Free(d.Dir)
	if err != nil || free >= need {
		return err
	}
	manifests := d.listManifests()
	for len(manifests) > 0 && !manifests[0].isComplete() {
		if err := d.Owner.RemoveAll(manifests[0].Path); err != nil {
			return fmt.Errorf("cannot remove an incomplete copy of diverged WAL: %w", err)
		}
		manifests = manifests[1:]
	}
	if free, err = disk.Free(d.Dir); err != nil {
		return err
	}
	n := 0
	for ; n < len(manifests) && free < need; n++ {
		free += uint64(max(0, manifests[n].Bytes))
	}
	if free < need {
		return nil
	}
	for _, f := range manifests[:n] {
		d.Log.WarnContext(ctx, "not enough disk space to save diverged WAL; deleting an older copy of diverged WAL", "folder", f.Path, "saved", f.At)
		if err := d.Owner.RemoveAll(f.Path); err != nil {
			return fmt.Errorf("remove old diverged WAL: %w", err)
		}
	}
	return nil
}

// descendsFrom reports whether timeline t comes after timeline common in the local lineage.
func descendsFrom(local pgcluster.Lineage, common, t pgcluster.Timeline) bool {
	beyond := false
	for _, s := range local {
		beyond = beyond || s.Parent == common
		if beyond && s.Child == t {
			return true
		}
	}
	return false
}

// copyDurably copies and fsyncs a file, and returns the number of bytes copied.
func (d Diverged) copyDurably(ctx context.Context, from, to string) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	src, err := d.Owner.Open(from)
	if err != nil {
		return 0, err
	}
	defer src.Close()
	dst, err := d.Owner.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(dst, src)
	return n, errors.Join(err, dst.Sync(), dst.Close())
}
