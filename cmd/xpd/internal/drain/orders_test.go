package drain

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// ordersTableSQL adds the column erased_buyer, which holds the buyer with whom an order was anonymized.
const ordersTableSQL = `CREATE TABLE orders (
	id bigserial PRIMARY KEY, user_id bigint DEFAULT 1, total numeric(12, 2) DEFAULT 100, currency char(3) DEFAULT 'EUR', status text DEFAULT 'paid',
	created_at timestamptz DEFAULT now(), updated_at timestamptz DEFAULT now(), erased_buyer bigint);`

const buyers = 4

// shop has an orders table, and an experiment in which each buyer has a separate treatment.
type shop struct {
	*fixture

	conn     *pgx.Conn
	feeds    loader.Store
	reporter *report.Reporter
}

func startShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{fixture: startFixture(t, "")}
	s.conn, s.reporter = s.connect("shop"), s.server.Reporter
	s.change(ordersTableSQL)
	ctx, store := t.Context(), s.server.Store
	_, err := store.CreateLayer(ctx, experiment.Layer{Key: "l", UnitType: "user"})
	testkit.NoError(s.t, err)
	definition, exposures := experiment.Definition{Key: "e", Layer: "l"}, experiment.AssignmentImport{Experiment: "e", UnitType: "user", Exposed: true}
	for i := range buyers {
		id := fmt.Sprint(i + 1)
		definition.Treatments = append(definition.Treatments, experiment.Treatment{Key: id, Control: i == 0, Weight: 1})
		exposures.Rows = append(exposures.Rows, experiment.ImportedAssignment{Unit: user(id), Treatment: id, At: time.Now().Add(-2 * time.Hour)})
	}
	_, err = store.CreateExperiment(ctx, definition)
	testkit.NoError(s.t, err)
	_, err = store.MoveExperiment(ctx, "e", experiment.StateRunning, 0)
	testkit.NoError(s.t, err)
	_, err = store.ImportAssignments(ctx, exposures)
	testkit.NoError(s.t, err)
	return s
}

func user(id string) experiment.Unit { return experiment.Unit{Type: "user", ID: id} }

func (s *shop) change(sql string) {
	s.t.Helper()
	_, err := s.conn.Exec(s.t.Context(), sql)
	testkit.NoError(s.t, err)
}

// readExample returns the first code block in a language from a page of the manual.
func (s *shop) readExample(page, language string) string {
	text, err := os.ReadFile("../../../../docs/" + page)
	testkit.NoError(s.t, err)
	_, block, _ := strings.Cut(string(text), "```"+language+"\n")
	block, _, _ = strings.Cut(block, "```")
	return block
}

func (s *shop) createTrigger() { s.change(s.readExample("sdks/sql.md", "sql")) }

// shopSource connects a feed to the database shop, in place of the feed's address.
type shopSource struct {
	*source.Source

	dsn string
}

func (s shopSource) Connect(ctx context.Context) (*pgconn.PgConn, error) {
	return pgconn.Connect(ctx, s.dsn)
}

func (shopSource) Close() {}

func (s *shop) createFeed() {
	definition, err := feed.Parse(strings.NewReplacer("customer_id", "user_id", "every 1m", "manual").Replace(s.readExample("data/feed-postgresql.md", "yaml")))
	testkit.NoError(s.t, err)
	s.feeds = loader.Store{DB: pgtest.DB{Pool: s.pool}, Now: time.Now}
	testkit.NoError(s.t, s.feeds.Apply(s.t.Context(), definition))
	runner := loader.New(loader.Options{
		Store: s.feeds, Rows: s.server.Store.Feeding(), Here: func() bool { return true }, Tick: 10 * time.Millisecond,
		Open: func(source.Options) (loader.Source, error) {
			return shopSource{dsn: s.cluster.DSN(0) + " dbname=shop"}, nil
		},
		Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = runner.Run(s.t.Context()) })
	s.t.Cleanup(wg.Wait)
}

