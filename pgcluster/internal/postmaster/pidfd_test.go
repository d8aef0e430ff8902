package postmaster

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// If a process cannot be watched, Find returns an error. Reporting the process as exited would make the agent kill a
// running server.
func TestPostmaster_doesNotMistakeErrorForExit(t *testing.T) {
	p := New(Options{Data: t.TempDir()}, slog.New(slog.DiscardHandler))
	writePIDFile := func(pid int) {
		if err := os.WriteFile(p.pidFile(), []byte(strconv.Itoa(pid)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	thread, end := startThread()
	defer end()
	writePIDFile(thread) // The ID exists, but pidfd_open rejects a thread.
	if s, err := p.Find(); s != nil || err != nil {
		t.Errorf("Find() = %v, %v with a PID that another program's thread has reused", s, err)
	}
	t.Chdir(p.opts.Data) // The thread now looks like a process of this server.
	defer func(programs []string) { postgresPrograms = programs }(postgresPrograms)
	postgresPrograms = []string{filepath.Base(os.Args[0])}
	if s, err := p.Find(); s != nil || err == nil {
		t.Errorf("Find() = %v, %v with a process that cannot be watched, want an error", s, err)
	}
	writePIDFile(1 << 30)
	if s, err := p.Find(); s != nil || err != nil {
		t.Errorf("Find() = %v, %v with a process that is gone", s, err)
	}
	if _, err := openPID(1 << 30); !errors.Is(err, ErrExited) {
		t.Errorf("openPID() = %v of a process that is gone, want ErrExited", err)
	}
}

// startThread returns the ID of a thread of this process other than the main thread, and a function that releases the
// thread.
func startThread() (id int, end func()) {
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
