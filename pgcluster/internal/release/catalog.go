package release

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// Catalog removes xpd's replication slots and roles from a running server.
type Catalog struct {
	Conn *pgx.Conn // a session of xpd's superuser
	// WithDatabase calls do with such a session in another database.
	WithDatabase func(ctx context.Context, database string, do func(*pgx.Conn) error) error
}

// IsRoleMissing reports whether a connection failed because its role does not exist, as xpd's superuser does after RemoveRoles.
func IsRoleMissing(err error) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pgErr.Routine == "InitializeSessionUserId" && strings.Contains(pgErr.Message, "does not exist")
}

func (c Catalog) listNames(ctx context.Context, sql string, args ...any) ([]string, error) {
	rows, err := c.Conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// readBootstrapRole returns the superuser that initdb created, which PostgreSQL cannot drop.
func (c Catalog) readBootstrapRole(ctx context.Context) (name string, err error) {
	err = c.Conn.QueryRow(ctx, "SELECT rolname::text FROM pg_roles WHERE oid = 10").Scan(&name)
	return name, err
}

// ChooseSuperuser returns the name that the bootstrap superuser has after the release. On an adopted server, the name stays. If xpd
// ran initdb, the name is postgres, with a number if that role exists, and renamed is true.
func (c Catalog) ChooseSuperuser(ctx context.Context) (name string, renamed bool, err error) {
	name, err = c.readBootstrapRole(ctx)
	if err != nil || !slices.Contains(pgconf.OwnRoles(), name) {
		return name, false, err
	}
	taken, err := c.listNames(ctx, "SELECT rolname::text FROM pg_roles")
	name = "postgres"
	for i := 2; slices.Contains(taken, name); i++ {
		name = fmt.Sprint("postgres", i)
	}
	return name, true, err
}

// DropSlots drops the slots of xpd's standbys. The applications' slots stay.
func (c Catalog) DropSlots(ctx context.Context) error {
	names, err := c.listNames(ctx, "SELECT slot_name::text FROM pg_replication_slots WHERE slot_type = 'physical'")
	if err != nil {
		return fmt.Errorf("list the replication slots: %w", err)
	}
	for _, name := range names {
		if _, _, own := pgcluster.ParseSlotName(name); !own {
			continue
		}
		if _, err := c.Conn.Exec(ctx, "SELECT pg_drop_replication_slot($1)", name); err != nil {
			return fmt.Errorf("drop the replication slot %s: %w", name, err)
		}
	}
	return nil
}

// dependentDatabasesSQL lists the databases in which the roles $1 own objects or have privileges. Any database can handle shared
// objects, such as databases and tablespaces.
const dependentDatabasesSQL = `
SELECT datname::text FROM pg_database WHERE datname = current_database() OR oid IN (
  SELECT dbid FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND refobjid IN (SELECT oid FROM pg_roles WHERE rolname = ANY ($1)))`

// RemoveRoles gives all objects of xpd's roles to the bootstrap superuser, and then removes those roles in one transaction. superuser
// is the result of ChooseSuperuser.
func (c Catalog) RemoveRoles(ctx context.Context, superuser string) error {
	bootstrap, err := c.readBootstrapRole(ctx)
	if err != nil {
		return err
	}
	roles, err := c.listNames(ctx, "SELECT rolname::text FROM pg_roles WHERE rolname = ANY ($1) AND oid <> 10", pgconf.OwnRoles())
	if err != nil {
		return err
	}
	oldName, newName := pgx.Identifier{bootstrap}.Sanitize(), pgx.Identifier{superuser}.Sanitize()
	if err := c.reassignObjects(ctx, roles, oldName); err != nil {
		return err
	}
	// A session can neither rename nor drop its own role, so it switches to another role first.
	var statements []string
	if bootstrap != superuser {
		statements = []string{
			"CREATE ROLE xpd_release SUPERUSER", "SET SESSION AUTHORIZATION xpd_release",
			"ALTER ROLE " + oldName + " RENAME TO " + newName,
			"ALTER ROLE " + newName + " PASSWORD NULL", // Every host can derive the old password from the cluster secret.
		}
		roles = append(roles, "xpd_release")
	}
	statements = append(statements, "SET SESSION AUTHORIZATION "+newName, "DROP ROLE "+strings.Join(roles, ", "))
	if _, err := c.Conn.Exec(ctx, strings.Join(statements, "; ")); err != nil {
		return fmt.Errorf("remove xpd's roles: %w", err)
	}
	return nil
}

// reassignSQL runs as one transaction. The lock timeout keeps applications from queuing behind a lock request. DROP OWNED is meant to
// revoke privileges, but would also drop a table that a SECURITY DEFINER function has created since REASSIGN OWNED. The last
// statement rolls the transaction back in that case.
const reassignSQL = `
SET lock_timeout = '500ms'; SET track_counts = on;
REASSIGN OWNED BY %[1]s TO %[2]s;
DROP OWNED BY %[1]s;
DO $$ BEGIN
  IF pg_stat_get_xact_tuples_deleted('pg_class'::regclass) + pg_stat_get_xact_tuples_deleted('pg_largeobject_metadata'::regclass) > 0 THEN
    RAISE 'another session has just created an object for one of the roles';
  END IF;
END $$`

func (c Catalog) reassignObjects(ctx context.Context, roles []string, quotedOwner string) error {
	databases, err := c.listNames(ctx, dependentDatabasesSQL, roles)
	if err != nil || len(roles) == 0 {
		return err
	}
	sql := fmt.Sprintf(reassignSQL, strings.Join(roles, ", "), quotedOwner)
	for _, database := range databases {
		err := c.WithDatabase(ctx, database, func(conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, sql)
			return err
		})
		if err != nil {
			return fmt.Errorf("reassign the objects of xpd's roles in the database %q: %w", database, err)
		}
	}
	return nil
}
