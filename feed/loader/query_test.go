package loader_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// trustedDatabase is a PostgreSQL source that needs no password. Its sessions have unusual settings, which must have no effect.
type trustedDatabase struct {
	*source.Source

	pool *pgxpool.Pool
}

func (d trustedDatabase) Connect(ctx context.Context) (*pgconn.PgConn, error) {
	config := d.pool.Config().ConnConfig.Config
	config.RuntimeParams = map[string]string{
		"DateStyle": "German", "TimeZone": "Asia/Kathmandu", "IntervalStyle": "sql_standard", "extra_float_digits": "-10", "bytea_output": "escape",
	}
	return pgconn.ConnectConfig(ctx, &config)
}

func (trustedDatabase) Close() {}

const (
	toPurchases = "to: {events: {unit: buyer, occurred_at: created, items_total: total, amounts: major, currency: EUR, order: id}}\n"
	toIDs       = "to: {table: {name: t, columns: {id: integer}, key: id}}\n"
	revenueSQL  = `SELECT count(*), sum(items_total) FROM (SELECT DISTINCT ON (order_id) items_total FROM event ORDER BY order_id, received_at DESC) latest`
	totalsSQL   = `SELECT state #>> '{total,lines}', state #>> '{total,rows}', state #>> '{total,rejected}' FROM feed`
)

// newShop returns a fixture whose source has the table orders. The fixture reads pages of eight rows.
func newShop(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t)
	b.shop = pgtest.New(t)
	b.changeShop(`CREATE TABLE orders (id int, buyer text DEFAULT 'ann', total numeric DEFAULT 1,
		created timestamptz DEFAULT '2026-01-01Z', updated timestamptz DEFAULT '2026-01-01 12:00Z')`)
	return b
}

func (b *fixture) changeShop(sql string) {
	b.t.Helper()
	_, err := b.shop.Exec(b.t.Context(), sql)
	testkit.NoError(b.t, err)
}

// applyQuery applies a feed with the query sql. settings has further fields of from, and rest has the other sections.
func (b *fixture) applyQuery(sql, settings, rest string) {
	b.t.Helper()
	b.applyFeed(fmt.Sprintf("from: {address: 'postgresql://shop@shop.invalid/shop', query: %q, %s}\n%s", sql, settings, rest))
}

// expectRun runs the feed, and checks that the run has succeeded and has processed the given number of rows.
func (b *fixture) expectRun(lines int64) client.Feed {
	b.t.Helper()
	f := b.runFeed()
	if f.LastRun.Error != "" || f.LastRun.Lines != lines {
		b.t.Fatalf("got the run %+v, want %d lines", f.LastRun, lines)
	}
	return f
}

func TestQuery_cursorTypes(t *testing.T) {
	t.Parallel()
	for column, want := range map[string]string{
		"updated": "2026-01-04T00:00:00.000001Z", "updated::timestamp": "2026-01-04 00:00:00.000001", "updated::date": "2026-01-04",
		"(extract(day FROM updated) - 3)::smallint": "1", "extract(day FROM updated)::bigint << 60": "4611686018427387904",
	} {
		t.Run(column, func(t *testing.T) {
			t.Parallel()
			b := newShop(t)
			b.startRunner()
			b.applyQuery("SELECT id, "+column+" AS \"the \"\"cursor\" FROM orders; -- all", `cursor: 'the "cursor'`, toIDs)
			b.expectRun(0)
			b.changeShop(`INSERT INTO orders (id, updated) SELECT n, '2026-01-01 00:00:00.000001Z'::timestamptz + n / 20 * interval '24h' FROM generate_series(1, 79) n`)
			b.expectRun(79)
			b.changeShop(`INSERT INTO orders (id, updated) SELECT 80, max(updated) FROM orders; INSERT INTO orders (id, updated) VALUES (81, NULL)`)
			b.expectRun(1)
			f := b.expectRun(0)
			b.expectQuery(`SELECT count(*), max(id) FROM feeds.t`, "80,80")
			b.expectContains(f.LastRun.Warning, "is NULL are not loaded")
			if f.Cursor != want {
				t.Errorf("got the cursor %s, want %s", f.Cursor, want)
			}
		})
	}
}

