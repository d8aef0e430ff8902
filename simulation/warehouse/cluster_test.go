package warehouse

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/clickhousetest"
)

const salesAndViews = `
{"key": "sales", "kind": "sales", "event": "purchase"}
{"key": "views", "kind": "count", "event": "view"}`

// expectSameRows compares the views of the database xpd on every shard with PostgreSQL's tables.
func (b *bed) expectSameRows() {
	b.t.Helper()
	for view, pg := range map[string]string{
		`key, unit_id FROM xpd.units`:                 `key, id FROM unit`,
		`key, person FROM xpd.sign_ins`:               `unit_key, person FROM alias`,
		`key, reason FROM xpd.exclusions`:             `unit_key, reason FROM exclusion`,
		`key, treatment_no FROM xpd.assignments`:      `unit_key || '/' || run_id, treatment FROM assignment`,
		`key, run_id FROM xpd.exposures`:              `unit_key || '/' || run_id, run_id FROM exposure`,
		`key, run_id FROM xpd.conflicts`:              `unit_key || '/' || run_id, run_id FROM assignment_conflict`,
		`key, concat(unit_key, type) FROM xpd.events`: `id, unit_key || type FROM event`,
	} {
		var want string
		testkit.NoError(b.t, b.pool.QueryRow(b.t.Context(), `
SELECT coalesce(string_agg(concat(key, E'\t', value), E'\n' ORDER BY key::text COLLATE "C"), '') FROM (SELECT `+pg+`) r (key, value)`).Scan(&want))
		for _, shard := range b.shards {
			if diff := cmp.Diff(want, shard.Query(`SELECT `+view+` ORDER BY key`)); diff != "" {
				b.t.Errorf("SELECT %s (-PostgreSQL +ClickHouse):\n%.2000s", view, diff)
			}
		}
	}
}

// awaitSink waits until the status of the sink meets a condition.
func (b *bed) awaitSink(condition func(pipeline.Status) bool) {
	b.t.Helper()
	testkit.NoError(b.t, poll.Until(b.t.Context(), 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		all, err := b.sinks.List(ctx)
		return err == nil && condition(all.Sinks[0]), err
	}))
}

func isCurrent(s pipeline.Status) bool { return s.Error == "" && s.Whole && s.LagRows == 0 }

// expectFallback checks that a report comes from PostgreSQL, gives the reason, and has PostgreSQL's results.
func (b *bed) expectFallback(reason string) {
	b.t.Helper()
	got, want := b.report(true, report.Settings{Afresh: true}), b.report(false, report.Settings{Afresh: true})
	if got.Source.From != content.FromPostgreSQL || got.Source.Why == "" || !strings.Contains(got.Source.Why, reason) {
		b.t.Errorf("the report's source is %+v, want PostgreSQL with the reason %q", got.Source, reason)
	}
	if diff := cmp.Diff(want.Metrics, got.Metrics, cmp.Comparer(experiment.Value.Equal)); diff != "" {
		b.t.Errorf("results after the fallback (-want +got):\n%s", diff)
	}
}

func TestCluster_shardsByUnitAndErasesOnEveryShard(t *testing.T) {
	t.Parallel()
	const units = 120
	b := newShardedBed(t)
	s := newShop(b)
	b.aged.Store(true)
	b.start(metrics(t, salesAndViews))
	s.assign(0, units)
	s.act(units)
	b.feed("xpd")
	s.change(units)
	var erased []string
	testkit.NoError(t, b.pool.QueryRow(t.Context(), `SELECT ARRAY(SELECT key::text FROM unit WHERE id ~ '^u\d*[37]$')`).Scan(&erased))
	for n := range units {
		if n%10 == 3 || n%10 == 7 {
			_, err := b.ForgetUnit(t.Context(), unit(n))
			testkit.NoError(t, err)
		}
	}
	b.caughtUp()
	b.expectSameRows()
	b.same(report.Settings{By: "device"})

	onFirstShard := func(column, table string) string {
		return clickhouse.Quote(strings.Fields(b.shards[0].Query(`SELECT DISTINCT ` + column + ` FROM xpd.` + table + `_versions_local`))...)
	}
	for _, table := range []string{"units", "assignments", "exposures", "events"} {
		sql := `SELECT count() > 0, countIf(unit_key IN (` + onFirstShard("unit_key", "events") + `)) FROM xpd.` + table + `_versions_local`
		expect(t, b.shards[1], sql, "1\t0")
	}
	// Erasure has moved some events to the other shard.
	expect(t, b.shards[1], `SELECT count() > 0 FROM xpd.events_versions_local WHERE key IN (`+onFirstShard("key", "events")+`)`, "1")

	hasErasedRows := func(table, column string) string {
		return fmt.Sprintf(`SELECT count() > 0 FROM xpd.%s_versions_local WHERE deleted = 0 AND %s IN (%s)`,
			table, column, clickhouse.Quote(erased...))
	}
	for _, shard := range b.shards {
		expect(t, shard, hasErasedRows("events", "unit_key"), "1")
	}
	at, _ := b.server.Place("xpd")
	testkit.NoError(t, open(t, b.shards.URL("xpd")).Write(t.Context(), batch(at.Generation, at.Position))) // a new writer purges at once
	for _, shard := range b.shards {
		await(t, shard, `SELECT count() = 0 FROM system.mutations WHERE NOT is_done`)
		for _, table := range []string{"units", "sign_ins", "exclusions", "assignments", "exposures", "conflicts", "events"} {
			expect(t, shard, hasErasedRows(table, "unit_key"), "0")
		}
		expect(t, shard, hasErasedRows("sign_ins", "person"), "0")
	}
	b.expectSameRows()
	b.same(report.Settings{By: "device"})
}

