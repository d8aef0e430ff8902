package modelcheck

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/drain"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/shopmodel"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/pgcluster"
)

// shop is the application's database, with the drainer of its queue and the feeds that read its tables.
type shop struct {
	*fixture

	pool  *pgxpool.Pool
	drain task.Task
	feeds loader.Store
}

// The functions of the schema xpd read shop_clock instead of the server's clock.
const shopSQL = `
CREATE FUNCTION shop_clock() RETURNS timestamptz LANGUAGE sql AS $$ SELECT current_setting('shop.now')::timestamptz $$;
CREATE TABLE orders (
	id text PRIMARY KEY, user_id text, created_at timestamptz, status text, total numeric, discounts bigint, currency text, properties jsonb,
	updated_at timestamptz, revision bigserial);
CREATE TABLE orders_by_time (LIKE orders INCLUDING ALL);
CREATE TABLE orders_by_revision (LIKE orders INCLUDING ALL);
CREATE TABLE events (
	id uuid, user_id text, type text, occurred_at timestamptz, value float8, total bigint, discounts bigint, currency text, properties jsonb);
CREATE INDEX ON events (occurred_at);
CREATE SCHEMA xpd AUTHORIZATION xpd_tracking;
SET LOCAL ROLE xpd_tracking;
`

var orderTables = map[channel]string{viaTrigger: "orders", viaTimeCursor: "orders_by_time", viaIntegerCursor: "orders_by_revision"} //nolint:exhaustive // Other channels have no table of orders.

const (
	ordersQuery = `SELECT id, user_id, created_at, updated_at, revision, currency, properties ->> 'device' AS device, properties ->> 'plan' AS plan,
		properties ->> 'price' AS price, CASE status WHEN 'paid' THEN total ELSE 0 END AS total, CASE status WHEN 'paid' THEN discounts / 100.0 ELSE 0 END::numeric(9, 2) AS discounts FROM `
	toOrders = `{unit: user_id, occurred_at: created_at, order: id, items_total: total, discounts: discounts, amounts: major, currency_column: currency,
  properties: [device, plan, price]}`

	eventsQuery = `SELECT id, user_id, type, occurred_at, value, total, discounts, currency, p.* FROM events,
		jsonb_to_record(properties) AS p (device text, version text, zip text, member boolean, plan text, price text)`
	toEvents = `{id: id, unit: user_id, type_column: type, occurred_at: occurred_at, value: value, items_total: total, discounts: discounts,
  amounts: minor, currency_column: currency, properties: [device, version, zip, member, plan, price]}`
)

// In shopFeeds, $DIR stands for the fixture's directory.
var shopFeeds = []struct {
	via            channel
	name, from, to string
}{
	{viaFeed, "events", fromQuery(eventsQuery, "occurred_at"), toEvents},
	{viaTimeCursor, "by-time", fromQuery(ordersQuery+"orders_by_time", "updated_at"), toOrders},
	{viaIntegerCursor, "by-revision", fromQuery(ordersQuery+"orders_by_revision", "revision"), toOrders},
	{viaLines, "lines", "{address: '$DIR/lines', settle: 0s}", toSums},
	{viaNestedLines, "nested-lines", "{address: '$DIR/nested-lines', settle: 0s}\nread: {rows: items}", toNestedSums},
}

func fromQuery(query, cursor string) string {
	return fmt.Sprintf("{address: 'postgresql://shop@shop.invalid/shop', query: %q, cursor: %s}", query, cursor)
}

func (f *fixture) openShop(cluster *pgtest.Cluster) *shop {
	for _, sql := range []string{"CREATE ROLE xpd LOGIN", "CREATE ROLE xpd_tracking", "CREATE DATABASE shop", tracking.SetDatabasesSQL([]string{"shop"})} {
		cluster.Exec(0, sql)
	}
	s := &shop{fixture: f, pool: f.connect(cluster.DSN(0) + " dbname=shop"), feeds: loader.Store{DB: f.db, Now: f.clock.read}}
	for _, sql := range []string{shopSQL + strings.ReplaceAll(tracking.SchemaSQL, "clock_timestamp()", "public.shop_clock()"), f.readTrigger()} {
		_, err := s.pool.Exec(f.t.Context(), sql)
		testkit.NoError(f.t, err)
	}
	primary := tracking.Primary{DB: f.db, Config: func() (*pgx.ConnConfig, error) {
		config := s.pool.Config().ConnConfig
		config.User, config.RuntimeParams = "xpd", pgcluster.SessionSettings("test")
		return config, nil
	}}
	s.drain = drain.New(drain.Options{Primary: primary, Store: f.node.Store, Logger: f.logger}).Task()
	s.startFeeds()
	return s
}

// readTrigger returns the manual's trigger, with the optional discounts and properties.
func (f *fixture) readTrigger() string {
	page, err := os.ReadFile("../../../../docs/sdks/sql.md")
	testkit.NoError(f.t, err)
	match := regexp.MustCompile("(?s)```sql\n(CREATE FUNCTION version_of_order.*?)(is_cancelled =>.*?)```").FindSubmatch(page)
	if match == nil {
		f.t.Fatal("docs/sdks/sql.md has no block that starts with CREATE FUNCTION version_of_order and passes is_cancelled")
	}
	return fmt.Sprintf("%sdiscounts => o.discounts, properties => o.properties, %s", match[1], match[2])
}

// feedSource connects a feed to the shop without a password.
type feedSource struct {
	*source.Source

	pool *pgxpool.Pool
}

