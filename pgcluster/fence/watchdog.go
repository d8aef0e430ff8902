package fence

import (
	"log/slog"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Opening a watchdog device arms it. The device resets the host unless it is written to within its timeout. Writing "V"
// just before closing the device disarms it.
const (
	petEvery        = time.Second // the minimum interval between two writes to the device
	watchdogTimeout = 30          // in seconds; longer than stopping PostgreSQL takes
)

// watchdog controls a watchdog device, which is armed while PostgreSQL may be a primary. Without a path, it does
// nothing.
type watchdog struct {
	path      string
	logger    *slog.Logger
	f         *os.File
	lastPetAt time.Duration // when the timeout was last restarted
	broken    bool          // the current failure has been logged
}

// pet arms the watchdog, or restarts its timeout.
func (w *watchdog) pet(now time.Duration) {
	if w.path == "" || w.f != nil && now-w.lastPetAt < petEvery {
		return
	}
	if err := w.write(); err != nil {
		if !w.broken {
			w.logger.Error("failed to arm the watchdog", "path", w.path, "error", err)
		}
		w.broken = true
		return
	}
	w.lastPetAt, w.broken = now, false
}

func (w *watchdog) write() error {
	if w.f == nil {
		f, err := os.OpenFile(w.path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		w.f = f
		// A device that does not support this request keeps its default timeout.
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, watchdogTimeout)
		w.logger.Info("watchdog armed", "path", w.path)
	}
	_, err := w.f.Write([]byte{0})
	return err
}

// disarm closes the watchdog device so that it does not reset the host.
func (w *watchdog) disarm() {
	if w.f == nil {
		return
	}
	_, err := w.f.WriteString("V")
	if closeErr := w.f.Close(); err == nil {
		err = closeErr
	}
	w.f = nil
	if err != nil {
		w.logger.Error("failed to disarm the watchdog", "path", w.path, "error", err)
		return
	}
	w.logger.Info("watchdog disarmed", "path", w.path)
}
