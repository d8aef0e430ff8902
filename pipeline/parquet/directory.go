package parquet

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/panics"
)

const (
	// tempPrefix starts the name of a file that is being written. Such a file is outside the tables' directories and
	// has a unique name, because a deposed primary may still be writing the same batch.
	tempPrefix     = ".unfinished-"
	abandonedAfter = time.Hour
)

// dirLocks holds a semaphore channel for each directory, which allows one file system call at a time. A call to an
// unreachable network share cannot be canceled, so without the limit every retry would block another thread.
var dirLocks sync.Map //nolint:gochecknoglobals // a blocked call outlives its writer

// directory is a store in a directory that must already exist. xpd never creates it: on a host where the network share
// is not mounted, files must not end up on the local disk.
type directory string

func openDirectory(ctx context.Context, path string) (directory, error) {
	f := directory(filepath.Clean(path))
	return f, f.do(ctx, func() error {
		probe, err := f.writeTemp(nil)
		if err != nil {
			return err
		}
		defer os.Remove(probe)
		return f.removeAbandoned(probe)
	})
}

// removeAbandoned removes temporary files that crashed writers left behind. It measures their age against the newly
// created file at the path fresh, so that it uses the share's own clock.
func (d directory) removeAbandoned(fresh string) error {
	now, err := os.Stat(fresh)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), tempPrefix) {
			continue
		}
		if info, err := e.Info(); err == nil && now.ModTime().Sub(info.ModTime()) > abandonedAfter {
			_ = os.Remove(filepath.Join(string(d), e.Name())) // best effort; a leftover file does no harm
		}
	}
	return err
}

func (d directory) put(ctx context.Context, name string, content []byte) error {
	return d.do(ctx, func() error {
		temp, err := d.writeTemp(content)
		if err != nil {
			return err
		}
		if err = d.publish(temp, name); err != nil {
			_ = os.Remove(temp) // on failure, removeAbandoned cleans up later
		}
		return err
	})
}

func (d directory) get(ctx context.Context, name string) ([]byte, error) {
	content := new([]byte) // on the heap, because an abandoned call may still write to it
	err := d.do(ctx, func() (err error) {
		if *content, err = os.ReadFile(filepath.Join(string(d), name)); errors.Is(err, fs.ErrNotExist) {
			_, err = os.Stat(string(d)) // an unmounted share is an error, not lost data
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return *content, nil
}

// writeTemp writes content to a temporary file that query engines ignore, and returns its path. The umask determines
// the permissions.
func (d directory) writeTemp(content []byte) (string, error) {
	path := filepath.Join(string(d), tempPrefix+rand.Text())
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666) //nolint:gosec // the umask restricts the permissions
	if err != nil {
		return "", err
	}
	if _, err = file.Write(content); err == nil {
		err = file.Sync()
	}
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		_ = os.Remove(path) // on failure, removeAbandoned cleans up later
	}
	return path, err
}

// publish durably moves a temporary file to its final name, and creates the parent directories.
func (d directory) publish(temp, name string) error {
	dir, parts := string(d), strings.Split(name, "/")
	for _, part := range parts[:len(parts)-1] {
		err := os.Mkdir(filepath.Join(dir, part), 0o777) //nolint:gosec // the umask restricts the permissions
		if err == nil || errors.Is(err, fs.ErrExist) {   // the process that created the directory may have crashed before syncing
			err = atomicfile.SyncDir(dir)
		}
		if err != nil {
			return err
		}
		dir = filepath.Join(dir, part)
	}
	return atomicfile.Rename(temp, filepath.Join(string(d), name))
}

// do runs a file system call and waits for its result, but only until ctx ends.
func (d directory) do(ctx context.Context, call func() error) error {
	found, _ := dirLocks.LoadOrStore(d, make(chan struct{}, 1))
	lock, done := found.(chan struct{}), make(chan error, 1)
	if ctx.Err() == nil {
		select {
		case lock <- struct{}{}:
			go func() {
				defer func() { <-lock }()
				done <- panics.Catch(ctx, "the file access of a sink", call)
			}()
		case <-ctx.Done():
		}
	}
	select {
	case err := <-done:
		return d.explainError(err)
	case <-ctx.Done():
		return fmt.Errorf("the directory %s did not respond in time: %w", d, ctx.Err())
	}
}

// explainError converts err to an error with advice. The message names no file, so that the same problem has the same text
// on every retry.
func (d directory) explainError(err error) error {
	errno, ok := errors.AsType[syscall.Errno](err)
	switch {
	case !ok:
		return err
	case errno == syscall.ENOENT:
		return fmt.Errorf("the directory %s does not exist: create it on a network share that every host has mounted at that path", d)
	case errno == syscall.EACCES, errno == syscall.EPERM, errno == syscall.EROFS:
		return fmt.Errorf("write to %s: %w: xpd's user (UID %d) needs write access on every host", d, errno, os.Geteuid())
	}
	return fmt.Errorf("write to %s: %w", d, errno)
}

func (directory) close() {}
