package endpoints

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// catalog holds everything on a server that decides whether a client can log in, and which defaults its session gets.
// A catalog is immutable.
type catalog struct {
	access    *accessFiles
	roles     map[string]loginRole // the roles that may use the endpoints
	databases map[string]string    // by name, a version that changes with the database's identity, privileges and settings
	defaults  string               // a version that changes with the defaults of all sessions
	major     int                  // PostgreSQL's major version

	md5Roles      []string // the roles that can log in directly, but not through PgBouncer
	invalidLimits []string // the role settings that the endpoints ignore
}

// loginRole is a role that can log in with a password.
type loginRole struct {
	Name            string
	Verifier        string   // the SCRAM verifier or MD5 hash
	Groups          []string // the role itself, and all roles of which it is a direct or indirect member
	Databases       []string // the databases on which the role has the CONNECT privilege
	ConnectionLimit int      // -1 for no limit
	Version         string   // changes with the role's identity, attributes and settings
	Limits          []string // the settings xpd.pool_size and xpd.max_clients, as NAME=VALUE

	poolSize, maxClients int // the values of Limits, or 0
}

// maxVerifierLength is below the limit at which PgBouncer would stop reading its auth_file. Any role can store a long
// verifier for itself.
const maxVerifierLength = 512

// changeSQL returns the time of the last reload, and a value that changes with every change of the shared catalogs. It is
// much cheaper than reading the catalog.
const changeSQL = `
SELECT pg_conf_load_time()::text, concat_ws(' ',
	(SELECT sum(hashtext(concat(oid, ' ', xmin, rolvaliduntil < now()))) FROM pg_authid),
	(SELECT sum(hashtext(concat(roleid, ' ', member, ' ', xmin))) FROM pg_auth_members),
	(SELECT sum(hashtext(concat(oid, ' ', xmin))) FROM pg_database),
	(SELECT sum(hashtext(concat(setdatabase, ' ', setrole, ' ', xmin))) FROM pg_db_role_setting))`

// configSQL returns a version of the settings in the configuration files that can differ between sessions. The view
// pg_settings would not do, because xpd's own sessions override the time zone and similar settings.
const configSQL = `
SELECT md5(concat(string_agg(concat(f.name, '=', f.setting), E'\n' ORDER BY seqno))) FROM pg_file_settings f
WHERE lower(f.name) NOT IN (SELECT lower(name) FROM pg_settings WHERE context IN ('postmaster', 'sighup'))`

// serverSQL returns the server's major version, and a version of the remaining defaults of all sessions.
const serverSQL = `
SELECT current_setting('server_version_num')::int / 10000,
       concat(version(), (SELECT setconfig FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0))`

const databasesSQL = `
SELECT datname::text, md5(concat_ws(' ', oid, datdba, datallowconn, datconnlimit,
       (SELECT setconfig FROM pg_db_role_setting WHERE setdatabase = d.oid AND setrole = 0)))
FROM pg_database d`

// rulesSQL returns an hbaRule for each rule that can apply to TCP connections, in the order of the file.
const rulesSQL = `
SELECT coalesce(line_number, 0), coalesce((SELECT string_to_array(pg_read_file(current_setting('hba_file')), E'\n'))[line_number], ''),
       coalesce(type, ''), database, user_name, coalesce(address, ''), coalesce(netmask, ''), coalesce(auth_method, ''),
       options IS NOT NULL, error IS NOT NULL OR type IS NULL
FROM pg_hba_file_rules WHERE type IS DISTINCT FROM 'local'`

