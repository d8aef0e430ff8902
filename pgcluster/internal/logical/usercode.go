package logical

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// User-defined triggers and rules have already run on the source server (From), and the stream contains their writes. On
// the target server (To), user code must neither run a second time nor block replication.

// firingSQL lists triggers and rules, with the firing mode ('A' for ALWAYS, 'R' for REPLICA) and the parts of the ALTER
// statement before (head) and after (tail) the mode.
const firingSQL = `(
SELECT format('ALTER TABLE ONLY %s ', tgrelid::regclass), tgenabled, format(' TRIGGER %I', tgname) FROM pg_trigger
UNION ALL SELECT format('ALTER TABLE ONLY %s ', ev_class::regclass), ev_enabled, format(' RULE %I', rulename) FROM pg_rewrite
UNION ALL SELECT format('ALTER EVENT TRIGGER %I ', evtname), evtenabled, '' FROM pg_event_trigger WHERE NOT starts_with(evtname, '` + SlotPrefix + `')
) firing (head, mode, tail)`

// While the stream runs, triggers and rules are muted on To: ENABLE ALWAYS becomes ENABLE, and ENABLE REPLICA becomes
// DISABLE. The schema comparison ignores these two changes. The table @@.muted, in the stream's bookkeeping schema,
// holds the original modes, which are restored when the stream ends.
const (
	muteSQL        = `SELECT head || CASE mode WHEN 'A' THEN 'ENABLE' ELSE 'DISABLE' END || tail FROM ` + firingSQL + ` WHERE mode IN ('A', 'R')`
	recordMutedSQL = `SELECT format('INSERT INTO @@.muted VALUES (%L, %L, %L)', head, mode, tail) FROM ` + firingSQL + ` WHERE mode IN ('A', 'R')`
	unmuteSQL      = `SELECT head || CASE m.mode WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE REPLICA' END || tail FROM @@.muted m JOIN ` + firingSQL + ` USING (head, tail)`
	isMutedSQL     = `SELECT to_regclass('@@.muted') IS NOT NULL`
)

// unmute restores the original firing modes of the triggers and rules that @@.muted lists.
func (s Stream) unmute(ctx context.Context, conn *pgx.Conn) error {
	if muted, err := queryValue[bool](ctx, conn, s.sql(isMutedSQL)); err != nil || !muted {
		return err
	}
	return execGenerated(ctx, conn, s.sql(unmuteSQL))
}

// setSearchPathsSQL sets a search path on the functions that checks, indexes and generated columns use, because
// PostgreSQL applies replicated rows with an empty search path. Finalize reverts the change like any other schema
// difference.
const setSearchPathsSQL = `
SELECT format('ALTER FUNCTION %s SET search_path = public, %s', p.oid::regprocedure, pronamespace::regnamespace)
FROM pg_proc p JOIN pg_language l ON l.oid = prolang
WHERE p.oid >= 16384 AND lanname NOT IN ('c', 'internal') AND prosqlbody IS NULL
	AND NOT EXISTS (SELECT FROM unnest(proconfig) c WHERE starts_with(c, 'search_path='))
	AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (p.tableoid, p.oid, 'e'))
	AND EXISTS (SELECT FROM pg_depend WHERE (refclassid, refobjid) = (p.tableoid, p.oid) AND classid::regclass::text IN ('pg_class', 'pg_constraint', 'pg_attrdef'))`

// defaultSearchPathSQL sets a search path for user functions that run while Finalize copies rows and creates objects.
// Finalize's own statements are schema-qualified.
const defaultSearchPathSQL = `SET LOCAL search_path = pg_catalog, public`
