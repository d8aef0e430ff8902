package endpoints

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

const (
	catalogInterval = time.Second
	catalogTimeout  = 3 * time.Second
	// maxCatalogFailure is how long the last access rules stay in use while they cannot be refreshed. After that time,
	// all logins are rejected, because access may have been revoked.
	maxCatalogFailure = 15 * time.Second
)

// rulesSQL returns an hbaRule for each rule that can apply to TCP connections, in the order of the file.
const rulesSQL = `
SELECT coalesce(line_number, 0), coalesce((SELECT string_to_array(pg_read_file(current_setting('hba_file')), E'\n'))[line_number], ''),
       coalesce(type, ''), database, user_name, coalesce(address, ''), coalesce(netmask, ''), coalesce(auth_method, ''),
       options IS NOT NULL, error IS NOT NULL OR type IS NULL
FROM pg_hba_file_rules WHERE type IS DISTINCT FROM 'local'`

// rolesSQL returns a loginRole for each role that can log in with a SCRAM password, except for the roles in $1. It does
// not use pg_has_role, because pg_hba.conf does not count a superuser as a member of every role.
const rolesSQL = `
WITH RECURSIVE memberships (member, role) AS (
	SELECT oid, oid FROM pg_authid WHERE rolcanlogin
	UNION
	SELECT m.member, g.roleid FROM memberships m JOIN pg_auth_members g ON g.member = m.role
)
SELECT rolname::text, rolpassword, groups,
       ARRAY(SELECT datname::text FROM pg_database d WHERE datallowconn AND has_database_privilege(a.oid, d.oid, 'CONNECT') ORDER BY 1)
FROM pg_authid a
JOIN (SELECT member, array_agg(pg_get_userbyid(role)::text) AS groups FROM memberships GROUP BY 1) m ON m.member = a.oid
WHERE starts_with(rolpassword, 'SCRAM-SHA-256$') AND coalesce(rolvaliduntil > now(), true) AND rolname <> ALL ($1)
ORDER BY 1`

// readCatalog returns a server's rules, and the roles that may use the endpoints. PgBouncer reserves the role pgbouncer.
func readCatalog(ctx context.Context, conn *pgx.Conn) ([]hbaRule, []loginRole, error) {
	rules, err := queryStructs[hbaRule](ctx, conn, rulesSQL)
	if err != nil {
		return nil, nil, fmt.Errorf("read pg_hba_file_rules: %w", err)
	}
	roles, err := queryStructs[loginRole](ctx, conn, rolesSQL, []string{agent.AdminRole, agent.ReplicationRole, agent.ServiceRole, "pgbouncer"})
	if err != nil {
		return nil, nil, fmt.Errorf("read pg_authid: %w", err)
	}
	return rules, roles, nil
}

func queryStructs[T any](ctx context.Context, conn *pgx.Conn, sql string, args ...any) ([]T, error) {
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[T])
}

// catalogWatcher keeps the access rules of a target up to date. It runs apart from the ports, so that a hanging server
// cannot delay their reaction to a failover.
type catalogWatcher struct {
	manager *Manager

	// Only run uses these fields.
	conn         *pgx.Conn
	connectedTo  target
	failingSince time.Time

	mu     sync.Mutex
	target target       // the zero value while no server is in use
	access *accessFiles // nil before the first successful read
	err    error        // set once reads have failed for maxCatalogFailure
}

func newCatalogWatcher(m *Manager) *catalogWatcher { return &catalogWatcher{manager: m} }

// followRoute selects the server to read from. A closed port must not reopen with outdated rules, so they are discarded.
func (w *catalogWatcher) followRoute(r route) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.target = r.target
	if r.action == actionClose {
		w.access, w.err = nil, nil
	}
}

// currentAccess returns the latest access rules, or nil before the first read. If the error is set, the rules admit nobody.
func (w *catalogWatcher) currentAccess() (*accessFiles, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.access, w.err
}

func (w *catalogWatcher) run(ctx context.Context) {
	defer w.disconnect(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(catalogInterval):
			w.refreshAccess(ctx, time.Now())
		}
	}
}

func (w *catalogWatcher) refreshAccess(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	w.mu.Lock()
	t := w.target
	w.mu.Unlock()
	if !t.equal(w.connectedTo) {
		w.disconnect(ctx)
		w.connectedTo, w.failingSince = t, time.Time{}
	}
	if t.member.ID == "" {
		return
	}
	access, err := w.readAccess(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		w.access, w.err, w.failingSince = access, nil, time.Time{}
	case w.failingSince.IsZero():
		w.failingSince = now
	case now.Sub(w.failingSince) >= maxCatalogFailure:
		w.access, w.err = &accessFiles{}, fmt.Errorf("cannot read the access rules from %s: %w", t.member.ID, err)
	}
}

func (w *catalogWatcher) readAccess(ctx context.Context) (*accessFiles, error) {
	if w.conn == nil {
		conn, err := w.manager.options.Connect(ctx, w.connectedTo.member)
		if err != nil {
			return nil, err
		}
		w.conn = conn
	}
	rules, roles, err := readCatalog(ctx, w.conn)
	if err != nil {
		w.disconnect(ctx)
		return nil, err
	}
	return translateAccess(rules, roles, w.manager.networks), nil
}

func (w *catalogWatcher) disconnect(ctx context.Context) {
	if w.conn != nil {
		_ = w.conn.Close(ctx) // The socket is closed even after an error.
		w.conn = nil
	}
}
