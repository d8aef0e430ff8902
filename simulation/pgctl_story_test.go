package simulation_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// whyOutput is the output of pgctl why --json, without the explanatory text.
type whyOutput struct {
	Level     failover.Level     `json:"level"`
	Missing   []pgcluster.NodeID `json:"missing"`
	Do        []string           `json:"do"`
	Confirmed bool               `json:"confirmed"`
	Asked     []struct {
		ID    pgcluster.NodeID `json:"id"`
		Error string           `json:"error"`
	} `json:"asked"`
}

// doctorOutput is the output of pgctl doctor --json.
type doctorOutput struct {
	Verdict    string             `json:"verdict"`
	Findings   []failover.Finding `json:"findings"`
	Unanswered []pgcluster.NodeID `json:"unanswered"`
}

func (f doctorOutput) hasFindings(codes ...failover.Code) bool {
	return !slices.ContainsFunc(codes, func(c failover.Code) bool {
		return !slices.ContainsFunc(f.Findings, func(found failover.Finding) bool { return found.Code == c })
	})
}

// expectLevel returns a check of the level in the output of pgctl status.
func expectLevel(want failover.Level, confirmed bool) func([]byte) error {
	return expectJSON(func(c client.Cluster) bool {
		return c.Level == want && c.Confirmed == confirmed && len(c.Nodes) == len(c.Members)
	})
}

// expectStableLevel is like expectLevel, but requires a confirmed status with the given sync set and no busy node.
func expectStableLevel(want failover.Level, sync string) func([]byte) error {
	return expectJSON(func(c client.Cluster) bool {
		return c.Level == want && c.Confirmed && c.Sync == sync && !slices.ContainsFunc(c.Nodes, func(n failover.NodeStatus) bool {
			return n.Busy() != ""
		})
	})
}

func testHealthy(ctx context.Context, t *testing.T, d *pgctlRunner) {
	t.Helper()
	for _, s := range []step{
		{args: []string{"status"}, checkJSON: expectLevel(failover.LevelOK, true)},
		{args: []string{"why"}, checkJSON: expectJSON(func(w whyOutput) bool { return w.Confirmed && len(w.Do) == 0 && len(w.Asked) == 0 })},
		{args: []string{"plan", "failover"}, checkJSON: expectJSON(func(p client.ClusterPlan) bool {
			return p.From == "n1" && p.To == "n2" && p.Refused == "" && p.Supposed != ""
		})},
		{args: []string{"plan", "switchover", "n3"}, checkJSON: expectJSON(func(p client.ClusterPlan) bool { return p.To == "n3" })},
		{args: []string{"doctor"}, checkJSON: expectJSON(func(f doctorOutput) bool {
			return f.Verdict == "ok" && len(f.Findings) == 0 && len(f.Unanswered) == 0
		})},
		{args: []string{"dsn"}},
		{args: []string{"settings"}, checkJSON: expectJSON(func(s client.ClusterSettings) bool { return s.Mode == failover.ModeProtect })},
		{args: []string{"plan", "switchover", "n1"}, code: 4},
	} {
		d.runUntilExpected(ctx, t, s)
	}
	d.runOnce(ctx, t, step{args: []string{"failover", "--accept-data-loss", "-y"}, code: 4})
	d.checkDSN(ctx, t, false)
	d.checkDSN(ctx, t, true, "--read-only")
}

// checkDSN connects psql with the output of pgctl dsn, and checks whether it reaches a standby.
func (d *pgctlRunner) checkDSN(ctx context.Context, t *testing.T, standby bool, args ...string) {
	t.Helper()
	psql, err := exec.LookPath("psql")
	if err != nil {
		t.Skip("there is no psql")
	}
	pgpass, err := d.pgctl(ctx, "dsn", "--format", "pgpass", "--secret-file", filepath.Join(d.cluster.Dir(), "secret"))
	if err != nil || pgpass.code != 0 {
		t.Fatalf("%v: %+v", err, pgpass)
	}
	file := filepath.Join(t.TempDir(), "pgpass")
	if err := os.WriteFile(file, []byte(pgpass.out), 0o600); err != nil {
		t.Fatal(err)
	}
	args = append([]string{"dsn", "--json"}, args...)
	got, err := d.pgctl(ctx, args...)
	if err != nil {
		t.Fatal(err)
	}
	var dsn struct {
		DSN string `json:"dsn"`
	}
	if err := json.Unmarshal([]byte(got.out), &dsn); err != nil {
		t.Fatalf("%v: %+v", err, got)
	}
	cmd := exec.CommandContext(ctx, psql, "-XAtc", "SELECT pg_is_in_recovery()", dsn.DSN)
	cmd.Env = append(os.Environ(), "PGPASSFILE="+file)
	out, err := cmd.CombinedOutput()
	want := map[bool]string{false: "f\n", true: "t\n"}[standby]
	if err != nil || string(out) != want {
		t.Errorf("psql with the connection string of pgctl %v: %v: it prints %q, want %q", args, err, out, want)
	}
}

