package feeds_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The source is a database of the same cluster, so the kill interrupts both the reading and the storing.
func TestFeeds_queryLoadsEachRowOnceWhileThePrimaryIsKilled(t *testing.T) { //nolint:paralleltest // the test needs all CPUs
	b, ctx := startCluster(t, "feed.orders.password = reader-secret\n"), t.Context()
	admin := b.connect()
	for _, sql := range []string{`CREATE ROLE reader LOGIN PASSWORD 'reader-secret'`, `CREATE DATABASE shop`} {
		_, err := admin.Exec(ctx, sql)
		testkit.NoError(t, err)
	}
	config := admin.Config()
	config.Database = "shop"
	shop, err := pgx.ConnectConfig(ctx, config)
	testkit.NoError(t, err)
	// Two thirds of the orders have the same cursor value.
	_, err = shop.Exec(ctx, `
		CREATE TABLE orders AS SELECT n AS id, n / 3 AS customer, 1.50::money AS total, '2026-01-01Z'::timestamptz AS at,
			'2026-01-01Z'::timestamptz + greatest(n, 60000) * interval '1s' AS updated_at FROM generate_series(1, 90000) n;
		CREATE INDEX ON orders (updated_at);
		GRANT SELECT ON orders TO reader`)
	testkit.NoError(t, err)
	testkit.NoError(t, shop.Close(ctx))

	var hosts []string
	for _, m := range b.Members() {
		hosts = append(hosts, fmt.Sprint(m.Host, ":", m.PGPort))
	}
	b.apply(0, fmt.Sprintf(`name: orders
from:
  address: postgresql://reader@%s/shop?sslmode=disable&target_session_attrs=read-write
  query: SELECT id AS order, * FROM orders;
  cursor: updated_at
schedule: every 5s`, strings.Join(hosts, ","))+toOrders, "--no-wait")
	c, err := b.Client()
	testkit.NoError(t, err)
	var f client.Feed
	testkit.AwaitContext(t, "first batch", func(ctx context.Context) bool {
		f, _ = c.Feeds().Get(ctx, "orders")
		return f.Running != nil && f.Running.Rows > 0 || f.LastLoad != nil
	})
	primary, err := b.Primary(ctx)
	testkit.NoError(t, err)
	testkit.NoError(t, b.KillNode(ctx, primary))
	t.Logf("%s is killed while the feed is at %+v", primary, f.Running)
	testkit.AwaitContext(t, "end of the load", func(ctx context.Context) bool {
		f, _ = c.Feeds().Get(ctx, "orders")
		return f.Cursor == "2026-01-02T01:00:00Z"
	})

	if out := b.xpd(0, "feed", "run", "orders") + b.xpd(0, "feed", "show", "orders"); !strings.Contains(out, "Cursor: "+f.Cursor) {
		t.Error(out)
	}
	var got string
	testkit.NoError(t, b.connect().QueryRow(ctx, `SELECT concat_ws(' ', (SELECT (count(*), count(DISTINCT order_id), sum(items_total)) FROM event),
		state #>> '{total,lines}', state #>> '{total,rows}', state #>> '{total,present}') FROM feed`).Scan(&got))
	if want := "(90000,90000,13500000) 90000 90000 0"; got != want {
		t.Errorf("events, and what the feed counted:\n got %s\nwant %s", got, want)
	}
}
