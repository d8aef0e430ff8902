// Package recovery copies a database, tables or rows from a source server into the running primary. The source is usually
// a temporary server on a restored backup. Applications see a restore completely or not at all, no trigger fires, and the
// data that a restore replaces is kept. docs/internals/decisions/backups.md explains the design.
//
//	database.go     restoring a database under a temporary name
//	load.go         loading the schema and the rows in stages
//	properties.go   a database's locale, settings and privileges, and what it needs from the cluster
//	swap.go         replacing the live database in one transaction
//	cron.go         the extension pg_cron, which depends on the database's name
//	tables.go       the transaction that restores tables
//	tableplan.go    which tables to create and which to compare
//	definitions.go  the statements that create dropped tables and their dependents
//	rows.go         copying and comparing rows
//	foreignkeys.go  the foreign key checks that replace PostgreSQL's triggers
//	sequences.go    moving sequences forward
//	settings.go     the session settings with which expressions are evaluated and values are copied
//	usercode.go     triggers, rules and the search path of user-defined functions
//	diskspace.go    leaving the primary enough disk space
//	dump.go         running pg_dump and pg_restore
//	archive.go      selecting the entries of a dump
package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Conninfo is a libpq connection string in the keyword=value form. If a keyword appears twice, the later value applies.
type Conninfo string

// With returns the connection string with one more parameter.
func (c Conninfo) With(keyword, value string) Conninfo {
	return c + Conninfo(" "+keyword+"='"+strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(value)+"'")
}

// Restorer restores into one primary, which must run on this host. Only one Restorer at a time is open for a cluster.
type Restorer struct {
	BinDir string // the directory of pg_dump and pg_restore in the primary's major version; the caller must set it

	primary  Conninfo
	version  pgcluster.Version
	progress func(step string)
	lock     *pgx.Conn // holds the advisory lock that excludes other restores

	dataDir     string
	measureDisk func(dir string) (pgcluster.Disk, error)

	unreplicated atomic.Bool // a commit has returned without the confirmation of the standbys
}

// ErrUnknownOutcome means that the connection failed during the commit, so the restore may or may not have taken effect.
var ErrUnknownOutcome = errors.New("the restore may or may not have taken effect")

const (
	applicationName = "pgctl-restore"
	lockKey         = 0x7870645f72657374 // "xpd_rest"
	stampLayout     = "20060102_150405"  // the time in the names of replaced data
	maxNameBytes    = 63
	cleanupTimeout  = time.Minute
)

// PostgreSQL's error codes.
const (
	codeCheckViolation  = "23514"
	codeNoDatabase      = "3D000"
	codeDeadlock        = "40P01"
	codeNoPrivilege     = "42501"
	codeUndefinedObject = "42704"
	codeObjectInUse     = "55006"
	codeLockTimeout     = "55P03"
)

func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, e.Code)
}

// Open connects to the primary as a superuser. The connection string must name a database that is never restored. The
// function progress receives each step, in the form "name" or "name: detail".
func Open(ctx context.Context, primary Conninfo, progress func(step string)) (*Restorer, error) {
	conn, err := connect(ctx, primary, pgcluster.AdminSessionSettings(applicationName), nil)
	if err != nil {
		return nil, fmt.Errorf("connect to the primary: %w", err)
	}
	r := &Restorer{primary: primary, progress: progress, lock: conn, measureDisk: measureDisk}
	var locked bool
	var major string
	err = conn.QueryRow(ctx, "SELECT pg_try_advisory_lock($1), (current_setting('server_version_num')::int / 10000)::text, current_setting('data_directory')",
		lockKey).Scan(&locked, &major, &r.dataDir)
	if err == nil && !locked {
		err = errors.New("another restore of a database or table is running: wait until it has ended")
	}
	if err == nil {
		r.version, err = pgcluster.ParseVersion(major)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}
	return r, nil
}

// Major returns the primary's major version.
func (r *Restorer) Major() int { return r.version.Major }

// Close lets the next restore begin.
func (r *Restorer) Close(ctx context.Context) {
	_, _ = r.lock.Exec(ctx, "SELECT pg_advisory_unlock_all()") // After an error, the end of the session releases the lock.
	_ = r.lock.Close(ctx)
}

// connectToPrimary opens a session in a database, or in the database that was passed to Open if the name is empty.
func (r *Restorer) connectToPrimary(ctx context.Context, database string) (*pgx.Conn, error) {
	conninfo := r.primary
	if database != "" {
		conninfo = conninfo.With("dbname", database)
	}
	return connect(ctx, conninfo, r.primarySettings(), func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if pgcluster.SaysUnreplicated(n.Routine, n.Message) {
			r.unreplicated.Store(true)
		}
	})
}

