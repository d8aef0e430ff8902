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
	keepDiverged = 5 // folders of diverged WAL that stay if there is room
	aboutFile    = "about.json"
	spare        = 64 << 20 // bytes that must stay free for a server to start with
)

// Diverged is where a node keeps the WAL that it had to give up: each time in a folder of its
// own.
type Diverged struct {
	Dir   string
	Owner userfs.Owner
	Log   *slog.Logger
}

// about describes a folder of diverged WAL. It is the last file to be written there.
type about struct {
	pgcluster.SetAside

	Checkpoint pgcluster.LSN `json:"checkpoint"` // latest of the data directory: which of them it was
}

// Save copies the WAL that only this node has: from where its lineage and the upstream's
// part, in whole segments.
func (k Diverged) Save(ctx context.Context, from Dir, c Control, upstream pgcluster.Lineage) error {
	local, err := from.Lineage(c.Newest())
	if err != nil {
		return err
	}
	parted, diverged := divergence(upstream, local)
	if !diverged && len(local) > 0 {
		parted.LSN = local[len(local)-1].At
	}
	f := about{SetAside: pgcluster.SetAside{At: time.Now().UTC(), From: parted}, Checkpoint: c.Checkpoint}
	end, known, err := from.End(c)
	if err != nil {
		return err
	}
	if f.To = end.LSN; !known {
		f.To, _ = from.FindEnd(c, local)
	}
	all, err := from.Segments()
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(s Segment) bool {
		past := s.Timeline == parted.Timeline && s.Number >= segmentOf(s.Timeline, parted.LSN, s.Size).Number
		return (!past && !leadsBeyond(local, parted.Timeline, s.Timeline)) || !s.written(from, s.start())
	})
	if len(all) == 0 || k.savedBefore(f) {
		return nil
	}
	if err := k.makeRoom(ctx, uint64(len(all))*all[0].Size+spare); err != nil {
		return err
	}
	f.Path = filepath.Join(k.Dir, nameDiverged(c.Newest(), f.SetAside, k.folders()))
	if err := k.copySegments(ctx, from, all, f); err != nil {
		return fmt.Errorf("save diverged WAL: %w", err)
	}
	k.Log.InfoContext(ctx, "saved diverged WAL", "folder", f.Path, "segments", len(all))
	return k.prune()
}

func (k Diverged) copySegments(ctx context.Context, from Dir, all []Segment, f about) error {
	if err := k.Owner.Mkdir(f.Path); err != nil {
		return err
	}
	for _, s := range all {
		n, err := k.copyDurably(ctx, from.file(s.Name()), filepath.Join(f.Path, s.Name()))
		if err != nil {
			return errors.Join(err, k.Owner.RemoveAll(f.Path))
		}
		f.Bytes += n
	}
	b, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return k.Owner.Replace(filepath.Join(f.Path, aboutFile), append(b, '\n'))
}

// savedBefore reports whether the same WAL of the same data directory was set aside
// already, by an attempt that got no further.
func (k Diverged) savedBefore(now about) bool {
	return slices.ContainsFunc(k.folders(), func(f about) bool {
		return f.Checkpoint == now.Checkpoint && f.From == now.From && f.To == now.To
	})
}

// nameDiverged returns a folder's name. It ends in a number that is above those of all that
// are there, because a clock may step back; the time before it is for people.
func nameDiverged(t pgcluster.Timeline, s pgcluster.SetAside, there []about) string {
	var last uint64
	for _, f := range there {
		last = max(last, f.number())
	}
	return fmt.Sprintf("%d-%s-%s-%d", t, strings.ReplaceAll(s.From.LSN.String(), "/", "_"), s.At.Format("20060102T150405Z"), last+1)
}

// number returns what the folder's name ends in, or 0 if an xpd made it that had no
// numbers yet: the third and last part of its names was a time.
func (f about) number() uint64 {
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

// whole reports whether everything was written.
func (f about) whole() bool { return !f.At.IsZero() }

// folders describes the folders of diverged WAL, oldest first. Half a folder
// is the oldest of all, because it is the first to go.
func (k Diverged) folders() []about {
	entries, err := k.Owner.ReadDir(k.Dir)
	if err != nil {
		return nil // it is made when the agent begins
	}
	var all []about
	for _, e := range entries {
		path := filepath.Join(k.Dir, e.Name())
		var f about
		b, err := k.Owner.ReadFile(filepath.Join(path, aboutFile))
		if err == nil {
			err = json.Unmarshal(b, &f)
		}
		if err != nil {
			f = about{}
		}
		f.Path = path
		all = append(all, f)
	}
	slices.SortFunc(all, older)
	return all
}

// older compares by age. Time is of use only for folders that have no number.
func older(x, y about) int {
	switch {
	case x.whole() && !y.whole():
		return 1
	case !x.whole() && y.whole():
		return -1
	}
	return cmp.Or(cmp.Compare(x.number(), y.number()), x.At.Compare(y.At), strings.Compare(x.Path, y.Path))
}

// Kept lists what was saved, oldest first.
func (k Diverged) Kept() []pgcluster.SetAside {
	var kept []pgcluster.SetAside
	for _, f := range k.folders() {
		if f.whole() {
			kept = append(kept, f.SetAside)
		}
	}
	return kept
}

func (k Diverged) prune() error {
	all := k.folders()
	for _, f := range all[:max(0, len(all)-keepDiverged)] {
		if err := k.Owner.RemoveAll(f.Path); err != nil {
			return fmt.Errorf("remove old diverged WAL: %w", err)
		}
	}
	return nil
}

// makeRoom deletes the oldest folders, as many as it takes to have so many bytes free;
// none if all of them are too few. The node does not come back before its WAL is saved.
func (k Diverged) makeRoom(ctx context.Context, need uint64) error {
	free, err := disk.Free(k.Dir)
	if err != nil || free >= need {
		return err
	}
	all := k.folders()
	for len(all) > 0 && !all[0].whole() {
		if err := k.Owner.RemoveAll(all[0].Path); err != nil {
			return fmt.Errorf("remove half-saved WAL: %w", err)
		}
		all = all[1:]
	}
	if free, err = disk.Free(k.Dir); err != nil {
		return err
	}
	n := 0
	for ; n < len(all) && free < need; n++ {
		free += uint64(max(0, all[n].Bytes))
	}
	if free < need {
		return nil
	}
	for _, f := range all[:n] {
		k.Log.WarnContext(ctx, "no room to save diverged WAL, deleting what was saved before it", "folder", f.Path, "saved", f.At)
		if err := k.Owner.RemoveAll(f.Path); err != nil {
			return fmt.Errorf("remove old diverged WAL: %w", err)
		}
	}
	return nil
}

// leadsBeyond reports whether t comes after common on the local lineage.
func leadsBeyond(local pgcluster.Lineage, common, t pgcluster.Timeline) bool {
	beyond := false
	for _, s := range local {
		beyond = beyond || s.Parent == common
		if beyond && s.Child == t {
			return true
		}
	}
	return false
}

// copyDurably returns how many bytes it has copied.
func (k Diverged) copyDurably(ctx context.Context, from, to string) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	src, err := k.Owner.Open(from)
	if err != nil {
		return 0, err
	}
	defer src.Close()
	dst, err := k.Owner.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(dst, src)
	return n, errors.Join(err, dst.Sync(), dst.Close())
}
