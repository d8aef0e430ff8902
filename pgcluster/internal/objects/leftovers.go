package objects

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// leftover is a set of privileges that a file can neither express nor revoke.
type leftover struct {
	Relation         string // "" for default privileges
	Role, QuotedRole string
	Place            string // what the privileges are granted on, for the warning
	Prefix, Target   string // the SQL before REVOKE, and after ON
	Privileges       []string
}

// leftoversSQL lists column privileges, privileges from a grantor other than the owner, default privileges, and the privilege
// MAINTAIN of PostgreSQL 17. Its parameters are the schema, the relkinds, and the word table or sequence.
// REVOKE on a table also revokes the privileges on its columns.
const leftoversSQL = `
WITH relation AS (
	SELECT c.* FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND strpos($2, relkind::text) > 0
	AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')
), entry AS (
	SELECT relname::text AS relation, a.*, format('on %s%s %s.%s', part, $3::text, $1, relname) AS place,
		CASE WHEN grantor = relowner THEN '' ELSE format('SET ROLE %s; ', grantor::regrole) END AS prefix,
		format('%s %I.%I', upper($3), $1, relname) AS target
	FROM relation c, LATERAL (
		SELECT 'columns of ' AS part, attacl AS acl FROM pg_attribute WHERE attrelid = c.oid AND NOT attisdropped
		UNION ALL SELECT '', relacl) acls, aclexplode(acl) a
	WHERE grantee <> relowner AND (part <> '' OR grantor <> relowner OR privilege_type = 'MAINTAIN')
	UNION ALL
	SELECT '', a.*, format('on new %ss of %s in %s', $3, defaclrole::regrole, coalesce(nspname, 'all schemas')),
		format('ALTER DEFAULT PRIVILEGES FOR ROLE %s %s', defaclrole::regrole, 'IN SCHEMA ' || quote_ident(nspname) || ' '), upper($3) || 'S'
	FROM pg_default_acl LEFT JOIN pg_namespace n ON n.oid = defaclnamespace, aclexplode(defaclacl) a
	WHERE (defaclnamespace = 0 OR nspname = $1) AND defaclobjtype::text = left($2, 1) AND grantee <> defaclrole
)
SELECT relation, CASE grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(grantee)::text END,
	CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, place, prefix, target, array_agg(DISTINCT privilege_type)
FROM entry GROUP BY 1, 2, 3, 4, 5, 6 ORDER BY 1, 2, 4, 5`

// warnAboutLeftovers warns about privileges that a listed role has beyond its list, after the changes of the schema's tables or
// sequences. They are not revoked, because an export omits them, and applying an export must change nothing.
func (d *databaseSession) warnAboutLeftovers(ctx context.Context, set relationSet) error {
	rows, _ := d.conn.Query(ctx, leftoversSQL, set.schema, relkindsOf(set.kind), set.kind) // CollectRows returns the error.
	leftovers, err := pgx.CollectRows(rows, pgx.RowToStructByPos[leftover])
	if err != nil {
		return fmt.Errorf("read PostgreSQL's catalog: %w", err)
	}
	for _, l := range leftovers {
		rule, listed := set.findRules(d.at, l.Relation)[l.Role]
		extra := subtract(spec.ExpandPrivileges(set.kind, l.Privileges), rule.privileges)
		if slices.Contains(l.Privileges, "MAINTAIN") && len(rule.privileges) < len(spec.Privileges(set.kind)) {
			extra = append(extra, "maintain")
		}
		if list := strings.Join(extra, ", "); listed && list != "" {
			d.warn(rule.at.Child(l.Role), "%s keeps %s %s, because a file cannot revoke that grant: in the %s, run %sREVOKE %s ON %s FROM %s",
				l.Role, list, l.Place, d.object, l.Prefix, strings.ToUpper(list), l.Target, l.QuotedRole)
		}
	}
	return nil
}