func TestCluster_neverReportsPartialData(t *testing.T) {
	t.Parallel()
	const units = 80
	b, afresh := newShardedBed(t), report.Settings{Afresh: true}
	s, second := newShop(b), b.shards[1]
	var killAt atomic.Value // the second shard dies before the first statement that contains this text
	killed := make(chan struct{}, 1)
	first := startProxy(t, b.server, "", func(_ http.ResponseWriter, _ *http.Request, sql string) string {
		if text, _ := killAt.Load().(string); text != "" && strings.Contains(sql, text) && killAt.CompareAndSwap(text, "") {
			second.Kill()
			killed <- struct{}{}
		}
		return sql
	})
	b.start(metrics(t, salesAndViews))
	s.assign(0, units)
	s.act(units)
	b.feedAt(strings.TrimSuffix(first, "/") + "," + second.Endpoint + "/xpd?cluster=shards")
	b.stopMerges() // a merge of duplicate rows during a report would cause a fallback
	b.same(afresh)

	t.Log("the shard dies during a report")
	b.holding(func() {
		killAt.Store("TABLE xpd_orders")
		b.expectFallback(second.Native)
		<-killed
		b.expectFallback("every shard is running")
	})

	t.Log("changes wait until the shard is back")
	s.act(units)
	s.change(units)
	b.awaitSink(func(s pipeline.Status) bool { return strings.Contains(s.Error, second.Endpoint) })
	b.expectFallback("the sink is")
	second.Resume()
	b.awaitSink(isCurrent)
	b.expectSameRows()
	b.same(afresh)

	t.Log("the shard comes back without its data")
	b.exec(`SET LOCAL xpd.moves_out = on; DELETE FROM event WHERE type = 'view'`) // archived, so that only the first shard keeps its share
	second.Wipe()
	second.Resume()
	b.expectFallback("")
	s.act(units)
	b.awaitSink(isCurrent)
	b.same(afresh)
	b.same(report.Settings{By: "device"})

	t.Log("one table of the shard is truncated")
	testkit.NoError(t, second.Client("xpd").Exec(t.Context(), `TRUNCATE TABLE xpd.events_versions_local`))
	b.expectFallback("xpd sink replay")
}

