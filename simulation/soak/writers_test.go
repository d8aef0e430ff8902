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

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// The writers in this file add to the load of faulttest.Run. Each writer remembers its acknowledged writes, and verifies them
// after the load has ended.

const ordersSQL = `SELECT id, total::text FROM public.orders`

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
	testkit.NoError(t, err)
	t.Cleanup(pool.Close)
	eventually(t.Context(), t, pool.Ping)
	_, err = pool.Exec(t.Context(), "CREATE TABLE orders (id text PRIMARY KEY, total bigint)")
	testkit.NoError(t, err)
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

// feed writes files of orders, which a scheduled feed loads. The customers are users of the edges, so the orders change the report.
type feed struct {
	dir    string
	orders map[string]string // amounts by order ID
}

func newFeed(t *testing.T, c *cluster) *feed {
	t.Helper()
	f := &feed{dir: c.makeSharedDir(t, "feed"), orders: map[string]string{}}
	testkit.NoError(t, f.writeFile(t.Context()))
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
