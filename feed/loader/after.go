package loader

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// afterTimeout limits a feed's post-load SQL, whose open transaction blocks vacuum.
const afterTimeout = 30 * time.Minute

// runAfterSQL runs the feed's post-load SQL (the setting "after") if anything was loaded since the SQL last ran. It skips
// the SQL while a snapshot feed waits for a complete export (r.unpublished). It makes up to five attempts, unless the SQL itself
// is at fault. It returns a stopError if the feed was stopped during the run, even if the feed has no post-load SQL.
func (r *run) runAfterSQL(ctx context.Context) error {
	rows, err := queryRows[struct {
		State state
		Seen  int64 // the value of the change counter State.Loads when the SQL last ran
	}](ctx, r.o.Store.DB, `SELECT state, coalesce((SELECT loads FROM feeds._after WHERE feed = id), 0) FROM feed WHERE id = $1`, r.id)
	switch {
	case err != nil:
		return err
	case len(rows) == 0:
		return errSuperseded
	case rows[0].State.Stopped != "":
		return stopError{errors.New("the feed was stopped")}
	case r.After == "" || r.unpublished || rows[0].Seen >= rows[0].State.Loads:
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, afterTimeout, fmt.Errorf("the SQL exceeded the time limit of %s", afterTimeout))
	defer cancel()
	for attempt := 1; ; attempt++ {
		err = r.runSQL(ctx, rows[0].State.Loads)
		if err == nil {
			return nil
		}
		pgErr, isPgErr := errors.AsType[*pgconn.PgError](err)
		if attempt == 5 || errors.Is(err, errTransactionEnded) || isPgErr && pgErr.Severity == "ERROR" {
			return fmt.Errorf("after: %w", Locate(r.After, err))
		}
		select { // A failover may be in progress.
		case <-ctx.Done():
			return fmt.Errorf("after: %w", context.Cause(ctx))
		case <-time.After(time.Second):
		}
	}
}

// Locate rewrites a PostgreSQL error to include the line of sql at which it occurred, and its hint. It returns other
// errors unchanged.
func Locate(sql string, err error) error {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	text := pgErr.Message
	if runes := []rune(sql); pgErr.Position > 0 && int(pgErr.Position) <= len(runes) {
		text = fmt.Sprintf("line %d of the SQL: %s", 1+strings.Count(string(runes[:pgErr.Position-1]), "\n"), text)
	}
	if pgErr.Code == pgerrcode.InsufficientPrivilege {
		pgErr.Hint = "a feed's SQL can read xpd's tables, but can write only in the schema " + feed.Schema
	}
	return errors.New(strings.TrimSuffix(text+"; "+pgErr.Hint, "; "))
}

var errTransactionEnded = errors.New("the SQL runs in one transaction and must not end that transaction: remove COMMIT and ROLLBACK")

// runSQL runs the post-load SQL. In the same transaction, it records that the SQL has processed the changes up to loads,
// which is a value of the feed's change counter state.Loads.
func (r *run) runSQL(ctx context.Context, loads int64) error {
	conn, err := r.o.Session(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, r.After); err != nil {
			return err
		}
		if conn.PgConn().TxStatus() != 'T' { // 'T' means inside a transaction.
			return errTransactionEnded
		}
		// Record the progress last, so that the feed's SQL cannot commit it early. If a concurrent run has already
		// recorded it, roll back.
		const recordProgress = `INSERT INTO feeds._after AS a VALUES ($1, $2) ON CONFLICT (feed) DO UPDATE SET loads = $2 WHERE a.loads < $2`
		tag, err := tx.Exec(ctx, recordProgress, r.id, loads)
		if err == nil && tag.RowsAffected() == 0 {
			_, err = tx.Exec(ctx, "ROLLBACK AND CHAIN")
		}
		return err
	})
}

// grantsSQL returns the GRANT statements that the feed role $1 needs. It lists only the missing grants, because repeating a grant
// invalidates the cached plans of every session.
const grantsSQL = `
SELECT format('GRANT CONNECT, TEMPORARY ON DATABASE %I TO %I', current_database(), $1::text) WHERE NOT has_database_privilege($1, current_database(), 'TEMPORARY')
UNION ALL
SELECT format('GRANT USAGE, CREATE ON SCHEMA feeds TO %I', $1) WHERE NOT has_schema_privilege($1, 'feeds', 'CREATE')
UNION ALL
SELECT format('GRANT %s ON %I.%I TO %I', CASE schemaname WHEN 'feeds' THEN 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE' ELSE 'SELECT' END, schemaname, tablename, $1)
FROM pg_tables
WHERE tableowner = current_user AND CASE WHEN schemaname = 'feeds' OR schemaname = 'public' AND tablename IN (
		'layer', 'experiment', 'experiment_version', 'run', 'treatment', 'unit', 'unit_attribute', 'alias',
		'assignment', 'assignment_conflict', 'exposure', 'exclusion', 'event', 'segment', 'segment_unit')
	THEN NOT has_table_privilege($1, format('%I.%I', schemaname, tablename), 'SELECT') END`

// Session connects as the feed role, after creating the role and its grants if necessary. It opens a separate
// connection, because the feed's SQL could undo SET ROLE.
func (o Options) Session(ctx context.Context) (*pgx.Conn, error) {
	if err := o.ensureRole(ctx); err != nil {
		return nil, fmt.Errorf("create the role %s: %w", feed.Role, err)
	}
	err := pgtx.Write(ctx, o.Store.DB, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `LOCK feeds._after IN SHARE UPDATE EXCLUSIVE MODE`); err != nil { // Concurrent grants would fail.
			return err
		}
		rows, _ := tx.Query(ctx, grantsSQL, feed.Role) // CollectRows returns the error.
		grants, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err == nil {
			_, err = tx.Exec(ctx, strings.Join(grants, ";"))
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot grant privileges to the role %s: %w", feed.Role, err)
	}
	conn, err := o.Connect(ctx, feed.Role)
	if err != nil {
		return nil, err
	}
	// The DO block lets the owner of the schema, which is the role that users connect as, read the tables that the SQL creates.
	const setUp = `
		SET search_path = feeds, public; SET timezone = 'UTC'; SET client_connection_check_interval = '1s';
		DO $$ BEGIN -- so that people read what it makes as they read all else
			IF NOT EXISTS (SELECT FROM pg_default_acl WHERE defaclrole = current_user::regrole) THEN
				EXECUTE 'ALTER DEFAULT PRIVILEGES IN SCHEMA feeds GRANT SELECT ON TABLES TO ' || (SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'feeds');
			END IF;
		EXCEPTION WHEN unique_violation THEN NULL; END $$`
	if _, err := conn.Exec(ctx, setUp); err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}
	return conn, nil
}

func (o Options) ensureRole(ctx context.Context) error {
	known, err := queryRows[struct{ Name string }](ctx, o.Store.DB, `SELECT rolname::text FROM pg_roles WHERE rolname = $1`, feed.Role)
	if err != nil || len(known) > 0 {
		return err
	}
	admin, err := o.Connect(ctx, "")
	if err != nil {
		return err
	}
	defer admin.Close(context.WithoutCancel(ctx))
	_, err = admin.Exec(ctx, `DO $$ BEGIN CREATE ROLE `+feed.Role+` LOGIN; EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$`)
	return err
}
