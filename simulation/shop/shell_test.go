package shop

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	checkoutDir = "../.."
	exampleDir  = checkoutDir + "/examples/shop"
)

// shell runs commands in one directory and environment.
type shell struct {
	dir string
	env []string
}

// newShell adds variables to the environment, and removes the variables that could send requests elsewhere. XPD_PG and XPD_PG_BIN stay.
func newShell(dir string, variables ...string) shell {
	env := slices.DeleteFunc(os.Environ(), regexp.MustCompile(`^(XPD_[^P]|PG|DJANGO_|DATABASE_URL=|MAKE|SHOP|(?i:\w+_proxy=))`).MatchString)
	return shell{dir, slices.Concat(env, []string{"PYTHONDONTWRITEBYTECODE=1"}, variables)}
}

// newCommand returns a command whose whole process group gets SIGTERM when ctx ends.
func (s shell) newCommand(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = s.dir, s.env, time.Minute
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	return cmd
}

// run returns the output of a command that must succeed.
func (s shell) run(t *testing.T, program string, args ...string) string {
	t.Helper()
	output, err := s.newCommand(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, output)
	}
	return string(output)
}

// server is a program that runs in the background.
type server struct {
	process *os.Process
	stop    func() // sends SIGTERM to the program alone, and waits for its exit
}

// serve starts a program, and waits until the program listens on address. The program stops when the test ends.
func (s shell) serve(t *testing.T, address, program string, args ...string) server {
	t.Helper()
	cmd := s.newCommand(t.Context(), program, args...)
	cmd.Stdout = createLog(t, filepath.Base(program))
	cmd.Stderr = cmd.Stdout
	testkit.NoError(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // A server ends by a signal.
	}()
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // It fails only if the process has already exited.
		<-exited
	})
	t.Cleanup(stop)
	testkit.AwaitSuccess(t, program+" listens", func(ctx context.Context) error {
		select {
		case <-exited:
			t.Fatalf("%s %q has exited: %v", program, args, cmd.ProcessState)
		default:
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return server{cmd.Process, stop}
}

// createLog creates a log file, whose end a failed test prints. The file stays if XPD_FAULT_LOGS names a directory.
func createLog(t *testing.T, name string) *os.File {
	t.Helper()
	const tailBytes = 3000
	dir := os.Getenv("XPD_FAULT_LOGS")
	if dir == "" {
		dir = t.TempDir()
	}
	log := testkit.Must(os.CreateTemp(dir, name+"-*.log"))(t)
	t.Cleanup(func() {
		testkit.NoError(t, log.Close())
		if text := testkit.Must(os.ReadFile(log.Name()))(t); t.Failed() {
			t.Logf("end of the log of %s:\n%s", name, text[max(0, len(text)-tailBytes):])
		}
	})
	return log
}
