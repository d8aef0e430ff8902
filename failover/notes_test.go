package failover_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestExplain_notes(t *testing.T) {
	t.Parallel()
	s := steadyStateWith(withTags(map[int]pgcluster.Member{3: {Leaving: true}}))
	st := failover.Explain(s, newView(primary(), standby("n2", func(r *pgcluster.Report) {
		r.Order.Error, r.LastError, r.Stopping = "no room for a copy", "FATAL: out of memory", true
	}), standby("n3")), policy)
	want := [][]string{
		nil,
		{"follow: no room for a copy", "FATAL: out of memory", "xpd is stopping"},
		{"will be removed once no commit waits for this node"},
	}
	for i, n := range st.Nodes {
		if diff := cmp.Diff(want[i], n.Notes); diff != "" {
			t.Errorf("notes of %s (-want +got):\n%s", n.ID, diff)
		}
	}
}

// Long lists are truncated, and two disks on the same filesystem produce one finding.
func TestExamine_problems(t *testing.T) {
	t.Parallel()
	v := newView(primary(healthyReport), standby("n2", healthyReport, func(r *pgcluster.Report) {
		r.DataStalled, r.Disks = 5*time.Second, []pgcluster.Disk{
			{Use: "data", Path: "/d", Free: 2 << 20, Total: 100 << 20}, {Use: "wal", Path: "/d/pg_wal", Free: 2 << 20, Total: 100 << 20},
		}
		r.Pending, r.Overrides = []string{"max_connections", "wal_buffers"}, []string{"fsync=off at noon"}
		r.Weak, r.LogicalSlots = []string{"role batch: synchronous_commit=off"}, []string{"cdc"}
		for i := range 12 {
			r.Refused = append(r.Refused, fmt.Sprintf("s%d=x", i))
		}
	}), standby("n3", healthyReport, connectStalled))
	v.Wall = examinedAt
	var got []string
	for _, f := range failover.Examine(steadyState(), v, failover.DefaultPolicy(), threeVoterGroup()) {
		got = append(got, string(f.Node)+": "+f.Problem)
	}
	want := []string{
		"n2: 2.0 % of /d (data) is free: 2 of 100 MB",
		"n3: PostgreSQL on n3 has accepted no connections for 2s",
		"n2: the data disk of n2 has not responded for 5s",
		"n2: these settings are pending a restart: max_connections, wal_buffers",
		"n2: PostgreSQL rejected these settings and runs without them: s0=x, s1=x, s2=x, s3=x, s4=x, s5=x, s6=x, s7=x, s8=x, s9=x and 2 more",
		"n2: xpd reverted manual changes to settings or roles that it manages: fsync=off at noon",
		"n2: commits of these roles or databases do not wait for a standby, and may be lost: role batch: synchronous_commit=off",
		"n2: these logical slots would be lost if this node failed: cdc",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

// Findings are sorted by severity, and causes come before their consequences.
func TestSortFindings(t *testing.T) {
	t.Parallel()
	fs := []failover.Finding{
		{Code: failover.CodeSetAside, Severity: failover.SeverityNotice},
		{Code: failover.CodeFewVoters, Severity: failover.SeverityWarning},
		{Code: failover.CodeNode, Severity: failover.SeverityWarning, Node: "n3"},
		{Code: failover.CodeNode, Severity: failover.SeverityWarning, Node: "n2"},
		{Code: failover.CodeDisk, Severity: failover.SeverityCritical},
	}
	want := []failover.Finding{fs[4], fs[3], fs[2], fs[1], fs[0]}
	if failover.SortFindings(fs); !slices.Equal(fs, want) {
		t.Errorf("sorted: %v, want %v", fs, want)
	}
}

// A logical slot survives a failover only if every promotable standby has a copy.
func TestExamine_logicalSlots(t *testing.T) {
	t.Parallel()
	has := func(slots ...string) func(*pgcluster.Report) {
		return func(r *pgcluster.Report) { r.CopiedSlots = slots }
	}
	reads := primary(func(r *pgcluster.Report) { r.LogicalSlots = []string{"cdc", "feed"} })
	const lead = "these logical slots would be lost if this node failed: "
	for _, tt := range []struct {
		name  string
		state failover.State
		view  failover.View
		want  string
	}{
		{"no copies", steadyState(), newView(reads, standby("n2"), standby("n3")), lead + "cdc, feed"},
		{"one copy of each", steadyState(), newView(reads, standby("n2", has("cdc")), standby("n3", has("feed"))), lead + "cdc, feed"},
		{"all of one", steadyState(), newView(reads, standby("n2", has("cdc")), standby("n3", has("cdc", "feed"))), lead + "feed"},
		{"all of all", steadyState(), newView(reads, standby("n2", has("cdc", "feed")), standby("n3", has("cdc", "feed"))), ""},
		{
			"who lacks one is never promoted", steadyStateWith(withTags(map[int]pgcluster.Member{3: {NoFailover: true}})),
			newView(reads, standby("n2", has("cdc", "feed")), standby("n3")), "",
		},
		{"nobody is there", steadyState(), newView(reads), lead + "cdc, feed"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := ""
			for _, f := range failover.Examine(tt.state, tt.view, failover.DefaultPolicy(), failover.Group{}) {
				if f.Code == failover.CodeLogicalSlot {
					got += f.Problem
				}
			}
			if got != tt.want {
				t.Errorf("found %q, want %q", got, tt.want)
			}
		})
	}
}
