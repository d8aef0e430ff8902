//go:build cgo

// Command xpd-engine is the report engine, which runs SQL on a node's columnar copy of the experiment data. xpd starts and
// supervises the engine (see internal/engine). This is the only program that links DuckDB, and the only one that needs cgo.
package main

import (
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/engine"
)

const usage = `xpd-engine computes reports for xpd, which starts and stops this program by itself.
Install xpd-engine in the same directory as xpd. pgctl doctor shows whether the engine works.`

const lowestPriority = 19 // as a nice value

func main() {
	if err := run(strings.Join(os.Args[1:], " ")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(command string) error {
	switch command {
	case "serve":
		return restartWithLowPriority()
	case "serve --keep-priority":
		return serve()
	case "--help", "-h":
		_, err := fmt.Fprintln(os.Stdout, usage)
		return err
	}
	return errors.New("xpd starts this program by itself: see xpd-engine --help")
}

// restartWithLowPriority gives the engine only the CPU time that no other process wants. Linux keeps priorities and the parent's death
// signal by thread, so the program executes itself again from the changed thread. A sandbox may forbid any of the changes, and the engine
// then runs without that change.
func restartWithLowPriority() error {
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, lowestPriority)
	// A process of another group must wait for the end of the engine's time slice, for up to 4 ms. Linux 6.12 and later accept a shorter slice,
	// which the thread keeps under the idle policy.
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_BATCH, Nice: lowestPriority, Runtime: uint64(100 * time.Microsecond)}, 0)
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_IDLE, Nice: lowestPriority}, 0)
	_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGCONT), 0, 0, 0)
	lowerSessionPriority()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return unix.Exec(self, []string{self, "serve", "--keep-priority"}, os.Environ())
}

// lowerSessionPriority lowers the weight of the engine's autogroup. Outside a cgroup with the CPU controller, the kernel divides the CPUs
// among sessions first, and the priority of a thread counts only within its session. Each PostgreSQL process has its own session.
func lowerSessionPriority() {
	if session, _ := unix.Getsid(0); session != os.Getpid() { // The engine shares the session of an earlier release's xpd.
		return
	}
	for range 20 { // All unprivileged processes together may make ten changes per second.
		if err := os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(lowestPriority)), 0); !errors.Is(err, unix.EAGAIN) {
			return
		}
		time.Sleep(110 * time.Millisecond) //nolint:forbidigo // The process has no context yet.
	}
}

// serve answers calls until the input ends. It does not wait for running statements, because xpd has gone.
func serve() error {
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // The kernel kills the engine first.
	unix.Umask(0o077)
	debug.SetGCPercent(400) // The Go heap holds only the rows in transit.
	server := rpc.NewServer()
	if err := server.RegisterName("Engine", &service{sessions: map[uint64]*session{}}); err != nil {
		return err
	}
	calls, input := io.Pipe()
	go server.ServeConn(engine.Pipe{Reader: calls, WriteCloser: os.Stdout})
	_, err := io.Copy(input, os.Stdin)
	return err
}
