// Package major makes data for another major version of PostgreSQL beside those of a node, and
// runs a second server for the way back. Nothing here writes to the data that count.
//
// The files of tables and indexes are the same in both versions, and nearly all of the data. So
// they are never copied, but get a second name (a hard link):
//
//	source:  data ──links, and copies of the catalogs──► twin ──pg_upgrade --link──► fresh
//	others:  data ──links, and the source's new catalogs (Pack, Unpack)────────────► fresh
//
// Until a server starts on fresh, it can be deleted and data is what it was. From then on it is
// data that no server may ever start on. docs/decisions/major-upgrade.md has the whole way.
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

// port only names sockets, each in a folder of its own.
const port = "5432"

// Shop is where programs work.
type Shop struct {
	Owner userfs.Owner
	Dir   string // for sockets and logs; no longer than the name of the node's own folder of sockets
	Env   []string
}

// run runs a program to its end, or to that of ctx or of this process.
func (s Shop) run(ctx context.Context, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = s.Dir, s.Env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: s.Owner.Credential, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 2 * time.Second
	runtime.LockOSThread() // the signal comes when the thread ends that has started it
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return fmt.Errorf("%s: %w: %s", program[strings.LastIndex(program, "/")+1:], err, complaint(string(out)))
	}
	return nil
}

// complaint shortens what a program has printed to its end, without the checks that went well.
func complaint(out string) string {
	var lines []string
	for line := range strings.Lines(out) {
		if line = strings.Join(strings.Fields(line), " "); line != "" && !strings.HasSuffix(line, " ok") && !strings.HasPrefix(line, "---") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[max(0, len(lines)-10):], " ")
}

// Remove deletes data directories, after the servers that were left running in them.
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

// KillIn ends the servers that were left running in a data directory.
func KillIn(ctx context.Context, dir string) error {
	return postmaster.New(postmaster.Place{Folder: dir, Data: dir}, slog.New(slog.DiscardHandler)).KillOrphans(ctx)
}

// syncAll makes a folder durable. To ask for each of its thousand files would take seconds of the pause.
func syncAll(owner userfs.Owner, dir string) error {
	f, err := owner.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}