func TestQuery_overlapCatchesLateCommits(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.applyQuery("SELECT * FROM orders", "cursor: updated", toIDs)
	late, err := b.shop.Begin(t.Context())
	testkit.NoError(b.t, err)
	_, err = late.Exec(t.Context(), `INSERT INTO orders (id, updated) VALUES (1, '2026-01-01 11:50Z'), (2, '2026-01-01 11:49:59.999999Z')`)
	testkit.NoError(b.t, err)
	b.changeShop(`INSERT INTO orders (id, updated) VALUES (3, '-infinity'), (4, '2026-01-01 12:00Z'), (5, now() + interval '1 day'), (6, 'infinity')`)
	b.expectContains(b.expectRun(2).LastRun.Warning, "updated in the future")
	testkit.NoError(b.t, late.Commit(t.Context()))
	b.expectRun(1)
	b.expectQuery(`SELECT id FROM feeds.t ORDER BY id`, "1 3 4")

	b.applyQuery("SELECT * FROM orders", "cursor: updated, overlap: 1h", toIDs)
	b.expectRun(0)
	b.awaitRuns(b.Run(t.Context(), "f", client.FeedRange{From: time.Date(2026, 1, 1, 11, 0, 0, 0, time.UTC)}))
	b.expectQuery(`SELECT id FROM feeds.t ORDER BY id`, "1 2 3 4")
	b.changeShop(`UPDATE orders SET updated = now() WHERE id = 5`)
	b.expectRun(1)
	b.expectQuery(`SELECT count(*) FROM feed_seen_row WHERE NOT is_reload`, "1")
}

func TestQuery_readsEachOfIdenticalRows(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.changeShop(`INSERT INTO orders (id, total) VALUES (1, 100), (1, -20), (1, -20)`)
	b.applyQuery("SELECT * FROM orders", "cursor: updated", toPurchases)
	if run := b.expectRun(3).LastRun; run.Rows != 2 || run.Present != 1 {
		t.Errorf("got the run %+v, want two new rows and a duplicate", run)
	}
	b.expectRun(0)
	b.changeShop(`INSERT INTO orders (id, total) VALUES (1, -20)`)
	b.expectRun(1)
}

func TestQuery_warnsOfACursorThatFollowsTheClock(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.changeShop(`INSERT INTO orders (id, updated) VALUES (1, DEFAULT), (2, NULL)`)
	b.applyQuery("SELECT id, coalesce(updated, now()) AS changed FROM orders", "cursor: changed", toIDs)
	b.expectContains(b.expectRun(1).LastRun.Warning, "rows whose changed is now() are never loaded")
}

func TestQuery_updatesCorrectOrders(t *testing.T) {
	t.Parallel()
	for name, touch := range map[string]string{"with a later cursor": "updated + interval '1s'", "with the same cursor": "updated"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newShop(t)
			b.startRunner()
			b.applyQuery("SELECT * FROM orders", "cursor: updated", toPurchases)
			b.changeShop(`INSERT INTO orders (id, total) VALUES (1, 100)`)
			b.expectRun(1)
			for _, total := range []int{60, 100, 60, 0} {
				b.changeShop(fmt.Sprintf(`UPDATE orders SET total = %d, updated = %s`, total, touch))
				b.expectRun(1)
				b.expectRun(0)
				b.expectQuery(revenueSQL, fmt.Sprint("1,", 100*total))
			}
		})
	}
}

func TestQuery_overlapRepeatsNoRejectsAndNoErasedUsers(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.applyQuery("SELECT * FROM orders", "cursor: updated", toPurchases)
	b.changeShop(`INSERT INTO orders (id, buyer) VALUES (1, 'eva'), (2, NULL)`)
	b.expectRun(2)
	_, err := b.node.Store.ForgetUnit(t.Context(), experiment.Unit{Type: "user", ID: "eva"})
	testkit.NoError(b.t, err)
	b.changeShop(`INSERT INTO orders (id) VALUES (3)`)
	b.expectRun(1)
	b.expectQuery(`SELECT count(*) FROM unit WHERE id = 'eva'`, "0")
	rejects, err := b.Rejects(t.Context(), "f", 0)
	if err != nil || len(rejects) != 1 {
		t.Fatal(rejects, err)
	}
	rejects[0].Cells[1] = "ben"
	_, err = b.GiveBack(t.Context(), "f", rejects)
	b.awaitRuns(err)
	if f := b.expectRun(0); f.Rejects != 0 {
		t.Errorf("got %d rejected rows after the retry", f.Rejects)
	}
	b.expectQuery(revenueSQL, "3,300")
}