func connect(ctx context.Context, conninfo Conninfo, settings map[string]string, onNotice pgconn.NoticeHandler) (*pgx.Conn, error) {
	config, err := pgx.ParseConfig(string(conninfo))
	if err != nil {
		return nil, err
	}
	config.RuntimeParams, config.OnNotice, config.DefaultQueryExecMode = settings, onNotice, pgx.QueryExecModeDescribeExec
	return pgx.ConnectConfig(ctx, config)
}

// commit commits the transaction that makes a restore visible.
func (r *Restorer) commit(ctx context.Context, tx pgx.Tx) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := tx.Commit(ctx); err != nil {
		return fmt.Errorf("%w, because the commit failed: %w", ErrUnknownOutcome, err)
	}
	if r.unreplicated.Load() {
		return fmt.Errorf("%w, because no standby has confirmed the commit", ErrUnknownOutcome)
	}
	return nil
}

// source is a read-only transaction in the database from which a restore copies.
type source struct {
	conn     *pgx.Conn
	conninfo Conninfo
	settings map[string]string
	snapshot string   // the transaction's exported snapshot, for pg_dump
	dumpArgs []string // further options for every pg_dump
}

// openSource connects with the strictest session settings that the source's version and the role's privileges allow.
func openSource(ctx context.Context, conninfo Conninfo) (*source, error) {
	withoutLoginTriggers := pgcluster.AdminSessionSettings(applicationName)
	withoutLoginTriggers["event_triggers"], withoutLoginTriggers["transaction_timeout"] = "off", "0"
	s := &source{conninfo: conninfo}
	var err error
	for _, settings := range []map[string]string{withoutLoginTriggers, pgcluster.AdminSessionSettings(applicationName), pgcluster.SessionSettings(applicationName)} {
		s.settings = withCopySettings(settings)
		if s.conn, err = connect(ctx, conninfo, s.settings, nil); !hasCode(err, codeUndefinedObject, codeNoPrivilege) {
			break
		}
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == codeNoDatabase {
		return nil, fmt.Errorf("%s in the restored data: check the name, and choose a target at which the database existed", e.Message)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to the restored data: %w", err)
	}
	if _, err = s.conn.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"); err == nil {
		s.snapshot, err = queryValue[string](ctx, s.conn, "SELECT pg_export_snapshot()")
	}
	if err != nil {
		return nil, errors.Join(err, s.conn.Close(ctx))
	}
	return s, nil
}

func queryValue[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) (T, error) {
	var v T
	err := conn.QueryRow(ctx, sql, args...).Scan(&v)
	return v, err
}

func queryValues[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) ([]T, error) {
	rows, _ := conn.Query(ctx, sql, args...) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowTo[T])
}

func queryStructs[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) ([]T, error) {
	rows, _ := conn.Query(ctx, sql, args...) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowToStructByPos[T])
}

// execAll runs statements in order. An error includes PostgreSQL's detail, which names the offending row.
func execAll(ctx context.Context, conn *pgx.Conn, statements ...string) error {
	for _, sql := range statements {
		_, err := conn.Exec(ctx, sql)
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Detail != "" {
			return fmt.Errorf("%w: %s", err, strings.TrimSuffix(e.Detail, "."))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// identitySQL, followed by an OID, identifies an object in a cluster and in the cluster's backups, whatever its name.
const identitySQL = `(SELECT system_identifier FROM pg_control_system()) || '/' || `

func quoteName(parts ...string) string { return pgx.Identifier(parts).Sanitize() }

// quoteText returns a string constant. It relies on standard_conforming_strings, which every session pins.
func quoteText(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// withSuffix appends a suffix to a name, and shortens the name so that PostgreSQL does not cut off the suffix.
func withSuffix(name, suffix string) string {
	return strings.ToValidUTF8(name[:min(len(name), maxNameBytes-len(suffix))], "") + suffix
}

// chooseKeptName returns an unused name for replaced data, such as shop_replaced_20261220_140530. The query existsSQL
// reports whether the name $1 is in use. Nodes recognize a replaced database by this suffix.
func chooseKeptName(ctx context.Context, conn *pgx.Conn, prefix, existsSQL string) (string, error) {
	for at := time.Now().UTC(); ; at = at.Add(time.Second) {
		name := withSuffix(prefix, "_replaced_"+at.Format(stampLayout))
		if exists, err := queryValue[bool](ctx, conn, existsSQL, name); err != nil || !exists {
			return name, err
		}
	}
}
