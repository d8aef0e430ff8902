package postmaster

import (
	"errors"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// A process that cannot be watched, for whatever reason, is not a dead one: what follows
// would kill it.
func TestPostmaster_doesNotMistakeErrorForExit(t *testing.T) {
	t.Parallel()
	p := New(Options{Data: t.TempDir()}, slog.New(slog.DiscardHandler))
	name := func(pid int) {
		if err := os.WriteFile(p.pidFile(), []byte(strconv.Itoa(pid)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	thread, end := ownThread()
	defer end()
	name(thread) // which lives, and is no process
	if s, err := p.Find(); s != nil || err == nil {
		t.Errorf("Find() = %v, %v with a process that cannot be watched, want an error", s, err)
	}
	name(1 << 30)
	if s, err := p.Find(); s != nil || err != nil {
		t.Errorf("Find() = %v, %v with a process that is gone", s, err)
	}
	if _, err := openPID(1 << 30); !errors.Is(err, ErrExited) {
		t.Errorf("openPID() = %v of a process that is gone, want ErrGone", err)
	}
}

// ownThread returns the id of a thread of this process that is not its first one.
func ownThread() (id int, end func()) {
	ids, done := make(chan int), make(chan struct{})
	var hold func()
	hold = func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		if id := unix.Gettid(); id != os.Getpid() {
			ids <- id
		} else {
			go hold()
		}
		<-done
	}
	go hold()
	return <-ids, func() { close(done) }
}
