// Package atomicfile replaces files atomically: a reader sees the old content or the new content, never a partial file.
//
// The new content is first written to .NAME.new in the same directory. The next attempt overwrites a temporary file
// that a crash has left, so stale keys and passwords do not accumulate.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Replace atomically writes the file at path. After Replace returns, the file survives a power failure.
func Replace(path string, content []byte, mode fs.FileMode) error {
	return replace(path, content, createOptions{mode: mode, sync: true})
}

// ReplaceUnsynced is like Replace, but does not call fsync. A power failure can leave the old file or an empty file.
func ReplaceUnsynced(path string, content []byte, mode fs.FileMode) error {
	return replace(path, content, createOptions{mode: mode})
}

// Rewrite is like Replace, but preserves the mode and the owner of an existing file. A new file gets exactly mode,
// regardless of the umask.
func Rewrite(path string, content []byte, mode fs.FileMode) error {
	var owner *syscall.Stat_t
	old, err := os.Stat(path)
	switch {
	case err == nil:
		mode = old.Mode().Perm()
		if stat, ok := old.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
			owner = stat
		}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return replace(path, content, createOptions{mode: mode, owner: owner, ignoreUmask: true, sync: true})
}

// Create removes any file at path and writes a new one. It is not atomic, and it does not follow a symlink at path.
func Create(path string, content []byte, mode fs.FileMode) error {
	return create(path, content, createOptions{mode: mode})
}

// createOptions controls how a file is created.
type createOptions struct {
	mode        fs.FileMode
	owner       *syscall.Stat_t // nil for the user of this process
	ignoreUmask bool            // apply mode regardless of the umask
	sync        bool            // call fsync on the file and, after a rename, on its directory
}

func replace(path string, content []byte, opts createOptions) error {
	tempPath := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".new")
	if err := create(tempPath, content, opts); err != nil {
		return err
	}
	if !opts.sync {
		return os.Rename(tempPath, path)
	}
	return Rename(tempPath, path)
}

func create(path string, content []byte, opts createOptions) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_NOFOLLOW, opts.mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil && opts.owner != nil {
		err = f.Chown(int(opts.owner.Uid), int(opts.owner.Gid))
	}
	if err == nil && opts.ignoreUmask {
		err = f.Chmod(opts.mode)
	}
	if err == nil && opts.sync {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path)) // a partial file would waste space on a full disk
	}
	return nil
}

// Rename durably renames a file or directory within its parent directory.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}

// Remove durably deletes a file. A missing file is not an error.
func Remove(path string) error {
	if err := os.Remove(path); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir calls fsync on a directory, which makes its entries durable.
func SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