func (s feedSource) Connect(ctx context.Context) (*pgconn.PgConn, error) {
	return pgconn.ConnectConfig(ctx, &s.pool.Config().ConnConfig.Config)
}

func (feedSource) Close() {}

func (s *shop) openSource(o source.Options) (loader.Source, error) {
	if o.Feed.From.Kind() == feed.PostgreSQL {
		return feedSource{pool: s.pool}, nil
	}
	o.Keys, o.Dir, o.Patience = func(string) string { return "" }, s.dir, time.Minute
	return source.Open(o)
}

func (s *shop) startFeeds() {
	for _, q := range shopFeeds {
		definition, err := feed.Parse(fmt.Sprintf("name: %s\nschedule: manual\nfrom: %s\nto:\n events: %s", q.name, strings.ReplaceAll(q.from, "$DIR", s.dir), q.to))
		testkit.NoError(s.t, err)
		testkit.NoError(s.t, s.feeds.Apply(s.t.Context(), definition))
	}
}

// runFeeds runs the feeds whose sources have changed.
func (s *shop) runFeeds(messages map[channel][]message) {
	runner := loader.New(loader.Options{
		Store: s.feeds, Rows: s.node.Store.Feeding(), Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), TempDir: s.dir,
		Open: s.openSource,
	}).Task()
	defer runner.Stop()
	for _, q := range shopFeeds {
		if len(messages[q.via]) == 0 {
			continue
		}
		testkit.NoError(s.t, s.feeds.Run(s.t.Context(), q.name, client.FeedRange{}))
		testkit.NoError(s.t, runner.Step(s.t.Context()))
		var state client.Feed
		s.await("the feed "+q.name, func(ctx context.Context) (_ bool, err error) {
			state, err = s.feeds.Get(ctx, q.name)
			return state.Answered >= state.Asked, err
		})
		if state.LastRun.Error != "" || state.LastRun.Rejected > 0 {
			s.t.Fatalf("the feed %s failed: %+v", q.name, state.LastRun)
		}
	}
}

// write runs the statements of one round in one transaction, and waits until xpd has the data.
func (s *shop) write(messages map[channel][]message) {
	var batch pgx.Batch
	for _, via := range []channel{viaTrigger, viaTrack, viaFeed, viaTimeCursor, viaIntegerCursor} {
		for _, m := range messages[via] {
			if via == viaTrigger || via == viaTrack {
				batch.Queue(`SELECT set_config('shop.now', $1, true)`, m.sentAt.Format(time.RFC3339Nano))
			}
			queueStatement(&batch, m)
		}
	}
	testkit.NoError(s.t, s.pool.SendBatch(s.t.Context(), &batch).Close())
	if len(messages[viaTrigger])+len(messages[viaTrack]) > 0 {
		s.drainQueue()
	}
	s.writeLineFiles(messages)
	s.runFeeds(messages)
}

func queueStatement(batch *pgx.Batch, m message) {
	row, table := fileRow(m), orderTables[m.via]
	event := []any{m.Type, m.User, m.At, row["value"], row["total"], row["discounts"], row["currency"], map[string]any(m.Properties)}
	switch {
	case m.via == viaTrack:
		batch.Queue(`SELECT xpd.track($1::text, 'user', $2::text, occurred_at => nullif($3, shop_clock()), value => $4, items_total => $5::bigint,
			discounts => $6::bigint, currency => $7, properties => $8, order_id => $9::text)`, append(event, row["order"])...)
	case m.via == viaFeed:
		batch.Queue(`INSERT INTO events (type, user_id, occurred_at, value, total, discounts, currency, properties, id)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`, append(event, m.id)...)
	case m.status == shopmodel.Deleted:
		batch.Queue(`DELETE FROM `+table+` WHERE id = $1`, m.orderID)
	default:
		batch.Queue(`
INSERT INTO `+table+` AS o VALUES ($1, $2, $3, $4, CASE $4 WHEN 'unpriced' THEN NULL WHEN 'zero' THEN 0 ELSE round($5::bigint / 100.0, 2) END, $6, $7, $8, $9)
ON CONFLICT (id) DO UPDATE SET (user_id, created_at, status, total, discounts, currency, properties, updated_at, revision) = (excluded.user_id,
	excluded.created_at, excluded.status, excluded.total, excluded.discounts, excluded.currency, excluded.properties, excluded.updated_at, excluded.revision)`,
			m.orderID, m.User, m.At, string(m.status), m.Total, m.Discounts, m.Currency, map[string]any(m.Properties), m.sentAt)
	}
}

// drainQueue starts a new worker, which begins without a pause.
func (s *shop) drainQueue() {
	testkit.NoError(s.t, s.drain.Step(s.t.Context()))
	defer s.drain.Stop()
	var rejected string
	s.await("the queue of xpd.track", func(ctx context.Context) (isEmpty bool, err error) {
		const sql = `SELECT NOT EXISTS (SELECT FROM xpd.queue), coalesce((SELECT reason || ' in ' || data::text FROM xpd.rejected LIMIT 1), '')`
		err = s.pool.QueryRow(ctx, sql).Scan(&isEmpty, &rejected)
		return isEmpty, err
	})
	if rejected != "" {
		s.t.Fatalf("xpd rejected a queued row: %s", rejected)
	}
}

func (s *shop) await(what string, isDone func(context.Context) (bool, error)) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	if err := poll.Until(ctx, 10*time.Millisecond, isDone); err != nil {
		s.t.Fatalf("waiting for %s: %v", what, err)
	}
}
