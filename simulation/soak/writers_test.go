package soak_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// The writers in this file add to the load of faulttest.Run. Each writer remembers its acknowledged writes, and verifies them
// after the load has ended.

const (
	eventsSQL      = `SELECT id::text, items_total::text FROM public.event`
	ordersSQL      = `SELECT id, total::text FROM public.orders`
	assignmentsSQL = `
SELECT unit.id, treatment.key
FROM public.assignment
JOIN public.unit ON unit.key = assignment.unit_key
JOIN public.run ON run.id = assignment.run_id
JOIN public.experiment ON experiment.id = run.experiment_id AND experiment.key = '` + experimentKey + `'
JOIN public.treatment ON treatment.experiment_id = experiment.id AND treatment.no = assignment.treatment`
	exposuresSQL = assignmentsSQL + `
JOIN public.exposure ON exposure.unit_key = unit.key AND exposure.run_id = run.id`
)

// edgeUsers sends new and returning users through an edge.
type edgeUsers struct {
	*edgeproc.Process

	api               *client.Client
	assigned, exposed map[string]string // treatments by user ID
	purchases         map[string]string // amounts by event ID
}

func startEdge(ctx context.Context, t *testing.T, c *cluster) *edgeUsers {
	t.Helper()
	process, err := edgeproc.Start(ctx, edgeproc.Options{
		Program: clustertest.Program(t, "xpd"), Servers: c.URLs(), Dir: c.sharedPath("edge"), Flags: []string{smallCache, "--timeout=30s"},
		CAFile: c.CAFile(), TokenFile: c.TokenFile(access.RoleAssign, access.RoleIngest),
	})
	must(t, err)
	t.Cleanup(process.Kill)
	eventually(ctx, t, func(ctx context.Context) error { _, err := process.Await(ctx, edgeproc.Status.IsIdle); return err })
	api, err := client.NewWith([]string{process.URL}, client.Options{Strict: true})
	must(t, err)
	return &edgeUsers{Process: process, api: api, assigned: map[string]string{}, exposed: map[string]string{}, purchases: map[string]string{}}
}

func (e *edgeUsers) visit(ctx context.Context) error {
	known := len(e.assigned)
	user := client.Unit{Type: "user", ID: fmt.Sprint("edge-", min(known, rand.IntN(2*known+1)))} // half of the users are new
	got, err := e.api.Treatment(ctx, user, experimentKey)
	if err != nil {
		return err
	}
	if earlier, isReturning := e.assigned[user.ID]; got.Treatment == "" || isReturning && got.Treatment != earlier {
		return fmt.Errorf("%s had the treatment %q, and now gets %+v", user.ID, earlier, got)
	}
	e.assigned[user.ID] = got.Treatment
	if _, err := e.api.Expose(ctx, user, time.Time{}, experimentKey); err != nil {
		return err
	}
	e.exposed[user.ID] = got.Treatment
	id, total := uuid.NewString(), randomAmount()
	if _, err := e.api.Record(ctx, []client.Event{{ID: id, Unit: user, Type: "purchase", ItemsTotal: &total, Currency: "EUR"}}); err != nil {
		return err
	}
	e.purchases[id] = fmt.Sprint(total)
	return nil
}

func (e *edgeUsers) verify(t *testing.T, c *cluster) {
	t.Helper()
	c.awaitRows(t, "assignments of the edge", e.assigned, "xpd", assignmentsSQL)
	c.awaitRows(t, "exposures of the edge", e.exposed, "xpd", exposuresSQL)
	c.awaitRows(t, "purchases of the edge", e.purchases, "xpd", eventsSQL)
}

// application writes to its own database through the pooled endpoint.
type application struct {
	pool   *pgxpool.Pool
	orders map[string]string // amounts by order ID
}

func newApplication(t *testing.T, c *cluster) *application {
	t.Helper()
	c.runProgram(t, "pgctl", "apply", "--yes", "-f", writeYAML(t, "roles: {shop: {password_credential: shop.password}}\ndatabases: {shop: {owner: shop}}"))
	eventually(t.Context(), t, func(ctx context.Context) error { _, err := localcluster.WaitEndpoints(ctx, c.Cluster); return err })
	dsn := c.runProgram(t, "pgctl", "dsn", "--endpoint=pooled", "--user=shop", "--database=shop", "--ssl-root-cert", c.CAFile())
	pool, err := pgxpool.New(t.Context(), dsn+"&default_query_exec_mode=exec&password="+password)
	must(t, err)
	t.Cleanup(pool.Close)
	eventually(t.Context(), t, pool.Ping)
	_, err = pool.Exec(t.Context(), "CREATE TABLE orders (id text PRIMARY KEY, total bigint)")
	must(t, err)
	return &application{pool: pool, orders: map[string]string{}}
}

func (a *application) placeOrder(ctx context.Context) error {
	id, total := uuid.NewString(), randomAmount()
	if _, err := a.pool.Exec(ctx, "INSERT INTO orders VALUES ($1, $2)", id, total); err != nil {
		return err
	}
	a.orders[id] = fmt.Sprint(total)
	return nil
}

func (a *application) verify(t *testing.T, c *cluster) {
	t.Helper()
	c.awaitRows(t, "orders of the pooled application", a.orders, "shop", ordersSQL)
}

// feed writes files of orders, which a scheduled feed loads. The customers are users of the edge, so the orders change the report.
type feed struct {
	dir    string
	orders map[string]string // amounts by order ID
}

func newFeed(t *testing.T, c *cluster) *feed {
	t.Helper()
	f := &feed{dir: c.makeSharedDir(t, "feed"), orders: map[string]string{}}
	must(t, f.writeFile(t.Context()))
	c.runProgram(t, "xpd", "feed", "apply", writeYAML(t, `
name: orders
schedule: every 1m
from: {address: "`+f.dir+`/*.csv", settle: 0s}
to:
  events: {unit: customer, occurred_at: at, items_total: total, amounts: minor, currency: EUR, order: order}`))
	return f
}

func (f *feed) writeFile(context.Context) error {
	const ordersPerFile, customers = 100, 5000
	text := []byte("order,customer,at,total\n")
	for range ordersPerFile {
		id := fmt.Sprint("order-", len(f.orders))
		f.orders[id] = fmt.Sprint(randomAmount())
		text = fmt.Appendf(text, "%s,edge-%d,%s,%s\n", id, rand.IntN(customers), time.Now().UTC().Format(time.RFC3339), f.orders[id])
	}
	path := filepath.Join(f.dir, fmt.Sprint(len(f.orders), ".csv"))
	return errors.Join(os.WriteFile(path+".part", text, 0o644), os.Rename(path+".part", path))
}

func (f *feed) verify(t *testing.T, c *cluster) {
	t.Helper()
	c.awaitRows(t, "orders of the feed", f.orders, "xpd", `SELECT order_id, items_total::text FROM public.event WHERE order_id LIKE 'order-%'`)
}

func randomAmount() int64 { return 100 + rand.Int64N(20_000) }
