package agent_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// applyConfig gives the agent a cluster configuration and waits until the agent has written its configuration files.
func (n *node) applyConfig(version uint64, members []pgcluster.Member, settings map[string]string) pgcluster.Report {
	n.t.Helper()
	n.Configure(pgcluster.Config{Version: version, Members: members, Settings: settings})
	return n.awaitReport("configuration in the files", func(r pgcluster.Report) bool { return r.Config == version })
}

// awaitSetting waits until a new session sees the given value of a setting.
func (n *node) awaitSetting(name, want string) {
	n.t.Helper()
	n.awaitReport(name+" = "+want, func(pgcluster.Report) bool {
		conn := n.connectAdmin()
		defer conn.Close(n.t.Context())
		return query[string](n.t, conn, "SELECT current_setting($1)", name) == want
	})
}

// refusesSetting reports whether r lists the named setting as refused.
func refusesSetting(r pgcluster.Report, name string) bool {
	return slices.ContainsFunc(r.Refused, func(s string) bool { return strings.HasPrefix(s, name+"=") })
}

func TestAgent_appliesClusterSettings(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	members := n.opts.Members
	r := n.applyConfig(2, members, map[string]string{"work_mem": "9MB", "shared_buffers": "24MB"})
	if want := []string{"shared_buffers"}; !slices.Equal(r.Pending, want) {
		t.Errorf("%q wait for a restart, want %q", r.Pending, want)
	}
	if got := query[string](t, n.connectAdmin(), "SHOW work_mem"); got != "9MB" {
		t.Errorf("work_mem is %s", got)
	}

	n.Configure(pgcluster.Config{Version: 1, Members: members, Settings: map[string]string{"work_mem": "7MB"}})
	n.stopAgent(false)
	n.startAgent()
	n.awaitReport("the saved configuration", func(r pgcluster.Report) bool { return r.Config == 2 && r.Running() })
	n.awaitSetting("work_mem", "9MB")

	// Invalid values and unknown names are refused, and the valid settings still apply.
	r = n.applyConfig(3, members, map[string]string{
		"work_mem": "10MB", "shared_buffers": "garbage", "no_such_setting": "1", "fsync": "off",
		"log_statement":         "dll",
		"max_replication_slots": "4", // too few for the slots that a promotion creates
		"wal_receiver_timeout":  "1min",
	})
	for _, name := range []string{"shared_buffers", "no_such_setting", "fsync", "max_replication_slots", "wal_receiver_timeout"} {
		if !refusesSetting(r, name) {
			t.Errorf("%s is not reported: %q", name, r.Refused)
		}
	}
	// The reason must be identical on all nodes, so that pgctl can show it once for the whole cluster.
	reason := `log_statement=dll: invalid value for parameter "log_statement": "dll"; HINT:  Available values: none, ddl, mod, all.`
	if !slices.Contains(r.Refused, reason) {
		t.Errorf("no %s in %q", reason, r.Refused)
	}
	n.awaitSetting("work_mem", "10MB")
	n.awaitSetting("wal_receiver_timeout", "2s")
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	n.awaitSetting("shared_buffers", "16MB") // the value from the node's own options
	if r := n.Report(); len(r.Pending) != 0 {
		t.Errorf("%q are still pending after a restart", r.Pending)
	}
	n.awaitSetting("fsync", "on")
	if r := n.applyConfig(4, members, nil); len(r.Refused) != 0 {
		t.Errorf("still refused: %q", r.Refused)
	}
	n.awaitSetting("work_mem", "4MB")
}

