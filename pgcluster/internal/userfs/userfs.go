// Package userfs works on files with the rights of PostgreSQL's user, also where xpd is root.
//
// That user owns the folders and may put a link in the place of anything there. Links cannot
// be forbidden: pg_wal and tablespaces are links. So the kernel decides, as it would for that user.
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

// Owner is the user whose rights count. The zero value is the user of this process.
type Owner struct {
	Credential *syscall.Credential
}

// do calls f on a thread whose filesystem user and groups are the owner's. Other threads,
// and so other goroutines, stay root.
func (w Owner) do(f func() error) error {
	if w.Credential == nil {
		return f()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if unix.Gettid() == unix.Getpid() {
		// On the main thread the change would cancel the signal for the death of our parent.
		done := make(chan error)
		go func() { done <- w.do(f) }()
		return <-done
	}
	ours, err := unix.Getgroups()
	if err != nil {
		return err
	}
	var theirs []int
	for _, g := range w.Credential.Groups {
		theirs = append(theirs, int(g))
	}
	if err := unix.Setgroups(theirs); err != nil { // of this thread, unlike syscall.Setgroups
		return fmt.Errorf("take the groups of PostgreSQL's user: %w", err)
	}
	defer func() {
		if err := errors.Join(become(unix.Geteuid(), unix.Getegid()), unix.Setgroups(ours)); err != nil {
			panic(fmt.Sprintf("userfs: a thread cannot become root again: %v", err))
		}
	}()
	if err := become(int(w.Credential.Uid), int(w.Credential.Gid)); err != nil {
		return err
	}
	return f()
}

// become sets this thread's filesystem ids. The calls report no failure, so it asks afterwards.
func become(uid, gid int) error {
	_, _ = unix.Setfsgid(gid), unix.Setfsuid(uid)
	isGID, _ := unix.SetfsgidRetGid(-1)
	isUID, _ := unix.SetfsuidRetUid(-1)
	if isUID != uid || isGID != gid {
		return fmt.Errorf("cannot work on files as user %d: give xpd CAP_SETUID and CAP_SETGID, or run it as that user", uid)
	}
	return nil
}

func get[T any](w Owner, f func(string) (T, error), path string) (v T, err error) {
	err = w.do(func() (err error) {
		v, err = f(path)
		return err
	})
	return v, err
}

// Open is [os.Open] as the owner.
func (w Owner) Open(path string) (*os.File, error) { return get(w, os.Open, path) }

// ReadFile is [os.ReadFile] as the owner.
func (w Owner) ReadFile(path string) ([]byte, error) { return get(w, os.ReadFile, path) }

// ReadDir is [os.ReadDir] as the owner.
func (w Owner) ReadDir(path string) ([]fs.DirEntry, error) { return get(w, os.ReadDir, path) }

// Readlink is [os.Readlink] as the owner.
func (w Owner) Readlink(path string) (string, error) { return get(w, os.Readlink, path) }

// Glob is [filepath.Glob] as the owner.
func (w Owner) Glob(path string) ([]string, error) { return get(w, filepath.Glob, path) }

// OpenFile is [os.OpenFile] as the owner.
func (w Owner) OpenFile(path string, flag int, mode fs.FileMode) (*os.File, error) {
	return get(w, func(path string) (*os.File, error) { return os.OpenFile(path, flag, mode) }, path)
}

// Link is [os.Link] as the owner.
func (w Owner) Link(from, to string) error {
	return w.do(func() error { return os.Link(from, to) })
}

// DirFS is [os.DirFS] as the owner.
func (w Owner) DirFS(dir string) fs.FS { return dirFS{w, os.DirFS(dir)} }

type dirFS struct {
	w  Owner
	fs fs.FS
}

func (d dirFS) Open(name string) (fs.File, error) { return get(d.w, d.fs.Open, name) }

// Listen makes a socket of the owner's.
func (w Owner) Listen(path string) (*net.UnixListener, error) {
	return get(w, func(path string) (*net.UnixListener, error) {
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		if err == nil {
			l.SetUnlinkOnClose(false) // which would be done as root
		}
		return l, err
	}, path)
}

// Remove is [os.Remove] as the owner.
func (w Owner) Remove(path string) error {
	return w.do(func() error { return os.Remove(path) })
}

// RemoveAll is [os.RemoveAll] as the owner.
func (w Owner) RemoveAll(path string) error {
	return w.do(func() error { return os.RemoveAll(path) })
}

// RemoveDurably is [atomicfile.Remove] as the owner.
func (w Owner) RemoveDurably(path string) error {
	return w.do(func() error { return atomicfile.Remove(path) })
}

// Rename is [os.Rename] as the owner.
func (w Owner) Rename(from, to string) error {
	return w.do(func() error { return os.Rename(from, to) })
}

// RenameDurably is [atomicfile.Rename] as the owner.
func (w Owner) RenameDurably(from, to string) error {
	return w.do(func() error { return atomicfile.Rename(from, to) })
}

// SyncDir is [atomicfile.SyncDir] as the owner.
func (w Owner) SyncDir(path string) error {
	return w.do(func() error { return atomicfile.SyncDir(path) })
}

const private fs.FileMode = 0o600

// Replace is [atomicfile.Replace] for a file that only the owner may read.
func (w Owner) Replace(path string, content []byte) error {
	return w.do(func() error { return atomicfile.Replace(path, content, private) })
}

// ReplaceUnsynced is [atomicfile.ReplaceUnsynced] for a file that only the owner may read.
// It does nothing if the file has this content.
func (w Owner) ReplaceUnsynced(path string, content []byte) error {
	if old, err := w.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return w.do(func() error { return atomicfile.ReplaceUnsynced(path, content, private) })
}

// Create is [atomicfile.Create] for a file that only the owner may read.
func (w Owner) Create(path string, content []byte) error {
	return w.do(func() error { return atomicfile.Create(path, content, private) })
}

// Mkdir makes a folder that only the owner may enter. One that exists is fine.
func (w Owner) Mkdir(path string) error {
	if err := w.do(func() error { return os.Mkdir(path, 0o700) }); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// MkdirAll is Mkdir with the folders above.
func (w Owner) MkdirAll(path string) error {
	return w.do(func() error { return os.MkdirAll(path, 0o700) })
}

// Chmod is [os.Chmod] as the owner.
func (w Owner) Chmod(path string, mode fs.FileMode) error {
	return w.do(func() error { return os.Chmod(path, mode) })
}

// MayWrite reports whether the owner may make files in a folder.
func (w Owner) MayWrite(dir string) bool {
	return w.do(func() error {
		probe, err := os.MkdirTemp(dir, ".xpd-")
		if err != nil {
			return err
		}
		return os.Remove(probe)
	}) == nil
}

// Provide is Mkdir for a folder that root has to make or hand over, such as the top of a new disk.
// It alone uses root's rights, and then follows no link anywhere in the path, which is absolute.
func (w Owner) Provide(path string) error {
	if err := w.Mkdir(path); w.Credential == nil {
		return err
	}
	var is unix.Stat_t
	if unix.Lstat(path, &is) == nil && (is.Uid == w.Credential.Uid || is.Mode&unix.S_IFMT == unix.S_IFLNK) {
		return nil
	}
	dir, err := openWithoutLinks(path, true)
	if err == nil {
		err = errors.Join(unix.Fchown(dir, int(w.Credential.Uid), int(w.Credential.Gid)), unix.Close(dir))
	}
	if err != nil {
		return fmt.Errorf("give %s to PostgreSQL's user: %w", path, err)
	}
	return nil
}

// openWithoutLinks returns the descriptor of a folder.
func openWithoutLinks(path string, create bool) (int, error) {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	if filepath.Dir(path) == path {
		return unix.Open(path, flags, 0)
	}
	above, err := openWithoutLinks(filepath.Dir(path), false)
	if err != nil {
		return -1, err
	}
	defer unix.Close(above)
	if create {
		if err := unix.Mkdirat(above, filepath.Base(path), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return -1, err
		}
	}
	return unix.Openat(above, filepath.Base(path), flags, 0)
}
