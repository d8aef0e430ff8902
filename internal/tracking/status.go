package tracking

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/tracking/wire"
)

// Errors for a database that has tracking according to ListDatabases.
var (
	ErrNoDatabase = errors.New("the database does not exist: if it was renamed, apply the file with the new name; " +
		"to end its tracking, apply state: absent for the old name")
	ErrNotInstalled = errors.New("the schema xpd is missing, or lacks its owner or its privileges, as after some restores: run pgctl apply again")
)

// Primary gives access to the databases of the primary as the service role, which is not a superuser.
type Primary struct {
	DB pgtx.DB // the database xpd
	// Config returns a new configuration for a session with pgcluster.SessionSettings.
	Config func() (*pgx.ConnConfig, error)
}

// ListDatabases returns the sorted names of the databases that have tracking.
func (p Primary) ListDatabases(ctx context.Context) (names []string, err error) {
	err = p.DB.Read(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		names, err = ListDatabases(ctx, conn)
		return err
	})
	return names, err
}

// Connect opens a session in an application's database. It waits while a command drops, renames or copies the database.
func (p Primary) Connect(ctx context.Context, database string) (*pgx.Conn, error) {
	config, err := p.Config()
	if err != nil {
		return nil, err
	}
	config.Database, config.ConnectTimeout = database, 0 // An abandoned attempt would keep waiting in the server.
	maps.Copy(config.RuntimeParams, map[string]string{
		"application_name": ApplicationName, "search_path": "pg_catalog, pg_temp", "lock_timeout": "1s",
		// DROP DATABASE waits 5 s for other sessions. The server ends this session in time even if xpd is stuck.
		"idle_session_timeout": "3s",
		// The session only removes rows that are stored elsewhere, and a lost removal is repeated.
		"synchronous_commit": "off",
		// The statistics of a queue are always outdated.
		"enable_seqscan": "off", "enable_bitmapscan": "off", "enable_indexscan": "on", "enable_tidscan": "on",
		"jit": "off", "max_parallel_workers_per_gather": "0", "plan_cache_mode": "auto",
	})
	conn, err := pgx.ConnectConfig(ctx, config)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		if e.Code == pgerrcode.InvalidCatalogName {
			return nil, ErrNoDatabase
		}
		return nil, fmt.Errorf("cannot connect: %s", e.Message)
	}
	if err == nil && conn.PgConn().ParameterStatus("server_encoding") == "SQL_ASCII" {
		// Such a database can contain any bytes, and one invalid row must not fail a whole query.
		if _, err := conn.Exec(ctx, "SET client_encoding = 'SQL_ASCII'"); err != nil {
			return nil, errors.Join(err, conn.Close(ctx))
		}
	}
	return conn, err
}

// IsReadableSQL is the condition that the session can read the tables, and can do so safely.
const IsReadableSQL = `CASE WHEN ` + IsTrustedSQL + ` THEN has_schema_privilege('xpd', 'USAGE') ELSE false END`

// ConflictPrefix starts the reason of a merge that was rejected because of an earlier merge. Such a row is not a mistake of the application.
const ConflictPrefix = "conflict: "

const (
	countsSQL = `
SELECT count(*), min(queued_at), (SELECT count(*) FROM (SELECT FROM xpd.rejected LIMIT 1000000) r)
FROM (SELECT queued_at FROM xpd.queue ORDER BY xact, seq LIMIT 1000000) q`

	// Conflicts have their own limit, so that they cannot hide the mistakes.
	reasonsSQL = `
SELECT reason, count(*), max(rejected_at)
FROM (VALUES (false), (true)) k (is_conflict), LATERAL (
	SELECT left(reason, 300) AS reason, rejected_at FROM xpd.rejected WHERE starts_with(reason, '` + ConflictPrefix + `') = is_conflict
	ORDER BY rejected_at DESC LIMIT 10000) r
GROUP BY 1 ORDER BY 3 DESC LIMIT 10`
)

// Measure returns the backlog and the rejected rows in the database of conn, or ErrNotInstalled.
func Measure(ctx context.Context, conn *pgx.Conn) (wire.TrackedDatabase, error) {
	d := wire.TrackedDatabase{Name: conn.Config().Database}
	var isReadable bool
	if err := conn.QueryRow(ctx, "SELECT "+IsReadableSQL).Scan(&isReadable); err != nil {
		return d, err
	} else if !isReadable {
		return d, ErrNotInstalled
	}
	if err := conn.QueryRow(ctx, countsSQL).Scan(&d.Backlog, (*zeronull.Timestamptz)(&d.Oldest), &d.Rejected); err != nil || d.Rejected == 0 {
		return d, err
	}
	rows, _ := conn.Query(ctx, reasonsSQL) // CollectRows returns the error.
	var err error
	d.Reasons, err = pgx.CollectRows(rows, pgx.RowToStructByPos[wire.TrackingRejection])
	return d, err
}
