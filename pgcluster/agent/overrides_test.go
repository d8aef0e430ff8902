package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// What somebody did by ALTER SYSTEM since the barrier does not come into force with the
// reload that opens the primary.
func TestAgent_checksOverridesBeforeOpening(t *testing.T) {
	t.Parallel()
	n1 := initialized(t, 2, true)[0]
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 20), Sync: anyOf(1, "n2"), Barrier: true}
	n1.do(lead)
	exec(t, n1.admin(), "ALTER SYSTEM SET synchronous_standby_names = ''")
	exec(t, n1.admin(), "ALTER SYSTEM SET wal_sender_timeout = 0")
	lead.Stamp, lead.Open = stamp(1, 21), true
	if r := n1.do(lead); !mentions(r.Overrides, "synchronous_standby_names= at ") || !mentions(r.Overrides, "wal_sender_timeout=0 at ") {
		t.Errorf("overrides: %q", r.Overrides)
	}
	log, err := os.ReadFile(filepath.Join(n1.o.Dir, "pg", "log", "postgres.log"))
	if err != nil || !strings.Contains(string(log), `"synchronous_standby_names" changed to "ANY 1 (n2)"`) ||
		strings.Contains(string(log), `"synchronous_standby_names" changed to ""`) {
		t.Errorf("the override was in force: %v, %s", err, log)
	}
}

// A standby that does not start cannot be ordered to do anything about it.
func TestAgent_startsInSpiteOfAlterSystem(t *testing.T) {
	t.Parallel()
	n2 := initialized(t, 2, true)[1]
	admin := n2.admin()
	exec(t, admin, "ALTER SYSTEM SET work_mem = '5MB'")
	exec(t, admin, "ALTER SYSTEM SET shared_preload_libraries = 'nowhere'")
	exec(t, admin, "ALTER SYSTEM SET unix_socket_directories = '/nowhere'") // the agent's, which does not notice in time
	n2.kill9()
	n2.await("crash", pgcluster.Report.Down)
	r := n2.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 20), Upstream: "n1"})
	if len(r.Refused) != 1 || !refusal(r, "shared_preload_libraries") {
		t.Errorf("refused: %q", r.Refused)
	}
	if !mentions(r.Overrides, `unix_socket_directories="/nowhere" at `) {
		t.Errorf("overrides: %q", r.Overrides)
	}
	n2.awaitShow("work_mem", "5MB")
}
