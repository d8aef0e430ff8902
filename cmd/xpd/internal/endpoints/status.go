package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The findings about endpoints.
const (
	codeUnavailable        finding.Code = "XPD-D063"
	codeUnsupportedRules   finding.Code = "XPD-D064"
	codePreparedStatements finding.Code = "XPD-D065"
	codeNodeRejected       finding.Code = "XPD-D066"
	codeClientsWaiting     finding.Code = "XPD-D067"
	codeClientLimit        finding.Code = "XPD-D075"
	codeMD5Roles           finding.Code = "XPD-D076"
	codeInvalidLimit       finding.Code = "XPD-D077"
	codePoolsPaused        finding.Code = "XPD-D078"
)

const (
	unavailableAfter = 10 * time.Second // A start or a change of primary is shorter.
	waitingAfter     = 5 * time.Second
	refusalMemory    = time.Minute
)

// portStatus is the state that a port shares with other goroutines.
type portStatus struct {
	pgcluster.Endpoint
	since     time.Time // the last change of State
	reason    string    // why the router closes the port
	isUnused  bool      // see route.isUnused
	failure   error     // why PgBouncer does not run
	program   Program   // the zero value before the first start
	refusal   string    // PostgreSQL's message for the last login that its rules rejected
	refusedAt time.Time

	loginFailedAt time.Time // when PostgreSQL last rejected a login for any reason
	steppedAt     time.Time // the start of the last completed step
	pools         []wire.EndpointPool
	slowest       wire.EndpointPool // the pool with the longest wait, apart from paused pools
	crowding      string            // which client limit was last reached
	crowdedAt     time.Time
}

func (p *port) readStatus() portStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

func (p *port) publishStatus(ctx context.Context, r route, failure error) {
	p.mu.Lock()
	before, s := p.status.Endpoint, &p.status
	s.State, s.Target, s.reason, s.isUnused = pgcluster.EndpointClosed, "", r.reason, r.isUnused
	if failure != nil {
		s.failure = failure
	}
	up := 0.0
	if b := p.pgbouncer; b != nil {
		s.State, s.program, s.failure = pgcluster.EndpointPaused, b.program, nil
		if !b.paused {
			s.State, s.Target, up = pgcluster.EndpointOpen, p.target.member.ID, 1
		}
	}
	if s.State != before.State {
		if before.State == pgcluster.EndpointPaused {
			p.manager.metrics.paused.WithLabelValues(string(p.kind)).Add(time.Since(s.since).Seconds())
		}
		s.since = time.Now()
	}
	after := s.Endpoint
	p.manager.metrics.up.WithLabelValues(string(p.kind)).Set(up)
	p.mu.Unlock()
	if after != before {
		p.log.InfoContext(ctx, "endpoint changed", "state", after.State, "target", after.Target, "reason", r.reason)
	}
}

// Status returns the current state of all ports.
func (m *Manager) Status() *pgcluster.Endpoints {
	m.mu.Lock()
	status := &pgcluster.Endpoints{DrainTimeout: m.options.DrainTimeout, Drained: m.drained}
	m.mu.Unlock()
	for _, p := range m.ports {
		s := p.readStatus()
		status.Ports = append(status.Ports, s.Endpoint)
		if p.kind == pgcluster.EndpointPooled {
			status.PreparedStatements = s.program.tracksPreparedStatements()
		}
	}
	return status
}

// Findings returns the problems of this node's endpoints.
func (m *Manager) Findings() []finding.Finding {
	var findings []finding.Finding
	for _, p := range m.ports {
		s := p.readStatus()
		if _, err := p.catalog.current(); err != nil {
			s.failure = err
		}
		findings = append(findings, s.diagnose(time.Now())...)
	}
	if c, _ := m.catalogs[0].current(); c != nil {
		findings = append(findings, c.diagnose()...)
	}
	return append(findings, finding.WarnAbout(m.listPausedDatabases(time.Now()), codePoolsPaused,
		"an operator has paused the pooled endpoint for these databases", "run pgctl pools resume when the maintenance is complete")...)
}

func (c *catalog) diagnose() []finding.Finding {
	return slices.Concat(
		finding.WarnAbout(c.access.unsupported, codeUnsupportedRules,
			"the endpoints admit no clients by pg_hba.conf rules that PgBouncer cannot enforce",
			"connect the affected clients directly to PostgreSQL, or give them an earlier scram-sha-256 rule with a numeric address"),
		finding.WarnAbout(c.md5Roles, codeMD5Roles, "these roles cannot log in through the endpoints, because their passwords are stored as MD5 hashes",
			`set each password again in psql, with SET password_encryption = 'scram-sha-256' and \password NAME`),
		finding.WarnAbout(c.invalidLimits, codeInvalidLimit, "the endpoints ignore these role settings",
			fmt.Sprintf("set a number from 1 to %d with ALTER ROLE NAME SET, without IN DATABASE; "+
				"xpd.pool_size also needs a role name of ASCII letters, digits, dots, dashes and underscores", connbudget.MaxRoleLimit)))
}

func (s portStatus) diagnose(now time.Time) (findings []finding.Finding) {
	add := func(code finding.Code, severity finding.Severity, problem, remedy string) {
		findings = append(findings, finding.Finding{Code: code, Severity: severity, Problem: fmt.Sprintf("the %s endpoint %s", s.Kind, problem), Do: remedy})
	}
	switch {
	case s.isUnused:
	case s.failure != nil:
		add(codeUnavailable, finding.SeverityWarning, "is unavailable: "+s.failure.Error(), "fix the cause; xpd retries every few seconds")
	case s.State != pgcluster.EndpointOpen && now.Sub(s.since) >= unavailableAfter:
		add(codeUnavailable, finding.SeverityWarning, fmt.Sprintf("is %s: %s", s.State, cmp.Or(s.reason, "its PostgreSQL server does not accept clients")),
			"run pgctl why to find the unhealthy node; the endpoint reopens automatically")
	case s.State == pgcluster.EndpointOpen && s.slowest.LongestWait >= waitingAfter:
		add(codeClientsWaiting, finding.SeverityWarning,
			fmt.Sprintf("has clients of the role %s that have waited %v for a server connection to the database %s",
				s.slowest.Role, s.slowest.LongestWait.Round(time.Second), s.slowest.Database),
			"run pgctl pools, and pgctl top to find long transactions; check the role's xpd.pool_size and connection limit; "+
				"if a password, LOGIN or a pg_hba.conf rule has changed, reconnect the affected clients")
	}
	if s.crowding != "" && now.Sub(s.crowdedAt) < refusalMemory {
		add(codeClientLimit, finding.SeverityWarning, s.crowding,
			"run pgctl pools to see the clients; make the application open fewer connections, or raise the role's xpd.max_clients or --endpoint-max-clients")
	}
	if s.refusal != "" && now.Sub(s.refusedAt) < refusalMemory {
		add(codeNodeRejected, finding.SeverityWarning, "admitted a client, but PostgreSQL rejected the node's address: "+s.refusal,
			"add a pg_hba.conf rule that admits this role and database from the addresses of the nodes")
	}
	if s.Kind == pgcluster.EndpointPooled && s.program.path != "" && !s.program.tracksPreparedStatements() {
		add(codePreparedStatements, finding.SeverityNotice,
			fmt.Sprintf("does not support named prepared statements with PgBouncer %d.%d", s.program.major, s.program.minor),
			"install PgBouncer 1.21 or later, or use the driver settings from pgctl dsn --endpoint pooled")
	}
	return findings
}
