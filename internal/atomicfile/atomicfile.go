// Package atomicfile replaces files in one step: a reader finds the old content or the new
// one, and never a part.
//
// A new file is written beside the old one, as .NAME.new. What a crash leaves there is
// overwritten by the next try, so that no key or password stays behind.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Replace writes the file at path. It survives a power cut once Replace has returned.
func Replace(path string, content []byte, mode fs.FileMode) error {
	return replace(path, content, making{mode: mode, sync: true})
}

// ReplaceUnsynced is Replace that does not wait for the disk: a power cut may leave the old
// file, or an empty one.
func ReplaceUnsynced(path string, content []byte, mode fs.FileMode) error {
	return replace(path, content, making{mode: mode})
}

// Rewrite is Replace that keeps the mode and the owner of the file that is there. Only a new
// file gets mode, whatever the umask is.
func Rewrite(path string, content []byte, mode fs.FileMode) error {
	var owner *syscall.Stat_t
	old, err := os.Stat(path)
	switch {
	case err == nil:
		mode = old.Mode().Perm()
		if is, ok := old.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
			owner = is
		}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return replace(path, content, making{mode: mode, owner: owner, exactly: true, sync: true})
}

// Create makes a file in the place of what is there, not in one step. It follows no link there.
func Create(path string, content []byte, mode fs.FileMode) error {
	return create(path, content, making{mode: mode})
}

// making is how a file is made.
type making struct {
	mode    fs.FileMode
	owner   *syscall.Stat_t // nil: this process
	exactly bool            // whatever the umask is
	sync    bool
}

func replace(path string, content []byte, how making) error {
	next := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".new")
	if err := create(next, content, how); err != nil {
		return err
	}
	if !how.sync {
		return os.Rename(next, path)
	}
	return Rename(next, path)
}

func create(path string, content []byte, how making) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_NOFOLLOW, how.mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil && how.owner != nil {
		err = f.Chown(int(how.owner.Uid), int(how.owner.Gid))
	}
	if err == nil && how.exactly {
		err = f.Chmod(how.mode)
	}
	if err == nil && how.sync {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path)) // on a full disk, a part takes room for nothing
	}
	return nil
}

// Rename moves a file or folder within its folder, durably.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}

// Remove deletes a file durably. One that does not exist is fine.
func Remove(path string) error {
	if err := os.Remove(path); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes durable which files a folder has.
func SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
