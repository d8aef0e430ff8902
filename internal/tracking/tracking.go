// Package tracking defines the SQL objects with which applications record events in their own transactions, and reports
// the state of those objects. pgcluster/internal/objects installs the objects, and cmd/xpd/internal/drain stores the
// queued rows. docs/internals/decisions/sql-tracking.md explains the design.
package tracking

import (
	"context"
	_ "embed" // for the schema
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

const (
	// Owner is the role that owns the objects. The role cannot log in and has no members.
	Owner = "xpd_tracking"
	// Schema is the name of the schema that has the objects.
	Schema = "xpd"
	// ApplicationName identifies xpd's sessions in the applications' databases.
	ApplicationName = "xpd-tracking"
)

// SchemaSQL creates or updates the objects in the existing schema. pgctl apply runs the statements as Owner, and again whenever they
// have changed.
//
//go:embed schema.sql
var SchemaSQL string

// ListFunctions returns the signatures of the functions that SchemaSQL creates, as the type regprocedure prints them.
func ListFunctions() []string {
	const (
		timestamp = "timestamp with time zone"
		event     = "numeric,text,numeric,double precision,jsonb," + timestamp + "," + timestamp + ",uuid,text)"
		order     = "anycompatible," + timestamp + ",numeric,text,boolean,numeric,jsonb)"
		merge     = "anycompatible," + timestamp + ",text)"
	)
	return []string{
		"xpd.enqueue(text,jsonb,text)", "xpd.minor_units(numeric,text)", "xpd.track_order(text,jsonb,jsonb)",
		"xpd.track(text,text,anycompatible,text," + event, "xpd.track(character,character,anycompatible,anyelement," + event,
		"xpd.order_version(text," + order, "xpd.order_version(anyelement," + order,
		"xpd.alias(text,text," + merge, "xpd.alias(text,anyelement," + merge,
		"xpd.expose(text,text,anycompatible,text[],jsonb," + timestamp + ",text)",
	}
}

// StandaloneSQL returns one statement with which a database's owner creates or updates the objects on any server. The statement
// does nothing if pgctl apply manages the schema.
func StandaloneSQL() string {
	objects, _, _ := strings.Cut(SchemaSQL, "-- Privileges on a cluster.")
	return `-- Printed by xpd sql. This statement creates or updates the schema xpd, with the functions of SQL tracking.
DO $xpd$ BEGIN

IF EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname = 'xpd' AND pg_catalog.pg_get_userbyid(nspowner) = '` + Owner + `') THEN
	RAISE NOTICE 'pgctl apply manages the schema xpd in this database, so the schema is unchanged';
	RETURN;
ELSIF pg_catalog.to_regnamespace('xpd') IS NULL THEN
	CREATE SCHEMA xpd;
ELSIF pg_catalog.to_regprocedure('xpd.enqueue(text,jsonb,text)') IS NULL AND EXISTS (
	SELECT FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_namespace'::regclass AND refobjid = pg_catalog.to_regnamespace('xpd') AND deptype = 'n'
) THEN
	RAISE duplicate_schema USING MESSAGE = 'SQL tracking needs the schema xpd, but the database has another schema of that name: rename or drop that schema';
END IF;

` + objects + "END $xpd$;\n"
}

// IsTrustedSQL is the condition that the schema and its tables belong to Owner, so that no application can have attached
// code to them. No statement may read the tables otherwise, because even planning runs the functions of an index.
const IsTrustedSQL = `(
	SELECT count(*) = 2 FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE nspname = 'xpd' AND relname IN ('queue', 'rejected') AND relkind = 'r'
		AND relowner = nspowner AND pg_get_userbyid(nspowner) = '` + Owner + `')`

// The names of the databases to drain are stored in a setting of Owner. No copy of a database includes that setting, and
// no database owner can change it. The names are escaped, because databases can have different encodings.
const (
	registrySetting = "xpd.databases"
	registrySQL     = `SELECT coalesce((SELECT split_part(c, '=', 2) FROM pg_catalog.pg_roles, pg_catalog.unnest(rolconfig) c
		WHERE rolname = '` + Owner + `' AND starts_with(c, '` + registrySetting + `=')), '')`
)

// ListDatabases returns the sorted names of the databases that have tracking. A listed database may not exist. conn can be
// a session in any database.
func ListDatabases(ctx context.Context, conn *pgx.Conn) ([]string, error) {
	var list string
	if err := conn.QueryRow(ctx, registrySQL).Scan(&list); err != nil {
		return nil, fmt.Errorf("list the databases with tracking: %w", err)
	}
	names := strings.Fields(list)
	for i, escaped := range names {
		var err error
		if names[i], err = url.QueryUnescape(escaped); err != nil {
			return nil, fmt.Errorf("read the setting %s of the role %s: %w", registrySetting, Owner, err)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// SetDatabasesSQL returns the statement that replaces the names of the databases that have tracking.
func SetDatabasesSQL(names []string) string {
	escaped := make([]string, len(names))
	for i, name := range names {
		escaped[i] = url.QueryEscape(name)
	}
	return "ALTER ROLE " + Owner + " SET " + registrySetting + " = '" + strings.Join(escaped, " ") + "'"
}
