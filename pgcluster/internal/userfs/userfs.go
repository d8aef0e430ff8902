// Package userfs accesses files with the permissions of PostgreSQL's user, even when xpd runs as root.
//
// That user owns the directories and can replace any entry with a symbolic link. Links cannot be forbidden, because
// pg_wal and tablespaces use them. The package therefore lets the kernel check each access as that user.
package userfs

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// Owner is the user whose permissions apply. The zero value is the user of this process.
type Owner struct {
	Credential *syscall.Credential
}

// runAs calls f on a thread that has the owner's filesystem user and groups. Other threads, and so other goroutines,
// remain root.
func (o Owner) runAs(f func() error) error {
	if o.Credential == nil {
		return f()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if unix.Gettid() == unix.Getpid() {
		// On the main thread, changing credentials would clear the parent-death signal.
		done := make(chan error)
		go func() { done <- o.runAs(f) }()
		return <-done
	}
	processGroups, err := unix.Getgroups()
	if err != nil {
		return err
	}
	var ownerGroups []int
	for _, g := range o.Credential.Groups {
		ownerGroups = append(ownerGroups, int(g))
	}
	if err := unix.Setgroups(ownerGroups); err != nil { // Unlike syscall.Setgroups, this affects only the current thread.
		return fmt.Errorf("cannot switch to the groups of the PostgreSQL user: %w", err)
	}
	defer func() {
		if err := errors.Join(setFSIDs(unix.Geteuid(), unix.Getegid()), unix.Setgroups(processGroups)); err != nil {
			panic(fmt.Sprintf("userfs: a thread cannot become root again: %v", err))
		}
	}()
	if err := setFSIDs(int(o.Credential.Uid), int(o.Credential.Gid)); err != nil {
		return err
	}
	return f()
}

// setFSIDs sets this thread's filesystem user and group IDs. The system calls do not report failure, so it reads the
// IDs back.
func setFSIDs(uid, gid int) error {
	_, _ = unix.Setfsgid(gid), unix.Setfsuid(uid)
	actualGID, _ := unix.SetfsgidRetGid(-1)
	actualUID, _ := unix.SetfsuidRetUid(-1)
	if actualUID != uid || actualGID != gid {
		return fmt.Errorf("cannot access files as user %d: give xpd CAP_SETUID and CAP_SETGID, or run xpd as that user", uid)
	}
	return nil
}

// Run calls f with the owner's permissions, for work on many files. f must not start goroutines or processes, or call other
// methods of an Owner.
func (o Owner) Run(f func() error) error { return o.runAs(f) }

func callAs[T any](owner Owner, f func(string) (T, error), path string) (v T, err error) {
	err = owner.runAs(func() (err error) {
		v, err = f(path)
		return err
	})
	return v, err
}

// Open is [os.Open] as the owner.
func (o Owner) Open(path string) (*os.File, error) { return callAs(o, os.Open, path) }

// ReadFile is [os.ReadFile] as the owner.
func (o Owner) ReadFile(path string) ([]byte, error) { return callAs(o, os.ReadFile, path) }

// ReadDir is [os.ReadDir] as the owner.
func (o Owner) ReadDir(path string) ([]fs.DirEntry, error) { return callAs(o, os.ReadDir, path) }

// Readlink is [os.Readlink] as the owner.
func (o Owner) Readlink(path string) (string, error) { return callAs(o, os.Readlink, path) }

// Glob is [filepath.Glob] as the owner.
func (o Owner) Glob(path string) ([]string, error) { return callAs(o, filepath.Glob, path) }

// OpenFile is [os.OpenFile] as the owner.
func (o Owner) OpenFile(path string, flag int, mode fs.FileMode) (*os.File, error) {
	return callAs(o, func(path string) (*os.File, error) { return os.OpenFile(path, flag, mode) }, path)
}

// Link is [os.Link] as the owner.
func (o Owner) Link(from, to string) error {
	return o.runAs(func() error { return os.Link(from, to) })
}

// DirFS is [os.DirFS] as the owner.
func (o Owner) DirFS(dir string) fs.FS { return dirFS{o, os.DirFS(dir)} }

type dirFS struct {
	owner Owner
	fs    fs.FS
}

func (d dirFS) Open(name string) (fs.File, error) { return callAs(d.owner, d.fs.Open, name) }

// Listen creates a Unix socket that belongs to the owner.
func (o Owner) Listen(path string) (*net.UnixListener, error) {
	return callAs(o, func(path string) (*net.UnixListener, error) {
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		if err == nil {
			l.SetUnlinkOnClose(false) // Close would unlink the socket as root.
		}
		return l, err
	}, path)
}

// Remove is [os.Remove] as the owner.
func (o Owner) Remove(path string) error {
	return o.runAs(func() error { return os.Remove(path) })
}

// RemoveAll is [os.RemoveAll] as the owner.
func (o Owner) RemoveAll(path string) error {
	return o.runAs(func() error { return os.RemoveAll(path) })
}

// RemoveDurably is [atomicfile.Remove] as the owner.
func (o Owner) RemoveDurably(path string) error {
	return o.runAs(func() error { return atomicfile.Remove(path) })
}

// Rename is [os.Rename] as the owner.
func (o Owner) Rename(from, to string) error {
	return o.runAs(func() error { return os.Rename(from, to) })
}

// RenameDurably is [atomicfile.Rename] as the owner.
func (o Owner) RenameDurably(from, to string) error {
	return o.runAs(func() error { return atomicfile.Rename(from, to) })
}

// SyncDir is [atomicfile.SyncDir] as the owner.
func (o Owner) SyncDir(path string) error {
	return o.runAs(func() error { return atomicfile.SyncDir(path) })
}

const privateMode fs.FileMode = 0o600

// Replace is [atomicfile.Replace] for a file that only the owner may read.
func (o Owner) Replace(path string, content []byte) error {
	return o.runAs(func() error { return atomicfile.Replace(path, content, privateMode) })
}

// ReplaceUnsynced is [atomicfile.ReplaceUnsynced] for a file that only the owner may read.
// It does nothing if the file has this content.
func (o Owner) ReplaceUnsynced(path string, content []byte) error {
	if old, err := o.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return o.runAs(func() error { return atomicfile.ReplaceUnsynced(path, content, privateMode) })
}

// Create is [atomicfile.Create] for a file that only the owner may read.
func (o Owner) Create(path string, content []byte) error {
	return o.runAs(func() error { return atomicfile.Create(path, content, privateMode) })
}

// Mkdir creates a directory that only the owner can enter. It succeeds if the path already exists.
func (o Owner) Mkdir(path string) error {
	if err := o.runAs(func() error { return os.Mkdir(path, 0o700) }); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// MkdirAll is like Mkdir, but also creates the parent directories.
func (o Owner) MkdirAll(path string) error {
	return o.runAs(func() error { return os.MkdirAll(path, 0o700) })
}

// Chmod is [os.Chmod] as the owner.
func (o Owner) Chmod(path string, mode fs.FileMode) error {
	return o.runAs(func() error { return os.Chmod(path, mode) })
}

// MayWrite reports whether the owner can create files in a directory.
func (o Owner) MayWrite(dir string) bool {
	return o.runAs(func() error {
		probe, err := os.MkdirTemp(dir, ".xpd-")
		if err != nil {
			return err
		}
		return os.Remove(probe)
	}) == nil
}

// MkdirAndChown is like Mkdir for a directory that root has to create or chown, such as the mount point of a new disk. It is
// the only method that uses root's privileges, and it follows no symbolic links when it does. The path must be
// absolute.
func (o Owner) MkdirAndChown(path string) error {
	if err := o.Mkdir(path); o.Credential == nil {
		return err
	}
	var stat unix.Stat_t
	if unix.Lstat(path, &stat) == nil && (stat.Uid == o.Credential.Uid || stat.Mode&unix.S_IFMT == unix.S_IFLNK) {
		return nil
	}
	dir, err := openWithoutLinks(path, true)
	if err == nil {
		err = errors.Join(unix.Fchown(dir, int(o.Credential.Uid), int(o.Credential.Gid)), unix.Close(dir))
	}
	if err != nil {
		return fmt.Errorf("cannot make the PostgreSQL user the owner of %s: %w", path, err)
	}
	return nil
}

// openWithoutLinks opens a directory without following a symbolic link in any path component, and returns the file
// descriptor. If create is true, it first creates the last component if necessary.
func openWithoutLinks(path string, create bool) (int, error) {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	if filepath.Dir(path) == path {
		return unix.Open(path, flags, 0)
	}
	parent, err := openWithoutLinks(filepath.Dir(path), false)
	if err != nil {
		return -1, err
	}
	defer unix.Close(parent)
	if create {
		if err := unix.Mkdirat(parent, filepath.Base(path), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return -1, err
		}
	}
	return unix.Openat(parent, filepath.Base(path), flags, 0)
}
