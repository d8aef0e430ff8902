package logical

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// People's code has run on From, and what it wrote is in the stream. On To it must neither run a
// second time nor stand in the way.

// firingSQL lists triggers and rules: how each fires, and what a statement that sets it has before and after that.
const firingSQL = `(
SELECT format('ALTER TABLE ONLY %s ', tgrelid::regclass), tgenabled, format(' TRIGGER %I', tgname) FROM pg_trigger
UNION ALL SELECT format('ALTER TABLE ONLY %s ', ev_class::regclass), ev_enabled, format(' RULE %I', rulename) FROM pg_rewrite
UNION ALL SELECT format('ALTER EVENT TRIGGER %I ', evtname), evtenabled, '' FROM pg_event_trigger WHERE NOT starts_with(evtname, '` + SlotPrefix + `')
) firing (head, mode, tail)`

// What fires for replicated rows too is an ordinary one on To, and what fires for them alone is
// disabled: schema.sql takes these for the same. They fire as on From when the stream has ended.
const (
	muteSQL    = `SELECT head || CASE mode WHEN 'A' THEN 'ENABLE' ELSE 'DISABLE' END || tail FROM ` + firingSQL + ` WHERE mode IN ('A', 'R')`
	mutedSQL   = `SELECT format('INSERT INTO @@.muted VALUES (%L, %L, %L)', head, mode, tail) FROM ` + firingSQL + ` WHERE mode IN ('A', 'R')`
	unmuteSQL  = `SELECT head || CASE m.mode WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE REPLICA' END || tail FROM @@.muted m JOIN ` + firingSQL + ` USING (head, tail)`
	isMutedSQL = `SELECT to_regclass('@@.muted') IS NOT NULL`
)

func (s Stream) unmute(ctx context.Context, conn *pgx.Conn) error {
	if muted, err := ask[bool](ctx, conn, s.sql(isMutedSQL)); err != nil || !muted {
		return err
	}
	return run(ctx, conn, s.sql(unmuteSQL))
}

// pathsSQL gives a search path to the functions of checks, indexes and generated columns, as
// PostgreSQL applies rows without one. Settle takes it away again, like any other difference.
const pathsSQL = `
SELECT format('ALTER FUNCTION %s SET search_path = public, %s', p.oid::regprocedure, pronamespace::regnamespace)
FROM pg_proc p JOIN pg_language l ON l.oid = prolang
WHERE p.oid >= 16384 AND lanname NOT IN ('c', 'internal') AND prosqlbody IS NULL
	AND NOT EXISTS (SELECT FROM unnest(proconfig) c WHERE starts_with(c, 'search_path='))
	AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (p.tableoid, p.oid, 'e'))
	AND EXISTS (SELECT FROM pg_depend WHERE (refclassid, refobjid) = (p.tableoid, p.oid) AND classid::regclass::text IN ('pg_class', 'pg_constraint', 'pg_attrdef'))`

// usualPathSQL is the same for what Settle copies and makes. Its own statements name every schema.
const usualPathSQL = `SET LOCAL search_path = pg_catalog, public`
