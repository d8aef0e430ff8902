package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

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
)

const (
	unavailableAfter = 10 * time.Second // A start or a change of primary is shorter.
	waitingAfter     = 5 * time.Second
	refusalMemory    = time.Minute
)

// portStatus is the state that a port shares with other goroutines.
type portStatus struct {
	pgcluster.Endpoint
	since       time.Time // the last change of State
	reason      string    // why the router closes the port
	failure     error     // why PgBouncer does not run
	program     Program   // the zero value before the first start
	longestWait time.Duration
	refusal     string // PostgreSQL's message for the last login that its rules rejected
	refusedAt   time.Time
}

func (p *port) readStatus() portStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

func (p *port) publishStatus(ctx context.Context, r route, failure error) {
	p.mu.Lock()
	before, s := p.status.Endpoint, &p.status
	s.State, s.Target, s.reason = pgcluster.EndpointClosed, "", r.reason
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
		s.since, s.longestWait = time.Now(), 0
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
	var unsupported []string
	for _, p := range m.ports {
		s := p.readStatus()
		access, err := p.catalog.currentAccess()
		if err != nil {
			s.failure = err
		} else if access != nil && p.kind == pgcluster.EndpointPrimary {
			unsupported = access.unsupported
		}
		findings = append(findings, s.diagnose(time.Now())...)
	}
	return slices.Concat(findings, finding.WarnAbout(unsupported, codeUnsupportedRules,
		"the endpoints admit no clients by pg_hba.conf rules that PgBouncer cannot enforce",
		"connect the affected clients directly to PostgreSQL, or give them an earlier scram-sha-256 rule with a numeric address"))
}

func (s portStatus) diagnose(now time.Time) (findings []finding.Finding) {
	add := func(code finding.Code, severity finding.Severity, problem, remedy string) {
		findings = append(findings, finding.Finding{Code: code, Severity: severity, Problem: fmt.Sprintf("the %s endpoint %s", s.Kind, problem), Do: remedy})
	}
	switch {
	case s.failure != nil:
		add(codeUnavailable, finding.SeverityWarning, "is unavailable: "+s.failure.Error(), "fix the cause; xpd retries every few seconds")
	case s.State != pgcluster.EndpointOpen && now.Sub(s.since) >= unavailableAfter:
		add(codeUnavailable, finding.SeverityWarning, fmt.Sprintf("is %s: %s", s.State, cmp.Or(s.reason, "its PostgreSQL server does not accept clients")),
			"run pgctl why to find the unhealthy node; the endpoint reopens automatically")
	case s.State == pgcluster.EndpointOpen && s.longestWait >= waitingAfter:
		add(codeClientsWaiting, finding.SeverityWarning, fmt.Sprintf("has clients that have waited %v for a server connection", s.longestWait.Round(time.Second)),
			"run pgctl top to find long transactions, and check --endpoint-pool-size and the connection limits; "+
				"if a password, LOGIN or a pg_hba.conf rule has changed, reconnect the affected clients")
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
