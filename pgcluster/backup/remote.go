package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Remote calls [Runner.Answer] on another node, to run pgBackRest's remote process there. The arguments process and run are
// pgBackRest's --process and --exec-id options. It returns when that call ends or in is closed.
type Remote func(ctx context.Context, node pgcluster.NodeID, process, run string, in io.Reader, out io.Writer) error

// remotePrimary connects pgBackRest on a standby to the primary, where pgBackRest starts and stops the backup and
// copies the files that are not replicated. pgBackRest would normally use ssh. It gets a replacement script instead,
// which passes its input and output to xpd through named pipes.
type remotePrimary struct {
	id     pgcluster.NodeID
	data   string // the primary's data directory
	remote Remote
	log    *slog.Logger
}

// sshScript replaces ssh. It announces its PID and the remote command on the named pipe "calls", and then connects its
// input and output to the pipes PID.in and PID.out.
//
// Like ssh, the script exits when the remote process ends, even if its input is still open. After an error, pgBackRest
// waits up to half an hour for that exit, while pgBackRest's workers keep the input open.
const sshScript = `#!/bin/sh
for command; do :; done
cd %s && mkfifo $$.in $$.out || exit
echo "$$ $command" >calls
exec 3<&0 # A background command would otherwise read /dev/null.
cat <&3 >$$.in &
cat $$.out
kill $! 2>/dev/null
`

// callLine extracts the PID, the run ID (--exec-id) and the process number from a line that sshScript writes.
// validCallIDs matches a process number and a run ID, separated by a space.
var (
	callLine     = regexp.MustCompile(`^(\d+) .*--exec-id=(\S+) .*--process=(\d+) `)
	validCallIDs = regexp.MustCompile(`^\d{1,4} [0-9a-f-]{1,40}$`)
)

// serve creates the ssh replacement script below parentDir, returns the script's path, and serves its calls until stop is called.
func (p *remotePrimary) serve(ctx context.Context, parentDir string, owner userfs.Owner) (script string, stop func(), err error) {
	dir := filepath.Join(parentDir, "pipes")
	script, pipe := filepath.Join(dir, "ssh"), filepath.Join(dir, "calls")
	err = errors.Join(owner.RemoveAll(dir), owner.Mkdir(dir), owner.Create(script, fmt.Appendf(nil, sshScript, shellQuote(dir))),
		owner.Chmod(script, 0o700), command(ctx, owner, dir, "mkfifo", pipe).Run())
	if err != nil {
		return "", nil, fmt.Errorf("cannot create the pipes that connect pgBackRest to the primary: %w", err)
	}
	calls, err := owner.OpenFile(pipe, os.O_RDWR, 0) // opened read-write, so that there is no EOF after the first caller
	if err != nil {
		return "", nil, fmt.Errorf("cannot create the pipes that connect pgBackRest to the primary: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	workers.Go(func() {
		for lines := bufio.NewScanner(calls); lines.Scan(); {
			m := callLine.FindStringSubmatch(lines.Text())
			if m == nil {
				p.log.ErrorContext(ctx, "cannot parse the remote command that pgBackRest wants to run on the primary")
				continue
			}
			workers.Go(func() {
				if err := p.connect(ctx, filepath.Join(dir, m[1]), owner, m[3], m[2]); err != nil && ctx.Err() == nil {
					p.log.WarnContext(ctx, "pgBackRest lost its connection to the primary", "primary", p.id, "error", err)
				}
			})
		}
	})
	return script, func() { cancel(); _ = calls.Close(); workers.Wait() }, nil
}

// connect connects one call of the ssh replacement script to the primary. pipes is the path of the call's named pipes, without
// the suffixes .in and .out. process and run are pgBackRest's --process and --exec-id options.
func (p *remotePrimary) connect(ctx context.Context, pipes string, owner userfs.Owner, process, run string) error {
	// Opening a named pipe blocks until its other end is opened. If the script was killed first, this function unblocks
	// the open.
	defer context.AfterFunc(ctx, func() {
		for _, name := range []string{".in", ".out"} {
			if f, err := owner.OpenFile(pipes+name, os.O_RDWR, 0); err == nil {
				_ = f.Close()
			}
		}
	})()
	in, err := owner.OpenFile(pipes+".in", os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer in.Close()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	out, err := owner.OpenFile(pipes+".out", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer out.Close()
	defer context.AfterFunc(ctx, func() { _, _ = in.Close(), out.Close() })()
	return p.remote(ctx, p.id, process, run, in, out)
}

// awaitBackupJob returns the ID of the running backup job. It waits up to ten seconds for such a job, because the standby
// that takes the backup may have learned of the job before this node.
func (r *Runner) awaitBackupJob(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var job *pgcluster.BackupJob
	err := poll.Until(ctx, tick, func(context.Context) (bool, error) {
		job = r.Goal().Job
		return job != nil && job.Kind.BacksUp(), nil
	})
	if err != nil {
		return 0, errors.New("a standby requested the primary's files for a backup, but no backup is running")
	}
	return job.ID, nil
}

// Answer runs pgBackRest's remote process on the primary, for a backup that runs on a standby. The caller controls only
// the process number and the run ID, with which the two processes identify each other.
func (r *Runner) Answer(ctx context.Context, process, run string, in io.Reader, out io.Writer) error {
	b := r.currentTool()
	if b == nil {
		return errNoRepository
	}
	if !validCallIDs.MatchString(process + " " + run) {
		return errors.New("invalid request for pgBackRest's remote process: expected a process number and a run ID")
	}
	job, err := r.awaitBackupJob(ctx)
	if err != nil {
		return err
	}
	// Stop the remote process when the job ends. If the standby hangs, its request never ends, and the remote process would
	// keep pgBackRest's backup lock and block later backups.
	ctx, stop := r.whileJobRuns(ctx, job)
	defer stop()
	cmd := b.command(ctx, call{args: []string{
		"--remote-type=pg", "--process=" + process, "--exec-id=" + run, "--log-level-console=off", "--log-level-stderr=error", "backup:remote",
	}})
	var stderr strings.Builder
	cmd.Stdout, cmd.Stderr = out, &stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	err = runUntilParentExits(cmd, func() {
		go func() { // exits when the request ends, which may be after the process has exited
			_, _ = io.Copy(stdin, in)
			_ = stdin.Close()
		}()
	})
	if err != nil {
		return &toolError{err, stderr.String()}
	}
	return nil
}
