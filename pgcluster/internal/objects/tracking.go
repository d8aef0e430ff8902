package objects

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// trackingState describes the schema xpd of one database.
type trackingState struct {
	HasSchema  bool
	HasObjects bool     // the schema has xpd's functions, with any owner
	IsTrusted  bool     // see tracking.IsTrustedSQL
	IsCurrent  bool     // the objects are those of this release, and xpd has its privileges
	Functions  []string // the signatures of xpd's functions
	Grantees   []string // the roles that have a privilege on a function
	Callers    []string // the grantees that can call all functions
	UsedBy     []string // the application's functions that call xpd's functions
	Owner      string   // the schema's owner, unless that role is a superuser

	registered []string // all databases of the cluster that have tracking
}

const functionNamesPattern = "(track|track_order|order_version|expose|alias|enqueue|minor_units)"

const trackingStateSQL = `
WITH space AS (
	SELECT * FROM pg_namespace WHERE nspname = 'xpd'
), routine AS (
	SELECT p.* FROM pg_proc p JOIN space ON space.oid = pronamespace WHERE proname ~ '^` + functionNamesPattern + `$'
), granted AS (
	SELECT grantee, count(*) = (SELECT count(*) FROM routine) AS on_all
	FROM routine, aclexplode(coalesce(proacl, acldefault('f', proowner))) WHERE grantee <> proowner GROUP BY 1
)
SELECT EXISTS (SELECT FROM space), EXISTS (SELECT FROM routine WHERE proname = 'enqueue'), ` + tracking.IsTrustedSQL + `,
	EXISTS (SELECT FROM space WHERE obj_description(oid, 'pg_namespace') = $1 AND ARRAY(SELECT oid::regprocedure::text FROM routine) @> $2
		AND NOT EXISTS (SELECT FROM granted WHERE grantee = 0) AND has_database_privilege('xpd', current_database(), 'CONNECT')
		AND has_schema_privilege('xpd', oid, 'USAGE')),
	ARRAY(SELECT oid::regprocedure::text FROM routine),
	ARRAY(SELECT pg_get_userbyid(grantee)::text FROM granted WHERE grantee <> 0 ORDER BY 1),
	ARRAY(SELECT pg_get_userbyid(grantee)::text FROM granted, space WHERE grantee <> 0 AND on_all AND has_schema_privilege(grantee, space.oid, 'USAGE')),
	ARRAY(SELECT oid::regproc::text FROM pg_proc WHERE oid >= 16384 AND pronamespace NOT IN (SELECT oid FROM space)
		AND (oid IN (SELECT objid FROM pg_depend, routine WHERE classid = 'pg_proc'::regclass AND refclassid = classid AND refobjid = routine.oid)
			OR prosrc ~* (CASE WHEN proconfig::text ~ 'search_path=[^=]*\mxpd\M' THEN '\m' ELSE '\mxpd"?\."?' END
				|| '` + functionNamesPattern + `"?\s*\(')) ORDER BY 1),
	coalesce((SELECT rolname::text FROM space JOIN pg_roles r ON r.oid = nspowner WHERE NOT rolsuper), '')`

// describeTrackingSchema returns the comment of the schema, which identifies the version of the objects.
func describeTrackingSchema() string {
	return fmt.Sprintf("Managed by pgctl apply, version %.6x", sha256.Sum256([]byte(tracking.SchemaSQL)))
}

func readTracking(ctx context.Context, conn *pgx.Conn) (s trackingState, err error) {
	err = conn.QueryRow(ctx, trackingStateSQL, describeTrackingSchema(), tracking.ListFunctions()).
		Scan(&s.HasSchema, &s.HasObjects, &s.IsTrusted, &s.IsCurrent, &s.Functions, &s.Grantees, &s.Callers, &s.UsedBy, &s.Owner)
	if err != nil {
		return s, fmt.Errorf("inspect the schema xpd: %w", err)
	}
	s.registered, err = tracking.ListDatabases(ctx, conn)
	return s, err
}