// runFeed runs the feed, if the shop has one.
func (s *shop) runFeed(reload client.FeedRange) (f client.Feed) {
	s.t.Helper()
	if s.feeds.Now == nil {
		return f
	}
	testkit.NoError(s.t, s.feeds.Run(s.t.Context(), "orders", reload))
	testkit.NoError(s.t, poll.Until(s.t.Context(), 10*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		f, err = s.feeds.Get(ctx, "orders")
		return f.Answered >= f.Asked, err
	}))
	if f.LastRun.Error != "" {
		s.t.Fatal(f.LastRun.Error)
	}
	return f
}

// storeSomeRows stores some queued rows out of order and keeps them queued, as interrupted rounds of the worker can.
func (s *shop) storeSomeRows(random *rand.Rand) {
	_, err := s.worker.queue.open(s.t.Context())
	testkit.NoError(s.t, err)
	batch, err := s.worker.queue.read(s.t.Context(), snapshot{}, row{})
	testkit.NoError(s.t, err)
	s.worker.queue.close(s.t.Context())
	random.Shuffle(len(batch), func(i, j int) { batch[i], batch[j] = batch[j], batch[i] })
	for rows := range slices.Chunk(batch[:random.IntN(len(batch)+1)], 1+random.IntN(3)) {
		testkit.NoError(s.t, s.worker.storeRows(s.t.Context(), rows))
	}
}

// sumOrders returns the number of orders and the sales of each treatment, or of all units if experimentKey is empty.
func (s *shop) sumOrders(experimentKey string) string {
	s.t.Helper()
	series, err := s.reporter.Series(s.t.Context(), content.SeriesQuery{
		Experiment: experimentKey, From: time.Now().AddDate(0, 0, -3).Format(time.DateOnly), Settings: report.Settings{Afresh: true},
	})
	testkit.NoError(s.t, err)
	sums := map[string][2]int64{}
	for _, p := range series.Points {
		for _, m := range p.Money {
			if sum := sums[p.Treatment]; m.Orders != 0 || m.Sales != 0 {
				sums[p.Treatment] = [2]int64{sum[0] + m.Orders, sum[1] + m.Sales}
			}
		}
	}
	return fmt.Sprint(sums)
}

// expectTable checks that the results equal the table, both for each buyer in the experiment and for all units.
func (s *shop) expectTable() {
	s.t.Helper()
	for key, group := range map[string]string{"e": "coalesce(erased_buyer, user_id)", "": "''"} {
		var want string
		testkit.NoError(s.t, s.conn.QueryRow(s.t.Context(), `SELECT concat('map[', string_agg(sums, ' ' ORDER BY sums), ']') FROM (
			SELECT format('%s:[%s %s]', buyer, count(*), (sum(total) * 100)::bigint) FROM (SELECT *, `+group+` AS buyer FROM orders) o
			WHERE status <> 'cancelled' AND total > 0 AND created_at > now() - interval '1 day' GROUP BY buyer) q (sums)`).Scan(&want))
		if got := s.sumOrders(key); got != want {
			s.t.Fatalf("got the orders and sales %s, but the table has %s", got, want)
		}
	}
}

func (s *shop) syncAndExpectTable() {
	s.t.Helper()
	s.drain()
	s.runFeed(client.FeedRange{})
	s.expectTable()
}

// randomChange returns a statement that changes one order. New buyers come from the first users.
func randomChange(random *rand.Rand, users int, canDelete bool) string {
	buyer, total := 1+random.IntN(users), []string{"0", "10", "19.99", "100"}[random.IntN(4)]
	someRow := fmt.Sprintf(" WHERE id = (SELECT id FROM orders ORDER BY id OFFSET %d %% (SELECT greatest(count(*), 1) FROM orders) LIMIT 1)", random.IntN(1000))
	switch n := random.IntN(12); {
	case n < 2:
		return fmt.Sprintf("INSERT INTO orders (user_id, total) VALUES (%d, %s)", buyer, total)
	case n == 2 && canDelete:
		return "DELETE FROM orders" + someRow
	}
	columns := []any{"user_id", "total", "status", "created_at"} // An ORM sets every column.
	for i, value := range []any{buyer, total, []string{"'paid'", "'delivered'", "'cancelled'"}[random.IntN(3)], "created_at - interval '7 min'"} {
		if random.IntN(3) == 0 {
			columns[i] = value
		}
	}
	return fmt.Sprintf("UPDATE orders SET user_id = %v, total = %v, status = %v, created_at = %v, updated_at = now()", columns...) + someRow
}

