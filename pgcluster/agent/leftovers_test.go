package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// A node dies while pg_rewind modifies the former primary's data directory. The directory is then a mix of old and new
// files, so the agent must neither report its WAL position nor start PostgreSQL on it.
func TestAgent_partlyRewoundData(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, false)
	n1 := nodes[0]
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20)})
	n1.stopAgent(false)
	if err := os.WriteFile(filepath.Join(n1.opts.Dir, "pg", "rewind.in-progress"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n1.startAgent()
	r := n1.awaitReport("a look at the data", func(r pgcluster.Report) bool { return r.Process != pgcluster.ProcessStarting })
	if r.Role != pgcluster.RoleNone || r.PositionKnown {
		t.Errorf("a partly rewound node is reported as role %q, position known: %v", r.Role, r.PositionKnown)
	}
	for i, o := range []pgcluster.Order{
		{Kind: pgcluster.OrderRecruit, Stamp: stamp(3, 30)},
		{Kind: pgcluster.OrderLead, Stamp: stamp(3, 31), Barrier: true},
	} {
		n1.submitOrder(o)
		r = n1.awaitReport("a refusal", func(r pgcluster.Report) bool {
			return r.Order.Stamp == o.Stamp && (r.Order.Error != "" || r.Order.Done)
		})
		if r.Order.Done || r.Recruited == 3 || r.Running() {
			t.Errorf("order %d: %s was carried out on a partly rewound node: %+v", i, o.Kind, r)
		}
	}
}

// A power failure can leave an empty postmaster.pid, which must not prevent a start.
func TestAgent_unreadablePIDFile(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, 1, false)[0]
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20)})
	n1.stopAgent(false)
	if err := os.WriteFile(filepath.Join(n1.opts.Dir, "pg", "data", "postmaster.pid"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	n1.startAgent()
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 30), Barrier: true, Open: true})
}

// An operator disables synchronous replication with ALTER SYSTEM. The agent reverts that setting and keeps the
// unrelated setting.
func TestAgent_F35_undoesAlterSystem(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1 := nodes[0]
	admin := n1.connectAdmin()
	for _, sql := range []string{"ALTER SYSTEM SET synchronous_standby_names = ''", "ALTER SYSTEM SET work_mem = '5MB'", "SELECT pg_reload_conf()"} {
		exec(t, admin, sql)
	}
	// The agent may revert the change before any report shows the empty value, so wait for the recorded override.
	n1.awaitReport("the change to be noticed", func(r pgcluster.Report) bool { return containsPrefix(r.Overrides, "synchronous_standby_names= at ") })
	n1.awaitReport("the rule in force again", func(r pgcluster.Report) bool { return r.SyncNames == "ANY 1 (n2)" && r.Order.Done })
	n1.awaitSetting("synchronous_standby_names", "ANY 1 (n2)")
	if got := query[string](t, n1.connectAdmin(), "SHOW work_mem"); got != "5MB" {
		t.Errorf("work_mem = %s: a setting that is not the agent's was reset", got)
	}
	nodes[1].kill9()
	conn, ended := n1.connectService(), make(chan error, 1)
	go func() {
		_, err := conn.Exec(context.Background(), "CREATE TABLE waits ()")
		ended <- err
	}()
	pid := awaitSyncRepWait(t, n1.connectAdmin(), -1)
	exec(t, n1.connectAdmin(), "SELECT pg_terminate_backend($1)", pid)
	if err := <-ended; err == nil {
		t.Error("a commit that no standby has was acknowledged")
	}
}

// The agent's existing sessions load a new synchronous_standby_names while the suspended postmaster cannot signal the
// walsenders. Only a new session proves that the value is in effect, so the agent must not confirm it earlier.
func TestAgent_confirmsARuleByANewSession(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1 := nodes[0]
	rows, err := n1.connectAdmin().Query(t.Context(), "SELECT pid FROM pg_stat_activity WHERE application_name = 'xpd_agent'")
	if err != nil {
		t.Fatal(err)
	}
	sessions, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if err != nil || len(sessions) == 0 {
		t.Fatalf("the agent's sessions: %v, %v", sessions, err)
	}
	postmaster, _ := n1.postmasterPID()
	if err := syscall.Kill(postmaster, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(postmaster, syscall.SIGCONT) //nolint:errcheck // it may have ended
	n1.submitOrder(pgcluster.Order{
		Kind: pgcluster.OrderLead, Stamp: stamp(1, 20), Sync: anyOf(2, "n2"), SyncSeq: 5, Barrier: true, Open: true,
	})
	r := n1.awaitReport("the new rule in an old session", func(r pgcluster.Report) bool {
		for _, pid := range sessions {
			_ = syscall.Kill(pid, syscall.SIGHUP) // The session may have exited.
		}
		return r.SyncNames == "ANY 2 (n2)"
	})
	if r.Order.SyncSeq != 0 {
		t.Errorf("rule %d is confirmed by a session that predates the rule", r.Order.SyncSeq)
	}
	r = n1.awaitReport("a stall", func(r pgcluster.Report) bool { return r.ConnectStalled >= 2*time.Second })
	if r.Order.SyncSeq != 0 {
		t.Errorf("rule %d is confirmed before the postmaster has loaded it", r.Order.SyncSeq)
	}
	if err := syscall.Kill(postmaster, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	n1.awaitReport("the rule confirmed", func(r pgcluster.Report) bool { return r.Order.SyncSeq == 5 })
}