// dropSchemaSQL drops only the given functions and xpd's tables. It fails if the schema has other objects, or if other objects depend on these.
func dropSchemaSQL(functions []string) string {
	sql := "DROP TABLE xpd.queue, xpd.rejected; DROP SEQUENCE xpd.queue_seq; DROP SCHEMA xpd;"
	if len(functions) == 0 {
		return sql
	}
	return "DROP FUNCTION " + strings.Join(functions, ", ") + ";" + sql
}

const createSchemaSQL = "CREATE SCHEMA xpd AUTHORIZATION " + tracking.Owner + ";"

// recreateSchemaSQL replaces the schema with a schema of xpd's owner. The functions stay, because the application's functions and
// views depend on them, and tracking.SchemaSQL must then replace their definitions. A function with any other signature is dropped,
// because the earlier owner's code would get the new owner's rights.
func (s trackingState) recreateSchemaSQL() string {
	unknown := subtract(s.Functions, tracking.ListFunctions())
	var moveOut, moveBack strings.Builder
	for _, function := range subtract(s.Functions, unknown) {
		function = strings.TrimPrefix(function, "xpd.")
		fmt.Fprintf(&moveOut, "ALTER FUNCTION xpd.%s SET SCHEMA xpd_repair;", function)
		fmt.Fprintf(&moveBack, "ALTER FUNCTION xpd_repair.%s SET SCHEMA xpd; ALTER FUNCTION xpd.%[1]s OWNER TO %s;", function, tracking.Owner)
	}
	return "CREATE SCHEMA xpd_repair;" + moveOut.String() + dropSchemaSQL(unknown) + createSchemaSQL + moveBack.String() + "DROP SCHEMA xpd_repair;"
}

// trackingSession reconciles the tracking of one database.
type trackingSession struct {
	*databaseSession

	at   spec.Path
	have trackingState
}

