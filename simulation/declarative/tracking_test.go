package declarative

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	shoppers = 200

	ordersSQL = `CREATE TABLE orders (
		id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, user_id bigint, total numeric(10, 2) NOT NULL, currency char(3) NOT NULL DEFAULT 'EUR',
		status text NOT NULL DEFAULT 'paid', created_at timestamptz NOT NULL DEFAULT now());`

	// shopScript rolls back a tenth of the orders and corrects a tenth. Half of the commits do not wait for a standby, so a
	// failover can undo orders that were already visible.
	shopScript = `\set user random(1, 200)
\set cents random(1, 99999)
\set dice random(1, 10)
BEGIN;
INSERT INTO orders (user_id, total) VALUES (:user, :cents / 100.0) RETURNING id \gset
\if :dice = 2
UPDATE orders SET total = total + 0.01 WHERE id = :id;
\elif :dice > 5
SET LOCAL synchronous_commit = off;
\endif
\if :dice = 1
ROLLBACK;
\else
COMMIT;
\endif
`
)

// trackedShop is a cluster with the database, the tracking and the trigger of the manual.
type trackedShop struct {
	fixture

	api *client.Client
}

func startTrackedShop(t *testing.T) trackedShop {
	t.Helper()
	s := trackedShop{fixture: startFixture(t, localcluster.Options{Endpoints: true})}
	page, err := os.ReadFile("../../docs/sdks/sql.md")
	testkit.NoError(s.t, err)
	readBlock := func(language string) string {
		_, block, _ := strings.Cut(string(page), "```"+language+"\n")
		block, _, _ = strings.Cut(block, "```")
		return block
	}
	s.apply("roles: {shop: {password_credential: shop.password}}\n"+readBlock("yaml"), "-y", 0, "+ tracking: in database shop")
	s.psql("--user shop", ordersSQL+readBlock("sql"), 0)
	s.api, err = s.Client()
	testkit.NoError(s.t, err)
	return s
}

func (s trackedShop) readDSN(flags ...string) string {
	out, err := s.newCommand(clustertest.Program(s.t, "pgctl"), append([]string{"dsn", "--user=shop", "--database=shop"}, flags...)...).Output()
	testkit.NoError(s.t, err)
	return strings.TrimSpace(string(out))
}

func (s trackedShop) newPgbench(args ...string) *exec.Cmd {
	return s.newCommand(filepath.Join(pgtest.BinDir(s.t), "pgbench"), append([]string{"--no-vacuum"}, args...)...)
}

// queryNumber returns the result of a query in the database shop, or -1 if the query fails.
func (s trackedShop) queryNumber(sql string) int64 {
	conn, err := s.connect(s.findPrimary(), "shop", "shop")
	if err != nil {
		return -1
	}
	defer conn.Close(s.t.Context())
	n := int64(-1)
	_ = conn.QueryRow(s.newContext(), sql).Scan(&n)
	return n
}

func (s trackedShop) awaitEmptyQueue() {
	s.t.Helper()
	testkit.Await(s.t, "the queue is empty", func() bool { return s.queryNumber("SELECT count(*) FROM xpd.queue") == 0 })
}

// startExperiment assigns all shoppers, and exposes them in SQL.
func (s trackedShop) startExperiment() {
	_, err := s.api.CreateLayer(s.newContext(), "shop", "user")
	testkit.NoError(s.t, err)
	_, err = s.api.CreateExperiment(s.newContext(), client.Definition{
		Key: "banner", Layer: "shop", Slots: []client.Slots{{From: 0, To: 10000}},
		Treatments: []client.Arm{{Key: "a", Weight: 1, Control: true}, {Key: "b", Weight: 1}},
		Metrics:    []client.Metric{{Key: "revenue", Kind: experiment.MetricSales, Event: "purchase"}},
	})
	testkit.NoError(s.t, err)
	_, err = s.api.MoveExperiment(s.newContext(), "banner", client.Start, 0)
	testkit.NoError(s.t, err)
	questions := make([]client.Question, shoppers)
	for i := range questions {
		questions[i].Unit.Type, questions[i].Unit.ID = "user", strconv.Itoa(i+1)
	}
	_, err = s.api.TreatmentsOfMany(s.newContext(), questions)
	testkit.NoError(s.t, err)
	s.psql("--user shop", fmt.Sprintf("SELECT xpd.expose('banner', 'user', i) FROM generate_series(1, %d) i", shoppers), 0)
}

