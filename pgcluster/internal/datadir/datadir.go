// Package datadir replaces a node's data directory safely. The new copy is built next to the current directory, and
// moved into place once it is complete.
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

// Dir is a node's PostgreSQL data directory.
type Dir struct {
	Path string
	// MarkerPath is the path of a marker file that exists while the data in Path is inconsistent.
	MarkerPath string
	Node       pgcluster.NodeID
	Owner      userfs.Owner
}

// stagingPrefix is the name prefix of the directories that the agent keeps inside the data directory when that is a
// mount point. PostgreSQL's tools exclude this prefix from copies.
const stagingPrefix = "pgsql_tmp."

// isMountPoint reports whether the data directory is a mount point, and so cannot be replaced by a rename.
func (d Dir) isMountPoint() bool {
	m, err := disk.Mounted(d.Path)
	return err == nil && m
}

// SiblingPath returns a path on the same file system for a data directory that is waiting to be installed or has been
// replaced.
func (d Dir) SiblingPath(name string) string {
	if d.isMountPoint() {
		return filepath.Join(d.Path, stagingPrefix+name)
	}
	return d.Path + "." + name
}

// StagingParent returns the directory that needs free space for a copy.
func (d Dir) StagingParent() string {
	if d.isMountPoint() {
		return d.Path
	}
	return filepath.Dir(d.Path)
}

// Exists reports whether the directory contains data. An empty directory and a newly formatted disk contain none.
func (d Dir) Exists() bool {
	entries, err := os.ReadDir(d.Path) // as root: the owner cannot access a new disk yet
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) // An unreadable directory must not be replaced.
	}
	return slices.ContainsFunc(entries, isData)
}

func isData(e fs.DirEntry) bool {
	return e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), stagingPrefix)
}

// IsInconsistent reports whether the data is marked as inconsistent, for example during a rewind.
func (d Dir) IsInconsistent() bool { return exists(d.MarkerPath) }

// IsConsistent reports whether the data exists and is not marked as inconsistent.
func (d Dir) IsConsistent() bool { return d.Exists() && !d.IsInconsistent() }

// MarkInconsistent marks the data as inconsistent, before an operation that rewrites the data in place.
func (d Dir) MarkInconsistent() error { return d.Owner.Replace(d.MarkerPath, nil) }

// MarkConsistent marks the data as consistent again, by removing the marker file.
func (d Dir) MarkConsistent() error {
	if err := d.Owner.RemoveDurably(d.MarkerPath); err != nil {
		return fmt.Errorf("cannot mark the data directory as consistent: %w", err)
	}
	return nil
}

// StandbySignal is the file that makes a server start as a standby.
func (d Dir) StandbySignal() string { return filepath.Join(d.Path, "standby.signal") }

// MarkStandby makes the server start as a standby next time.
func (d Dir) MarkStandby() error {
	if exists(d.StandbySignal()) {
		return nil
	}
	if err := d.Owner.Replace(d.StandbySignal(), nil); err != nil {
		return fmt.Errorf("create standby.signal: %w", err)
	}
	return nil
}

// Install moves the current data directory to oldPath, and moves the directory newPath into its place.
func (d Dir) Install(newPath, oldPath string) error {
	if !d.isMountPoint() {
		if exists(d.Path) {
			if err := d.Owner.RenameDurably(d.Path, oldPath); err != nil {
				return fmt.Errorf("cannot move the old data directory out of the way: %w", err)
			}
		}
		if err := d.Owner.RenameDurably(newPath, d.Path); err != nil {
			return fmt.Errorf("install data directory: %w", err)
		}
		return d.MarkConsistent()
	}
	// The files move one by one, so the directory is inconsistent until all have moved.
	if err := d.MarkInconsistent(); err != nil {
		return fmt.Errorf("install data directory: %w", err)
	}
	err := errors.Join(d.Owner.Mkdir(oldPath), d.moveData(d.Path, oldPath))
	if err == nil {
		err = errors.Join(d.moveData(newPath, d.Path), d.Owner.RemoveAll(newPath))
	}
	if err != nil {
		return fmt.Errorf("cannot install data directory inside its mount point: %w", err)
	}
	return d.MarkConsistent()
}

// MoveOut moves the data directory to the given path, for later deletion.
func (d Dir) MoveOut(to string) error {
	var err error
	if d.isMountPoint() {
		err = errors.Join(d.Owner.Mkdir(to), d.moveData(d.Path, to))
	} else {
		err = d.Owner.RenameDurably(d.Path, to)
	}
	if err != nil {
		return fmt.Errorf("cannot move the data directory for deletion: %w", err)
	}
	return nil
}

// MoveIn makes newPath the data directory, after MoveOut. Unlike Install, it can resume after an interruption.
func (d Dir) MoveIn(newPath string) error {
	var err error
	switch {
	case !exists(newPath):
	case d.isMountPoint():
		if err = d.moveData(newPath, d.Path); err == nil {
			err = d.Owner.RemoveAll(newPath)
		}
	default:
		err = d.Owner.RenameDurably(newPath, d.Path)
	}
	if err != nil {
		return fmt.Errorf("install data directory: %w", err)
	}
	return nil
}

// moveData moves the contents of a data directory into another directory on the same file system.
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

// ChownMountPoint gives the mount point and its lost+found to PostgreSQL's user if the data directory is a mount point.
// PostgreSQL requires exclusive ownership, and base backups read every entry.
func (d Dir) ChownMountPoint() error {
	if d.Owner.Credential == nil || !d.isMountPoint() {
		return nil
	}
	err := errors.Join(d.Owner.MkdirAndChown(d.Path), d.Owner.Chmod(d.Path, 0o700))
	if found := filepath.Join(d.Path, "lost+found"); exists(found) {
		err = errors.Join(err, d.Owner.MkdirAndChown(found))
	}
	return err
}

// NewReplacedPath returns a new path for a data directory that is being replaced.
func (d Dir) NewReplacedPath() string {
	return d.SiblingPath(fmt.Sprintf("old-%d", time.Now().UnixNano()))
}

// TrashPath returns the path to which a data directory is moved for deletion, so that a partly deleted directory is never
// mistaken for data.
func (d Dir) TrashPath() string { return d.SiblingPath("half") }

// listOld returns the replaced data directories, oldest first.
func (d Dir) listOld() ([]string, error) {
	old, err := d.Owner.Glob(d.SiblingPath("old-*")) // Glob sorts the names.
	if err != nil {
		return nil, fmt.Errorf("list replaced data directories: %w", err)
	}
	return old, nil
}

// RemoveOld deletes the replaced data directories, except for the keep oldest directories.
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
