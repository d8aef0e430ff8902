package declarative

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
)

// TestTrackingSpeed prints the figures of the section "SQL tracking" in docs/internals/benchmarks/data.md.
func TestTrackingSpeed(t *testing.T) { //nolint:paralleltest // a benchmark
	if os.Getenv("XPD_BENCH") != "tracking" {
		t.Skip("make bench-tracking runs this test")
	}
	s := startTrackedShop(t)
	dsn := s.readDSN()
	s.psql("--user shop", strings.Replace(ordersSQL, "orders", "plain", 1), 0)
	const (
		begin  = "\\set user random(1, 1000000)\nBEGIN;\n"
		insert = "INSERT INTO %s (user_id, total) VALUES (:user, 19.99);\n"
		call   = "SELECT xpd.track('purchase', 'user', :user::bigint, order_id => :user::bigint, items_total => 1999, currency => 'EUR');\n"
	)
	s.writeFile("plain.sql", begin+fmt.Sprintf(insert, "plain")+"COMMIT;")
	s.writeFile("call.sql", begin+fmt.Sprintf(insert, "plain")+call+"COMMIT;")
	s.writeFile("trigger.sql", begin+fmt.Sprintf(insert, "orders")+"COMMIT;")
	// pgbench mixes the three scripts in one run, so that changes of the machine's speed affect all scripts equally.
	for _, protocol := range []string{"simple", "prepared"} {
		out := s.expect(s.newPgbench("-f", "plain.sql", "-f", "call.sql", "-f", "trigger.sql", "-M", protocol, "-T", "20", "-r", dsn), 0)
		t.Logf("%s protocol:\n%s", protocol, strings.Join(regexp.MustCompile(`(?m)^(SQL script| - latency av|.*(INSERT|SELECT|COMMIT)).*`).FindAllString(out, -1), "\n"))
	}

	const ordersPerCommit = "INSERT INTO orders (user_id, total) SELECT random() * 1e6, 19.99 FROM generate_series(1, %d);"
	s.awaitEmptyQueue()
	const backlog = 200_000
	s.psql("--user shop", fmt.Sprintf(ordersPerCommit, backlog), 0)
	started := time.Now()
	t.Logf("bytes for each queued row: %d", s.queryNumber("SELECT pg_total_relation_size('xpd.queue')")/backlog)
	testkit.Await(s.t, "the backlog is drained", func() bool {
		<-time.After(200 * time.Millisecond) // Frequent connections would compete for the CPU.
		return s.queryNumber("SELECT count(*) FROM (SELECT FROM xpd.queue ORDER BY xact DESC, seq DESC LIMIT 1) q") == 0
	})
	t.Logf("backlog of %d rows: %.0f events/s", backlog, backlog/time.Since(started).Seconds())

	s.writeFile("bulk.sql", fmt.Sprintf(ordersPerCommit, 10))
	admin, err := s.Admin(s.newContext(), s.findPrimary())
	testkit.NoError(s.t, err)
	defer admin.Close(t.Context())
	_, err = admin.Exec(t.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_current_xact_id()") // blocks vacuum
	testkit.NoError(s.t, err)
	started = time.Now()
	out := s.expect(s.newPgbench("-f", "bulk.sql", "-M", "prepared", "-c", "8", "-R", "500", "-T", "45", dsn), 0)
	s.awaitEmptyQueue()
	t.Logf("10 orders in each transaction, beside an open transaction: %s", regexp.MustCompile(`tps = \S+`).FindString(out))
	t.Logf("events, and the median, p99 and maximum of the time from the call until the store receives the event: %s", s.expect(s.newCommand(
		clustertest.Program(t, "pgctl"), "psql", "-d", "xpd", "--", "-XAtc", `SELECT count(*), percentile_cont('{0.5,0.99,1}'::float8[]) WITHIN GROUP (ORDER BY received_at - created_at)
		FROM event WHERE created_at > '`+started.Format(time.RFC3339Nano)+`'`), 0))
}
