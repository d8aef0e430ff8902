package simulation_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/clustertest"
)

// orderTable is an application's table of orders. An order's column path says whether the trigger, the feed or both record the
// order. Each path has its own two treatments, so that a difference in a report names the path.
type orderTable struct {
	format2

	round int // the number of calls of change, which seeds the changes
}

const (
	buyersPerTreatment = 150
	erasedPerTreatment = 10 // The buyers with the lowest numbers are erased. Their orders never get another buyer.
	ordersPerPath      = 600

	// ordersSchemaSQL has the trigger that the manual of release 0.5 recommends.
	ordersSchemaSQL = `
CREATE TABLE orders (
	id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, period text, path text, side text, buyer_number integer,
	buyer text GENERATED ALWAYS AS (period || '-' || path || '_' || side || '-' || buyer_number::text) STORED,
	cents bigint, is_cancelled boolean, created_at timestamptz, updated_at timestamptz DEFAULT now());
GRANT SELECT ON orders TO shop;

CREATE FUNCTION version_of_order(o orders) RETURNS jsonb LANGUAGE sql STABLE AS $$
	SELECT xpd.order_version(o.id, o.buyer, o.created_at, o.cents, 'EUR', is_cancelled => o.is_cancelled)
$$;
CREATE FUNCTION track_order() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM xpd.track_order('buyer', public.version_of_order(OLD), public.version_of_order(NEW));
	RETURN NULL;
END $$;
CREATE TRIGGER track_order AFTER INSERT OR UPDATE ON orders FOR EACH ROW WHEN (NEW.path <> 'feed') EXECUTE FUNCTION track_order();

-- draw returns a repeatable pseudo-random number from 0 to n - 1.
CREATE FUNCTION draw(n integer, seed text) RETURNS integer LANGUAGE sql IMMUTABLE AS $$
	SELECT ('x' || left(md5(seed), 7))::bit(28)::integer % n
$$`

	ordersQueryFeed = `name: orders
from:
  address: postgresql://shop@%s/shop?sslmode=disable&target_session_attrs=read-write
  query: SELECT id, buyer, created_at, updated_at, CASE WHEN is_cancelled THEN 0 ELSE cents END AS cents FROM orders WHERE path <> 'trigger'
  cursor: updated_at
to:
  events: {unit: buyer, unit_type: buyer, occurred_at: created_at, order: id, items_total: cents, amounts: minor, currency: EUR}
schedule: manual
`
)

func orderTreatments() []string {
	return []string{"trigger_a", "trigger_b", "feed_a", "feed_b", "both_a", "both_b"}
}

func buyerID(period, treatment string, number int) string {
	return fmt.Sprintf("%s-%s-%d", period, treatment, number)
}

// listBuyers returns the assignments of all possible buyers of a period.
func listBuyers(period string, assignedAt time.Time) (rows []client.ImportedAssignment) {
	for _, treatment := range orderTreatments() {
		for number := range buyersPerTreatment {
			rows = append(rows, client.ImportedAssignment{Unit: buyerID(period, treatment, number), Treatment: treatment, AssignedAt: assignedAt})
		}
	}
	return rows
}

// create creates the database with the given pgctl binary, and then the table, the trigger and the feed.
func (o *orderTable) create(ctx context.Context, pgctl string) {
	o.t.Helper()
	clustertest.WriteCredentials(o.t, o.cluster, "shop.password = shop\nfeed.orders.password = shop\n")
	o.applyTracking(ctx, pgctl)
	o.exec(ctx, ordersSchemaSQL)
	var hosts []string
	for _, m := range o.cluster.Members() {
		hosts = append(hosts, m.PGAddr())
	}
	o.send(ctx, "PUT /v1/feeds/orders "+o.toJSON(map[string]any{"text": fmt.Sprintf(ordersQueryFeed, strings.Join(hosts, ","))}))
}

func (o *orderTable) applyTracking(ctx context.Context, pgctl string) {
	o.t.Helper()
	const text = "roles: {shop: {password_credential: shop.password}}\ndatabases: {shop: {owner: shop, tracking: {roles: [shop]}}}\n"
	file := filepath.Join(o.t.TempDir(), "cluster.yaml")
	testkit.NoError(o.t, os.WriteFile(file, []byte(text), 0o600))
	runReleasedProgram(ctx, o.t, o.cluster, pgctl, "apply", "-y", "-f", file)
}

// connect connects to the application's database on the primary.
func (o *orderTable) connect(ctx context.Context) *pgx.Conn {
	o.t.Helper()
	primary, err := o.cluster.Primary(ctx)
	testkit.NoError(o.t, err)
	admin, err := o.cluster.Admin(ctx, primary)
	testkit.NoError(o.t, err)
	defer admin.Close(ctx)
	config := admin.Config()
	config.Database = "shop"
	conn, err := pgx.ConnectConfig(ctx, config)
	testkit.NoError(o.t, err)
	return conn
}

func (o *orderTable) exec(ctx context.Context, sql string, args ...any) {
	o.t.Helper()
	conn := o.connect(ctx)
	defer conn.Close(ctx)
	_, err := conn.Exec(ctx, sql, args...)
	testkit.NoError(o.t, err)
}

// placeOrders inserts the orders of a period, from one day after start. A tenth of the orders are cancelled from the beginning.
func (o *orderTable) placeOrders(ctx context.Context, period string, start time.Time) {
	o.t.Helper()
	o.exec(ctx, `
INSERT INTO orders (period, path, side, buyer_number, cents, is_cancelled, created_at)
SELECT $1, path, (ARRAY['a', 'b'])[1 + n % 2], draw($3, 'buyer' || path || n), 100 + draw(90000, 'cents' || $1 || path || n),
	draw(10, 'cancelled' || n) = 0, $2::timestamptz + interval '1 day' + n * interval '7 minutes 0.000123 seconds'
FROM unnest(ARRAY['trigger', 'feed', 'both']) path, generate_series(1, $4) n`, period, start, buyersPerTreatment, ordersPerPath)
	o.deliver(ctx, "{}")
}