func TestQuery_skipKeepsTheValidRowsOfABatch(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.applyQuery("SELECT * FROM orders", "cursor: updated", toPurchases+"max_rejects: 1%")
	b.changeShop(`INSERT INTO orders (id, buyer, updated) SELECT n, CASE n WHEN 3 THEN repeat('x', 300000) ELSE 'ann' END, '2026-01-01Z'::timestamptz + n * interval '1h'
		FROM generate_series(1, 6) n`)
	b.expectContains(b.runFeed().Trouble, "batch 2: 1 of 2 lines were rejected")
	b.expectQuery(revenueSQL, "2,200")
	b.awaitRuns(b.Resume(t.Context(), "f", client.FeedResumption{Skip: true}))
	b.expectQuery(revenueSQL, "5,500")
	b.expectContains(b.query(`SELECT count(*), min(reason) FROM feed_reject`), `1,"the row is larger than 256`)

	b.changeShop(`UPDATE orders SET total = 2 WHERE id = 6; UPDATE orders SET total = 3 WHERE id = 5`)
	reload := client.FeedRange{From: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), To: time.Date(2026, 1, 1, 6, 0, 0, 0, time.UTC)}
	b.expectContains(b.awaitRuns(b.Run(t.Context(), "f", reload)).Trouble, "reload batch 2:")
	b.expectContains(b.awaitRuns(b.Resume(t.Context(), "f", client.FeedResumption{Skip: true})).Trouble, "")
	b.expectQuery(revenueSQL, "5,800")
}

func TestQuery_interruptedAndConcurrentRunsStoreEachRowOnce(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.applyQuery("SELECT * FROM orders", "cursor: updated, overlap: 0s", toPurchases)
	b.changeShop(`INSERT INTO orders (id, updated) SELECT n, '2026-01-01Z'::timestamptz + least(n / 3, 10) * interval '1s' FROM generate_series(1, 120) n`)
	testkit.NoError(b.t, b.Run(t.Context(), "f", client.FeedRange{}))
	for _, lines := range []int64{10, 40, 70} {
		_, stop := b.startRunner()
		b.awaitFeed("progress", func(f client.Feed) bool { return f.Running != nil && f.Running.Lines >= lines || f.LastRun != nil })
		stop()
	}
	b.startRunner()
	b.startRunner()
	b.runFeed()
	b.expectQuery(revenueSQL, "120,12000")
	b.expectQuery(totalsSQL, "120,120,0")
}

func TestQuery_changedDefinition(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.changeShop(`INSERT INTO orders (id) SELECT generate_series(1, 6)`)
	b.applyQuery("SELECT id FROM orders WHERE id % 2 = 0", "cursor: id, overlap_ids: 1, start_id: 4", toIDs)
	b.expectRun(2)
	b.applyQuery("SELECT id FROM orders", "cursor: id, overlap_ids: 1, start_id: 4", toIDs)
	b.expectContains(b.expectRun(1).LastRun.Warning, "the feed continues at id 6. To load earlier rows again, change from.start_id")
	b.expectContains(fmt.Sprint(b.Run(t.Context(), "f", client.FeedRange{From: time.Unix(1, 0)})), "its cursor id is an integer")
	b.applyQuery("SELECT id FROM orders", "cursor: id, overlap_ids: 1, start_id: 2", toIDs)
	b.expectRun(5)

	// A node of an earlier release rewrites the state with only the fields that it knows.
	b.execute(`UPDATE feed SET state = '{"begun": "2026-01-01T00:00:00Z"}'`)
	b.expectRun(0)
	b.changeShop(`DELETE FROM orders WHERE id > 2`)
	b.expectContains(b.expectRun(0).LastRun.Warning, "no longer has rows near that value")
	b.applyQuery("SELECT * FROM orders", "cursor: updated, start: 2026-01-02", toIDs)
	b.expectRun(0)
	b.applyQuery("SELECT * FROM orders", "cursor: updated, start: 2026-01-01 12:00", toIDs)
	b.expectRun(2)
	testkit.NoError(b.t, b.Remove(t.Context(), "f"))
	b.expectQuery(`SELECT (SELECT count(*) FROM feed_cursor), count(*) FROM feed_seen_row`, "0,0")
}

