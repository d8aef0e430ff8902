package objects

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// queryByName runs a query that has the column name, and decodes each row into the fields of T that match its columns.
func queryByName[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) (map[string]T, error) {
	rows := map[string]T{}
	err := conn.QueryRow(ctx, "SELECT coalesce(json_object_agg(q.name, q), '{}') FROM ("+sql+") q", args...).Scan(&rows)
	if err != nil {
		return nil, fmt.Errorf("read PostgreSQL's catalog: %w", err)
	}
	return rows, nil
}

type role struct {
	Login, CreateDB, Inherit, Superuser bool

	Privileged bool // the role can act as a superuser or as xpd, or can stream WAL
	Limit      int32
	Verifier   string
	ValidUntil string
	Groups     map[string][]membership
	Settings   map[string]string
}

// membership is one grant of a group. Since PostgreSQL 16, each grantor's grant is separate.
type membership struct {
	Grantor string // "" is a grantor that was dropped
	Inherit *bool  // nil before PostgreSQL 16, where the attribute of the role applies to all its memberships
}

// differsFrom reports whether the membership has its own inherit option with another value.
func (m membership) differsFrom(inherit bool) bool { return m.Inherit != nil && *m.Inherit != inherit }

// grantedBySQL returns the clause with which GRANT and REVOKE select this grant.
func (m membership) grantedBySQL() string {
	if m.Grantor == "" {
		return ""
	}
	return " GRANTED BY " + quoteName(m.Grantor)
}

func readRoles(ctx context.Context, conn *pgx.Conn) (map[string]role, error) {
	return queryByName[role](ctx, conn, `
WITH RECURSIVE privileged AS (
	SELECT oid FROM pg_authid WHERE rolsuper OR rolcreaterole OR rolreplication
		OR rolname IN ('xpd', 'xpd_tracking', 'pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files')
	UNION SELECT m.member FROM pg_auth_members m JOIN privileged p ON p.oid = m.roleid
)
SELECT rolname AS name, rolcanlogin AS login, rolcreatedb AS createdb, rolinherit AS inherit, rolsuper AS superuser,
	oid IN (SELECT oid FROM privileged) AS privileged, rolconnlimit AS limit, rolpassword AS verifier,
	coalesce(rolvaliduntil, 'infinity') AS validuntil,
	(SELECT json_object_agg(pg_get_userbyid(roleid), grants) FROM (
		SELECT roleid, json_agg(json_build_object('grantor', g.rolname, 'inherit', to_jsonb(m) -> 'inherit_option')) AS grants
		FROM pg_auth_members m LEFT JOIN pg_authid g ON g.oid = m.grantor
		WHERE m.member = a.oid GROUP BY 1) m) AS groups,
	`+settingsSQL("a.oid", "0")+`
FROM pg_authid a`)
}

// access is the owner of an object and the privileges that the owner has granted. A superuser grants and revokes in the
// owner's name, and so cannot revoke the grants of other roles.
type access struct {
	Owner  string
	Grants spec.Grants
}

// accessSQL returns the columns of an access. kind is the object type for acldefault.
func accessSQL(owner, acl, kind string) string {
	return fmt.Sprintf(`pg_get_userbyid(%[1]s) AS owner, (
	SELECT json_object_agg(CASE grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(grantee) END, privileges) FROM (
		SELECT grantee, array_agg(lower(privilege_type)) AS privileges FROM aclexplode(coalesce(%[2]s, acldefault('%[3]s', %[1]s)))
		WHERE grantor = %[1]s GROUP BY 1) g) AS grants`, owner, acl, kind)
}

type database struct {
	access
	textRules

	Limit          int32
	Open, Template bool
	Settings       map[string]string
}

func readDatabases(ctx context.Context, conn *pgx.Conn) (map[string]database, error) {
	// The limit -2 marks a database whose DROP DATABASE was interrupted.
	return queryByName[database](ctx, conn, `SELECT datname AS name, datconnlimit AS limit, datallowconn AND datconnlimit <> -2 AS open,
		datistemplate AS template, `+accessSQL("datdba", "datacl", "d")+`, `+textRulesSQL+`, `+settingsSQL("0", "d.oid")+` FROM pg_database d`)
}

type schema struct {
	access

	InExtension bool
}

func readSchemas(ctx context.Context, conn *pgx.Conn) (map[string]schema, error) {
	return queryByName[schema](ctx, conn, `SELECT nspname AS name, `+accessSQL("nspowner", "nspacl", "n")+`,
		EXISTS (SELECT FROM pg_depend WHERE classid = n.tableoid AND objid = n.oid AND deptype = 'e') AS inextension FROM pg_namespace n`)
}

// creator returns the role that is expected to create the schema's tables.
func (s schema) creator(databaseOwner string) string {
	if s.Owner == "pg_database_owner" {
		return databaseOwner
	}
	return s.Owner
}

// relations holds the tables or the sequences of one schema, except for those of extensions.
type relations struct {
	existing map[string]access
	future   access // the default privileges of the schema's creator
}

// relkindsOf returns the values of pg_class.relkind for tables or sequences. The first is also their type in pg_default_acl.
func relkindsOf(kind string) string {
	if kind == spec.KindSequence {
		return "S"
	}
	return "rpvmf"
}

func readRelations(ctx context.Context, conn *pgx.Conn, kind, schema, creator string) (relations, error) {
	relkinds, aclKind := relkindsOf(kind), "r"
	if kind == spec.KindSequence {
		aclKind = "s"
	}
	existing, err := queryByName[access](ctx, conn, `SELECT relname AS name, `+accessSQL("relowner", "relacl", aclKind)+`
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND strpos($2, relkind::text) > 0
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')`, schema, relkinds)
	if err != nil {
		return relations{}, err
	}
	defaults, err := queryByName[access](ctx, conn, `SELECT pg_get_userbyid(defaclrole) AS name, `+accessSQL("defaclrole", "defaclacl", aclKind)+`
		FROM pg_default_acl JOIN pg_namespace n ON n.oid = defaclnamespace WHERE nspname = $1 AND defaclobjtype::text = $2`, schema, relkinds[:1])
	return relations{existing, access{creator, defaults[creator].Grants}}, err
}

func readExtensions(ctx context.Context, conn *pgx.Conn) (map[string]spec.Extension, error) {
	return queryByName[spec.Extension](ctx, conn,
		`SELECT extname AS name, extversion AS version, nspname AS schema FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace`)
}
