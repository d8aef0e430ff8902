package simulation_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// awaitOutput repeats a pgctl command until its output contains all the given strings.
func awaitOutput(ctx context.Context, t *testing.T, c *localcluster.Cluster, command string, things ...string) {
	t.Helper()
	var said string
	err := testkit.Until(ctx, "pgctl "+command+" to say "+strings.Join(things, ", "), func() bool {
		out, _ := pgctl(ctx, c.Env(), command) // The exit code is not zero while the cluster has a problem.
		said = strings.Join(strings.Fields(out), " ")
		for _, thing := range things {
			if !strings.Contains(said, thing) {
				return false
			}
		}
		return true
	})
	if err != nil {
		t.Fatalf("%v; it says: %s", err, said)
	}
}

// pgctl reports a blocking lock, a lost logical slot and a missing pg_control file, and the suggested fixes work.
func TestDBA(t *testing.T) { //nolint:paralleltest // one cluster at a time
	c := dedicated(t, &bed{postgresSettings: []string{"wal_level=logical"}}).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) {
		t.Helper()
		_, err := pgctl(ctx, c.Env(), args...)
		must(err)
	}
	onPrimary := func(sql string) (pgcluster.NodeID, func()) {
		t.Helper()
		primary, err := c.Primary(ctx)
		must(err)
		conn, err := c.Admin(ctx, primary)
		must(err)
		_, err = conn.Exec(ctx, sql)
		must(err)
		return primary, func() { must(conn.Close(ctx)) }
	}

	_, end := onPrimary("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
	end()
	old, end := onPrimary("BEGIN; LOCK assignment")
	service, err := c.Client(access.RoleAssign)
	must(err)
	asked := make(chan struct{})
	asking, stop := context.WithCancel(ctx)
	go func() {
		defer close(asked)
		for asking.Err() == nil {
			_, _ = service.UnitHistory(asking, client.Unit{Type: "user", ID: "bob"}) // The request blocks on the lock until it is cancelled.
		}
	}()
	for _, command := range []string{"why", "status", "doctor"} {
		awaitOutput(ctx, t, c, command, "of xpd_admin", "idle in transaction", "pg_terminate_backend")
	}
	end()
	stop()
	<-asked

	must(c.WaitReady(ctx))
	run("switchover", "-y")
	awaitOutput(ctx, t, c, "doctor", "XPD-D041", "logical slot cdc was lost")
	must(c.WaitReady(ctx))
	_, end = onPrimary("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
	end()

	must(os.Remove(filepath.Join(c.Dir(), string(old), "pg", "data", "global", "pg_control")))
	for _, command := range []string{"why", "status", "doctor"} {
		awaitOutput(ctx, t, c, command, "pg_control", "pgctl reclone "+string(old))
	}
	run("reclone", "-y", string(old))
	must(c.WaitReady(ctx))
	must(testkit.Until(ctx, "doctor to find neither", func() bool {
		said, _ := pgctl(ctx, c.Env(), "doctor")
		return !strings.Contains(said, "XPD-D041") && !strings.Contains(said, "XPD-D036")
	}))
}
