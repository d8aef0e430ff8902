package agent

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// ownRole is a role of the agent's.
type ownRole struct{ name, options, secret string }

func (o Options) ownRoles() []ownRole {
	return []ownRole{
		{AdminRole, "LOGIN SUPERUSER", o.Secrets.Admin},
		{ReplicationRole, "LOGIN REPLICATION CONNECTION LIMIT -1", o.Secrets.Replication},
		{ServiceRole, "LOGIN CONNECTION LIMIT -1", o.Secrets.Service},
	}
}

// roles are the agent's own in PostgreSQL, and what is known of them.
type roles struct {
	all     []ownRole
	changes *pgconf.Changes
	log     *slog.Logger

	mu       sync.Mutex         // one session looks or sets right at a time
	verified map[ownRole]string // as PostgreSQL keeps the passwords that were found to be ours
}

func newRoles(o Options, changes *pgconf.Changes) *roles {
	return &roles{all: o.ownRoles(), changes: changes, log: o.Logger, verified: map[ownRole]string{}}
}

// keepRoles makes the rest of the roles of an adopted primary, and sees that members and the
// service can log in.
func (l *leader) keepRoles(ctx context.Context) error {
	if err := l.adoptRoles(ctx); err != nil {
		return err
	}
	conn, err := l.work.admin(ctx)
	if err != nil {
		return err
	}
	return l.roles.mend(ctx, conn)
}

// roleRepairError says that roles of the agent's cannot log in, and why they still cannot.
type roleRepairError struct {
	roles []string
	cause error
}

func (e *roleRepairError) Error() string {
	return fmt.Sprintf("%s cannot log in with the cluster's secret, and that cannot be set right: %v", strings.Join(e.roles, ", "), e.cause)
}

func (e *roleRepairError) Unwrap() error { return e.cause }

// mend gives the roles of a primary back what they log in with: somebody may have
// changed it by hand, or this node may have another secret than the primary before it. It
// does so in a session that is there, for the superuser may be among them.
func (r *roles) mend(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	known := len(r.verified) > 0
	changed, err := r.changed(ctx, conn)
	if err != nil || len(changed) == 0 {
		return err
	}
	if err := r.write(ctx, conn); err != nil {
		return &roleRepairError{changed, err}
	}
	cause := "changed by hand"
	if !known {
		cause = "changed by hand while xpd did not run here, or this node has another secret"
	}
	r.log.WarnContext(ctx, "xpd's roles can log in with the cluster's secret again",
		"roles", strings.Join(changed, ","), "cause", cause)
	if known {
		for _, role := range changed {
			r.changes.Note(time.Now(), "role "+role+": password, rights or connection limit")
		}
	}
	return nil
}

// foundRole is a role as PostgreSQL has it.
type foundRole struct {
	Name, Verifier string
	Able           bool // to log in, and to do what it is for
}

const rolesSQL = `
SELECT rolname::text, coalesce(rolpassword, ''),
       rolcanlogin AND coalesce(rolvaliduntil > now(), true) AND (rolsuper OR rolname <> $2) AND
       (rolreplication OR rolname <> $3) AND (rolconnlimit < 0 OR rolsuper)
FROM pg_authid WHERE rolname = ANY ($1)`

// changed lists the roles that do not log in with the passwords that we know, or may
// not do what they are for. The caller holds r.mu.
func (r *roles) changed(ctx context.Context, conn *pgx.Conn) ([]string, error) {
	left, names := map[string]ownRole{}, []string{}
	for _, role := range r.all {
		left[role.name], names = role, append(names, role.name)
	}
	rows, err := conn.Query(ctx, rolesSQL, names, AdminRole, ReplicationRole)
	if err != nil {
		return nil, fmt.Errorf("look at the roles: %w", err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByPos[foundRole])
	if err != nil {
		return nil, fmt.Errorf("look at the roles: %w", err)
	}
	for _, f := range found {
		role := left[f.Name]
		if f.Able && (r.verified[role] == f.Verifier || verifies(f.Verifier, role.secret)) {
			r.verified[role] = f.Verifier
			delete(left, f.Name)
		}
	}
	return slices.Sorted(maps.Keys(left)), nil
}

// write makes the roles, or makes them again what they were.
func (r *roles) write(ctx context.Context, conn *pgx.Conn) error {
	// Nobody is to read a password in the log, whatever an adopted server logs.
	statements := []string{
		"SET log_min_error_statement = panic", "SET log_statement = none", "SET log_duration = off",
		"SET log_min_duration_statement = -1", "SET log_min_duration_sample = -1", "SET log_transaction_sample_rate = 0",
		"SET pg_stat_statements.track = none", "SET auto_explain.log_min_duration = -1",
		"SET lock_timeout = '2s'", "SET password_encryption = 'scram-sha-256'",
	}
	for _, role := range r.all {
		known, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1)", role.name)
		if err != nil {
			return fmt.Errorf("create roles: %w", err)
		}
		verb := "CREATE"
		if known {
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

// verify has what is known of the roles up to date before a promotion asks.
func (r *roles) verify(ctx context.Context, conn *pgx.Conn) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.changed(ctx, conn)
	return err
}

// verifies reports whether a verifier of PostgreSQL's is that of an ASCII password
// (RFC 5803): SCRAM-SHA-256$ITERATIONS:SALT$STORED:SERVER.
func verifies(verifier, password string) bool {
	rest, ok := strings.CutPrefix(verifier, "SCRAM-SHA-256$")
	how, keys, found := strings.Cut(rest, "$")
	rounds, salt64, _ := strings.Cut(how, ":")
	stored64, _, _ := strings.Cut(keys, ":")
	iterations, err := strconv.Atoi(rounds)
	salt, saltErr := base64.StdEncoding.DecodeString(salt64)
	stored, storedErr := base64.StdEncoding.DecodeString(stored64)
	if !ok || !found || err != nil || saltErr != nil || storedErr != nil || iterations < 1 || iterations > 1<<20 {
		return false
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return false
	}
	mac := hmac.New(sha256.New, salted)
	mac.Write([]byte("Client Key"))
	key := sha256.Sum256(mac.Sum(nil))
	return hmac.Equal(key[:], stored)
}