// testMajorityLost kills two of three hosts, so that Raft cannot elect a leader.
func testMajorityLost(ctx context.Context, t *testing.T, d *pgctlRunner) {
	t.Helper()
	kill := func(id pgcluster.NodeID) error { return d.cluster.KillNode(ctx, id) }
	if err := forEachNode([]pgcluster.NodeID{"n2", "n3"}, kill); err != nil {
		t.Fatal(err)
	}
	for _, s := range []step{
		{args: []string{"status"}, code: 3, checkJSON: expectLevel(failover.LevelNoWrites, false)},
		{args: []string{"why"}, code: 3, checkJSON: expectJSON(func(w whyOutput) bool {
			return !w.Confirmed && slices.Equal(w.Missing, []pgcluster.NodeID{"n2", "n3"}) && len(w.Asked) == 3 && w.Asked[0].Error == "" &&
				w.Asked[1].Error != "" && w.Asked[2].Error != "" && len(w.Do) > 0
		})},
		{args: []string{"plan", "failover"}, code: 3, checkJSON: expectJSON(func(p client.ClusterPlan) bool { return p.Refused != "" && p.To == "" })},
		{args: []string{"doctor"}, code: 2, checkJSON: expectJSON(func(f doctorOutput) bool {
			return f.hasFindings(failover.CodeNoWrites, failover.CodeNoLeader, failover.CodeFewVoters) && slices.Equal(f.Unanswered, []pgcluster.NodeID{"n2", "n3"})
		})},
	} {
		d.runUntilExpected(ctx, t, s)
	}
	d.runOnce(ctx, t, step{args: []string{"switchover", "-y", "--timeout", "12s"}, code: 4})
	if err := d.cluster.StartNode("n3"); err != nil {
		t.Fatal(err)
	}
	d.runUntilExpected(ctx, t, step{args: []string{"status"}, code: 1, checkJSON: expectStableLevel(failover.LevelDegraded, "ANY 1 (n3)")})
	if err := d.cluster.StartNode("n2"); err != nil {
		t.Fatal(err)
	}
	d.awaitNoLeaderEvent(ctx, t)
}

// awaitNoLeaderEvent waits until the history records the period without a leader. That period is longer than the time
// that pgctl waited for a leader.
func (d *pgctlRunner) awaitNoLeaderEvent(ctx context.Context, t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, readCommandTimeout)
	defer cancel()
	var got pgctlResult
	err := testkit.Until(ctx, "the event", func() bool {
		var err error
		if got, err = d.pgctl(ctx, "history", "--json"); err != nil {
			return false
		}
		return expectJSON(func(events []failover.Event) bool {
			i := slices.IndexFunc(events, func(e failover.Event) bool { return e.Kind == "no leader" })
			return i >= 0 && events[i].Took >= 10*time.Second && strings.Contains(events[i].Reason, "reachable afterwards: n1")
		})([]byte(got.out)) == nil
	})
	if err != nil {
		t.Fatalf("%v in %s%s", err, got.out, got.err)
	}
}

func testSwitchover(ctx context.Context, t *testing.T, d *pgctlRunner) {
	t.Helper()
	d.runOnce(ctx, t, step{args: []string{"switchover", "--to", "n2", "-y", "--reason", "kernel update on n1"}})
	d.runOnce(ctx, t, step{args: []string{"switchover", "--to", "n2", "-y"}, code: 4})
	if err := d.cluster.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	d.runUntilExpected(ctx, t, step{args: []string{"status"}, checkJSON: expectLevel(failover.LevelOK, true)})
	d.runUntilExpected(ctx, t, step{
		args: []string{"history", "-n", "2", "--since", d.began.UTC().Format(time.RFC3339)},
		checkJSON: expectJSON(func(events []failover.Event) bool {
			return len(events) == 2 && events[0].Kind == string(failover.KindSwitchover) && events[0].Took > 0 && events[1].Node == "n1"
		}),
	})
}

func testSettings(ctx context.Context, t *testing.T, d *pgctlRunner) {
	t.Helper()
	d.runOnce(ctx, t, step{args: []string{"settings", "set", "work_mem=12MB", "--reason", "slow sorts"}})
	d.runUntilExpected(ctx, t, step{args: []string{"settings"}, checkJSON: expectJSON(func(s client.ClusterSettings) bool { return s.Postgres["work_mem"] == "12MB" })})
	d.runOnce(ctx, t, step{args: []string{"settings", "set", "synchronous_commit=off"}, code: 4})
	d.runOnce(ctx, t, step{args: []string{"settings", "set", "work_mem="}})
}

