package installed

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Watcher notices changes in directories. The zero value is ready for use, and the caller must call Close.
type Watcher struct {
	events *os.File // the inotify instance; nil if the host has none left
	fd     int
}

// Watch adds directories. It returns false if the kernel cannot watch all of them, and the caller must then poll.
func (w *Watcher) Watch(dirs []string) bool {
	if w.events == nil {
		fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		if err != nil {
			return false
		}
		w.events, w.fd = os.NewFile(uintptr(fd), "inotify"), fd
	}
	for _, dir := range dirs {
		if _, err := unix.InotifyAddWatch(w.fd, dir, unix.IN_CLOSE_WRITE|unix.IN_MOVED_TO|unix.IN_CREATE); err != nil {
			return false
		}
	}
	return true
}

// Wait waits for at most timeout, or until ctx ends. It reports whether a directory has changed since the previous call.
func (w *Watcher) Wait(ctx context.Context, timeout time.Duration) bool {
	events := w.events
	if events == nil || events.SetReadDeadline(time.Now().Add(timeout)) != nil {
		select {
		case <-ctx.Done():
		case <-time.After(timeout):
		}
		return false
	}
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(time.Now()) })() // The file may be closed by then.
	_, err := events.Read(make([]byte, 16<<10))
	return err == nil
}

// Close stops watching.
func (w *Watcher) Close() {
	if w.events != nil {
		_ = w.events.Close() // The file was only read.
		w.events = nil
	}
}