// The agent reports whether a setting that is pending a restart increases or decreases, because the direction
// determines the order of a rolling restart.
func TestAgent_F42_reportsDirectionOfPendingSettings(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	members := n.opts.Members
	check := func(what string, r pgcluster.Report, higher, lower string) {
		t.Helper()
		if h, l := strings.Join(r.Higher, " "), strings.Join(r.Lower, " "); h != higher || l != lower {
			t.Errorf("%s: %q get higher and %q lower, want %q and %q; all that wait: %q", what, h, l, higher, lower, r.Pending)
		}
	}
	// The agent's default for max_wal_senders is 16, and PostgreSQL's default for max_worker_processes is 8.
	r := n.applyConfig(2, members, map[string]string{
		"max_connections": "230", "max_wal_senders": "0xC", "max_worker_processes": "9", "shared_buffers": "24MB",
	})
	check("both", r, "max_connections max_worker_processes", "max_wal_senders")
	if !slices.Contains(r.Pending, "shared_buffers") {
		t.Errorf("%q wait for a restart", r.Pending)
	}

	admin := n.connectAdmin()
	exec(t, admin, "ALTER SYSTEM SET max_connections = 150")
	exec(t, admin, "SELECT pg_reload_conf()")
	r = n.awaitReport("ALTER SYSTEM, which outranks", func(r pgcluster.Report) bool { return slices.Contains(r.Lower, "max_connections") })
	check("ALTER SYSTEM", r, "max_worker_processes", "max_connections max_wal_senders")
	exec(t, admin, "ALTER SYSTEM RESET max_connections")
	exec(t, admin, "SELECT pg_reload_conf()")
	n.awaitReport("what was before", func(r pgcluster.Report) bool { return slices.Contains(r.Higher, "max_connections") })

	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	check("stopped", n.Report(), "", "")
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	n.awaitSetting("max_worker_processes", "9")
	check("restarted", n.Report(), "", "")
	check("by default", n.applyConfig(3, members, nil), "max_wal_senders", "max_connections max_worker_processes")
}

// Each value is valid on its own, and only a failed start shows that the combination is invalid. The agent then starts
// PostgreSQL without the offending setting.
func TestAgent_startsWithoutSettingsThatPreventIt(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	n.applyConfig(1, n.opts.Members, map[string]string{"work_mem": "9MB"})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	n.awaitProvenSetting("work_mem", "9MB")
	n.applyConfig(2, n.opts.Members, map[string]string{"work_mem": "9MB", "max_connections": "5"})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(3, 1)})
	r := n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(4, 2), Barrier: true, Open: true})
	if !refusesSetting(r, "max_connections") || refusesSetting(r, "work_mem") {
		t.Errorf("refused: %q", r.Refused)
	}
	n.awaitSetting("max_connections", "200")
	n.awaitSetting("work_mem", "9MB")
	exec(t, n.connectAdmin(), "CREATE ROLE shop LOGIN PASSWORD 'swordfish'")
	exec(t, n.connect("shop", "swordfish", "postgres"), "SELECT") // Applications can still log in.
}

// awaitProvenSetting waits until the agent's state file records that PostgreSQL has run with the value.
func (n *node) awaitProvenSetting(name, value string) {
	n.t.Helper()
	n.awaitReport("proof of "+name, func(pgcluster.Report) bool {
		var saved struct{ Proven map[string]string }
		b, err := os.ReadFile(filepath.Join(n.opts.Dir, "agent.json"))
		lines := bytes.Split(bytes.TrimSpace(b), []byte("\n"))
		return err == nil && json.Unmarshal(lines[len(lines)-1], &saved) == nil && saved.Proven[name] == value
	})
}

// The new value is valid, but a prepared transaction in the data directory keeps PostgreSQL from starting with that
// value.
func TestAgent_fallsBackToLastWorkingSettings(t *testing.T) {
	t.Parallel()
	for by, lower := range map[string]func(*node){
		"the cluster":  func(n *node) { n.applyConfig(1, n.opts.Members, map[string]string{"max_prepared_transactions": "0"}) },
		"ALTER SYSTEM": func(n *node) { exec(n.t, n.connectAdmin(), "ALTER SYSTEM SET max_prepared_transactions = 0") },
	} {
		t.Run(by, func(t *testing.T) {
			t.Parallel()
			n := newNodesWith(t, 1, func(o *agent.Options) { o.Settings["max_prepared_transactions"] = "5" })[0]
			initCluster([]*node{n}, false)
			n.awaitProvenSetting("max_prepared_transactions", "5")
			conn := n.connectService()
			for _, sql := range []string{"CREATE TABLE t (v int)", "BEGIN", "INSERT INTO t VALUES (1)", "PREPARE TRANSACTION 'p'"} {
				exec(t, conn, sql)
			}
			exec(t, n.connectAdmin(), "ALTER SYSTEM SET work_mem = '5MB'") // This unrelated setting must survive the fallback.
			exec(t, n.connectAdmin(), "SELECT pg_reload_conf()")
			n.awaitProvenSetting("work_mem", "5MB")
			lower(n)
			n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
			r := n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
			if !refusesSetting(r, "max_prepared_transactions") {
				t.Errorf("refused: %q", r.Refused)
			}
			exec(t, n.connectService(), "COMMIT PREPARED 'p'")
			n.awaitSetting("work_mem", "5MB")
		})
	}
}

