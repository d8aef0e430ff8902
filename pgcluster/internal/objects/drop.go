package objects

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// roleUsesSQL returns the databases in which the role $1 owns objects or has privileges. The name is empty for
// tablespaces and other objects outside of databases.
const roleUsesSQL = `
SELECT DISTINCT coalesce(datname, '') AS name FROM pg_shdepend s JOIN pg_authid a ON a.oid = refobjid AND refclassid = a.tableoid
LEFT JOIN pg_database d ON d.oid = CASE WHEN classid = 'pg_database'::regclass THEN objid ELSE dbid END
WHERE rolname = $1 AND classid <> 'pg_db_role_setting'::regclass`

// checkRolesUnused returns an error if an absent role cannot be dropped because of a database that isChecked selects.
// A dry run cannot try DROP ROLE, because no transaction sees the changes in all databases.
func (s *session) checkRolesUnused(ctx context.Context, isChecked func(database string) bool) error {
	for name, want := range spec.Sorted(s.Objects.Roles) {
		if want.State != spec.Absent {
			continue
		}
		at := spec.Path{"roles", name, "state"}
		if s.roles[name].Privileged {
			return errorAt(at, privilegedRefusal, name)
		}
		uses, err := queryByName[struct{}](ctx, s.conn, roleUsesSQL, name)
		if err != nil {
			return err
		}
		for db := range spec.Sorted(uses) {
			place := "the database " + db
			if db == "" {
				place = "the cluster"
			}
			if isChecked(db) {
				return errorAt(at, "the role still owns objects or has privileges in %s: revoke the privileges with %s: [], and run REASSIGN OWNED for the objects", place, name)
			}
		}
	}
	return nil
}

// dropAbsent drops the absent databases, and then the absent roles.
func (r *reconciler) dropAbsent(ctx context.Context) error {
	for name, want := range spec.Sorted(r.Objects.Databases) {
		if want.State != spec.Absent {
			continue
		}
		if _, exists := r.databases[name]; exists {
			if err := r.inSession(ctx, "", func(s *session) error { return s.dropDatabase(ctx, name) }); err != nil {
				return err
			}
		}
		if err := r.inTransaction(ctx, "", func(s *session) error { return s.unregister(ctx, name) }); err != nil {
			return err
		}
	}
	for name, want := range spec.Sorted(r.Objects.Roles) {
		if _, exists := r.roles[name]; exists && want.State == spec.Absent {
			if err := r.inSession(ctx, "", func(s *session) error { return s.dropObject(ctx, "role", name) }); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *session) dropDatabase(ctx context.Context, name string) error {
	var users int
	err := s.conn.QueryRow(ctx, `SELECT (SELECT count(*) FROM pg_stat_activity WHERE datid = d.oid AND usename <> current_user
			AND (usename, application_name) <> ('xpd', $2)) -- This session ends when DROP DATABASE waits for it.
		+ (SELECT count(*) FROM pg_prepared_xacts WHERE database = d.datname) + (SELECT count(*) FROM pg_subscription WHERE subdbid = d.oid)
		FROM pg_database d WHERE datname = $1`, name, tracking.ApplicationName).Scan(&users)
	switch at := (spec.Path{"databases", name, "state"}); {
	case err != nil:
		return fmt.Errorf("check whether the database %s is in use: %w", name, err)
	case users > 0:
		return errorAt(at, "the database is in use by sessions, prepared transactions or subscriptions: end them first; "+
			"a pooled endpoint keeps its sessions in %s for 60 s after their last use", name)
	case s.databases[name].Template:
		return errorAt(at, "the database is a template: run ALTER DATABASE with IS_TEMPLATE false first")
	}
	return s.dropObject(ctx, "database", name)
}

// dropObject drops a role or a database, as kind selects. The session has no transaction to roll back.
func (s *session) dropObject(ctx context.Context, kind, name string) error {
	drop := step{spec.Path{kind + "s", name, "state"}, spec.Drop, kind + " " + name, "", "DROP " + kind + " " + quoteName(name)}
	if !s.Commit {
		s.record(drop)
		return nil
	}
	return s.execute(ctx, drop)
}
