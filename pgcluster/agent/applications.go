package agent

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// applicationChecks watches the features of application databases that need care in a cluster with failover.
type applicationChecks struct {
	subscriptions *subscriptionCheck
	unlogged      *unloggedCheck
	cron          *cronCheck
	log           *slog.Logger
}

func (p *components) makeApplicationChecks(o Options) *applicationChecks {
	return &applicationChecks{
		subscriptions: &subscriptionCheck{
			guardCommand: o.OrphanGuardCommand, guardLock: filepath.Join(filepath.Dir(p.paths.pg), "orphan-guard.lock"),
			state: p.state, publisher: p.publisher, dialer: p.dialer, userSettings: p.userSettings, postmaster: p.postmaster, log: o.Logger,
		},
		unlogged: &unloggedCheck{publisher: p.publisher, dialer: p.dialer},
		cron:     &cronCheck{publisher: p.publisher, dialer: p.dialer, userSettings: p.userSettings},
		log:      o.Logger,
	}
}

// run runs the checks that are due. It only logs errors, so that one database cannot block the maintainer's other checks.
func (c *applicationChecks) run(ctx context.Context, conn *pgx.Conn, role pgcluster.Role) {
	isPrimary := role == pgcluster.RolePrimary
	err := errors.Join(c.subscriptions.run(ctx, conn, isPrimary), c.cron.run(ctx, conn, isPrimary), c.unlogged.run(ctx, conn, isPrimary))
	if err != nil {
		c.log.DebugContext(ctx, "cannot check the application databases, will retry", "error", err)
	}
}

// publishFindings replaces the report's findings that have one of the codes.
func (p *publisher) publishFindings(findings []finding.Finding, codes ...finding.Code) {
	p.publish(func(r *pgcluster.Report) {
		r.Findings = slices.DeleteFunc(slices.Clone(r.Findings), func(f pgcluster.ReportedFinding) bool { return slices.Contains(codes, finding.Code(f.Code)) })
		finding.AddToReport(r, findings)
		slices.SortStableFunc(r.Findings, func(a, b pgcluster.ReportedFinding) int { return cmp.Compare(a.Code, b.Code) })
		r.Findings = slices.Clip(r.Findings) // the daemon appends to its copies of the report
	})
}