func TestAgent_followsANewMember(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	other := pgcluster.Member{ID: "n9", Host: "127.0.0.1", PGPort: pgtest.FreePorts(t, 1)[0]}
	order := pgcluster.Order{Node: n.member.ID, Kind: pgcluster.OrderFollow, Stamp: stamp(2, 1), Upstream: "n9"}
	if err := n.Submit(t.Context(), order); err == nil {
		t.Fatal("an order to follow an unknown node was accepted")
	}
	n.Configure(pgcluster.Config{Version: 1, Members: append(slices.Clone(n.opts.Members), other)})
	if err := n.Submit(t.Context(), order); err != nil {
		t.Errorf("follow a new member: %v", err)
	}
	n.Configure(pgcluster.Config{Version: 2, Members: n.opts.Members})
	order.Stamp = stamp(2, 2)
	if err := n.Submit(t.Context(), order); err == nil {
		t.Error("an order to follow a removed member was accepted")
	}
}

// A standby needs some settings, such as max_connections, to be at least as high as on the primary. An adopted primary
// may exceed xpd's defaults, so the agent raises the values on a new standby.
func TestAgent_raisesStandbySettingsToThePrimarys(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 2)
	n1, n2 := nodes[0], nodes[1]
	n1.stopAgent(false)
	n1.opts.Settings = map[string]string{"shared_buffers": "16MB", "max_connections": "230", "max_worker_processes": "9"}
	n1.startAgent()
	r := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 2), SystemID: r.SystemID, Upstream: "n1"})
	n2.awaitSetting("max_connections", "230")
	n2.awaitSetting("max_worker_processes", "9")

	// ALTER SYSTEM overrides the agent's files, and this value would keep the standby from starting.
	exec(t, n2.connectAdmin(), "ALTER SYSTEM SET max_connections = 50")
	pid, _ := n2.postmasterPID()
	r = n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 3), Restart: 1})
	if after, _ := n2.postmasterPID(); after == pid || !r.Receiver.Streaming {
		t.Errorf("postmaster %d became %d; report %+v", pid, after, r)
	}
	n2.awaitSetting("max_connections", "230")
	if !slices.ContainsFunc(r.Overrides, func(s string) bool { return strings.HasPrefix(s, "max_connections=50 ") }) {
		t.Errorf("the reverted ALTER SYSTEM is not reported: %q", r.Overrides)
	}

	// After a promotion, the raised values are no longer needed, and are reported as pending a decrease.
	n1.kill9()
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 1)})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	n2.awaitReport("what gets lower", func(r pgcluster.Report) bool { return len(r.Lower) == 2 && len(r.Higher) == 0 })
}

// An operator raises max_connections on the primary's host only. Unless the agent raises the value too, a running
// standby keeps receiving WAL but stops replaying, and can no longer be promoted.
func TestAgent_F42_standbyWithLowerSettingsThanPrimary(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	lead := pgcluster.Order{
		Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), SystemID: n1.Report().SystemID, Sync: anyOf(1, n2.member.ID), Barrier: true, Open: true,
	}
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	n1.stopAgent(false)
	n1.opts.Settings["max_connections"] = "250"
	n1.startAgent()
	n1.submitOrder(lead)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 3), SystemID: lead.SystemID, Upstream: n1.member.ID})
	n1.runOrder(lead)
	n2.awaitReport("replay of all", caughtUp(n1))
	n2.awaitSetting("max_connections", "250")

	n1.kill9()
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(3, 1)})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 2), Barrier: true, Open: true})
}
