package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

const (
	readySuffix = ".ready"
	halfSuffix  = ".new" // of a copy that is being made

	leastFree = 128 << 20 // bytes, for PostgreSQL to start with
)

func (a *Archive) wal() wal.Dir   { return wal.In(a.Data, a.Owner) }
func (a *Archive) status() string { return filepath.Join(a.Data, "pg_wal", "archive_status") }

// waiting lists the files that wait for PostgreSQL's archiver, oldest first.
func (a *Archive) waiting() []string {
	entries, err := a.Owner.ReadDir(a.status())
	if err != nil {
		return nil // there is no data
	}
	var names []string
	for _, e := range entries {
		if name, ready := strings.CutSuffix(e.Name(), readySuffix); ready {
			names = append(names, name)
		}
	}
	return names
}

func (a *Archive) standby() bool {
	_, err := os.Lstat(filepath.Join(a.Data, "standby.signal"))
	return err == nil
}

// Save copies what waits for the archiver of a primary that is gone, as far as it is part of
// lineage. Where that fails, as on a full disk, the node comes back all the same: commits may
// wait for it.
func (a *Archive) Save(ctx context.Context, lineage pgcluster.Lineage) {
	all, err := a.wal().Segments()
	if err != nil || len(all) == 0 || a.standby() {
		return // there is nothing to save
	}
	for _, name := range a.waiting() {
		s, ok := wal.ParseSegment(name, all[0].Size)
		if ok && !lineage.Holds(pgcluster.Position{Timeline: s.Timeline, LSN: s.End()}) {
			continue // the cluster went another way before its end
		}
		err := a.saveFile(name)
		if err == nil { // its own archiver, when it leads again, is not to meet it once more
			mark := filepath.Join(a.status(), name)
			err = a.Owner.Rename(mark+readySuffix, mark+".done")
		}
		if err != nil {
			a.Log.ErrorContext(ctx, "WAL that is not archived was not saved: the archive may lack it", "file", name, "error", err)
			continue
		}
		a.Log.InfoContext(ctx, "saved WAL that is not archived", "file", name)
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
	if free, err := disk.Free(filepath.Dir(a.Left)); err == nil && free < leastFree {
		return fmt.Errorf("%d MB are free in %s", free>>20, filepath.Dir(a.Left))
	}
	if err := a.Owner.Mkdir(a.Left); err != nil {
		return err
	}
	path := filepath.Join(a.Left, name)
	if err := a.Owner.Create(path+halfSuffix, nil); err != nil {
		return err
	}
	to, err := a.Owner.OpenFile(path+halfSuffix, os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	if err = errors.Join(err, to.Sync(), to.Close()); err != nil {
		return errors.Join(err, a.Owner.Remove(path+halfSuffix))
	}
	return a.Owner.RenameDurably(path+halfSuffix, path)
}

// left lists what was saved and is to be archived, oldest first.
func (a *Archive) left() []string {
	entries, err := a.Owner.ReadDir(a.Left)
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), halfSuffix) {
			names = append(names, e.Name())
		}
	}
	return names
}