// rolesSQL returns a loginRole for each role that can log in with a password, except for the roles in $1. It does
// not use pg_has_role, because pg_hba.conf does not count a superuser as a member of every role. A limit that is set for
// one database gets a suffix, which makes the limit invalid.
const rolesSQL = `
WITH RECURSIVE memberships (member, role) AS (
	SELECT oid, oid FROM pg_authid WHERE rolcanlogin
	UNION
	SELECT m.member, g.roleid FROM memberships m JOIN pg_auth_members g ON g.member = m.role
)
SELECT rolname::text, rolpassword, groups,
       ARRAY(SELECT datname::text FROM pg_database d WHERE datallowconn AND has_database_privilege(a.oid, d.oid, 'CONNECT') ORDER BY 1),
       CASE WHEN rolsuper THEN -1 ELSE rolconnlimit END,
       md5(concat_ws(' ', a.oid, rolsuper, rolconnlimit, settings)),
       ARRAY(SELECT lower(setting) || CASE WHEN setdatabase = 0 THEN '' ELSE ' in one database' END
             FROM pg_db_role_setting, unnest(setconfig) setting
             WHERE settings IS NOT NULL AND setrole = a.oid AND setting ~* '^xpd\.(pool_size|max_clients)=' ORDER BY 1)
FROM pg_authid a
JOIN (SELECT member, array_agg(pg_get_userbyid(role)::text ORDER BY role) AS groups FROM memberships GROUP BY 1) m ON m.member = a.oid
LEFT JOIN (SELECT setrole, string_agg(concat(setdatabase, setconfig), ' ' ORDER BY setdatabase) AS settings
           FROM pg_db_role_setting GROUP BY 1) s ON s.setrole = a.oid
WHERE rolpassword IS NOT NULL AND coalesce(rolvaliduntil > now(), true) AND rolname <> ALL ($1)
ORDER BY 1`

// readCatalog reads a server's catalog. configVersion is the version of the loaded configuration files.
func readCatalog(ctx context.Context, conn *pgx.Conn, allowed []netip.Prefix, configVersion string) (*catalog, error) {
	c := &catalog{roles: map[string]loginRole{}, databases: map[string]string{}}
	if err := conn.QueryRow(ctx, serverSQL).Scan(&c.major, &c.defaults); err != nil {
		return nil, fmt.Errorf("read pg_db_role_setting: %w", err)
	}
	c.defaults += configVersion
	databases, err := queryStructs[struct{ Name, Version string }](ctx, conn, databasesSQL)
	if err != nil {
		return nil, fmt.Errorf("read pg_database: %w", err)
	}
	for _, database := range databases {
		c.databases[database.Name] = database.Version
	}
	rules, err := queryStructs[hbaRule](ctx, conn, rulesSQL)
	if err != nil {
		return nil, fmt.Errorf("read pg_hba_file_rules: %w", err)
	}
	// PgBouncer reserves the role pgbouncer.
	roles, err := queryStructs[loginRole](ctx, conn, rolesSQL, []string{agent.AdminRole, agent.ReplicationRole, agent.ServiceRole, "pgbouncer"})
	if err != nil {
		return nil, fmt.Errorf("read pg_authid: %w", err)
	}
	var admitted []loginRole
	for _, role := range roles {
		switch {
		case !strings.HasPrefix(role.Verifier, "SCRAM-SHA-256$"):
			if slices.ContainsFunc(rules, func(r hbaRule) bool { return r.acceptsMD5(role) }) {
				c.md5Roles = append(c.md5Roles, role.Name)
			}
		case isQuotable(role.Name) && isQuotable(role.Verifier) && len(role.Verifier) <= maxVerifierLength:
			c.invalidLimits = append(c.invalidLimits, role.parseLimits()...)
			admitted, c.roles[role.Name] = append(admitted, role), role
		}
	}
	c.access = translateAccess(rules, admitted, allowed)
	return c, nil
}

// acceptsMD5 reports whether the rule might admit the role with a password that is stored as an MD5 hash.
func (r hbaRule) acceptsMD5(role loginRole) bool {
	return slices.Contains([]string{"md5", "password", "trust"}, r.Method) && r.matchDatabases(role) != ""
}

func queryStructs[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) ([]T, error) {
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[T])
}