// change corrects, cancels or reinstates, moves and resends a sixth of a period's orders each, and leaves the rest alone. Each
// round draws again, so that the rounds together give the orders many different histories.
func (o *orderTable) change(ctx context.Context, period string) {
	o.t.Helper()
	o.round++
	for action, set := range []string{
		`cents = 100 + draw(90000, cents || ' ' || id)`,
		`is_cancelled = NOT is_cancelled`,
		fmt.Sprintf(`side = CASE WHEN buyer_number < %d THEN side ELSE translate(side, 'ab', 'ba') END`, erasedPerTreatment),
		`cents = cents`,
	} {
		o.exec(ctx, `UPDATE orders SET updated_at = now(), `+set+` WHERE period = $1 AND draw(6, $2::integer || ' ' || id) = $3`, period, o.round, action)
	}
	o.exec(ctx, sendAgainSQL(`period = $1 AND draw(6, $2::integer || ' ' || id) = 3`), period, o.round)
	o.deliver(ctx, "{}")
}

// shiftTimes moves the creation time of a third of a period's orders, by up to twelve hours in each direction.
func (o *orderTable) shiftTimes(ctx context.Context, period string) {
	o.t.Helper()
	o.exec(ctx, `
UPDATE orders SET updated_at = now(), created_at = created_at + (draw(1440, 'shift' || id) - 720) * interval '1 minute'
WHERE period = $1 AND draw(3, 'shifted' || id) = 0`, period)
	o.deliver(ctx, "{}")
}

// sendAgainSQL returns the manual's statement that queues the current versions of the trigger's orders.
func sendAgainSQL(condition string) string {
	return `SELECT count(xpd.track_order('buyer', NULL, version))
FROM (SELECT version_of_order(orders) AS version FROM orders WHERE path <> 'feed' AND ` + condition + ` FOR SHARE) locked`
}

// sendAgain sends the orders of all periods again.
func (o *orderTable) sendAgain(ctx context.Context) {
	o.t.Helper()
	o.exec(ctx, sendAgainSQL("true"))
	o.deliver(ctx, `{"from": "2000-01-01T00:00:00Z"}`)
}

// deliver runs the feed with the given request body, and waits until xpd has stored the rows of the feed and of the trigger.
func (o *orderTable) deliver(ctx context.Context, body string) {
	o.t.Helper()
	feed := o.runFeed(ctx, body)
	if run, _ := feed["last_run"].(map[string]any); run["error"] != nil || feed["rejects"] != 0.0 {
		o.t.Fatalf("the feed failed or rejected rows: %v", feed)
	}
	conn := o.connect(ctx)
	defer conn.Close(ctx)
	var queued int
	var rejections []string
	testkit.NoError(o.t, testkit.Until(ctx, "an empty queue", func() bool {
		testkit.NoError(o.t, conn.QueryRow(ctx, `SELECT count(*), ARRAY(SELECT DISTINCT reason FROM xpd.rejected) FROM xpd.queue`).Scan(&queued, &rejections))
		return queued == 0
	}))
	if len(rejections) > 0 {
		o.t.Fatalf("xpd rejected rows of the trigger: %q", rejections)
	}
}

func (o *orderTable) eraseBuyers(ctx context.Context, period string) {
	o.t.Helper()
	for _, treatment := range orderTreatments() {
		for number := range erasedPerTreatment {
			o.send(ctx, "DELETE /v1/units/buyer/"+buyerID(period, treatment, number))
		}
	}
}

// findLastUpdate returns the highest cursor value among the feed's rows.
func (o *orderTable) findLastUpdate(ctx context.Context) (at time.Time) {
	o.t.Helper()
	conn := o.connect(ctx)
	defer conn.Close(ctx)
	testkit.NoError(o.t, conn.QueryRow(ctx, `SELECT max(updated_at) FROM orders WHERE path <> 'trigger'`).Scan(&at))
	return at
}

// orderSums maps "TREATMENT METRIC" to the metric's sum over the treatment's units.
type orderSums map[string]int64

// sumOrders computes the sums of a period from the table alone.
func (o *orderTable) sumOrders(ctx context.Context, period string) orderSums {
	o.t.Helper()
	conn := o.connect(ctx)
	defer conn.Close(ctx)
	const sumsSQL = `
SELECT path || '_' || side, sum(cents), count(*), count(DISTINCT buyer) FROM orders WHERE period = $1 AND NOT is_cancelled GROUP BY 1`
	rows, _ := conn.Query(ctx, sumsSQL, period) //nolint:rowserrcheck // ForEachRow returns the errors of Query and of the rows.
	sums := orderSums{}
	var treatment string
	var sales, orders, buyers int64
	_, err := pgx.ForEachRow(rows, []any{&treatment, &sales, &orders, &buyers}, func() error {
		sums[treatment+" sales"], sums[treatment+" orders"], sums[treatment+" buyers"] = sales, orders, buyers
		return nil
	})
	testkit.NoError(o.t, err)
	return sums
}

// sumReport multiplies each mean of a report by its number of units.
func (f format2) sumReport(response map[string]any) orderSums {
	f.t.Helper()
	var report content.Report
	testkit.NoError(f.t, json.Unmarshal([]byte(f.toJSON(response)), &report))
	sums := orderSums{}
	for _, m := range report.Metrics {
		for _, r := range m.Results {
			sums[r.Treatment+" "+m.Metric] = int64(math.Round(r.Value.Value * float64(r.Units)))
		}
	}
	return sums
}
