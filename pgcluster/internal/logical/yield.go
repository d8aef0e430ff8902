package logical

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
)

// yieldInterval is how long a command such as DROP DATABASE may wait for the sessions of logical replication (the stream)
// to leave a database. PostgreSQL fails the command after 5 seconds.
const yieldInterval = 500 * time.Millisecond

// yieldSQL ends the stream's sessions in the databases that a command needs exclusively. It returns
// the OIDs of the streamed databases that no command is about to drop or rename, as an array literal.
// The CTE wanted lists the databases that commands have locked or wait for. The database postgres is excluded, because
// the agent's permanent sessions there must stay.
const yieldSQL = `
WITH wanted AS MATERIALIZED (
	SELECT objid, mode FROM pg_locks
	WHERE locktype = 'object' AND classid = 'pg_database'::regclass AND mode IN ('ShareLock', 'AccessExclusiveLock')
), slots AS MATERIALIZED (
	SELECT datoid, active_pid FROM pg_replication_slots WHERE starts_with(slot_name, '@@_') AND database NOT IN (current_database(), 'postgres')
)
SELECT (
	SELECT count(pg_terminate_backend(pid, 2000)) FROM pg_stat_activity
	WHERE datid IN (SELECT objid FROM wanted JOIN slots ON datoid = objid)
		AND ((usename, application_name) = (current_user, current_setting('application_name')) OR pid IN (SELECT active_pid FROM slots))
), ARRAY(SELECT datoid FROM slots EXCEPT SELECT objid FROM wanted WHERE mode = 'AccessExclusiveLock')::text`

// lockDatabasesSQL opens a transaction that holds the weakest lock on databases. The transaction has
// no ID and no snapshot, so it does not hold back vacuum.
const lockDatabasesSQL = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '100ms';
SELECT pg_get_object_address('database', ARRAY[datname::text], '{}') FROM pg_database WHERE oid = ANY ('%s'::oid[])`

// YieldDatabases lets users of the source server drop, rename and copy the streamed databases other than adminDB and
// postgres, for as long as needed returns true. It keeps two sessions in adminDB.
//
// These commands fail while another session is in the database, and the stream always has one. Each
// command locks the database first, which keeps new sessions out, so YieldDatabases watches for such
// locks and ends the stream's sessions. DROP DATABASE does not wait for an active replication slot,
// so YieldDatabases makes it wait, by holding a conflicting lock until the slot is inactive.
func (s Stream) YieldDatabases(ctx context.Context, adminDB string, needed func() bool) error {
	return s.From.withConn(ctx, adminDB, func(holder *pgx.Conn) error {
		return s.From.withConn(ctx, adminDB, func(next *pgx.Conn) error {
			// The sessions take turns, because a transaction cannot release only one of its locks.
			return poll.Until(ctx, yieldInterval, func(ctx context.Context) (bool, error) {
				locked, err := s.yieldAndLock(ctx, next)
				if locked {
					holder, next = next, holder
				}
				if err == nil && next.PgConn().TxStatus() != 'I' {
					_, err = next.Exec(ctx, "ROLLBACK")
				}
				return !needed(), err
			})
		})
	})
}

// yieldAndLock ends the stream's sessions in the databases that a command waits for, and reports whether conn has locked all others.
func (s Stream) yieldAndLock(ctx context.Context, conn *pgx.Conn) (bool, error) {
	var others string
	if err := conn.QueryRow(ctx, s.sql(yieldSQL)).Scan(nil, &others); err != nil {
		return false, err
	}
	_, err := conn.Exec(ctx, fmt.Sprintf(lockDatabasesSQL, others))
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && (e.Code == pgerrcode.LockNotAvailable || e.Code == pgerrcode.InvalidCatalogName) {
		return false, nil // A command has begun since the query. The next round handles that command.
	}
	return err == nil, err
}
