package agent

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/scram"
)

// ownRole is a PostgreSQL role that the agent manages, with its attributes for CREATE ROLE (options) and its password (secret).
type ownRole struct{ name, options, secret string }

func (o Options) ownRoles() []ownRole {
	return []ownRole{
		{AdminRole, "LOGIN SUPERUSER", o.Secrets.Admin},
		{ReplicationRole, "LOGIN REPLICATION CONNECTION LIMIT -1", o.Secrets.Replication},
		{ServiceRole, "LOGIN CONNECTION LIMIT -1", o.Secrets.Service},
	}
}

// roles verifies and repairs the PostgreSQL roles that the agent manages.
type roles struct {
	managed []ownRole
	changes *pgconf.Changes
	log     *slog.Logger

	mu       sync.Mutex         // serializes checks and repairs
	verified map[ownRole]string // the stored SCRAM verifiers that are known to match the roles' passwords
}

func newRoles(o Options, changes *pgconf.Changes) *roles {
	return &roles{managed: o.ownRoles(), changes: changes, log: o.Logger, verified: map[ownRole]string{}}
}

// ensureRoles creates the remaining roles on an adopted primary, and makes sure that the members and the service can
// log in.
func (l *leader) ensureRoles(ctx context.Context) error {
	if err := l.adoptRoles(ctx); err != nil {
		return err
	}
	conn, err := l.work.connection(ctx)
	if err != nil {
		return err
	}
	return l.roles.repair(ctx, conn)
}

// roleRepairError lists agent-managed roles that cannot log in, with the reason why the repair failed.
type roleRepairError struct {
	roles []string
	cause error
}

func (e *roleRepairError) Error() string {
	return fmt.Sprintf("%s cannot log in with the cluster's secret, and xpd failed to repair the roles: %v", strings.Join(e.roles, ", "), e.cause)
}

func (e *roleRepairError) Unwrap() error { return e.cause }

// repair restores the passwords and attributes of the roles on a primary. They may have been changed manually, or this
// node may have a different secret than the previous primary. It uses an existing session, because the superuser itself
// may be unable to log in.
func (r *roles) repair(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	verifiedBefore := len(r.verified) > 0
	changed, err := r.findBroken(ctx, conn)
	if err != nil || len(changed) == 0 {
		return err
	}
	// The other roles stay untouched, so that the next check reports a change that was made after this check.
	broken := slices.DeleteFunc(slices.Clone(r.managed), func(role ownRole) bool { return !slices.Contains(changed, role.name) })
	if err := r.write(ctx, conn, broken); err != nil {
		return &roleRepairError{changed, err}
	}
	cause := "the roles were changed manually"
	if !verifiedBefore {
		cause = "the roles were changed manually while xpd was not running on this node, or this node has a different secret"
	}
	r.log.WarnContext(ctx, "repaired xpd's PostgreSQL roles, which could not log in with the cluster's secret",
		"roles", strings.Join(changed, ","), "cause", cause)
	if verifiedBefore {
		for _, role := range changed {
			r.changes.Record(time.Now(), "role "+role+": password, rights or connection limit")
		}
	}
	return nil
}

// foundRole is a role as stored in pg_authid.
type foundRole struct {
	Name, Verifier string
	Usable         bool // the role can log in and has the privileges that it needs
}

// rolesSQL returns a foundRole for each role named in $1. $2 is the role that must be a superuser, and $3 is the role that
// must have the replication privilege.
const rolesSQL = `
SELECT rolname::text, coalesce(rolpassword, ''),
       rolcanlogin AND coalesce(rolvaliduntil > now(), true) AND (rolsuper OR rolname <> $2) AND
       (rolreplication OR rolname <> $3) AND (rolconnlimit < 0 OR rolsuper)
FROM pg_authid WHERE rolname = ANY ($1)`

// findBroken lists the roles that are missing, have a wrong password or lack a privilege. It caches the verifiers of the
// other roles in r.verified. The caller must hold r.mu.
func (r *roles) findBroken(ctx context.Context, conn *pgx.Conn) ([]string, error) {
	broken, names := map[string]ownRole{}, []string{}
	for _, role := range r.managed {
		broken[role.name], names = role, append(names, role.name)
	}
	rows, err := conn.Query(ctx, rolesSQL, names, AdminRole, ReplicationRole)
	if err != nil {
		return nil, fmt.Errorf("read xpd's roles from pg_authid: %w", err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByPos[foundRole])
	if err != nil {
		return nil, fmt.Errorf("read xpd's roles from pg_authid: %w", err)
	}
	for _, f := range found {
		role := broken[f.Name]
		if f.Usable && f.Verifier != "" && (r.verified[role] == f.Verifier || scram.Matches(f.Verifier, role.secret)) {
			r.verified[role] = f.Verifier
			delete(broken, f.Name)
		}
	}
	return slices.Sorted(maps.Keys(broken)), nil
}

// write creates the given roles, or resets their passwords and attributes.
func (r *roles) write(ctx context.Context, conn *pgx.Conn, selected []ownRole) error {
	// Keep the passwords out of the log, whatever logging an adopted server has configured.
	statements := []string{
		"SET log_min_error_statement = panic", "SET log_statement = none", "SET log_duration = off",
		"SET log_min_duration_statement = -1", "SET log_min_duration_sample = -1", "SET log_transaction_sample_rate = 0",
		"SET pg_stat_statements.track = none", "SET auto_explain.log_min_duration = -1",
		"SET lock_timeout = '2s'", "SET password_encryption = 'scram-sha-256'",
	}
	for _, role := range selected {
		roleExists, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1)", role.name)
		if err != nil {
			return fmt.Errorf("create roles: %w", err)
		}
		verb := "CREATE"
		if roleExists {
			verb = "ALTER"
		}
		statements = append(statements, fmt.Sprintf("%s ROLE %s %s VALID UNTIL 'infinity' PASSWORD %s", verb, role.name, role.options, quoteLiteral(role.secret)))
	}
	for _, s := range append(statements, "RESET ALL") {
		if _, err := conn.Exec(ctx, s); err != nil {
			return fmt.Errorf("create roles: %w", err)
		}
	}
	return nil
}

// verify fills the cache of verified passwords, so that a promotion need not compute the hashes.
func (r *roles) verify(ctx context.Context, conn *pgx.Conn) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.findBroken(ctx, conn)
	return err
}
