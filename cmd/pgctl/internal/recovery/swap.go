package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	databaseExistsSQL = "SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)"

	swapAttempts = 3
	swapInterval = 10 * time.Millisecond
)

// swapDatabase gives the staging database its final name, and renames the live database if there is one. Both happen in one
// transaction, so an interruption at any point leaves the live database open under its name.
func (r *Restorer) swapDatabase(ctx context.Context, from *source, admin *pgx.Conn, p properties, result *DatabaseResult) (err error) {
	r.progress("switching to the restored database")
	if p.sequences, err = queryStructs[namedObject](ctx, from.conn, sequenceNamesSQL); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		live, err := r.InspectDatabase(ctx, result.Database)
		if err != nil {
			return err
		}
		if live.Exists && result.KeptAs == "" {
			return newCreatedMeanwhileError(result.Database)
		}
		if !live.Exists {
			result.KeptAs = ""
		}
		if err := r.trySwap(ctx, admin, p, result); attempt == swapAttempts || !hasCode(err, codeObjectInUse, codeLockTimeout) {
			return err
		}
	}
}

func (r *Restorer) trySwap(ctx context.Context, admin *pgx.Conn, p properties, result *DatabaseResult) error {
	tx, err := admin.Begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback(ctx) //nolint:errcheck // does nothing after a commit
	if err := execAll(ctx, admin, "SET LOCAL lock_timeout = '10s'"); err != nil {
		return err
	}
	if result.KeptAs != "" {
		if err := r.retireDatabase(ctx, admin, p, result); err != nil {
			return fmt.Errorf("rename the live database: %w", err)
		}
	}
	if err := r.renameDatabase(ctx, admin, stagingDatabase, result.Database, nil, func() {}); err != nil {
		return fmt.Errorf("rename the restored database: %w", err)
	}
	if err := execAll(ctx, admin, "ALTER DATABASE "+quoteName(result.Database)+" "+p.OpenOptions); err != nil {
		return err
	}
	return r.commit(ctx, tx)
}

// retireDatabase renames and closes the live database. It carries the final positions of the database's sequences over to
// the staging database, because other systems may know the IDs that were issued after the restore target.
func (r *Restorer) retireDatabase(ctx context.Context, admin *pgx.Conn, p properties, result *DatabaseResult) error {
	var positions []sequence
	reader, readErr := r.connectToPrimary(ctx, result.Database) // The database may be too damaged to read.
	if readErr == nil {
		defer reader.Close(ctx)
	}
	err := r.renameDatabase(ctx, admin, result.Database, result.KeptAs, reader, func() {
		if readErr == nil {
			positions, readErr = readSequences(ctx, reader)
			_ = reader.Close(ctx) // The rename is waiting for this session.
		}
	})
	if err != nil {
		return err
	}
	if readErr != nil {
		result.Warnings = append(result.Warnings, "sequences may issue IDs a second time, because those of the replaced database could not be read: "+readErr.Error())
	} else if behind, err := r.advanceStagedSequences(ctx, p.sequences, positions); err != nil {
		return err
	} else if len(behind) > 0 {
		result.Warnings = append(result.Warnings, "these sequences may issue IDs a second time, because the replaced database lacks them "+
			"or has a value beyond their limits: "+strings.Join(behind, ", "))
	}
	return execAll(ctx, admin, "ALTER DATABASE "+quoteName(result.KeptAs)+" ALLOW_CONNECTIONS false IS_TEMPLATE false")
}

const (
	// holdsLockSQL reports whether the session $2 has locked the database $1.
	holdsLockSQL = `SELECT EXISTS (SELECT FROM pg_database d JOIN pg_locks l ON (l.classid, l.objid) = (d.tableoid, d.oid)
		WHERE datname = $1 AND pid = $2 AND mode = 'AccessExclusiveLock' AND granted)`
	// endSessionsSQL terminates and counts the sessions in the database $1, except for the session $2.
	endSessionsSQL = `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = $1 AND pid <> $2`
)

// renameDatabase renames a database that is in use, in the transaction of admin. The statement first locks the database,
// which makes new sessions wait, and then waits five seconds for existing sessions to end. Meanwhile renameDatabase
// terminates all sessions except for reader, and calls onIdle, which must close reader. reader can be nil.
func (r *Restorer) renameDatabase(ctx context.Context, admin *pgx.Conn, from, to string, reader *pgx.Conn, onIdle func()) error {
	var spared uint32
	if reader != nil {
		spared = reader.PgConn().PID()
	}
	renamer, finished := admin.PgConn().PID(), make(chan struct{})
	var renameErr error
	go func() {
		defer close(finished)
		renameErr = execAll(ctx, admin, "ALTER DATABASE "+quoteName(from)+" RENAME TO "+quoteName(to))
	}()
	err := poll.Until(ctx, swapInterval, func(ctx context.Context) (bool, error) {
		select {
		case <-finished:
			return true, nil
		default:
		}
		locked, err := queryValue[bool](ctx, r.lock, holdsLockSQL, from, renamer)
		if err != nil || !locked {
			return false, err
		}
		left, err := queryValue[int](ctx, r.lock, endSessionsSQL, from, spared)
		if err == nil && left == 0 {
			onIdle()
		}
		return left == 0, err
	})
	<-finished
	return errors.Join(renameErr, err)
}
