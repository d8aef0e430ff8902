package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
)

// pg_dump includes the properties of a database only together with the database's original name, so this file reads them
// from the catalogs.

const currentDatabaseSQL = `(SELECT oid FROM pg_database WHERE datname = current_database())`

// hasTrackingSQL is true in a database that has xpd.track.
const hasTrackingSQL = `EXISTS (SELECT FROM pg_tables WHERE (schemaname, tablename) = ('xpd', 'queue'))`

// properties describes the source database.
type properties struct {
	CreateOptions string // the options of CREATE DATABASE
	OpenOptions   string // the options of ALTER DATABASE that admit applications
	Bytes         int64
	Tables        int
	Unlogged      []string
	Subscriptions []string
	Extensions    []string // the extensions whose default version is not the installed version
	Generated     []string // the generated columns that call user-defined functions
	HasTracking   bool

	sequences []namedObject
}

// propertiesSQL reads the locale from JSON, because the names of the columns differ between versions.
const propertiesSQL = `
SELECT concat_ws(' ',
		format('OWNER %I ENCODING %L LC_COLLATE %L LC_CTYPE %L', pg_get_userbyid(datdba), pg_encoding_to_char(encoding), datcollate, datctype),
		CASE datlocprovider WHEN 'i' THEN 'LOCALE_PROVIDER icu ICU_LOCALE ' || locale WHEN 'b' THEN 'LOCALE_PROVIDER builtin BUILTIN_LOCALE ' || locale
			ELSE 'LOCALE_PROVIDER libc' END,
		'ICU_RULES ' || quote_literal(j ->> 'daticurules'),
		(SELECT 'TABLESPACE ' || quote_ident(spcname) FROM pg_tablespace t WHERE t.oid = dattablespace)),
	format('CONNECTION LIMIT %s IS_TEMPLATE %s', datconnlimit, datistemplate::text),
	pg_database_size(d.oid),
	(SELECT count(*) FROM pg_class WHERE oid >= 16384 AND relkind = 'r' AND relpersistence <> 't'),
	ARRAY(SELECT oid::regclass::text FROM pg_class WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY 1),
	ARRAY(SELECT quote_ident(subname) FROM pg_subscription WHERE subdbid = d.oid ORDER BY 1),
	ARRAY(SELECT format('%I %s instead of %s', name, default_version, installed_version) FROM pg_available_extensions
		WHERE installed_version <> default_version ORDER BY 1),
	ARRAY(SELECT format('%s.%I', attrelid::regclass, attname) FROM pg_attribute WHERE ` + callsUserCodeSQL + ` ORDER BY 1),
	` + hasTrackingSQL + `
FROM pg_database d, to_jsonb(d) j, quote_literal(coalesce(j ->> 'datlocale', j ->> 'daticulocale')) locale
WHERE datname = current_database()`

// accessSQL returns the statements that give the database $1 the privileges and the comment of the current database.
const accessSQL = `
SELECT statement FROM pg_database d, LATERAL (
	SELECT 1, format('REVOKE ALL ON DATABASE %I FROM PUBLIC, %I', $1::text, pg_get_userbyid(datdba)) WHERE datacl IS NOT NULL
	UNION ALL SELECT 2, format('GRANT %s ON DATABASE %I TO %s%s', privilege_type, $1::text,
		CASE grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)
	FROM aclexplode(nullif(datacl, '{}'))
	UNION ALL SELECT 3, format('COMMENT ON DATABASE %I IS %L', $1::text, shobj_description(d.oid, 'pg_database'))
) s (step, statement)
WHERE datname = current_database() ORDER BY step`

// setting is a default from ALTER DATABASE, or from ALTER ROLE ... IN DATABASE if Role is not empty.
type setting struct{ Role, Name, Value string }

const settingsSQL = `
SELECT coalesce(rolname, ''), split_part(c, '=', 1), substr(c, strpos(c, '=') + 1)
FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole, unnest(setconfig) c WHERE setdatabase = ` + currentDatabaseSQL

func (s setting) statement(database string) string {
	scope, value := "DATABASE "+quoteName(database), quoteText(s.Value)
	if s.Role != "" {
		scope = "ROLE " + quoteName(s.Role) + " IN " + scope
	}
	// PostgreSQL would take one constant for a single element of these lists.
	if slices.Contains([]string{"search_path", "temp_tablespaces", "local_preload_libraries", "session_preload_libraries"}, s.Name) {
		value = quoteList(s.Value)
	}
	return "ALTER " + scope + " SET " + quoteName(s.Name) + " = " + value
}

// copyProperties gives the staging database the privileges and the comment of the source database. It copies the settings
// again, because the script of an extension can change them.
func copyProperties(ctx context.Context, from *source, primary *pgx.Conn) error {
	statements, err := queryValues[string](ctx, from.conn, accessSQL, stagingDatabase)
	if err != nil {
		return err
	}
	if err := execAll(ctx, primary, statements...); err != nil {
		return err
	}
	return copySettings(ctx, from, primary)
}

// copySettings gives the staging database the settings of the source database. It omits the settings of roles that have been
// dropped since.
func copySettings(ctx context.Context, from *source, primary *pgx.Conn) error {
	settings, err := queryStructs[setting](ctx, from.conn, settingsSQL)
	if err != nil {
		return err
	}
	roles, err := queryValues[string](ctx, primary, "SELECT rolname::text FROM pg_roles")
	if err != nil {
		return err
	}
	var statements []string
	for _, s := range settings {
		if s.Role == "" || slices.Contains(roles, s.Role) {
			statements = append(statements, s.statement(stagingDatabase))
		}
	}
	return execAll(ctx, primary, statements...)
}

// requirement is a kind of object that a database uses, but that belongs to the cluster.
type requirement struct {
	noun, neededSQL, availableSQL, remedy string
}

func requirements() []requirement {
	return []requirement{
		{
			"roles", `SELECT DISTINCT pg_get_userbyid(refobjid)::text FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass
			AND classid <> 'pg_subscription'::regclass AND ` + currentDatabaseSQL + ` = CASE classid WHEN 'pg_database'::regclass THEN objid ELSE dbid END`,
			`SELECT rolname::text FROM pg_roles`, "create them first",
		},
		{
			"tablespaces", `SELECT spcname::text FROM pg_tablespace WHERE oid IN
			(SELECT reltablespace FROM pg_class UNION SELECT dattablespace FROM pg_database WHERE datname = current_database())`,
			`SELECT spcname::text FROM pg_tablespace`, "create them first",
		},
		{"extensions", `SELECT extname::text FROM pg_extension`, `SELECT name::text FROM pg_available_extensions`, "install them on every host first"},
	}
}

// checkRequirements returns an error that lists the roles, tablespaces and extensions that the primary lacks.
func checkRequirements(ctx context.Context, from *source, primary *pgx.Conn) error {
	var problems []string
	for _, r := range requirements() {
		needed, err := queryValues[string](ctx, from.conn, r.neededSQL+" ORDER BY 1")
		if err != nil {
			return err
		}
		available, err := queryValues[string](ctx, primary, r.availableSQL)
		if err != nil {
			return err
		}
		if missing := slices.DeleteFunc(needed, func(name string) bool { return slices.Contains(available, name) }); len(missing) > 0 {
			problems = append(problems, fmt.Sprintf("the database needs %s that the cluster does not have (%s): %s", r.noun, words.ShortList(missing), r.remedy))
		}
	}
	if len(problems) > 0 {
		return errors.New(strings.Join(problems, "\n"))
	}
	return nil
}