func (s trackedShop) expectRevenue(want int64) {
	s.t.Helper()
	s.awaitEmptyQueue()
	report, err := s.api.Report(s.newContext(), "banner")
	testkit.NoError(s.t, err)
	var cents float64
	var units int64
	for _, r := range report.Metrics[0].Results {
		cents, units = cents+r.Value.Value*float64(r.Units), units+r.Units
	}
	if int64(math.Round(cents)) != want || units != shoppers {
		s.t.Fatalf("the report has %.2f cents from %d users, want %d cents from %d users", cents, units, want, shoppers)
	}
}

// startOrders runs pgbench through the pooled endpoint, and starts pgbench again whenever it has lost its connections.
func (s trackedShop) startOrders() (stop func()) {
	_, err := localcluster.WaitEndpoints(s.newContext(), s.Cluster)
	testkit.NoError(s.t, err)
	dsn := s.readDSN("--endpoint=pooled")
	s.writeFile("shop.sql", shopScript)
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		poll.Every(ctx, 100*time.Millisecond, 0, func(context.Context) {
			//nolint:contextcheck // the last run must finish its transactions
			if out, err := s.newPgbench("--file=shop.sql", "--client=4", "--rate=300", "--time=2", dsn).CombinedOutput(); err != nil {
				s.t.Logf("%.200s", out)
			}
		})
	})
	return sync.OnceFunc(func() { cancel(); wg.Wait() })
}

func TestTracking_revenueEqualsOrders(t *testing.T) { //nolint:paralleltest // one cluster at a time
	faulttest.Slow(t)
	s := startTrackedShop(t)
	s.startExperiment()
	stopOrders := s.startOrders()
	defer stopOrders()
	const countSQL, revenueSQL = "SELECT count(*) FROM orders", "SELECT (sum(total) * 100)::bigint FROM orders"
	awaitOrders := func() {
		testkit.NoError(s.t, s.WaitReady(s.newContext()))
		before := s.queryNumber(countSQL)
		testkit.Await(s.t, "the shop has taken more orders", func() bool { return s.queryNumber(countSQL) > before+500 })
	}
	awaitOtherPrimary := func(old failover.Status) {
		_, err := s.WaitStatus(s.newContext(), "the primary has moved", func(now failover.Status) bool { return now.Epoch > old.Epoch && now.Op == nil })
		testkit.NoError(s.t, err)
	}
	for _, isKill := range []bool{true, false, true} {
		awaitOrders()
		status, err := s.Status(s.newContext(), s.findPrimary())
		testkit.NoError(s.t, err)
		if isKill {
			testkit.NoError(s.t, s.KillNode(s.newContext(), status.Primary))
			awaitOtherPrimary(status)
			testkit.NoError(s.t, s.StartNode(status.Primary))
		} else {
			s.pgctl("switchover -y", 0)
			awaitOtherPrimary(status)
		}
	}
	awaitOrders()
	stopOrders()
	revenue := s.queryNumber(revenueSQL)
	s.expectRevenue(revenue)
	t.Logf("%d orders with %d cents", s.queryNumber(countSQL), revenue)

	// An invalid order is stored, and its event is reported as rejected.
	s.psql("--user shop", "INSERT INTO orders (total) VALUES (5)", 0)
	testkit.Await(s.t, "the metrics show the rejected row", func() bool {
		_, text := s.Get(s.newContext(), s.findPrimary(), "/metrics")
		return strings.Contains(text, `xpd_tracking_rejected_rows{database="shop"} 1`) && strings.Contains(text, "XPD-D111")
	})
	for _, m := range s.Members() {
		if _, page := s.Get(s.newContext(), m.ID, "/console/tracking"); !strings.Contains(page, "unit_id: is required") {
			t.Errorf("the console of %s does not show the rejected row:\n%s", m.ID, page)
		}
	}

	// A restored copy is not drained. A restore under the original name is drained, and retracts nothing.
	restore := "restore -y --database shop --secret-file " + filepath.Join(s.Dir(), "secret")
	s.pgctl(restore+" --from dbname=shop --as copy", 0)
	s.psql("--user shop -d copy", "INSERT INTO orders (user_id, total) VALUES (1, 1000)", 0)
	s.psql("--user shop", "INSERT INTO orders (user_id, total) VALUES (1, 0.01)", 0)
	s.expectRevenue(revenue + 1)
	s.pgctl(restore+" --from dbname=copy", 0)
	s.psql("--user shop", "INSERT INTO orders (user_id, total) VALUES (1, 0.10)", 0)
	s.expectRevenue(revenue + 11)
	s.apply("databases: {shop: {tracking: {state: absent}}}", "--dry-run", 4, "would fail: public.track_order")
}
