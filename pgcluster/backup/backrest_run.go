package backup

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"maps"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Every call of pgBackRest has a timeout, because a repository can hang, as a hard NFS mount does.
const (
	callTimeout     = time.Minute      // for a call that reads or writes a few small files
	transferTimeout = 5 * time.Minute  // for a call that transfers one WAL segment, which can be 1 GB
	stallTimeout    = 30 * time.Minute // between two lines of output of a backup or a restore
	killTimeout     = 2 * time.Second  // for a killed process to exit
)

var errTimeout = errors.New("the backup repository did not respond in time: check the repository's server, or its mount on this host")

// call is one run of pgBackRest.
type call struct {
	args    []string
	config  string // the directory of the configuration file; empty for the configuration with all repositories
	env     []string
	timeout time.Duration
	job     string // if set, the call is throttled as a background job of this name
	// progress receives the percentage of files that is done. If it is set, each line of output restarts the timeout.
	progress func(percent string)
}

// command returns the command for a call. It runs as the PostgreSQL user, with session settings that disable the
// server's timeouts.
func (b *backrest) command(ctx context.Context, c call) *exec.Cmd {
	if c.config == "" {
		c.config = b.dir
	}
	cmd := command(ctx, b.owner, b.dir, b.program, append([]string{configOption(c.config), "--stanza=" + stanza}, c.args...)...)
	pinned := pgcluster.AdminSessionSettings("")
	maps.Copy(pinned, b.version.SessionSettings(true))
	cmd.Env = append([]string{"PATH=/usr/bin:/bin", "PGOPTIONS=" + pgcluster.StartOptions(pinned)}, c.env...)
	// Only SIGKILL ends a process that waits for NFS or is stopped. The kernel releases pgBackRest's locks.
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// query runs a call that is expected to be quick, and returns its output.
func (b *backrest) query(ctx context.Context, args ...string) (string, error) {
	out, err := b.run(ctx, call{args: append([]string{shortIOTimeout}, args...), timeout: callTimeout})
	return string(out), err
}

// run returns the standard output of a call. It returns at the timeout even if the process cannot be killed.
func (b *backrest) run(ctx context.Context, c call) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(c.timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	var out []byte
	done := make(chan error, 1)
	go func() {
		var err error
		out, err = collectOutput(ctx, b.command(ctx, c), c, func() { timer.Reset(c.timeout) })
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil || ctx.Err() == nil {
			return out, err
		}
	case <-ctx.Done():
		select {
		case <-done: //nolint:errcheck // The cause of the cancellation is reported instead.
		case <-time.After(killTimeout):
		}
	}
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return nil, errTimeout
	}
	return nil, ctx.Err()
}

var progressLine = regexp.MustCompile(` file .* \(.*, (\d+)(?:\.\d+)?%\)`)

// collectOutput runs cmd, the command of c, and returns its standard output. If c.progress is not nil, collectOutput calls
// onLine for each line, passes the percentages to c.progress, and omits progress and detail lines from the result.
func collectOutput(ctx context.Context, cmd *exec.Cmd, c call, onLine func()) ([]byte, error) {
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	var stdout, stderr bytes.Buffer
	cmd.Stderr = &stderr
	var readErr error
	err = runUntilParentExits(cmd, func() {
		if c.job != "" {
			// pgBackRest has no rate limit. If xpd dies during a pause, the kernel sends SIGHUP and SIGCONT to the orphaned group.
			defer throttle.PaceProcess(ctx, c.job, cmd.Process.Pid)()
		}
		if c.progress == nil {
			_, readErr = stdout.ReadFrom(pipe)
			return
		}
		lines := bufio.NewScanner(pipe)
		lines.Buffer(nil, 64<<20)
		for lines.Scan() {
			onLine()
			if m := progressLine.FindStringSubmatch(lines.Text()); m != nil {
				c.progress(m[1])
			} else if !strings.Contains(lines.Text(), "DETAIL:") {
				stdout.WriteString(lines.Text() + "\n")
			}
		}
	})
	if err != nil && strings.Contains(stderr.String(), "ERROR: ") {
		return nil, &toolError{err, stderr.String()} // Standard output is omitted, because it may contain part of a file.
	}
	if err != nil {
		return nil, &toolError{err, stdout.String() + stderr.String()}
	}
	return stdout.Bytes(), readErr
}
