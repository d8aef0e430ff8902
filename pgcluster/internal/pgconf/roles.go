package pgconf

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// roleSetting is a session default from ALTER ROLE or ALTER DATABASE. An empty Role or Database means all roles or all
// databases.
type roleSetting struct {
	Role, Database, Name, Value string
}

const roleSettingsSQL = `
SELECT coalesce(r.rolname, ''), coalesce(d.datname, ''), lower(split_part(c, '=', 1)), substr(c, strpos(c, '=') + 1)
FROM pg_db_role_setting s
LEFT JOIN pg_roles r ON r.oid = s.setrole
LEFT JOIN pg_database d ON d.oid = s.setdatabase
CROSS JOIN LATERAL unnest(s.setconfig) c
ORDER BY 1, 2, 3`

// UndoRoles resets settings that only xpd may change and that were set for xpd's roles or database, if mayWrite returns true.
// The result weak lists the other role and database settings that let commits skip waiting for a standby. Settings made
// within a session cannot be detected, because PostgreSQL neither shows them to other sessions nor marks such commits.
func (g *Guard) UndoRoles(ctx context.Context, conn *pgx.Conn, mayWrite func() bool) (weak []string, err error) {
	rows, err := conn.Query(ctx, roleSettingsSQL)
	if err != nil {
		return nil, fmt.Errorf("read the settings of roles and databases: %w", err)
	}
	settings, err := pgx.CollectRows(rows, pgx.RowToStructByPos[roleSetting])
	if err != nil {
		return nil, fmt.Errorf("read the settings of roles and databases: %w", err)
	}
	for _, s := range settings {
		if s.affectsAgentRoles() && pgcluster.OwnedSetting(s.Name) {
			if !mayWrite() {
				continue
			}
			if err := g.resetRole(ctx, conn, s); err != nil {
				return nil, err
			}
		} else if s.weakensCommits() {
			weak = append(weak, s.String())
		}
	}
	return weak, nil
}

func (g *Guard) resetRole(ctx context.Context, conn *pgx.Conn, s roleSetting) error {
	g.Log.ErrorContext(ctx, "reverting a role or database setting that overrides a setting that xpd manages; "+
		"open sessions keep the override", "setting", s.String())
	g.Changes.Record(time.Now(), s.String())
	if _, err := conn.Exec(ctx, s.resetSQL()); err != nil {
		return fmt.Errorf("reset %s: %w", s, err)
	}
	return nil
}

func (s roleSetting) resetSQL() string {
	target := "ROLE ALL"
	switch {
	case s.Role != "" && s.Database != "":
		target = "ROLE " + pgx.Identifier{s.Role}.Sanitize() + " IN DATABASE " + pgx.Identifier{s.Database}.Sanitize()
	case s.Role != "":
		target = "ROLE " + pgx.Identifier{s.Role}.Sanitize()
	case s.Database != "":
		target = "DATABASE " + pgx.Identifier{s.Database}.Sanitize()
	}
	return "ALTER " + target + " RESET " + pgx.Identifier{s.Name}.Sanitize()
}

// affectsAgentRoles reports whether the setting can apply to sessions of the agent's roles.
func (s roleSetting) affectsAgentRoles() bool {
	ourRole := slices.Contains([]string{AdminRole, ReplicationRole, ServiceRole}, s.Role)
	return ourRole || s.Role == "" && (s.Database == "" || s.Database == Database)
}

// weakensCommits reports whether the setting lets commits return before a standby has flushed them.
func (s roleSetting) weakensCommits() bool {
	return s.Name == "synchronous_commit" && pgcluster.WeakCommits(s.Value)
}

func (s roleSetting) String() string {
	scope := "all roles"
	switch {
	case s.Role != "" && s.Database != "":
		scope = "role " + s.Role + " in database " + s.Database
	case s.Role != "":
		scope = "role " + s.Role
	case s.Database != "":
		scope = "database " + s.Database
	}
	return scope + ": " + s.Name + "=" + s.Value
}
