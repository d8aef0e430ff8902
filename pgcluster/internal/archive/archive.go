// Package archive keeps an archive of WAL complete over a change of primary. PostgreSQL archives
// on a primary only. What one has not archived when it becomes a standby would be missing
// between a backup and now, so this node does that: it copies those files aside, because the
// standby removes its own, and runs archive_command on the copies.
package archive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

const (
	interval = 2 * time.Second
	timeout  = 10 * time.Minute // of archive_command
	// So often archive_command has to fail for a file while it takes others, before the file
	// counts as archived: many commands refuse one that is there already.
	maxTries = 3
)

// Query asks something on a connection that is there for as long as do runs.
type Query func(ctx context.Context, do func(context.Context, *pgx.Conn) error) error

// Archive is that of one node's PostgreSQL.
type Archive struct {
	Data    string // the data directory
	Left    string // the folder of what a former primary has not archived, made when it is needed
	Owner   userfs.Owner
	Environ func() []string // for archive_command
	Running func() bool     // the local server answers
	Local   Query           // of the local server
	Primary Query           // of the primary, which may be the local server
	Log     *slog.Logger
	// Keep returns what is run in place of archive_command, or nil.
	Keep func() func(ctx context.Context, path string) error
}

// Behind reports whether files wait for the archiver of a primary.
func (a *Archive) Behind() bool { return len(a.waiting()) > 0 }

// Await lets the archiver of a primary that is about to be stopped catch up, but no longer than
// until deadline.
func (a *Archive) Await(ctx context.Context, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := poll.Until(ctx, 50*time.Millisecond, func(context.Context) (bool, error) { return !a.Behind(), nil })
	if errors.Is(err, context.DeadlineExceeded) {
		a.Log.WarnContext(ctx, "the archiver is behind; what it leaves is archived later", "files", len(a.waiting()))
		return nil
	}
	return err
}

// Run archives what was saved, until ctx ends.
func (a *Archive) Run(ctx context.Context) {
	var l leftovers
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(interval):
		}
		names := a.left()
		if len(names) == 0 || !a.Running() {
			continue
		}
		var err error
		if keep := a.Keep(); keep != nil {
			err = a.keepAll(ctx, keep, names)
		} else {
			err = a.Local(ctx, func(_ context.Context, conn *pgx.Conn) error { return a.archiveAll(ctx, conn, &l, names) })
		}
		if err != nil && ctx.Err() == nil && err.Error() != l.said {
			l.said = err.Error()
			a.Log.WarnContext(ctx, "WAL of a former primary not archived, will retry", "error", err)
		}
	}
}

// keepAll deletes no copy that the repositories lack, and goes in order: whoever finds a file
// there takes those before it to be there, too.
func (a *Archive) keepAll(ctx context.Context, keep func(context.Context, string) error, names []string) error {
	for _, name := range names {
		path := filepath.Join(a.Left, name)
		if err := keep(ctx, path); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := a.Owner.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// leftovers is what Run remembers.
type leftovers struct {
	tries map[string]int
	taken int    // by the archive, of the files that came after the first failure
	said  string // last error
}

func (a *Archive) archiveAll(ctx context.Context, conn *pgx.Conn, l *leftovers, names []string) error {
	var command string
	if err := conn.QueryRow(ctx, "SHOW archive_command").Scan(&command); err != nil {
		return fmt.Errorf("look for archive_command: %w", err)
	}
	if command == "" || command == "(disabled)" {
		return errors.New("there is no archive_command")
	}
	var errs []error
	for _, name := range names {
		path := filepath.Join(a.Left, name)
		err := a.archiveFile(ctx, command, path)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			l.taken++
		case l.tries[name] >= maxTries && (l.taken > 0 || a.works(ctx)):
			a.Log.WarnContext(ctx, "archive_command refuses a file and takes others: it counts as archived", "file", name, "error", err)
		default:
			if l.tries == nil {
				l.tries = map[string]int{}
			}
			l.tries[name]++
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
			continue
		}
		delete(l.tries, name)
		if err := a.Owner.Remove(path); err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}

// works reports whether the primary's archiver has taken its last file, so that the archive
// is there.
func (a *Archive) works(ctx context.Context) bool {
	var well bool
	err := a.Primary(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT last_archived_time > coalesce(last_failed_time, '-infinity') FROM pg_stat_archiver").Scan(&well)
	})
	return err == nil && well
}

// archiveFile runs archive_command as PostgreSQL does.
func (a *Archive) archiveFile(ctx context.Context, command, path string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	relative, err := filepath.Rel(a.Data, path)
	if err != nil {
		relative = path
	}
	line := strings.NewReplacer("%p", relative, "%f", filepath.Base(path), "%%", "%").Replace(command)
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", line)
	cmd.Dir, cmd.Env = a.Data, a.Environ()
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: a.Owner.Credential}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("archive_command: %w: %s", err, strings.TrimSpace(string(out[:min(len(out), 500)])))
	}
	return nil
}

const archiverSQL = `
SELECT coalesce(last_failed_wal, ''), extract(epoch FROM now() - coalesce(last_archived_time, stats_reset, now()))::float8
FROM pg_stat_archiver
WHERE last_failed_time > coalesce(last_archived_time, '-infinity') AND NOT pg_is_in_recovery()`

// Look returns how far the archive is behind, or nil if it is not.
func (a *Archive) Look(ctx context.Context, conn *pgx.Conn) (*pgcluster.Archive, error) {
	out := pgcluster.Archive{Waiting: len(a.left())}
	if !a.standby() {
		out.Waiting += len(a.waiting())
	}
	var since float64
	err := conn.QueryRow(ctx, archiverSQL).Scan(&out.Failed, &since)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return nil, fmt.Errorf("look at the archiver: %w", err)
	}
	out.For = time.Duration(since * float64(time.Second)).Round(time.Second)
	if out.Waiting == 0 && out.Failed == "" {
		return nil, nil //nolint:nilnil // nothing to tell
	}
	return &out, nil
}