func TestQuery_convertsValuesExactly(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	values := []struct{ sql, kind, want string }{
		{`12345678901234567890.123456789`, "number", "12345678901234567890.123456789"},
		{`1.125`, "number", "1.125"},
		{`1.125`, "text", "1.125"},
		{`(-1234567.89)::money`, "number", "-1234567.89"},
		{`0.1::float8 + 0.2::float8`, "number", "0.30000000000000004"},
		{`9007199254740993`, "integer", "9007199254740993"},
		{`'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::uuid`, "text", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"},
		{`false`, "bool", "false"},
		{`E'{"a":\n [9007199254740993, 1.10]}'::json`, "json", `{"a": [9007199254740993, 1.10]}`},
		{`'"a"'::jsonb`, "json", `"a"`},
		{`ARRAY['a', NULL]`, "json", `["a", null]`},
		{`'2026-03-04 05:06:07.000008+01'::timestamptz`, "time", "2026-03-04 04:06:07.000008+00"},
		{`'2026-03-04 05:06:07.000008'::timestamp`, "time", "2026-03-04 04:06:07.000008+00"},
		{`'2026-03-04'::date`, "date", "2026-03-04"},
		{`'2026-03-04 23:00Z'::timestamptz::date`, "text", "2026-03-04"},
		{`'05:06:07.5'::time`, "text", "05:06:07.5"},
		{`interval '1 day 2 hours'`, "text", "P1DT2H"},
		{`'\x00ff'::bytea`, "text", `\x00ff`},
		{`E'null "ü"\n\\'`, "text", "null \"ü\"\n\\"},
		{`NULL::int`, "integer", "NULL"},
	}
	sql, columns := "SELECT 1 AS id", "id: integer"
	for i, v := range values {
		sql, columns = fmt.Sprintf("%s, %s AS c%d", sql, v.sql, i), fmt.Sprintf("%s, c%d: %s", columns, i, v.kind)
	}
	b.applyQuery(sql, "cursor: id", "read: {time_zone: Europe/Berlin, decimal_mark: comma}\nto: {table: {name: t, key: id, columns: {"+columns+"}}}")
	b.expectRun(1)
	for i, v := range values {
		var got string
		var same bool
		testkit.NoError(b.t, b.pool.QueryRow(t.Context(), fmt.Sprintf(`SELECT coalesce(c%d::text, 'NULL') FROM feeds.t`, i)).Scan(&got))
		if same = got == v.want; v.kind == "time" {
			testkit.NoError(b.t, b.pool.QueryRow(t.Context(), `SELECT $1::text::timestamptz = $2::text::timestamptz`, got, v.want).Scan(&same))
		}
		if !same {
			t.Errorf("%s: got %s, want %s", v.sql, got, v.want)
		}
	}
}

func TestQuery_explainsFailures(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.startRunner()
	b.changeShop(`INSERT INTO orders (id) VALUES (1); CREATE SEQUENCE numbers`)
	for _, tt := range [][3]string{
		{"SELECT id,\n nothing FROM orders", "cursor: id", `from.query: line 2 of the SQL: ERROR: column "nothing" does not exist`},
		{"SELECT id FROM orders", "cursor: updated", `the query has no column "updated"; the columns are: id`},
		{"SELECT updated FROM orders", "cursor: updated", `from.query: the column "id" does not exist`},
		{"SELECT id, id FROM orders", "cursor: id", `two columns have the name "id"`},
		{"SELECT * FROM orders", "cursor: buyer", "must have the type timestamptz"},
		{"SELECT id, updated::timestamp FROM orders", "cursor: updated", "set read.time_zone"},
		{"SELECT * FROM orders", "cursor: id, overlap: 1h", "from.overlap: does not apply to the cursor id, which has the type integer: use start_id and overlap_ids"},
		{"SELECT nextval('numbers') AS id", "cursor: id", "read-only transaction"},
		{"SELECT id FROM orders, pg_sleep(60)", "cursor: id, timeout: 500ms", "create an index on the column id, or raise from.timeout"},
	} {
		b.applyQuery(tt[0], tt[1], toIDs+"read: {}")
		b.expectContains(b.runFeed().LastRun.Error, tt[2])
	}
}
