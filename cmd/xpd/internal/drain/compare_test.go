package drain

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
	feedapi "github.com/xpd-platform/xpd/feed/httpapi"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// startComparing applies the manual's feed without running it, and returns a function that makes a dry run through the API.
func (s *shop) startComparing() func(limit int) client.FeedComparison {
	definition, err := feed.Parse(strings.NewReplacer("customer_id", "user_id", "every 1m", "manual", "SELECT id,", "SELECT id, currency,", "currency: EUR", "currency_column: currency").
		Replace(s.readExample("data/feed-postgresql.md", "yaml")))
	testkit.NoError(s.t, err)
	store := loader.Store{DB: pgtest.DB{Pool: s.pool}, Now: time.Now, Open: func(source.Options) (loader.Source, error) {
		return shopSource{dsn: s.cluster.DSN(0) + " dbname=shop"}, nil
	}}
	testkit.NoError(s.t, store.Apply(s.t.Context(), definition))
	router := chi.NewRouter()
	logger := slog.New(slog.DiscardHandler)
	feedapi.Table(store, access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()}), logger).Mount(router)
	server := httptest.NewServer(router)
	s.t.Cleanup(server.Close)
	c, err := client.New([]string{server.URL}, nil)
	testkit.NoError(s.t, err)
	return func(limit int) client.FeedComparison {
		s.t.Helper()
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		result, err := c.Feeds().Compare(ctx, "orders", client.FeedComparisonRequest{Limit: limit})
		testkit.NoError(s.t, err)
		return result
	}
}

func formatDifferences(c client.FeedComparison) string {
	var lines []string
	for _, d := range c.Differences {
		lines = append(lines, d.OrderID+" "+strings.Join(d.Kinds, ","))
	}
	slices.Sort(lines)
	return strings.Join(lines, " | ")
}

// expectedDifferencesSQL compares the table with a copy from the time when the trigger was disabled.
const expectedDifferencesSQL = `
SELECT id || ' ' || kinds FROM (
	SELECT id, CASE
		WHEN o.id IS NULL THEN CASE WHEN t.counts THEN 'extra' END
		WHEN o.counts AND id NOT IN (TABLE ever_counted) THEN 'missing'
		WHEN o.counts <> (t.counts IS TRUE) THEN 'cancellation'
		WHEN o.counts THEN concat_ws(',', CASE WHEN o.total <> t.total THEN 'total' END, CASE WHEN o.currency <> t.currency THEN 'currency' END,
			CASE WHEN o.user_id <> t.user_id THEN 'buyer' END, CASE WHEN o.created_at <> t.created_at THEN 'time' END)
	END AS kinds
	FROM (SELECT *, total > 0 AND status <> 'cancelled' AS counts FROM orders) o
	FULL JOIN (SELECT *, total > 0 AND status <> 'cancelled' AS counts FROM tracked) t USING (id)
) q WHERE kinds <> ''`

func TestDryRun_listsTheChangesThatBypassedTheTrigger(t *testing.T) {
	t.Parallel()
	s, random := startShop(t), rand.New(rand.NewPCG(7, 1))
	compare := s.startComparing()
	s.createTrigger()
	s.change("CREATE TABLE ever_counted (id bigint); INSERT INTO orders (user_id) SELECT 1 + i % 4 FROM generate_series(1, 40) i")
	const noteCounted = "; INSERT INTO ever_counted SELECT id FROM orders WHERE total > 0 AND status <> 'cancelled' EXCEPT TABLE ever_counted"
	s.change(noteCounted)
	for range 80 {
		s.change(randomChange(random, buyers, true) + noteCounted)
	}
	s.syncAndExpectTable()
	if c := compare(0); c.Error != "" || c.Different != 0 || c.Equal != c.Orders || c.Orders == 0 {
		t.Fatalf("the reports equal the table, but the dry run gives %+v", c)
	}

	s.change("CREATE TABLE tracked AS TABLE orders; ALTER TABLE orders DISABLE TRIGGER track_order; UPDATE orders SET currency = 'USD' WHERE id % 9 = 0")
	for range 80 {
		s.change(randomChange(random, buyers, true))
	}
	const describeStateSQL = "SELECT concat((SELECT count(*) FROM event), (SELECT state FROM feed), (SELECT count(*) FROM feed_cursor))"
	var before string
	testkit.NoError(t, s.pool.QueryRow(t.Context(), describeStateSQL).Scan(&before))
	c := compare(0)
	s.expect("shop", expectedDifferencesSQL, formatDifferences(c))
	s.expect("postgres", describeStateSQL, before)
	if len(c.Kinds) != 7 || int(c.Different) != len(c.Differences) {
		t.Errorf("got %d differences with the kinds %v, want all kinds but duplicate", c.Different, c.Kinds)
	}
	if short := compare(3); short.Different != c.Different || formatDifferences(short) != formatDifferences(client.FeedComparison{Differences: c.Differences[:3]}) {
		t.Errorf("with a limit of 3, got %+v", short)
	}
}

func TestDryRun_followsTheRulesOfReports(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	compare := s.startComparing()
	const purchase = "SELECT xpd.track('purchase', 'user', '%s', %d, %d, 'EUR', occurred_at => (SELECT min(created_at) FROM orders));"
	s.change("INSERT INTO orders (user_id) VALUES (1), (2), (4), (1)") // 1 arrives from a merged ID, 2 for two buyers, and 3 and 4 never.
	s.createTrigger()
	s.change("INSERT INTO orders (user_id) VALUES (1), (1), (4), (4), (3)") // 5 and 6 get refunds, 7 and 8 are erased, and 9 is voided.
	s.change("SELECT xpd.alias('user', 'cookie', 1);" + fmt.Sprintf(purchase, "cookie", 1, 10000) + fmt.Sprintf(purchase, "2", 2, 10000) +
		fmt.Sprintf(purchase, "3", 2, 10000) + fmt.Sprintf(purchase, "1", 5, -2000) + fmt.Sprintf(purchase, "1", 6, -10000) +
		"SELECT xpd.track('purchase', 'company', 1, 99, 1, 'EUR')")
	s.drain()
	_, err := s.server.Store.ForgetUnit(t.Context(), user("4"))
	testkit.NoError(t, err)
	s.exec("postgres", "UPDATE event SET type = '(purchase)' WHERE order_id = '9'; INSERT INTO removed_order VALUES (md5('user 4')::uuid, '2020-01', false)")
	s.change("ALTER TABLE orders DISABLE TRIGGER track_order; UPDATE orders SET status = 'cancelled' WHERE id = 6; UPDATE orders SET total = 1 WHERE id = 8")

	c := compare(0)
	if got, want := fmt.Sprint(formatDifferences(c), " ", c.Equal, c.Skipped), "2 duplicate | 8 total 4 map[archived:1 erased:1 voided:1]"; got != want {
		t.Fatalf("got %s, want %s; error: %s", got, want, c.Error)
	}
	if d := c.Differences[0]; d.Source.UnitID != "" || d.Stored.UnitID != "" {
		t.Errorf("the difference names the erased buyer: %+v, %+v", d.Source, d.Stored)
	}

	s.change("UPDATE orders SET user_id = NULL WHERE id = 5")
	if c := compare(0); c.Kinds["extra"] != 1 || !strings.Contains(fmt.Sprint(c.Notes), "would reject 1 row") {
		t.Errorf("with an invalid row, got %+v", c)
	}
	s.change("ALTER TABLE orders RENAME total TO amount")
	if c := compare(0); !strings.Contains(c.Error, `"total" does not exist`) {
		t.Errorf("with a wrong query, got %+v", c)
	}
}
