package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// md5RolesSQL lists the login roles with an MD5 password whose password rules in pg_hba.conf all require
// SCRAM. The rules of an adopted cluster may still accept MD5.
const md5RolesSQL = `
SELECT quote_ident(rolname) FROM pg_authid a
WHERE rolcanlogin AND starts_with(rolpassword, 'md5') AND (
	SELECT bool_and(auth_method = 'scram-sha-256') FROM pg_hba_file_rules, unnest(user_name) pattern
	WHERE auth_method IN ('scram-sha-256', 'md5', 'password') AND (pattern IN ('all', rolname)
		OR pattern IN (SELECT '+' || g.rolname FROM pg_authid g WHERE pg_has_role(a.oid, g.oid, 'MEMBER'))))
ORDER BY rolname LIMIT 100`

// reportMD5Roles reports the roles that cannot log in, because they have an MD5 password and pg_hba.conf requires SCRAM.
func (mt *maintainer) reportMD5Roles(ctx context.Context, conn *pgx.Conn) error {
	roles, err := queryStrings(ctx, conn, md5RolesSQL)
	if err != nil {
		return fmt.Errorf("list roles with MD5 passwords: %w", err)
	}
	mt.publisher.publish(func(r *pgcluster.Report) { r.MD5Roles = roles })
	return nil
}
