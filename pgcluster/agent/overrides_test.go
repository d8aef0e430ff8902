package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// An ALTER SYSTEM that runs after the barrier commit must not take effect through the reload that opens the primary for
// writes.
func TestAgent_checksOverridesBeforeOpening(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, 2, true)[0]
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 20), Sync: anyOf(1, "n2"), Barrier: true}
	n1.runOrder(lead)
	exec(t, n1.connectAdmin(), "ALTER SYSTEM SET synchronous_standby_names = ''")
	exec(t, n1.connectAdmin(), "ALTER SYSTEM SET wal_sender_timeout = 0")
	lead.Stamp, lead.Open = stamp(1, 21), true
	if r := n1.runOrder(lead); !containsPrefix(r.Overrides, "synchronous_standby_names= at ") || !containsPrefix(r.Overrides, "wal_sender_timeout=0 at ") {
		t.Errorf("overrides: %q", r.Overrides)
	}
	log, err := os.ReadFile(filepath.Join(n1.opts.Dir, "pg", "log", "postgres.log"))
	if err != nil || !strings.Contains(string(log), `"synchronous_standby_names" changed to "ANY 1 (n2)"`) ||
		strings.Contains(string(log), `"synchronous_standby_names" changed to ""`) {
		t.Errorf("the override was in force: %v, %s", err, log)
	}
}

// The agent starts a standby even if postgresql.auto.conf contains values that prevent a start. While the server is
// down, ALTER SYSTEM cannot correct them.
func TestAgent_startsInSpiteOfAlterSystem(t *testing.T) {
	t.Parallel()
	n2 := startCluster(t, 2, true)[1]
	admin := n2.connectAdmin()
	exec(t, admin, "ALTER SYSTEM SET work_mem = '5MB'")
	exec(t, admin, "ALTER SYSTEM SET shared_preload_libraries = 'nowhere'")
	exec(t, admin, "ALTER SYSTEM SET unix_socket_directories = '/nowhere'") // xpd manages this setting, but the crash comes before the revert.
	n2.kill9()
	n2.awaitReport("crash", pgcluster.Report.Down)
	r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 20), Upstream: "n1"})
	if len(r.Refused) != 1 || !refusesSetting(r, "shared_preload_libraries") {
		t.Errorf("refused: %q", r.Refused)
	}
	if !containsPrefix(r.Overrides, `unix_socket_directories="/nowhere" at `) {
		t.Errorf("overrides: %q", r.Overrides)
	}
	n2.awaitSetting("work_mem", "5MB")
}