func TestOrders_resultsEqualTheTable(t *testing.T) {
	t.Parallel()
	for seed, way := range []string{"trigger", "feed", "trigger and feed"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			s, random, hasTrigger := startShop(t), rand.New(rand.NewPCG(uint64(seed), 1)), way != "feed"
			engine := apitest.Serve(t, s.pool, apitest.WithEngine(t)).Reporter
			s.change("INSERT INTO orders (created_at) VALUES (now() - interval '20 days'), (now() - interval '20 days')")
			if way != "trigger" {
				s.change("INSERT INTO orders (status) VALUES ('paid'), ('cancelled')")
				s.createFeed()
			}
			if hasTrigger {
				s.createTrigger()
			}
			for step, users := 1, buyers; step <= 160; step++ {
				sql := randomChange(random, users, hasTrigger)
				t.Log(sql)
				s.change("BEGIN;" + sql)
				if random.IntN(6) == 0 { // The feed reads the version from before the change.
					s.runFeed(client.FeedRange{})
				}
				s.change([]string{"ROLLBACK", "COMMIT"}[min(random.IntN(10), 1)])
				if random.IntN(6) == 0 {
					s.storeSomeRows(random)
				}
				if step%20 == 0 {
					s.syncAndExpectTable()
				}
				if step == 80 { // An order that xpd has never seen would be discarded as late data.
					s.change("UPDATE orders SET user_id = 4, erased_buyer = 4, total = 5, status = 'paid', updated_at = now() WHERE user_id = 4 OR id % 3 = 0")
					s.syncAndExpectTable()
					_, err := s.server.Store.ForgetUnit(t.Context(), user("4"))
					testkit.NoError(s.t, err)
					users--
				}
			}
			s.runFeed(client.FeedRange{From: time.Now().Add(-time.Hour)})
			s.expectTable()
			s.reporter = engine
			s.expectTable()
			s.expect("postgres", "SELECT id FROM unit", "1 | 2 | 3")
			s.expect("shop", "SELECT reason FROM xpd.rejected", "")
		})
	}
}

func TestTrackOrder_unusualRows(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.change("INSERT INTO orders DEFAULT VALUES")
	s.createTrigger()
	s.change("UPDATE orders SET total = total, status = 'delivered'; INSERT INTO orders (total) VALUES (0), (NULL); DELETE FROM orders WHERE id > 1")
	s.expect("shop", "SELECT kind FROM xpd.queue UNION ALL SELECT kind FROM xpd.rejected", "")

	// The application has sent the first order and a refund through the API.
	sent := experiment.Event{ID: experiment.EventID(uuid.New()), Unit: user("1"), Type: "purchase", Order: "1", ItemsTotal: new(int64(10000)), Currency: "EUR"}
	testkit.NoError(s.t, s.conn.QueryRow(t.Context(), "SELECT created_at + interval '1 ms' FROM orders").Scan(&sent.OccurredAt))
	refund := sent
	refund.ID, refund.ItemsTotal = experiment.EventID(uuid.New()), new(int64(-500))
	_, err := s.server.Store.Record(t.Context(), []experiment.Event{sent, refund})
	testkit.NoError(s.t, err)
	s.change("UPDATE orders SET user_id = 2, total = 90")
	s.drain()
	if got := s.sumOrders("e"); got != "map[2:[1 8500]]" {
		t.Errorf("got %s, want the new total minus the refund for the new buyer", got)
	}
	for _, sql := range []string{
		"UPDATE orders SET id = 100", "UPDATE orders SET status = 'cancelled'", "UPDATE orders SET status = 'paid', created_at = created_at - interval '10 min'",
		"UPDATE orders SET total = 7, created_at = created_at + interval '10 min'", "UPDATE orders SET total = NULL", "UPDATE orders SET total = 8, currency = 'usd'",
		"UPDATE orders SET erased_buyer = user_id, user_id = NULL",
	} {
		t.Log(sql)
		s.change(sql)
		s.syncAndExpectTable()
	}

	s.change(`INSERT INTO orders (user_id) VALUES (NULL); INSERT INTO orders (total) VALUES (-1); INSERT INTO orders (created_at) VALUES (NULL);
		INSERT INTO orders (total, currency) VALUES (1, NULL), (1, 'EUX'), (1.5, 'JPY')`)
	s.drain()
	s.expect("shop", "SELECT left(reason, 17) FROM xpd.rejected",
		"created_at: is re | currency: is requ | currency: must be | items_total, disc | items_total: must | unit_id: is requi")
}