func TestCluster_acknowledgesOnlyWhatEveryShardHas(t *testing.T) {
	t.Parallel()
	shards := clickhousetest.StartCluster(t, 2)
	w := open(t, shards.URL("xpd"))
	c, err := clickhouse.Connect(pipeline.Sink{To: shards.URL("xpd")}, key(""))
	testkit.NoError(t, err)
	defer c.Close()
	batchOf := func(position int64) pipeline.Batch {
		b := batch(1, position)
		for i := range 50 {
			id := fmt.Sprint(position, "/", i)
			b.Records = append(b.Records, record("events", 1, position, id, "type", "view", "unit_key", id, "occurred_at", time.Unix(100, 0)))
		}
		return b
	}
	expectOffset := func(position int64, want bool) {
		t.Helper()
		at := pipeline.Place{Generation: 1, Position: position}
		has, err := pipeline.Has(t.Context(), w, at)
		testkit.NoError(t, err)
		reached, complete, err := c.Shows(t.Context(), at)
		if testkit.NoError(t, err); has != want || reached != want || complete != want {
			t.Errorf("at %v: Has() = %v, Shows() = %v, %v; want %v", at, has, reached, complete, want)
		}
	}
	testkit.NoError(t, w.Write(t.Context(), batchOf(1)))
	shards[1].Kill()
	if err := w.Write(t.Context(), batchOf(2)); err == nil || !strings.Contains(err.Error(), "write events_versions") {
		t.Errorf("with a shard down, Write() = %v, want the insert of the events to fail", err)
	}
	events := pipeline.EventQuery{Generation: 1, From: time.Unix(0, 0), To: time.Now()}
	if _, err := pipeline.ListEvents(t.Context(), w, events); err == nil {
		t.Error("with a shard down, ListEvents() succeeded")
	}
	shards[1].Resume()
	expectOffset(2, false)
	testkit.NoError(t, w.Write(t.Context(), batchOf(2)))
	expectOffset(2, true)
	expect(t, shards[1], `SELECT count() FROM xpd.events`, "100")
	if page, err := pipeline.ListEvents(t.Context(), w, events); err != nil || len(page.Fingerprints) < 100*pipeline.FingerprintSize {
		t.Errorf("ListEvents() returned %d events and the error %v, want all 100", len(page.Fingerprints)/pipeline.FingerprintSize, err)
	}

	// A shard that was restored from an older backup lacks the latest offset.
	testkit.NoError(t, shards[1].Client("xpd").Exec(t.Context(), `ALTER TABLE xpd.places_local DELETE WHERE position = 2`))
	await(t, shards[1], `SELECT count() = 0 FROM xpd.places_local WHERE position = 2`)
	expectOffset(1, true)
	expectOffset(2, false)

	// A later release adds columns to the local tables and to the Distributed tables.
	for _, shard := range shards {
		for _, table := range []string{"events_versions", "events_versions_local"} {
			testkit.NoError(t, shard.Client("xpd").Exec(t.Context(), `ALTER TABLE xpd.`+table+` DROP COLUMN sender`))
		}
	}
	testkit.NoError(t, open(t, shards.URL("xpd")).Write(t.Context(), batchOf(3)))
	expect(t, shards[1], `SELECT countIf(isNull(sender)) FROM xpd.events`, "150")
}

func TestCluster_rejectsAnAddressThatDoesNotMatch(t *testing.T) {
	t.Parallel()
	shards, outsider := clickhousetest.StartCluster(t, 2), clickhousetest.Start(t)
	open(t, shards.URL("sharded"))
	open(t, shards[1].URL("single"))
	first, both := shards[0].Endpoint, shards[0].Endpoint+","+shards[1].Endpoint
	alias := strings.Trim(strings.TrimPrefix(startProxy(t, shards[0], "", func(_ http.ResponseWriter, _ *http.Request, sql string) string {
		return sql
	}), "clickhouse:"), "/")
	for to, want := range map[string]string{
		both + "/xpd":                                           "add ?cluster=NAME",
		both + "/xpd?cluster=":                                  "the cluster option must be a name",
		both + "/xpd?cluster=a'b":                               "the cluster option must be a name",
		both + ",/xpd?cluster=shards":                           "must have the form",
		both + "/xpd?cluster=other":                             `has no cluster "other"`,
		both + "/xpd?cluster=replicas":                          "has replicas",
		first + "/xpd?cluster=shards":                           "has 2 shards, but the address lists 1",
		first + "," + first + "/xpd?cluster=shards":             "listed twice",
		first + "," + outsider.Endpoint + "/xpd?cluster=shards": outsider.Endpoint + " has no cluster",
		first + "," + alias + "/aliased?cluster=shards":         "is listed in the sink's address",
		both + "/single?cluster=shards":                         "give the sink a new database",
		first + "/sharded":                                      "belongs to a sharded sink",
	} {
		_, err := clickhouse.Open(t.Context(), pipeline.Sink{Name: "house", To: "clickhouse://" + to}, key(""))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", to, err, want)
		}
	}
	expect(t, shards[0], `SELECT count() FROM system.databases WHERE name IN ('xpd', 'single')`, "0")

	withUser := pipeline.Sink{To: "clickhouse://shop@" + both + "/sharded?cluster=shards&tls=off"}
	w, err := clickhouse.Open(t.Context(), withUser, key(clickhousetest.Password))
	testkit.NoError(t, err)
	defer w.Close()
	testkit.NoError(t, w.Write(t.Context(), batch(1, 1, record("units", 1, 1, "u", "unit_key", "u"))))
}

func TestCluster_neverTruncatesASubqueryForTheShards(t *testing.T) {
	t.Parallel()
	shards := clickhousetest.StartCluster(t, 2)
	session, end, err := shards[0].Client("default").Session(t.Context())
	testkit.NoError(t, err)
	defer end(t.Context())
	n, err := session.Number(t.Context(), `
		SELECT count() FROM cluster('shards', system, one) WHERE toUInt64(dummy + 999999) GLOBAL IN (SELECT number FROM numbers(1000000))
		SETTINGS max_rows_to_transfer = 10`)
	if err == nil || !strings.Contains(err.Error(), "exceeded") {
		t.Errorf("the query counts %d of 2 rows, %v; want an error about the limit", n, err)
	}
}
