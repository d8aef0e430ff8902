package pgtemp

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
)

// watchScript waits for the end of its standard input, which happens when the test process closes the pipe or dies. It
// then stops all processes in the directory and removes the directory. SIGQUIT (immediate shutdown) lets PostgreSQL
// release its shared memory, and SIGKILL follows for processes that do not exit.
const watchScript = `
dir=$1
inside() { find /proc/[0-9]*/cwd -maxdepth 0 \( -lname "$dir" -o -lname "$dir/*" \) 2>/dev/null | cut -d/ -f3; }
cat >/dev/null
i=0
while pids=$(inside); [ -n "$pids" ] && [ $i -lt 1000 ]; do
	if [ $i -lt 100 ]; then sig=QUIT; else sig=KILL; fi
	[ $((i % 50)) -eq 0 ] && kill -s CONT $pids 2>/dev/null
	[ $((i % 50)) -eq 0 ] && kill -s $sig $pids 2>/dev/null
	i=$((i + 1))
	sleep 0.02
done
rm -rf "$dir" 2>/dev/null || { sleep 1; rm -rf "$dir"; } # a process with another working directory may have added files
`

// Dir is a temporary directory with a watcher process that cleans it up.
type Dir struct {
	Path    string
	watcher *exec.Cmd
	alive   io.Closer // the watcher's standard input; closing it triggers the cleanup
}

// NewDir creates a Dir that PostgreSQL's OS user owns and all users can enter.
func NewDir() (*Dir, error) {
	cred, err := Credential()
	if err != nil {
		return nil, err
	}
	path, err := os.MkdirTemp("", "xpdtest")
	if err != nil {
		return nil, err
	}
	d := &Dir{Path: path, watcher: exec.Command("/bin/sh", "-c", watchScript, "pgtest-watch", path)} //nolint:noctx // must outlive every context of the test
	d.watcher.Dir = "/"
	// A separate process group keeps Ctrl-C from killing the watcher.
	d.watcher.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if d.alive, err = d.watcher.StdinPipe(); err != nil {
		return nil, fmt.Errorf("watch %s: %w", path, err)
	}
	if err := d.watcher.Start(); err != nil {
		return nil, fmt.Errorf("watch %s: %w", path, err)
	}
	if err := os.Chmod(path, 0o755); err != nil { //nolint:gosec // a directory needs the execute bits
		return nil, err
	}
	if cred != nil {
		if err := os.Chown(path, int(cred.Uid), int(cred.Gid)); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// Remove stops the processes in the directory and waits until the directory is removed.
func (d *Dir) Remove() error {
	if err := d.alive.Close(); err != nil {
		return fmt.Errorf("remove %s: %w", d.Path, err)
	}
	if err := d.watcher.Wait(); err != nil {
		return fmt.Errorf("remove %s: %w", d.Path, err)
	}
	return nil
}