func TestTrackOrder_latePurchaseDoesNotUndoACancellation(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createTrigger()
	s.change("INSERT INTO orders (created_at) VALUES (now() - interval '1 min')")
	s.change("UPDATE orders SET status = 'cancelled'")
	s.drain()
	late := experiment.Event{ID: experiment.EventID(uuid.New()), Unit: user("1"), Type: "purchase", Order: "1", ItemsTotal: new(int64(10000)), Currency: "EUR"}
	testkit.NoError(s.t, s.conn.QueryRow(t.Context(), "SELECT created_at + interval '20 ms' FROM orders").Scan(&late.OccurredAt))
	_, err := s.server.Store.Record(t.Context(), []experiment.Event{late})
	testkit.NoError(s.t, err)
	s.expectTable()
}

func TestTrackOrder_sendsOrdersAgain(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createTrigger()
	s.change("INSERT INTO orders (total) VALUES (1), (2), (3), (0)")
	s.syncAndExpectTable()
	s.change(`ALTER TABLE orders DISABLE TRIGGER track_order; UPDATE orders SET total = ('{60, NULL, 3, 4}'::numeric[])[id];
		UPDATE orders SET status = 'cancelled' WHERE id = 3`)
	s.change(s.readResendStatement())
	s.syncAndExpectTable()
}

// readResendStatement returns the manual's statement that sends all orders again.
func (s *shop) readResendStatement() string {
	return s.findInManual(`SELECT count\(xpd.track_order\('user', NULL,[^;]+`)
}

func (s *shop) findInManual(pattern string) string {
	text, err := os.ReadFile("../../../../docs/sdks/sql.md")
	testkit.NoError(s.t, err)
	found := regexp.MustCompile(pattern).FindString(string(text))
	if found == "" {
		s.t.Fatalf("docs/sdks/sql.md has no match for %s", pattern)
	}
	return found
}

func TestTrackOrder_countsCartsAndRefundsOfTheManual(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createTrigger()
	s.change("ALTER TABLE orders ADD placed_at timestamptz; CREATE OR REPLACE FUNCTION version_of_order(o orders) RETURNS jsonb LANGUAGE sql STABLE " +
		s.findInManual(`RETURN xpd.order_version\(o.id, o.user_id, o.placed_at[^;]+`))
	s.change("INSERT INTO orders (user_id, currency, created_at) VALUES (NULL, 'eur', now() - interval '1 day'); UPDATE orders SET total = 70, user_id = 1")
	s.expect("shop", "SELECT kind FROM xpd.queue UNION ALL SELECT reason FROM xpd.rejected", "")
	s.change("UPDATE orders SET placed_at = now(), user_id = 2")
	s.change(s.findInManual(`SELECT xpd.track\('purchase', 'user', user_id[^;]+`))
	s.drain()
	if got := s.sumOrders("e"); got != "map[2:[1 5000]]" {
		t.Errorf("got %s, want one order with its total minus the refund", got)
	}
}

