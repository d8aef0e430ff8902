// Package datadir changes which data directory a node has: a copy is made beside the one that is
// there, and takes its place once it is complete.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Dir is where a node has its data.
type Dir struct {
	Path string
	// Mark is a file that is there while Path holds half of one thing and half of another.
	Mark  string
	Node  pgcluster.NodeID
	Owner userfs.Owner
}

// kept begins the names of what the agent keeps in the data directory itself, where a disk
// is mounted there. PostgreSQL's programs leave it out of copies.
const kept = "pgsql_tmp."

// fixed reports whether nothing can be renamed into the place of the data directory, since
// a disk is mounted there.
func (d Dir) fixed() bool {
	m, err := disk.Mounted(d.Path)
	return err == nil && m
}

// Beside returns where a data directory is until it gets the place of the data, or once it
// has lost it. It is on the same disk.
func (d Dir) Beside(name string) string {
	if d.fixed() {
		return filepath.Join(d.Path, kept+name)
	}
	return d.Path + "." + name
}

// Above returns the folder in which there must be room for a copy.
func (d Dir) Above() string {
	if d.fixed() {
		return d.Path
	}
	return filepath.Dir(d.Path)
}

// Exists reports whether there is data: an empty folder has none, nor has a disk that was just
// made.
func (d Dir) Exists() bool {
	entries, err := os.ReadDir(d.Path) // as root: a new disk is not the owner's yet
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) // what cannot be read is not replaced
	}
	return slices.ContainsFunc(entries, isData)
}

func isData(e fs.DirEntry) bool {
	return e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), kept)
}

// Torn reports whether the data is half of one thing and half of another, as during a rewind.
func (d Dir) Torn() bool { return exists(d.Mark) }

// Whole reports whether there is data that a server could use.
func (d Dir) Whole() bool { return d.Exists() && !d.Torn() }

// Tear notes that the data is about to become half of something else.
func (d Dir) Tear() error { return d.Owner.Replace(d.Mark, nil) }

// Mend notes that the data is whole.
func (d Dir) Mend() error {
	if err := d.Owner.RemoveDurably(d.Mark); err != nil {
		return fmt.Errorf("end rewind: %w", err)
	}
	return nil
}

// StandbySignal is the file that makes a server start as a standby.
func (d Dir) StandbySignal() string { return filepath.Join(d.Path, "standby.signal") }

// MarkStandby makes the next start a standby's.
func (d Dir) MarkStandby() error {
	if exists(d.StandbySignal()) {
		return nil
	}
	if err := d.Owner.Replace(d.StandbySignal(), nil); err != nil {
		return fmt.Errorf("mark as standby: %w", err)
	}
	return nil
}

// Install makes fresh the data directory, and moves what was there to old.
func (d Dir) Install(fresh, old string) error {
	if !d.fixed() {
		if exists(d.Path) {
			if err := d.Owner.RenameDurably(d.Path, old); err != nil {
				return fmt.Errorf("move old data directory aside: %w", err)
			}
		}
		if err := d.Owner.RenameDurably(fresh, d.Path); err != nil {
			return fmt.Errorf("install data directory: %w", err)
		}
		return d.Mend()
	}
	// The files move one by one, and half of them are no data directory.
	if err := d.Tear(); err != nil {
		return fmt.Errorf("install data directory: %w", err)
	}
	err := errors.Join(d.Owner.Mkdir(old), d.moveData(d.Path, old))
	if err == nil {
		err = errors.Join(d.moveData(fresh, d.Path), d.Owner.RemoveAll(fresh))
	}
	if err != nil {
		return fmt.Errorf("install data directory on the disk that is mounted there: %w", err)
	}
	return d.Mend()
}

// TakeAway moves the data directory to a place from which it is deleted.
func (d Dir) TakeAway(to string) error {
	var err error
	if d.fixed() {
		err = errors.Join(d.Owner.Mkdir(to), d.moveData(d.Path, to))
	} else {
		err = d.Owner.RenameDurably(d.Path, to)
	}
	if err != nil {
		return fmt.Errorf("move data directory aside: %w", err)
	}
	return nil
}

// MoveIn makes fresh the data directory, after TakeAway. Unlike Install, it goes on where it was
// broken off.
func (d Dir) MoveIn(fresh string) error {
	var err error
	switch {
	case !exists(fresh):
	case d.fixed():
		if err = d.moveData(fresh, d.Path); err == nil {
			err = d.Owner.RemoveAll(fresh)
		}
	default:
		err = d.Owner.RenameDurably(fresh, d.Path)
	}
	if err != nil {
		return fmt.Errorf("install data directory: %w", err)
	}
	return nil
}

// moveData moves the files of a data directory into another folder of the same disk.
func (d Dir) moveData(from, to string) error {
	entries, err := d.Owner.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !isData(e) {
			continue
		}
		if err := d.Owner.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return errors.Join(d.Owner.SyncDir(from), d.Owner.SyncDir(to))
}

// OwnMount lets PostgreSQL use the top folder of a disk that is mounted in the place of the
// data: it wants that for itself, and copies read everything in it.
func (d Dir) OwnMount() error {
	if d.Owner.Credential == nil || !d.fixed() {
		return nil
	}
	err := errors.Join(d.Owner.Provide(d.Path), d.Owner.Chmod(d.Path, 0o700))
	if found := filepath.Join(d.Path, "lost+found"); exists(found) {
		err = errors.Join(err, d.Owner.Provide(found))
	}
	return err
}

// Old returns a new place for data that has to make way.
func (d Dir) Old() string { return d.Beside(fmt.Sprintf("old-%d", time.Now().UnixNano())) }

// Half is where data is that has to be deleted, so that no part of it passes for data.
func (d Dir) Half() string { return d.Beside("half") }

// listOld returns the data directories that were moved aside, the oldest first.
func (d Dir) listOld() ([]string, error) {
	old, err := d.Owner.Glob(d.Beside("old-*")) // sorted
	if err != nil {
		return nil, fmt.Errorf("find old data: %w", err)
	}
	return old, nil
}

// RemoveOld deletes the data that had to make way, but for the oldest.
func (d Dir) RemoveOld(keep int) error {
	old, err := d.listOld()
	if err != nil {
		return err
	}
	for _, dir := range old[min(keep, len(old)):] {
		if err := d.Remove(dir); err != nil {
			return err
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