func (d *databaseSession) reconcileTracking(ctx context.Context) error {
	want := d.want.Tracking
	_, declaresSchema := d.want.Schemas[tracking.Schema]
	if want == nil && !declaresSchema {
		return nil
	}
	have, err := readTracking(ctx, d.conn)
	t := trackingSession{d, d.at.Child("tracking"), have}
	switch {
	case err != nil:
		return err
	case want != nil && want.State == spec.Absent:
		return t.remove(ctx)
	case declaresSchema && (want != nil || have.IsTrusted):
		return errorAt(d.at.Child("schemas", tracking.Schema), "the schema xpd belongs to tracking: remove the schema from the file")
	case want == nil:
		return nil
	}
	for _, part := range []func(context.Context) error{t.createOwner, t.installObjects, t.grantCalls, t.register} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// createOwner adds no change to the plan, because a dry run would repeat that change for each database.
func (t *trackingSession) createOwner(ctx context.Context) error {
	roles, err := readRoles(ctx, t.conn)
	if err != nil {
		return err
	}
	owner, exists := roles[tracking.Owner]
	if !exists {
		_, err := t.conn.Exec(ctx, "CREATE ROLE "+tracking.Owner)
		return locateError(t.at, t.object, err)
	}
	isUsable := owner.Login || owner.Superuser || len(owner.Groups) > 0
	for _, r := range roles {
		isUsable = isUsable || r.Groups[tracking.Owner] != nil
	}
	if isUsable {
		return errorAt(t.at, "the role %s can log in, is a superuser, or has groups or members: remove these rights with pgctl psql", tracking.Owner)
	}
	return nil
}

func (t *trackingSession) installObjects(ctx context.Context) (err error) {
	// In the dry run of a new database, the session is in template1.
	sql := "GRANT CONNECT ON DATABASE " + quoteName(t.conn.Config().Database) + " TO xpd; SET LOCAL ROLE " + tracking.Owner + ";" +
		tracking.SchemaSQL + "COMMENT ON SCHEMA xpd IS " + quoteText(describeTrackingSchema()) + "; RESET ROLE"
	switch {
	case t.have.IsTrusted && t.have.IsCurrent:
		return nil
	case t.have.IsTrusted:
		err = t.execute(ctx, step{t.at, spec.Alter, t.object, "tracking, update the functions and their privileges", sql})
	case t.have.HasObjects:
		if owner := t.have.Owner; owner != "" && !slices.Contains(t.want.Tracking.Roles, owner) {
			t.warn(t.at.Child("roles"), "%s owns the schema xpd now, and its calls will fail unless it is one of these roles or their member, also in a trigger", owner)
		}
		sql = t.have.recreateSchemaSQL() + sql
		err = t.keepRows(ctx, step{t.at, spec.Alter, t.object, "tracking, create the schema xpd again for the owner " + tracking.Owner + ", and keep its rows", sql})
	case t.have.HasSchema:
		return errorAt(t.at, "tracking needs the schema xpd, but the database has another schema of that name: rename or drop that schema")
	default:
		if err = t.warnAboutPublications(ctx); err == nil {
			err = t.execute(ctx, step{t.at, spec.Add, "tracking", "in " + t.object, createSchemaSQL + sql})
		}
	}
	if err == nil {
		t.have, err = readTracking(ctx, t.conn)
	}
	return err
}

// warnAboutPublications names the publications that will include the new tables. A subscriber stops at the first row of a
// table that it lacks.
func (t *trackingSession) warnAboutPublications(ctx context.Context) error {
	var names string
	err := t.conn.QueryRow(ctx, `SELECT coalesce(string_agg(quote_ident(pubname), ', ' ORDER BY pubname), '') FROM pg_publication
		WHERE puballtables AND NOT starts_with(pubname, 'xpd_upgrade_')`).Scan(&names)
	if names != "" {
		t.warn(t.at, "these publications FOR ALL TABLES will include the tables of the schema xpd, and their subscribers stop until they have these tables too: %s", names)
	}
	return err
}

// The tables with their columns, for COPY. Unlike a query, COPY runs no code that a table's owner has attached to the table.
const (
	queueColumns    = "xpd.queue (xact, seq, queued_at, queued_in, kind, data)"
	rejectedColumns = "xpd.rejected (rejected_at, seq, kind, reason, data)"
)

// keepRows executes a step that replaces the tables, and copies their rows into the new tables. Changing the owner instead
// would let the triggers and indexes of the earlier owner run with xpd's rights.
func (t *trackingSession) keepRows(ctx context.Context, replace step) error {
	if _, err := t.conn.Exec(ctx, "LOCK xpd.queue, xpd.rejected"); err != nil {
		return locateError(t.at, t.object, err)
	}
	files := map[string]*os.File{}
	for _, table := range []string{queueColumns, rejectedColumns} {
		file, err := os.CreateTemp("", "xpd-tracking-") // as root: the file is new, and outside PostgreSQL's directories
		if err != nil {
			return err
		}
		defer file.Close()
		files[table] = file
		_, copyErr := t.conn.PgConn().CopyTo(ctx, file, "COPY "+table+" TO STDOUT")
		_, seekErr := file.Seek(0, io.SeekStart)
		if err := errors.Join(copyErr, seekErr, os.Remove(file.Name())); err != nil { // as root: see above
			return locateError(t.at, t.object, err)
		}
	}
	if err := t.execute(ctx, replace); err != nil {
		return err
	}
	for table, file := range files {
		if _, err := t.conn.PgConn().CopyFrom(ctx, file, "COPY "+table+" FROM STDIN"); err != nil {
			return locateError(t.at, t.object, err)
		}
	}
	_, err := t.conn.Exec(ctx, "SELECT setval('xpd.queue_seq', greatest(1, (SELECT max(seq) FROM xpd.queue), (SELECT max(seq) FROM xpd.rejected)))")
	return locateError(t.at, t.object, err)
}

func (t *trackingSession) grantCalls(ctx context.Context) error {
	var steps []step
	at, want := t.at.Child("roles"), slices.Compact(slices.Sorted(slices.Values(t.want.Tracking.Roles)))
	for _, role := range subtract(want, t.have.Callers) {
		if err := t.requireRole(at, role); err != nil {
			return err
		}
		sql := fmt.Sprintf("GRANT USAGE ON SCHEMA xpd TO %s; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA xpd TO %[1]s", quoteName(role))
		steps = append(steps, step{at, spec.Alter, t.object, "tracking, allow calls by " + role, sql})
	}
	for _, role := range subtract(t.have.Grantees, want) {
		t.warn(at, "every call of xpd's functions by %s will fail and abort its transaction, also in a trigger", role)
		sql := fmt.Sprintf("REVOKE ALL ON SCHEMA xpd FROM %s; REVOKE ALL ON ALL FUNCTIONS IN SCHEMA xpd FROM %[1]s", quoteName(role))
		steps = append(steps, step{at, spec.Alter, t.object, "tracking, refuse calls by " + role, sql})
	}
	return t.execute(ctx, steps...)
}

// register has xpd drain the database. The rows that were queued under another name of the database then count too.
func (t *trackingSession) register(ctx context.Context) error {
	if slices.Contains(t.have.registered, t.name) {
		return nil
	}
	queued, err := t.countQueuedRows(ctx)
	if err != nil {
		return err
	}
	if queued > 0 {
		t.warn(t.at, "xpd will record the %s in xpd.queue: if this database is a copy with test data, run TRUNCATE xpd.queue first", words.CountNoun(queued, "row"))
	}
	sql := "UPDATE xpd.queue SET queued_in = current_database() WHERE queued_in <> current_database();" +
		tracking.SetDatabasesSQL(append(t.have.registered, t.name))
	return t.execute(ctx, step{t.at, spec.Alter, t.object, "tracking, start recording the queued rows", sql})
}

func (t *trackingSession) countQueuedRows(ctx context.Context) (int64, error) {
	tag, err := t.conn.PgConn().CopyTo(ctx, io.Discard, "COPY xpd.queue (seq) TO STDOUT")
	return tag.RowsAffected(), locateError(t.at, t.object, err)
}

// remove drops the objects, unless that would certainly break the application or lose events.
func (t *trackingSession) remove(ctx context.Context) error {
	if !t.have.HasObjects {
		return t.unregister(ctx, t.name)
	}
	if len(t.have.UsedBy) > 0 {
		return errorAt(t.at, "these functions still call xpd's functions, and would fail: %s; change or drop them first", words.ShortList(t.have.UsedBy))
	}
	if t.Commit { // No call may commit between the count and the drop.
		if _, err := t.conn.Exec(ctx, "LOCK xpd.queue"); err != nil {
			return locateError(t.at, t.object, err)
		}
	}
	queued, err := t.countQueuedRows(ctx)
	if err != nil {
		return err
	}
	if queued > 0 && slices.Contains(t.have.registered, t.name) {
		return errorAt(t.at, "xpd.queue has %s that xpd has not recorded yet: remove the calls from the application, and try again; "+
			"to discard the rows, run TRUNCATE xpd.queue with pgctl psql", words.CountNoun(queued, "row"))
	}
	t.warn(t.at, "every later call of xpd's functions in %s will fail and abort its transaction: remove the calls from the application first", t.name)
	if err := t.execute(ctx, step{t.at, spec.Drop, "tracking", "in " + t.object + ", with the schema xpd and its rows", dropSchemaSQL(t.have.Functions)}); err != nil {
		return err
	}
	return t.unregister(ctx, t.name)
}

// unregister ends the draining of a database, which need not exist.
func (s *session) unregister(ctx context.Context, name string) error {
	names, err := tracking.ListDatabases(ctx, s.conn)
	if err != nil || !slices.Contains(names, name) {
		return err
	}
	sql := tracking.SetDatabasesSQL(subtract(names, []string{name}))
	return s.execute(ctx, step{spec.Path{"databases", name}, spec.Alter, "database " + name, "tracking, stop recording the queued rows", sql})
}

// exportTracking replaces xpd's schema and privileges in out with the declaration of tracking. A copy gets no declaration.
func exportTracking(ctx context.Context, conn *pgx.Conn, name string, out *spec.Database) error {
	if out.Schemas[tracking.Schema].Owner != tracking.Owner {
		return nil
	}
	delete(out.Schemas, tracking.Schema)
	delete(out.Grants, "xpd")
	have, err := readTracking(ctx, conn)
	if slices.Contains(have.registered, name) {
		out.Tracking = &spec.Tracking{Roles: have.Grantees}
	}
	return err
}