// testPause kills the primary's PostgreSQL while automatic failover is paused.
func testPause(ctx context.Context, t *testing.T, d *pgctlRunner) {
	t.Helper()
	d.runOnce(ctx, t, step{args: []string{"pause", "-y", "--for", "1h", "--reason", "moving cables"}})
	if err := d.cluster.KillPostgres("n1"); err != nil {
		t.Fatal(err)
	}
	d.runUntilExpected(ctx, t, step{args: []string{"status"}, code: 2, checkJSON: expectLevel(failover.LevelNoWrites, true)})
	d.runUntilExpected(ctx, t, step{args: []string{"why"}, code: 2, checkJSON: expectJSON(func(w whyOutput) bool {
		return w.Confirmed && len(w.Do) > 0 && strings.HasPrefix(w.Do[0], "run pgctl resume")
	})})
	d.runOnce(ctx, t, step{args: []string{"resume", "--reason", "cables are moved"}})
}

// testNodeReplacement adds n4 and removes n3.
func testNodeReplacement(ctx context.Context, t *testing.T, d *pgctlRunner) {
	t.Helper()
	m, err := d.cluster.StartNewcomer(ctx, localcluster.Newcomer{})
	if err != nil {
		t.Fatal(err)
	}
	d.runOnce(ctx, t, step{args: []string{"node", "add", m.String(), "--reason", "n3 is old"}})
	d.cluster.Adopt(m)
	d.runOnce(ctx, t, step{args: []string{"node", "remove", "n1", "-y"}, code: 4})
	d.runOnce(ctx, t, step{args: []string{"node", "remove", "n3", "-y", "--reason", "n3 is old"}})
	d.cluster.Forget("n3")
	if err := d.cluster.StopNode(ctx, "n3"); err != nil {
		t.Fatal(err)
	}
	d.runUntilExpected(ctx, t, step{args: []string{"status"}, checkJSON: expectLevel(failover.LevelOK, true)})
	d.runUntilExpected(ctx, t, step{args: []string{"audit", "-n", "2"}, checkJSON: expectJSON(func(trail []failover.AuditEntry) bool {
		return len(trail) == 2 && trail[0].Operator == "ann" && trail[0].Reason == "n3 is old" && trail[1].Refused == ""
	})})
}

// testBlockedWrites kills both standbys of a cluster that has two witnesses. Raft still has a leader, but no standby
// can acknowledge commits.
func testBlockedWrites(ctx context.Context, t *testing.T, d *pgctlRunner) {
	t.Helper()
	for range 2 {
		m, err := d.cluster.StartNewcomer(ctx, localcluster.Newcomer{Tags: []string{"witness"}})
		if err != nil {
			t.Fatal(err)
		}
		d.runOnce(ctx, t, step{args: []string{"node", "add", m.String()}})
		d.cluster.Adopt(m)
	}
	if err := d.cluster.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	gone := []pgcluster.NodeID{"n2", "n4"}
	if err := forEachNode(gone, func(id pgcluster.NodeID) error { return d.cluster.KillNode(ctx, id) }); err != nil {
		t.Fatal(err)
	}
	for _, s := range []step{
		{args: []string{"status"}, code: 2, checkJSON: expectJSON(func(c client.Cluster) bool {
			return c.Level == failover.LevelNoWrites && c.Confirmed && c.Op == nil && c.Nodes[1].State == "silent" && c.Nodes[2].State == "silent"
		})},
		{args: []string{"why"}, code: 2, checkJSON: expectJSON(func(w whyOutput) bool {
			return w.Confirmed && slices.Equal(w.Missing, gone) && len(w.Asked) == 0 && len(w.Do) > 0
		})},
		{args: []string{"plan", "failover"}, code: 4, checkJSON: expectJSON(func(p client.ClusterPlan) bool {
			return p.Confirmed && p.Refused != "" && p.To == "" && p.Forced != nil && p.Forced.Refused != ""
		})},
		{args: []string{"doctor"}, code: 2, checkJSON: expectJSON(func(f doctorOutput) bool {
			return f.hasFindings(failover.CodeNoWrites) && !f.hasFindings(failover.CodeNoLeader) && slices.Equal(f.Unanswered, gone)
		})},
	} {
		d.runUntilExpected(ctx, t, s)
	}
	if err := d.cluster.StartNode("n2"); err != nil {
		t.Fatal(err)
	}
	d.runUntilExpected(ctx, t, step{args: []string{"status"}, code: 1, checkJSON: expectStableLevel(failover.LevelDegraded, "ANY 1 (n2)")})
	if err := d.cluster.StartNode("n4"); err != nil {
		t.Fatal(err)
	}
	if err := d.cluster.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}
