package agent_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// hasFinding accepts a report that has a finding with the code and the text.
func hasFinding(code, text string) func(pgcluster.Report) bool {
	return func(r pgcluster.Report) bool {
		return slices.ContainsFunc(r.Findings, func(f pgcluster.ReportedFinding) bool {
			return f.Code == code && strings.Contains(f.Severity+": "+f.Problem, text)
		})
	}
}

// The value of max_connections comes from ALTER SYSTEM, which overrides the files that xpd writes.
func TestAgent_adoptionKeepsTheConnectionsOfApplications(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 1)
	n := nodes[0]
	s := startExistingCluster(t, []int{n.member.PGPort})
	exec(t, s.connect(t, s.socketDSN("user=dba dbname=postgres", n.member.PGPort)), "ALTER SYSTEM SET max_connections = 250")
	restartToAdopt(nodes, s)
	n.stopAgent(false)
	n.opts.Settings = map[string]string{"max_connections": "100"}
	n.startAgent()
	n.awaitReport("the warning", hasFinding("XPD-D084", "warning: applications have 247 connections now, but after the adoption max_connections = 100 leaves 66"))

	restartToAdopt(nodes, s)
	n.awaitReport("the notice", hasFinding("XPD-D084", "notice: the adoption will change max_connections from 250 to 281"))
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 1), Barrier: true, Open: true})
	n.awaitSetting("max_connections", "281") // 247 for applications, 10 for superusers and 24 for xpd
	n.awaitSetting("maintenance_work_mem", "33MB")

	exec(t, n.connectAdmin(), "ALTER SYSTEM SET max_connections = 30")
	n.awaitReport("the warning", hasFinding("XPD-D085", "max_connections = 30 leaves 0 connections"))
	exec(t, n.connectAdmin(), "ALTER SYSTEM RESET max_connections")
	n.awaitReport("no findings about connections", func(r pgcluster.Report) bool { return !hasFinding("XPD-D084", "")(r) && !hasFinding("XPD-D085", "")(r) })
}
