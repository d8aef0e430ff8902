package failover_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestExplain_failingAPIWrites(t *testing.T) {
	t.Parallel()
	failing := func(r *pgcluster.Report) {
		r.Findings = []pgcluster.ReportedFinding{{Code: string(explain.CodeWritesFail), Severity: string(failover.SeverityCritical)}}
	}
	serving := func(r *pgcluster.Report) { r.Requests = &pgcluster.Requests{Count: 100} }
	for _, tt := range []struct {
		name        string
		view        failover.View
		level       failover.Level
		writes      string
		wantFinding bool
	}{
		{"the other nodes are idle", newView(primary(), standby("n2", failing), standby("n3")), failover.LevelNoWrites, "blocked: API requests keep failing on n2", true},
		{"another node serves requests", newView(primary(serving), standby("n2", failing), standby("n3")), failover.LevelDegraded, "open", true},
		{
			"the primary is the cause", newView(primary(), standby("n2", notStreaming, failing), standby("n3", notStreaming)), failover.LevelNoWrites,
			"blocked: the primary n1 may have failed: these standbys report that they do not stream from it: n2, n3", false,
		},
	} {
		s := failover.Explain(steadyState(), tt.view, policy)
		findings := failover.Examine(steadyState(), tt.view, policy, failover.Group{Confirmed: true})
		found := slices.ContainsFunc(findings, func(f failover.Finding) bool { return f.Code == explain.CodeWritesFail })
		if s.Level != tt.level || s.Writes != tt.writes || found != tt.wantFinding {
			t.Errorf("%s: level %s, writes %q, findings %+v", tt.name, s.Level, s.Writes, findings)
		}
	}
}
