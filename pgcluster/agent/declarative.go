package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/objects"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// SocketDir returns the directory of PostgreSQL's Unix socket.
func (a *Agent) SocketDir() string { return a.paths.run }

// ApplicationRules returns this node's pg_hba.conf rules for applications, without their secrets.
func (a *Agent) ApplicationRules() []string { return a.userSettings.ApplicationRules() }

// CheckProposal returns the proposed settings, pg_hba.conf rules and locales that this node rejects. It changes nothing.
func (a *Agent) CheckProposal(ctx context.Context, p spec.Proposal) ([]spec.Problem, error) {
	if len(p.Locales) > 0 {
		if problems, err := a.checkLocales(ctx, p.Locales); err != nil || len(problems) > 0 || len(p.Settings)+len(p.Rules) == 0 {
			return problems, err
		}
	}
	problems, err := a.userSettings.CheckProposal(ctx, p)
	if err != nil || len(problems) > 0 || !a.userSettings.ForbidsPrograms() {
		return problems, err
	}
	return a.checkPrivilegedLogins(ctx, p.Rules)
}

// checkPrivilegedLogins rejects new rules that could admit a privileged role without that role's password. Such a rule
// would get around the host's ban on running code through the API.
func (a *Agent) checkPrivilegedLogins(ctx context.Context, rules []string) (problems []spec.Problem, err error) {
	current := a.ApplicationRules()
	for i, line := range rules {
		rule, _ := pgcluster.ParseHBARule(line) // The caller has validated the rules.
		if slices.Contains(current, line) || slices.Contains([]string{"reject", "scram-sha-256", "md5", "password"}, rule.Method) {
			continue
		}
		var privileged []string
		if err := a.withReplicatedSession(ctx, "", func(conn *pgx.Conn) (err error) {
			privileged, err = objects.ListPrivilegedLogins(ctx, conn)
			return err
		}); err != nil {
			return nil, err
		}
		if len(privileged) > 0 && slices.ContainsFunc(rule.Users, func(user string) bool {
			name := strings.Trim(user, `"`)
			return user == "all" || name[0] == '+' || name[0] == '/' || slices.Contains(privileged, name)
		}) {
			problems = append(problems, spec.Path{"hba", strconv.Itoa(i)}.Problem("with program-settings: forbid, the method %s must not match "+
				"a role with administrative privileges (%s): list other roles by name", rule.Method, strings.Join(privileged, ", ")))
		}
	}
	return problems, nil
}

// ReconcileObjects makes the roles and databases of this primary match their desired state.
func (a *Agent) ReconcileObjects(ctx context.Context, run spec.Run) spec.Plan {
	return objects.Reconcile(ctx, objects.Server{
		WithConn: a.withReplicatedSession, Budget: a.userSettings.Budget(run.Settings),
		CheckWritable: func() error {
			if !a.conf.state.get().Settings.Writable {
				return fmt.Errorf("PostgreSQL on %s does not accept writes: run pgctl why", a.self)
			}
			return nil
		},
	}, run)
}

// ExportObjects returns the current roles and databases.
func (a *Agent) ExportObjects(ctx context.Context) (spec.Objects, error) {
	return objects.Export(ctx, objects.Server{WithConn: a.withReplicatedSession})
}

// withReplicatedSession calls f with a local superuser connection. Unlike in the agent's other sessions, commits wait for
// the synchronous standbys. The database "" is the maintenance database.
func (a *Agent) withReplicatedSession(ctx context.Context, database string, f func(*pgx.Conn) error) error {
	c, err := a.dialer.localConfig()
	if err != nil {
		return err
	}
	if database != "" {
		c.Database = database
	}
	c.RuntimeParams["synchronous_commit"], c.RuntimeParams["application_name"] = "on", "pgctl apply"
	c.DialFunc = onceDialer()
	var unreplicated atomic.Bool
	c.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if pgcluster.SaysUnreplicated(n.Routine, n.Message) {
			unreplicated.Store(true)
		}
	}
	conn, err := pgx.ConnectConfig(ctx, c)
	if err != nil {
		return fmt.Errorf("cannot connect to the database %s: %w", c.Database, err)
	}
	defer closeConn(ctx, conn)
	if err := f(conn); err != nil || !unreplicated.Load() {
		return err
	}
	return errors.New("the wait for the standbys was cancelled, so a failover can lose the last change")
}
