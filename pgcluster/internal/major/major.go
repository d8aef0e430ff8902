// Package major builds a data directory for another major version of PostgreSQL next to a node's live data, and runs a
// second server for rollback. The package never writes to the live data.
//
// Table and index files are the same in both versions and make up nearly all of the data. They are therefore
// hard-linked instead of copied:
//
//	source node: live data ──links, and copies of the catalogs──► linked copy ──pg_upgrade --link──► new data
//	other nodes: live data ──links, and the source's new catalogs (Pack, Unpack)───────────────────► new data
//
// Until a server starts on the new data, the new data can be deleted and the live data is unchanged. After that, no server
// may ever start on the old directory again. docs/internals/decisions/major-upgrade.md describes the whole procedure.
package major

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// port is used only in the names of Unix sockets, each of which is in a private directory.
const port = "5432"

// Workspace holds the user, working directory and environment with which PostgreSQL's binaries run.
type Workspace struct {
	Owner userfs.Owner
	Dir   string // for sockets and logs; the path must be no longer than that of the node's socket directory
	Env   []string
}

// runProgram runs a program to completion. The program is killed if ctx ends or this process exits.
func (s Workspace) runProgram(ctx context.Context, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = s.Dir, s.Env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: s.Owner.Credential, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 2 * time.Second
	runtime.LockOSThread() // Pdeathsig fires when the thread that started the process exits.
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return fmt.Errorf("%s: %w: %s", program[strings.LastIndex(program, "/")+1:], err, summarizeOutput(string(out)))
	}
	return nil
}

// summarizeOutput returns the last lines of a program's output, without the checks that passed.
func summarizeOutput(out string) string {
	var lines []string
	for line := range strings.Lines(out) {
		if line = strings.Join(strings.Fields(line), " "); line != "" && !strings.HasSuffix(line, " ok") && !strings.HasPrefix(line, "---") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[max(0, len(lines)-10):], " ")
}

// Remove kills any servers that still run in the given data directories, and deletes the directories.
func Remove(ctx context.Context, owner userfs.Owner, dirs ...string) error {
	for _, dir := range dirs {
		if _, err := os.Lstat(dir); err != nil {
			continue
		}
		if err := KillIn(ctx, dir); err != nil {
			return err
		}
		if err := owner.RemoveAll(dir); err != nil {
			return err
		}
	}
	return nil
}

// KillIn kills any PostgreSQL processes that still run in a data directory.
func KillIn(ctx context.Context, dir string) error {
	return postmaster.New(postmaster.Options{WorkDir: dir, Data: dir}, slog.New(slog.DiscardHandler)).KillOrphans(ctx)
}

// syncFileSystem syncs the file system that contains dir. An fsync for each of a thousand files would add seconds to
// the downtime.
func syncFileSystem(owner userfs.Owner, dir string) error {
	f, err := owner.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}
