package recovery

import (
	"context"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

// override is a temporary change to the schema, with the statement that reverts the change.
type override struct{ Apply, Revert string }

// withOverrides runs do while the overrides apply. The caller must discard all changes after an error.
func withOverrides(ctx context.Context, conn *pgx.Conn, overrides []override, do func() error) error {
	var apply, revert []string
	for _, o := range overrides {
		apply, revert = append(apply, o.Apply), append(revert, o.Revert)
	}
	if err := execAll(ctx, conn, apply...); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return execAll(ctx, conn, revert...)
}

// Sessions on the primary run with session_replication_role = replica, which suppresses ordinary triggers and rules. The
// following queries return overrides for the exceptions. Other sessions never see the overrides, because the transaction
// reverts them before it commits.
const (
	enableSQL = `CASE mode WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'ENABLE' END`

	// The event triggers of a major upgrade must see every schema change.
	eventTriggersSQL = `
SELECT format('ALTER EVENT TRIGGER %I DISABLE', evtname), format('ALTER EVENT TRIGGER %I %s', evtname, ` + enableSQL + `)
FROM (SELECT evtname, evtenabled AS mode FROM pg_event_trigger) e WHERE mode IN ('A', 'R') AND NOT starts_with(evtname, '` + upgradePrefix + `')`

	// tableTriggersSQL covers the table $1 and its partitions. A deferrable unique or exclusion constraint is enforced by an
	// ordinary trigger, which has to keep firing.
	tableTriggersSQL = `
SELECT format('ALTER TABLE ONLY %s %s %s', rel::regclass, CASE WHEN enforces THEN 'ENABLE ALWAYS' ELSE 'DISABLE' END, object),
	format('ALTER TABLE ONLY %s %s %s', rel::regclass, ` + enableSQL + `, object)
FROM (
	SELECT tgrelid, format('TRIGGER %I', tgname), tgenabled, tgfoid = 'unique_key_recheck'::regproc FROM pg_trigger
	UNION ALL SELECT ev_class, format('RULE %I', rulename), ev_enabled, false FROM pg_rewrite
) firing (rel, object, mode, enforces)
WHERE (rel = $1::text::regclass OR rel IN (SELECT relid FROM pg_partition_tree($1::text::regclass)))
	AND CASE WHEN enforces THEN mode = 'O' ELSE mode IN ('A', 'R') END`

	// upgradePrefix starts the names of the objects that xpd creates for the rollback of a major upgrade.
	upgradePrefix = "xpd_upgrade_"
)

// Functions in constraints, indexes, generated columns and materialized views run while rows are loaded. Many of them name
// other objects without a schema, and would fail with the empty search path of pg_restore.

// callsUserCodeSQL is the condition that a row of pg_attribute is a generated column that calls a user-defined function.
const callsUserCodeSQL = `attgenerated <> '' AND EXISTS (
	SELECT FROM pg_attrdef a JOIN pg_depend used ON (used.classid, used.objid, used.refclassid) = (a.tableoid, a.oid, 'pg_proc'::regclass)
	WHERE (adrelid, adnum) = (attrelid, attnum)
		AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (used.refclassid, used.refobjid, 'e')))`

// searchPathsSQL returns overrides that give each such function the search path $1, followed by the function's own schema. It omits
// the functions that the load may not create: those of pg_cron, and of an extension that gets another version.
const searchPathsSQL = `
SELECT format('ALTER FUNCTION %s SET search_path = %s, %s', p.oid::regprocedure, $1::text, pronamespace::regnamespace),
	format('ALTER FUNCTION %s RESET search_path', p.oid::regprocedure)
FROM pg_proc p JOIN pg_language l ON l.oid = prolang
WHERE p.oid >= 16384 AND prokind = 'f' AND lanname NOT IN ('c', 'internal') AND prosqlbody IS NULL
	AND NOT EXISTS (SELECT FROM unnest(proconfig) c WHERE starts_with(c, 'search_path='))
	AND NOT EXISTS (SELECT FROM pg_depend JOIN pg_extension e ON e.oid = refobjid JOIN pg_available_extensions ON name = extname
		WHERE (classid, objid, deptype) = (p.tableoid, p.oid, 'e') AND (default_version <> extversion OR extname = 'pg_cron'))
	AND EXISTS (SELECT FROM pg_depend WHERE (refclassid, refobjid) = (p.tableoid, p.oid) AND classid <> 'pg_trigger'::regclass)`

// readSearchPath returns the search path that applications probably have in the source database, as a list for SET.
func (s *source) readSearchPath(ctx context.Context) (string, error) {
	path, err := queryValue[string](ctx, s.conn, `
SELECT coalesce(min(substr(c, length('search_path=') + 1)), 'public') FROM pg_db_role_setting, unnest(setconfig) c
WHERE setrole = 0 AND setdatabase = `+currentDatabaseSQL+` AND starts_with(c, 'search_path=')`)
	return "pg_catalog, " + quoteList(path), err
}

var listElement = regexp.MustCompile(`"((?:[^"]|"")*)"|[^,\s]+`)

// quoteList converts the stored value of a setting that holds a list of names into a list of string constants.
func quoteList(value string) string {
	var elements []string
	for _, m := range listElement.FindAllStringSubmatch(value, -1) {
		name := strings.ToLower(m[0])
		if strings.HasPrefix(m[0], `"`) {
			name = strings.ReplaceAll(m[1], `""`, `"`)
		}
		elements = append(elements, quoteText(name))
	}
	if len(elements) == 0 {
		return "''"
	}
	return strings.Join(elements, ", ")
}