func TestTrackOrder_sendingAgainKeepsConcurrentChanges(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createTrigger()
	s.change("INSERT INTO orders (total) VALUES (1), (2), (4), (8)")
	s.change("BEGIN; UPDATE orders SET total = 16 WHERE id = 1; UPDATE orders SET status = 'cancelled' WHERE id = 2; DELETE FROM orders WHERE id = 3")
	sender, statement, done := s.connect("shop"), s.readResendStatement(), make(chan error, 1)
	pid := sender.PgConn().PID()
	go func() {
		_, err := sender.Exec(t.Context(), statement)
		done <- err
	}()
	testkit.NoError(s.t, poll.Until(t.Context(), 10*time.Millisecond, func(ctx context.Context) (isWaiting bool, err error) {
		err = s.conn.QueryRow(ctx, "SELECT pg_blocking_pids($1) <> '{}'", pid).Scan(&isWaiting)
		return isWaiting || len(done) > 0, err
	}))
	s.change("COMMIT")
	testkit.NoError(s.t, <-done)
	s.syncAndExpectTable()
}

func TestTrackOrder_takesOtherTables(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.change(`DROP TABLE orders; CREATE TYPE code AS ENUM ('EUR'); CREATE TYPE state AS ENUM ('paid', 'cancelled');
		CREATE TABLE orders (id uuid DEFAULT gen_random_uuid(), user_id varchar, total float8, currency code DEFAULT 'EUR', status state DEFAULT 'paid',
			created_at timestamp DEFAULT now(), erased_buyer text) PARTITION BY LIST (status);
		CREATE TABLE paid PARTITION OF orders FOR VALUES IN ('paid'); CREATE TABLE other PARTITION OF orders DEFAULT`)
	s.createTrigger()
	s.change(`INSERT INTO orders (user_id, total) VALUES (1, 19.99), (2, 5); UPDATE orders SET status = 'cancelled'; UPDATE orders SET status = 'paid' WHERE total > 5`)
	s.syncAndExpectTable()
}

func TestOrders_feedDoesNotUndoALaterDeletion(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.change("INSERT INTO orders DEFAULT VALUES")
	s.createTrigger()
	read := experiment.Event{ID: experiment.EventID(uuid.New()), Unit: user("1"), Type: "purchase", Order: "1", ItemsTotal: new(int64(10000)), Currency: "EUR"}
	file := pgstore.EventFile{IDs: experiment.IDsFromContent, IsQuery: true, ReadAt: time.Now()}
	testkit.NoError(s.t, s.conn.QueryRow(t.Context(), "DELETE FROM orders RETURNING created_at").Scan(&read.OccurredAt))
	s.drain()
	store := func(_ context.Context, _ pgx.Tx, store func() (experiment.ImportResult, error)) error {
		_, err := store()
		return err
	}
	testkit.NoError(s.t, s.server.Store.Feeding().StoreFileEvents(t.Context(), file, []experiment.Event{read}, store))
	s.expectTable()
}

func TestOrders_feedDoesNotOverruleAnOpenTransaction(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.change("INSERT INTO orders DEFAULT VALUES")
	s.createTrigger()
	s.change("BEGIN; UPDATE orders SET total = 60")
	s.createFeed()
	s.runFeed(client.FeedRange{})
	s.change("COMMIT")
	s.drain()
	s.expectTable()
}

func TestOrders_feedFollowsEarlierTotalsAndTimes(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createFeed()
	s.change("INSERT INTO orders (updated_at) SELECT now() - interval '1 hour' FROM generate_series(1, 2)")
	if remarks := fmt.Sprint(s.runFeed(client.FeedRange{}).Files[0].Remarks); !strings.Contains(remarks, "cannot see deleted rows") {
		t.Errorf("the first run has the notes %s, want a warning about deletions", remarks)
	}
	s.change("CREATE TABLE backup AS TABLE orders; UPDATE orders SET total = id - 1, updated_at = now()")
	s.syncAndExpectTable()
	s.change("TRUNCATE orders; INSERT INTO orders TABLE backup")
	s.runFeed(client.FeedRange{From: time.Now().Add(-2 * time.Hour)})
	s.expectTable()
	for _, columns := range []string{"created_at = created_at - interval '1 hour', total = 70", "total = 50", "user_id = 2"} {
		s.change("UPDATE orders SET updated_at = now(), " + columns)
		s.syncAndExpectTable()
	}
}
