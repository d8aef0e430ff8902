// Package objects reconciles the roles, databases, extensions and privileges of a primary with their desired state,
// and exports the current state.
//
// A dry run executes the same statements as a real run, and rolls them back. PostgreSQL itself therefore finds invalid
// values, circular memberships and dependent objects before anything is committed. CREATE DATABASE cannot be rolled
// back, so a dry run tries the contents of a new database in template1. The new database will be a copy of template1,
// or of template0 if it has another encoding or locale.
package objects

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// Server gives access to a primary.
type Server struct {
	// WithConn calls f with a new superuser connection to a database, or to the maintenance database for "". It returns
	// an error if a commit of f was not replicated. The session must have pgcluster.AdminSessionSettings.
	WithConn func(ctx context.Context, database string, f func(*pgx.Conn) error) error
	// CheckWritable returns an error unless the server accepts writes from clients.
	CheckWritable func() error
	Budget        connbudget.Budget // the connections of the server, with the settings of the run
}

// problemError is an error that a value of the desired state has caused.
type problemError struct{ spec.Problem }

func (e problemError) Error() string { return e.String() }

func errorAt(at spec.Path, format string, args ...any) error {
	return problemError{at.Problem(format, args...)}
}

// reconciler holds the state of one run.
type reconciler struct {
	Server
	spec.Run

	plan      spec.Plan
	roles     map[string]role     // the roles after the changes, including those that are about to be dropped
	databases map[string]database // the databases before the changes
	roleSQL   []string            // the statements that changed the roles
}

// Reconcile makes the server match run.Objects. It commits the roles first, then each database, and drops databases and
// roles last. It stops at the first error, and the plan then lists the changes of the completed transactions.
func Reconcile(ctx context.Context, server Server, run spec.Run) spec.Plan {
	if problems := run.Objects.Validate(); len(problems) > 0 {
		return spec.Plan{Errors: problems}
	}
	r := &reconciler{Server: server, Run: run}
	err := r.reconcileAll(ctx)
	if p, ok := errors.AsType[problemError](err); ok {
		r.plan.Errors = []spec.Problem{p.Problem}
	} else if err != nil {
		r.plan.Errors = []spec.Problem{{Message: err.Error()}}
	}
	return r.plan
}

func (r *reconciler) warn(at spec.Path, format string, args ...any) {
	r.plan.Warnings = append(r.plan.Warnings, at.Problem(format, args...))
}

func (r *reconciler) reconcileAll(ctx context.Context) error {
	if err := r.inTransaction(ctx, "", func(s *session) error { return s.reconcileRoles(ctx) }); err != nil {
		return err
	}
	for name, want := range spec.Sorted(r.Objects.Databases) {
		if want.State != spec.Absent {
			if err := r.reconcileDatabase(ctx, name, want); err != nil {
				return err
			}
		}
	}
	return r.dropAbsent(ctx)
}

// session is a connection on which a part of the run executes.
type session struct {
	*reconciler

	conn       *pgx.Conn
	changes    []spec.Change
	statements []string
}

// sessionSQL keeps password verifiers out of the logs and statistics. It also keeps applications from queuing for long
// behind a statement that waits for a lock.
const sessionSQL = `SET lock_timeout = '2s'; SET log_min_error_statement = panic; SET log_statement = none;
SET log_min_duration_statement = -1; SET log_min_duration_sample = -1; SET log_transaction_sample_rate = 0;
SET pg_stat_statements.track = none; SET track_activities = off`

// inSession runs f on a new connection, and adds the session's changes to the plan if f succeeds.
func (r *reconciler) inSession(ctx context.Context, database string, f func(*session) error) error {
	if err := r.CheckWritable(); err != nil {
		return err
	}
	s := &session{reconciler: r}
	err := r.WithConn(ctx, database, func(conn *pgx.Conn) error {
		s.conn = conn
		if _, err := conn.Exec(ctx, sessionSQL); err != nil {
			return err
		}
		return f(s)
	})
	if err == nil {
		r.plan.Changes = append(r.plan.Changes, s.changes...)
	}
	return err
}

// inTransaction runs f in a transaction. A dry run first repeats the changes of the roles, which were rolled back.
func (r *reconciler) inTransaction(ctx context.Context, database string, f func(*session) error) error {
	return r.inSession(ctx, database, func(s *session) error {
		tx, err := s.conn.Begin(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback(ctx) }() // Closing the connection also rolls back.
		if !r.Commit && len(r.roleSQL) > 0 {
			if _, err := tx.Exec(ctx, strings.Join(r.roleSQL, ";")); err != nil {
				return err
			}
		}
		if err := f(s); err != nil || !r.Commit {
			return err
		}
		if err := r.CheckWritable(); err != nil {
			return err
		}
		return tx.Commit(ctx)
	})
}

// step is a change, the statement that makes the change, and the value that requires the change.
type step struct {
	at                     spec.Path
	action, object, detail string
	sql                    string
}

// record adds steps to the plan without executing them.
func (s *session) record(steps ...step) {
	for _, st := range steps {
		s.changes = append(s.changes, spec.Change{Action: st.action, Object: st.object, Detail: st.detail})
		s.statements = append(s.statements, st.sql)
	}
}

func (s *session) execute(ctx context.Context, steps ...step) error {
	for _, st := range steps {
		if st.action == spec.Drop && s.Commit && !s.AllowDrop {
			return errorAt(st.at, "dropping this object requires --allow-drop")
		}
		if _, err := s.conn.Exec(ctx, st.sql); err != nil {
			return locateError(st.at, st.object, err)
		}
		s.record(st)
	}
	return nil
}

// locateError attributes an error from PostgreSQL to the value at a path, and any other error to an object. It keeps nil.
func locateError(at spec.Path, object string, err error) error {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return errorAt(at, "%s", describeError(pgErr))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", object, err)
	}
	return nil
}

func describeError(e *pgconn.PgError) string {
	hint := e.Hint
	switch e.Code {
	case pgerrcode.DependentObjectsStillExist: // PostgreSQL suggests CASCADE, which a file cannot express.
		hint = "remove the dependent objects first"
	case pgerrcode.LockNotAvailable:
		hint = "another transaction holds a lock on the object, so try again later"
	}
	parts := []string{e.Message}
	for _, more := range []string{e.Detail, hint} {
		if more != "" {
			parts = append(parts, strings.TrimSuffix(more, "."))
		}
	}
	return strings.Join(parts, "; ")
}

func quoteName(parts ...string) string { return pgx.Identifier(parts).Sanitize() }

// quoteText requires standard_conforming_strings, which the session has.
func quoteText(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

func describeTransition[T any](property string, before, after T) string {
	return fmt.Sprintf("%s %v -> %v", property, before, after)
}
