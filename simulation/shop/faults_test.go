package shop

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
)

const outage = 30 * time.Second

// Through restarts of the edges, an outage of the cluster and a column rename, a flag at 100 % never falls back, no merge is lost,
// and the report equals the shop's tables.
func TestShop_survivesFaults(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	d := deploy(t)
	isOnline := func(s edgeproc.Status) bool { return s.Online }
	d.awaitEdges(t, isOnline)
	tr := startTraffic(t, d.url)
	tr.awaitShopping(t, "at the start")

	for range 2 {
		for _, e := range d.edges {
			e.restart(t)
		}
		tr.awaitShopping(t, "after a rolling restart of the edges")
	}

	for _, node := range d.cluster.Members() {
		testkit.NoError(t, d.cluster.KillNode(newContext(t), node.ID))
	}
	d.network.cut()
	time.Sleep(outage) //nolint:forbidigo // the length of the outage is the fault
	for _, node := range d.cluster.Members() {
		testkit.NoError(t, d.cluster.StartNode(node.ID))
	}
	testkit.NoError(t, d.cluster.WaitReady(newContext(t)))

	// Sign-ins need the database, so only now can merges arrive at edges that reach no node. The merges must survive a restart too.
	d.awaitEdges(t, func(s edgeproc.Status) bool { return !s.Online })
	earlierSignIns := tr.signIns.Load()
	tr.awaitShopping(t, "after the outage, with the edges still cut off")
	awaitSpooledMerges(t, d, tr.signIns.Load()-earlierSignIns)
	for _, e := range d.edges {
		e.restart(t)
	}
	d.network.restore()
	d.awaitEdges(t, isOnline)
	tr.awaitShopping(t, "with the edges online again")

	d.releaseRename(t)
	tr.awaitShopping(t, "after the column rename")

	tr.stop()
	d.gunicorn.stop() // The SDK sends its queues when a worker exits.
	if len(tr.failures) > 0 {
		t.Errorf("%d of %d catalogue pages failed:\n%s", len(tr.failures), tr.views.Load(), strings.Join(tr.failures[:min(20, len(tr.failures))], "\n"))
	}
	db := testkit.Must(pgx.Connect(t.Context(), d.dsn))(t)
	defer db.Close(t.Context())
	awaitDelivery(t, d, db)
	customers, c := readCustomers(t, db), testkit.Must(d.cluster.Client())(t)
	checkMerges(t, c, tr, customers)
	want, got := computeFigures(tr, customers), fetchFigures(t, c)
	t.Logf("the report has %+v", got)
	if !maps.Equal(got, want) {
		t.Errorf("the tables and the pages give %+v", want)
	}
}

// awaitSpooledMerges fails unless the edges' spools get that many merges. Without this check, a merge that is not durable could
// pass, because a retried request can outlast the cut.
func awaitSpooledMerges(t *testing.T, d *deployment, want int64) {
	t.Helper()
	testkit.AwaitContext(t, "the edges have spooled the merges of the sign-ins", func(ctx context.Context) bool {
		spooled := 0
		for _, e := range d.edges {
			spooled += testkit.Must(e.Status(ctx))(t).Merges
		}
		return int64(spooled) >= want
	})
}

// awaitDelivery waits until the spools and the SQL queue are empty.
func awaitDelivery(t *testing.T, d *deployment, db *pgx.Conn) {
	t.Helper()
	d.awaitEdges(t, edgeproc.Status.IsIdle)
	var queued, rejected int
	testkit.AwaitContext(t, "xpd has drained the SQL queue", func(ctx context.Context) bool {
		testkit.NoError(t, db.QueryRow(ctx, "SELECT (SELECT count(*) FROM xpd.queue), (SELECT count(*) FROM xpd.rejected)").Scan(&queued, &rejected))
		return queued == 0
	})
	if rejected > 0 {
		t.Errorf("xpd.rejected has %d rows", rejected)
	}
}

// customer is an account in the shop's tables. An order that was refunded in full does not count.
type customer struct {
	Name, ID      string
	Orders, Cents int64
}

// readCustomers returns the accounts by user name.
func readCustomers(t *testing.T, db *pgx.Conn) map[string]customer {
	t.Helper()
	const sql = `
		SELECT u.username, u.id::text, count(DISTINCT i.order_id), coalesce(sum(i.price) * 100, 0)::bigint
		FROM auth_user u
		LEFT JOIN shop_order o ON o.customer_id = u.id
		LEFT JOIN shop_item i ON i.order_id = o.id AND NOT i.is_refunded
		GROUP BY u.id`
	rows, _ := db.Query(t.Context(), sql) // CollectRows returns the error.
	customers := map[string]customer{}
	for _, c := range testkit.Must(pgx.CollectRows(rows, pgx.RowToStructByPos[customer]))(t) {
		customers[c.Name] = c
	}
	return customers
}

// checkMerges checks that xpd has merged each visitor ID with the account that the visitor signed in to.
func checkMerges(t *testing.T, c *client.Client, tr *traffic, customers map[string]customer) {
	t.Helper()
	merges, lost := 0, 0
	for visitor, name := range tr.accounts {
		if account, exists := customers[name]; exists {
			merges++
			history := testkit.Must(c.UnitHistory(t.Context(), client.Unit{Type: "user", ID: account.ID}))(t)
			if !slices.Contains(history.IDs, client.Unit{Type: "user", ID: visitor}) {
				lost++
			}
		}
	}
	t.Logf("checked %d merges", merges)
	if lost > 0 {
		t.Errorf("%d merges are lost", lost)
	}
}

// figures are the results of one treatment.
type figures struct{ Users, Buyers, Orders, Cents int64 }

// conflicting stands for a treatment in the figures of the users who saw both treatments. Reports only count these users.
const conflicting = "(both)"

// computeFigures returns the figures by treatment, without any data from xpd.
func computeFigures(tr *traffic, customers map[string]customer) map[string]figures {
	treatmentOf := map[customer]string{}
	for visitor, treatments := range tr.seen {
		user, hasAccount := customers[tr.accounts[visitor]]
		if !hasAccount {
			user.ID = visitor
		}
		for treatment := range treatments {
			if earlier := treatmentOf[user]; earlier != "" && earlier != treatment {
				treatment = conflicting
			}
			treatmentOf[user] = treatment
		}
	}
	all := map[string]figures{conflicting: {}}
	for user, treatment := range treatmentOf {
		f := all[treatment]
		f.Users++
		if treatment != conflicting {
			f.Buyers += min(user.Orders, 1)
			f.Orders += user.Orders
			f.Cents += user.Cents
		}
		all[treatment] = f
	}
	return all
}

func fetchFigures(t *testing.T, c *client.Client) map[string]figures {
	t.Helper()
	// The test is hardly longer than the default tolerance. With this tolerance, no order is on the border of counting.
	report := testkit.Must(c.ReportWith(newContext(t), "free_returns", content.Settings{Tolerance: new(time.Hour)}))(t)
	all := map[string]figures{conflicting: {Users: report.LeftOut.Conflicting}}
	for _, metric := range report.Metrics {
		for _, r := range metric.Results {
			f, sum := all[r.Treatment], int64(math.Round(r.Value.Value*float64(r.Units)))
			switch metric.Metric {
			case "buyers":
				f.Users, f.Buyers = r.Units, r.Converted
			case "orders":
				f.Orders = sum
			case "sales":
				f.Cents = sum
			}
			all[r.Treatment] = f
		}
	}
	return all
}
