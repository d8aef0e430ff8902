// Package archive keeps the WAL archive complete across a change of primary. PostgreSQL archives only on a primary, so
// segments that a former primary had not archived would leave a gap in point-in-time recovery. The package copies these
// segments to a spool directory, because the standby removes its own files, and runs archive_command on the copies.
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
	interval       = 2 * time.Second  // how often Run checks the spool directory
	commandTimeout = 10 * time.Minute // for one run of archive_command
	// maxTries is how often archive_command must fail for a file, while it accepts other files, before the file is treated
	// as archived. Many commands reject a file that is already in the archive.
	maxTries = 3
)

// Query runs do with a database connection that is valid until do returns.
type Query func(ctx context.Context, do func(context.Context, *pgx.Conn) error) error

// Archive manages the WAL archiving of one node's PostgreSQL.
type Archive struct {
	Data     string // the data directory
	SpoolDir string // spool directory for a former primary's unarchived WAL; created on demand
	Owner    userfs.Owner
	Environ  func() []string // returns the environment for archive_command
	Running  func() bool     // reports whether the local server responds
	Local    Query           // queries the local server
	Primary  Query           // queries the primary, which may be the local server
	Log      *slog.Logger
	// ArchiveFunc returns the function that archives a file in place of archive_command, or nil.
	ArchiveFunc func() func(ctx context.Context, path string) error
}

// HasBacklog reports whether any files are waiting for PostgreSQL's archiver.
func (a *Archive) HasBacklog() bool { return len(a.listReady()) > 0 }

// Await waits, at most until deadline, for the archiver to catch up before a primary is stopped.
func (a *Archive) Await(ctx context.Context, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := poll.Until(ctx, 50*time.Millisecond, func(context.Context) (bool, error) { return !a.HasBacklog(), nil })
	if errors.Is(err, context.DeadlineExceeded) {
		a.Log.WarnContext(ctx, "the WAL archiver did not catch up before shutdown; the remaining files will be archived later", "files", len(a.listReady()))
		return nil
	}
	return err
}

// Run archives the files that SpoolUnarchived has spooled, until ctx ends.
func (a *Archive) Run(ctx context.Context) {
	retries := retryState{failures: map[string]fileFailures{}}
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(interval):
		}
		names := a.listSpooled()
		if len(names) == 0 || !a.Running() {
			continue
		}
		var err error
		if archiveFunc := a.ArchiveFunc(); archiveFunc != nil {
			err = a.archiveWithFunc(ctx, archiveFunc, names)
		} else {
			err = a.Local(ctx, func(_ context.Context, conn *pgx.Conn) error { return a.archiveWithCommand(ctx, conn, &retries, names) })
		}
		if err != nil && ctx.Err() == nil && err.Error() != retries.lastError {
			retries.lastError = err.Error()
			a.Log.WarnContext(ctx, "failed to archive the WAL of a former primary; will retry", "error", err)
		}
	}
}

// archiveWithFunc archives the spooled files with archiveFunc, and deletes each file only after the repositories have it. It
// stops at the first error, because readers of the archive assume that a file's predecessors are archived too.
func (a *Archive) archiveWithFunc(ctx context.Context, archiveFunc func(context.Context, string) error, names []string) error {
	for _, name := range names {
		path := filepath.Join(a.SpoolDir, name)
		if err := archiveFunc(ctx, path); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := a.Owner.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// retryState is the state that Run keeps between attempts.
type retryState struct {
	failures  map[string]fileFailures // by file name
	lastError string                  // the last logged error
}

// fileFailures describes the failures of archive_command for one file.
type fileFailures struct {
	tries          int
	othersAccepted bool // The command has accepted another file since the first failure.
}

func (a *Archive) archiveWithCommand(ctx context.Context, conn *pgx.Conn, retries *retryState, names []string) error {
	var command string
	if err := conn.QueryRow(ctx, "SHOW archive_command").Scan(&command); err != nil {
		return fmt.Errorf("read archive_command: %w", err)
	}
	if command == "" || command == "(disabled)" {
		return errors.New("archive_command is not set, or archiving is disabled")
	}
	return a.archiveFiles(ctx, command, retries, names)
}

// archiveFiles runs command for each spooled file, and deletes the files that are archived or, after maxTries, assumed to be.
func (a *Archive) archiveFiles(ctx context.Context, command string, retries *retryState, names []string) error {
	var errs []error
	for _, name := range names {
		path := filepath.Join(a.SpoolDir, name)
		err := a.archiveFile(ctx, command, path)
		switch previous := retries.failures[name]; {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			for other, r := range retries.failures {
				retries.failures[other] = fileFailures{r.tries, true}
			}
		case previous.tries >= maxTries && (previous.othersAccepted || a.isArchiverHealthy(ctx)):
			a.Log.WarnContext(ctx, "archive_command keeps rejecting one WAL file but accepts others; assuming that the file is already archived", "file", name, "error", err)
		default:
			retries.failures[name] = fileFailures{previous.tries + 1, previous.othersAccepted}
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
			continue
		}
		delete(retries.failures, name)
		if err := a.Owner.Remove(path); err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}

// isArchiverHealthy reports whether the last attempt of the primary's archiver succeeded, which shows that the archive
// is reachable.
func (a *Archive) isArchiverHealthy(ctx context.Context) bool {
	var healthy bool
	err := a.Primary(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT last_archived_time > coalesce(last_failed_time, '-infinity') FROM pg_stat_archiver").Scan(&healthy)
	})
	return err == nil && healthy
}

// archiveFile runs archive_command as PostgreSQL does.
func (a *Archive) archiveFile(ctx context.Context, command, path string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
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

// ReadStatus returns the archive's backlog and last failure, or nil if there is neither.
func (a *Archive) ReadStatus(ctx context.Context, conn *pgx.Conn) (*pgcluster.Archive, error) {
	out := pgcluster.Archive{Waiting: len(a.listSpooled())}
	if !a.isStandby() {
		out.Waiting += len(a.listReady())
	}
	var since float64
	err := conn.QueryRow(ctx, archiverSQL).Scan(&out.Failed, &since)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return nil, fmt.Errorf("query pg_stat_archiver: %w", err)
	}
	out.For = time.Duration(since * float64(time.Second)).Round(time.Second)
	if out.Waiting == 0 && out.Failed == "" {
		return nil, nil //nolint:nilnil // nil means that archiving is up to date
	}
	return &out, nil
}
