package loader_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report"
)

const purchases = "to: {events: {unit: u, occurred_at: at, items_total: sum, amounts: major, currency: EUR, order: o}}\n"

// orderLoader loads CSV lines with the columns order, unit, time and total, and returns the warnings of the load.
type orderLoader func(lines ...string) string

// newFeedLoader returns an orderLoader that writes a new file for the feed, which must have been applied.
func (b *fixture) newFeedLoader() orderLoader {
	files := 0
	return func(lines ...string) string {
		b.t.Helper()
		files++
		b.writeFile(fmt.Sprintf("%03d.csv", files), "o,u,at,sum "+strings.Join(lines, " "))
		f := b.runFeed()
		b.expectContains(f.LastRun.Error, "")
		return strings.Join(f.Files[0].Remarks, "; ")
	}
}

// newImportLoader returns an orderLoader that does what xpd import and the console's upload do.
func (b *fixture) newImportLoader(change ...func(*csvimport.Events)) orderLoader {
	c, err := client.New([]string{b.node.URL}, nil)
	testkit.NoError(b.t, err)
	how := csvimport.Events{UnitType: "user", UnitColumn: "u", OccurredAtColumn: "at", ItemsTotalColumn: "sum", Currency: "EUR", OrderColumn: "o"}
	how.WholeAmounts = "major"
	for _, f := range change {
		f(&how)
	}
	path := filepath.Join(b.t.TempDir(), "orders.csv")
	return func(lines ...string) (remarks string) {
		b.t.Helper()
		testkit.NoError(b.t, os.WriteFile(path, []byte("o,u,at,sum\n"+strings.Join(lines, "\n")), 0o600))
		o := csvimport.Options{File: path, Rejects: path + ".rejects", Remark: func(text string) { remarks += text + "; " }}
		result, err := csvimport.ImportEvents(b.t.Context(), c, o, how)
		if err != nil || result.Rejected > 0 || result.Inserted+result.Present != result.Lines {
			b.t.Fatalf("import of %q: %+v, %v", lines, result, err)
		}
		return remarks
	}
}

// readOrder returns the total that counts for each buyer of an order, such as "ann=100".
func (b *fixture) readOrder(order string) string {
	b.t.Helper()
	rows, err := b.pool.Query(b.t.Context(), `
		SELECT coalesce(u.id, 'erased'), items_total, occurred_at, received_at FROM event e LEFT JOIN unit u ON u.key = e.unit_key
		WHERE order_id = $1 AND e.type = 'purchase' AND items_total >= 0`, order)
	testkit.NoError(b.t, err)
	var buyer string
	var total experiment.OrderTotal
	totals := map[string][]experiment.OrderTotal{}
	_, err = pgx.ForEachRow(rows, []any{&buyer, &total.ItemsTotal, &total.OccurredAt, &total.ReceivedAt}, func() error {
		totals[buyer] = append(totals[buyer], total)
		return nil
	})
	testkit.NoError(b.t, err)
	testkit.NoError(b.t, rows.Err())
	var all []string
	for _, buyer := range slices.Sorted(maps.Keys(totals)) {
		all = append(all, fmt.Sprint(buyer, "=", experiment.Standing(totals[buyer]).ItemsTotal/100))
	}
	return strings.Join(all, " ")
}

func (b *fixture) expectOrder(order, want string) {
	b.t.Helper()
	if got := b.readOrder(order); got != want {
		b.t.Errorf("order %s counts as %q, want %q", order, got, want)
	}
}

// orderLine turns "ann:100" or "ann:100:11" into a line. The last part is the hour, by default 10.
func orderLine(order, row string) string {
	parts := append(strings.Split(row, ":"), "10")
	hour, _ := strconv.Atoi(parts[2])
	return fmt.Sprintf("%s,%s,%s,%s", order, parts[0], time.Date(2026, time.January, 1, hour, 0, 0, 0, time.UTC).Format(time.RFC3339), parts[1])
}

func TestOrders_lastLoadWins(t *testing.T) {
	t.Parallel()
	cases := []struct{ name, files, want, remark string }{ // A | separates the files.
		{"total-returns", "ann:100 | ann:60 | ann:100", "ann=100", ""},
		{"total-returns-twice", "ann:100 | ann:60 | ann:100 | ann:60", "ann=60", ""},
		{"total-returns-in-one-file", "ann:100 ann:60 ann:100", "ann=100", "are not added up"},
		{"history-is-loaded-again", "ann:100 ann:60 | ann:100 ann:60", "ann=60", "are not added up"},
		{"later-timestamp-wins", "ann:100 | ann:60:11 | ann:100", "ann=60", ""},
		{"earlier-row-is-overruled", "ann:100:11 | ann:60:-30", "ann=100", "older than the order's stored total"},
		{"earlier-row-moves-the-placing", "ann:100:11 | ann:100:-30", "ann=100", "older than the order's stored total"},
		{"old-cancellation-stays-old", "ann:0 | ann:100:11 | ann:0", "ann=100", ""},
		{"cancellation-stays", "ann:100 | ann:0 | ann:100", "ann=0", "a cancellation with the same timestamp"},
		{"buyer-changes", "ann:100 | ben:100", "ben=100", ""},
		{"buyer-and-total-return", "ann:100 | ann:60 | ben:60 | ben:100 | ann:100", "ann=100", ""},
		{"first-file-returns", "ann:100 | ann:60 | ben:60 | ann:100", "ann=100", ""},
		{"first-file-returns-after-two-moves", "ann:100 | ann:60 | ben:60 | ben:50 | cem:50 | ann:100", "ann=100", ""},
		{"first-buyer-returns-with-a-new-total", "ann:100 | ben:100 | ann:70", "ann=70", ""},
		{"moved-row-matches-no-buyer", "ann:100 | ben:100 | cem:5:11 | ann:100", "ben=100 cem=5", "reports ignore the row"},
		{"total-changes-after-a-refund", "ann:120 | ann:-10:11 | ann:110", "ann=110", "earlier refunds are still subtracted"},
		{"refund-changes", "ann:120 | ann:-10:11 | ann:-15:11", "ann=120", "both refunds are subtracted"},
		{"second-refund", "ann:120 | ann:-10:11 | ann:120 ann:-10:11 ann:-15:12", "ann=120", ""},
		{"refund-stays-behind", "ann:100 ann:-20:11 | ben:100", "ben=100", "the earlier buyer keeps refunds"},
		{"other-total", "ann:100 | ben:60", "ann=100 ben=60", "another unit has the same order ID"},
		{"other-time", "ann:100 | ben:100:11", "ann=100 ben=100", "another unit has the same order ID"},
		{"two-payers", "ann:50 | ben:50 cem:50", "ann=50 ben=50 cem=50", "under several units"},
		{"numbered-per-customer", "ann:9 ben:9 | cem:9", "ann=9 ben=9 cem=9", "another unit has the same order ID"},
	}
	for _, way := range []string{"feed", "import"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			load := b.newImportLoader()
			if way == "feed" {
				b.startRunner()
				b.applyFeed(purchases)
				load = b.newFeedLoader()
			}
			for _, tt := range cases {
				var lines []string
				var remarks string
				for file := range strings.SplitSeq(tt.files, "|") {
					lines = nil
					for row := range strings.FieldsSeq(file) {
						lines = append(lines, orderLine(tt.name, row))
					}
					remarks = load(lines...)
				}
				b.expectOrder(tt.name, tt.want)
				if !strings.Contains(remarks, tt.remark) || tt.remark == "" && strings.Contains(remarks, tt.name) {
					t.Errorf("%s: the warnings are %q, want %q", tt.name, remarks, tt.remark)
				}
				if way == "import" {
					events := b.query(`SELECT count(*) FROM event`)
					load(lines...)
					b.expectQuery(`SELECT count(*) FROM event`, events)
					b.expectOrder(tt.name, tt.want)
				}
			}
		})
	}
}

func TestOrders_filesDoNotOverruleOthers(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	ctx, store, load := t.Context(), b.node.Store, b.newImportLoader()
	void := func(where string) {
		id, err := experiment.ParseEventID(b.query(`SELECT id FROM event WHERE ` + where))
		testkit.NoError(b.t, err)
		testkit.NoError(b.t, store.VoidEvent(t.Context(), id))
	}

	load(orderLine("api", "ann:100"))
	_, err := store.Record(ctx, []experiment.Event{{
		ID: experiment.EventID(uuid.New()), Unit: experiment.Unit{Type: "user", ID: "ann"}, Type: "purchase", Order: "api",
		OccurredAt: time.Date(2026, 1, 1, 10, 0, 0, 0, time.UTC), ItemsTotal: new(int64(6000)), Currency: "EUR",
	}})
	testkit.NoError(b.t, err)
	load(orderLine("api", "ann:100"))
	b.expectOrder("api", "ann=60")

	load(orderLine("void", "ann:100"), orderLine("void", "ann:60"))
	void(`order_id = 'void' AND items_total = 6000`)
	load(orderLine("void", "ann:60"))
	b.expectOrder("void", "ann=100")

	load(orderLine("voided-buyer", "ann:100"))
	void(`order_id = 'voided-buyer'`)
	load(orderLine("voided-buyer", "ben:100"))
	load(orderLine("voided-buyer", "ann:100"))
	b.expectOrder("voided-buyer", "ben=100")

	load(orderLine("erased", "eva:100"))
	load(orderLine("erased", "ben:100"))
	_, err = store.ForgetUnit(ctx, experiment.Unit{Type: "user", ID: "eva"})
	testkit.NoError(b.t, err)
	load(orderLine("erased", "eva:100"))
	b.expectOrder("erased", "ben=100")

	load(orderLine("two-unit-types", "ann:100"))
	b.newImportLoader(func(e *csvimport.Events) { e.UnitType = "device" })(orderLine("two-unit-types", "phone:100"))
	b.expectOrder("two-unit-types", "ann=100 phone=100")
}

func TestOrders_summedLines(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	load := b.newFeedLoader()
	first, second, refund := orderLine("1", "ann:100"), orderLine("1", "ann:20"), orderLine("1", "ann:-10:11")
	b.expectContains(load(first, second), "")
	load(refund)
	b.expectContains(load(first, second, refund), `order "1": the total changed, and the order's earlier refunds are still subtracted`)

	const nested = `{"orders":[{"id":"%s","u":"ann","at":"2026-01-01","off":5,"sum":60,"lines":[{"p":20,"d":{"off":1}},{"p":20,"d":{"off":1}},{"p":20,"d":{"off":1}}]}]}`
	const xml = `<order><id>%s</id><u>ann</u><at>2026-01-01</at><off>5</off><line><p>20</p></line><line><p>40</p></line></order>`
	const unnamed = `{"id":"%s","u":"ann","at":"2026-01-01","off":5,"lines":[{"p":20},{"p":40}]}`
	for i, tt := range []struct{ file, rows, parent, total, discounts, want string }{
		{unnamed, "lines", "_parent", "p", "_parent.off", "6000,500"},
		{nested, "orders.lines", "orders", "p", "Orders.Off", "6000,500"},
		{nested, "orders.lines", "orders", "orders.sum", "d.off", "6000,300"},
		{xml, "line", "order", "p", "order.off", "6000,500"},
	} {
		order := fmt.Sprint("nested", i)
		b.applyFeed(fmt.Sprintf("read: {time_zone: UTC, rows: %s}\nto: {events: {unit: %[2]s.u, order: %[2]s.id, occurred_at: %[2]s.at, "+
			"items_total: %s, discounts: %s, amounts: major, currency: EUR, sum_lines: true}}", tt.rows, tt.parent, tt.total, tt.discounts))
		b.writeFile(order+".csv", fmt.Sprintf(tt.file, order))
		b.expectContains(b.runFeed().LastRun.Error, "")
		b.expectQuery(`SELECT items_total, discounts FROM event WHERE order_id = '`+order+`'`, tt.want)
	}
	// Release 0.3 derived the ID from the discount of each XML line.
	b.expectQuery(`SELECT id FROM event WHERE order_id = 'nested3'`, csvimport.Events{UnitType: "user"}.ID(client.ImportedEvent{
		Unit: "ann", Type: "purchase", OccurredAt: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		ItemsTotal: new(int64(6000)), Discounts: new(int64(1000)), Currency: "EUR", OrderID: "nested3",
	}))
}

func TestGiveBack_replacesNoNewerOrder(t *testing.T) {
	t.Parallel()
	cases := []struct{ name, files, want string }{ // The retry replaces x with 1.
		{"newer-total", "ann:x00 | ann:60", "ann=60"},
		{"newer-buyer", "ann:x00 | ben:100", "ben=100"},
		{"moved-since", "ann:60 | ann:x00:11 | ben:60", "ben=60"},
		{"older-total", "ann:60 | ann:x00", "ann=100"},
		{"later-timestamp", "ann:x00:11 | ann:60", "ann=100"},
		{"same-total", "ann:x00 | ann:100", "ann=100"},
		{"two-rejected-versions", "ann:x00 | ann:x0", "ann=10"},
	}
	for _, to := range []string{purchases, orders} {
		b := newFixture(t)
		b.startRunner()
		b.applyFeed(to + "max_rejects: 100%")
		load, files := b.newFeedLoader(), make([][]string, 3)
		for _, tt := range cases {
			for i, row := range strings.Split(tt.files, " | ") {
				files[i] = append(files[i], orderLine(tt.name, row))
			}
		}
		for _, lines := range files {
			load(lines...)
		}
		b.applyFeed(to + `columns: {sum: 'sum.replace("x", "1")'}`)
		_, err := b.GiveBack(t.Context(), "f", nil)
		b.expectContains(b.awaitRuns(err).LastRun.Error, "")
		for _, tt := range cases {
			b.expectOrder(tt.name, tt.want)
		}
		b.expectQuery(`SELECT cells[1] FROM feed_reject WHERE reason LIKE '%could overwrite%' AND NOT back ORDER BY 1`, "moved-since newer-buyer newer-total")
		b.expectQuery(`SELECT count(*) FROM feed_reject`, "3")
	}
}

func TestOrders_lineItemsGetARemark(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	for i, change := range []func(*csvimport.Events){
		func(e *csvimport.Events) { e.ItemColumn = "sum" },
		func(e *csvimport.Events) { e.IDColumn = "sum" },
	} {
		order := fmt.Sprint(i + 1)
		remarks := b.newImportLoader(change)(orderLine(order, "ann:10"), orderLine("other", "ann:10"), orderLine(order, "ann:20"), orderLine(order, "ann:30"))
		b.expectContains(remarks, `2 rows repeated the order ID of an earlier row, first for order "`+order+`"`)
	}
}

func TestOrders_withIDColumnOrWithoutTime(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	load := b.newImportLoader(func(e *csvimport.Events) { e.IDColumn = "sum" })
	for _, row := range []string{"ann:100", "ann:60", "ann:100"} {
		load(orderLine("first-id-wins", row))
	}
	b.expectOrder("first-id-wins", "ann=60")
	for _, buyer := range []string{"cem", "dan", "cem"} {
		load(orderLine("moves", buyer+":70"))
		b.expectOrder("moves", buyer+"=70")
	}
	load = b.newImportLoader(func(e *csvimport.Events) { e.OccurredAtColumn = "" })
	for _, row := range []string{"ann:100", "ann:60", "ann:100", "ann:100"} {
		load(orderLine("no-time", row))
	}
	b.expectQuery(`SELECT items_total FROM event WHERE order_id = 'no-time' ORDER BY received_at`, "10000 6000 10000")
}

func TestReload_changesNoOrderAndSkipsArchivedMonths(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(purchases)
	load := b.newFeedLoader()
	load(orderLine("amount", "ann:100"), orderLine("buyer", "ann:100"), "old,ann,2025-05-01T00:00:00Z,5")
	old := time.Now().Add(-48 * time.Hour)
	testkit.NoError(b.t, os.Chtimes(b.dir+"/001.csv", old, old))
	load(orderLine("amount", "ann:60"), orderLine("buyer", "ben:100"))
	b.execute(`DELETE FROM event WHERE order_id = 'old'; INSERT INTO moved_month VALUES ('2025-05', now(), 1, 0)`)

	f := b.awaitRuns(b.Run(t.Context(), "f", client.FeedRange{From: old.Add(-time.Hour), To: old.Add(time.Hour)}))
	b.expectContains(strings.Join(f.Files[0].Remarks, ""), "the reload skipped 1 event in months that xpd archive has removed")
	b.expectOrder("amount", "ann=60")
	b.expectOrder("buyer", "ben=100")
	b.expectOrder("old", "")

	b.execute(`UPDATE feed_file SET state = 'loading', parts = 0 WHERE name = '001.csv'`) // This simulates a failover during the reload.
	b.runFeed()
	b.expectOrder("amount", "ann=60")
	b.expectOrder("old", "")

	b.writeFile("002.csv", "o,u,at,sum "+orderLine("amount", "ann:100")) // New content is loaded as new, even if a reload finds it.
	b.awaitRuns(b.Run(t.Context(), "f", client.FeedRange{From: old.Add(time.Hour)}))
	b.expectOrder("amount", "ann=100")

	b.expectContains(load("late,ann,2025-05-02T00:00:00Z,5"), "archived events may be in the database again")
	b.expectOrder("late", "ann=5")
}

// The rows in this test are those that release 0.3 stores.
func TestUpgrade_loadsNothingAgain(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.applyFeed(purchases)
	const line = "K1,ann,2026-01-01T00:00:00Z,100"
	b.writeFile("a.csv", "o,u,at,sum "+line)
	info, err := os.Stat(b.dir + "/a.csv")
	testkit.NoError(b.t, err)
	ann := [16]byte(experiment.Unit{Type: "user", ID: "ann"}.Key())
	b.execute(`INSERT INTO unit VALUES ($1, 'user', 'ann')`, ann)
	b.execute(`INSERT INTO event (id, unit_key, type, occurred_at, received_at, items_total, currency, order_id, sender)
		VALUES ('9a5ec53a-aae8-5fd9-992f-468c3e12cb12', $1, 'purchase', '2026-01-01Z', '2026-01-02Z', 10000, 'EUR', 'K1', 1)`, ann)
	// The checksum is wrong on purpose, so that reading the file would load it again.
	b.execute(`INSERT INTO feed_file SELECT id, 'a.csv', $1, $2, 'sum', gen_random_uuid(), '', now(), 1, 'loaded', '{}', '{}' FROM feed`,
		fmt.Sprint(info.Size(), " ", info.ModTime().UnixNano()), info.ModTime())
	b.startRunner()
	for range 2 {
		if run := b.runFeed().LastRun; run.Files != 0 || run.Error != "" {
			t.Errorf("a run after the upgrade: %+v", run)
		}
	}
	load := b.newImportLoader()
	load(line)
	b.expectQuery(`SELECT count(*) FROM event`, "1")

	b.expectContains(load(strings.Replace(line, "ann", "ben", 1)), "corrected the buyer of 1 order")
	b.expectOrder("K1", "ben=100")
	load(line)
	b.expectOrder("K1", "ann=100")
}

// recordingSink keeps the records that the outbox sends.
type recordingSink struct {
	mu      sync.Mutex
	records []pipeline.Record
}

func (s *recordingSink) Write(_ context.Context, b pipeline.Batch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = append(s.records, b.Records...)
	return nil
}

func (*recordingSink) Close() error { return nil }

// sumSales adds up the last received total of each order, as a consumer of the sink would.
func (s *recordingSink) sumSales() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	sales := map[string]int64{}
	if len(s.records) == 0 {
		return sales
	}
	generation, _ := s.records[0].Values[0].(int64)
	tables := pipeline.Current(s.records, pipeline.Place{Generation: generation, Position: 1 << 60})
	latest := map[[2]any]pipeline.Record{}
	for _, r := range tables["events"] {
		order := [2]any{r.Value("unit_key"), r.Value("order_id")}
		was, seen := latest[order]
		if r.Value("type") == "purchase" && (!seen || r.Value("received_at").(time.Time).After(was.Value("received_at").(time.Time))) {
			latest[order] = r
		}
	}
	for order, r := range latest {
		sales[fmt.Sprint(tables["units"][order[0].(string)].Value("unit_id"))] += r.Value("items_total").(int64)
	}
	return sales
}

func (b *fixture) startSink() *recordingSink {
	sink, store := &recordingSink{}, outbox.Store{DB: b.DB}
	runner := outbox.New(outbox.Options{
		Store: store, Tick: 20 * time.Millisecond, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		Here:  func() (outbox.Term, bool) { return outbox.Term{Epoch: 1, Timeline: 1}, true },
		Judge: func(outbox.Term) (past outbox.Past) { return past },
		Open:  func(context.Context, pipeline.Sink) (pipeline.Writer, error) { return sink, nil },
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = runner.Run(b.t.Context()) })
	b.t.Cleanup(wg.Wait)
	definition, err := pipeline.Sink{Name: "lake", To: "https://sink.example/lake", Tables: []string{"events", "units"}}.Checked()
	testkit.NoError(b.t, err)
	definition.Every = 0
	testkit.NoError(b.t, store.Add(b.t.Context(), definition, nil, true))
	return sink
}

// startExperimentByBuyer starts the experiment e, whose treatments ann and ben each have the unit of that name.
func (b *fixture) startExperimentByBuyer(exposed time.Time) {
	ctx, store, buyers := b.t.Context(), b.node.Store, []string{"ann", "ben"}
	_, err := store.CreateLayer(ctx, experiment.Layer{Key: "l", UnitType: "user"})
	testkit.NoError(b.t, err)
	_, err = store.CreateExperiment(ctx, experiment.Definition{
		Key: "e", Layer: "l", Treatments: []experiment.Treatment{{Key: "ann", Control: true, Weight: 1}, {Key: "ben", Weight: 1}},
		Metrics: []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}},
	})
	testkit.NoError(b.t, err)
	_, err = store.MoveExperiment(ctx, "e", experiment.StateRunning, 0)
	testkit.NoError(b.t, err)
	for _, buyer := range buyers { // Each treatment has one unit, so the treatment's mean is that unit's sales.
		rows := []experiment.ImportedAssignment{{Unit: experiment.Unit{Type: "user", ID: buyer}, Treatment: buyer, At: exposed}}
		_, err = store.ImportAssignments(ctx, experiment.AssignmentImport{Experiment: "e", UnitType: "user", Exposed: true, Rows: rows})
		testkit.NoError(b.t, err)
	}
}

// Random corrections arrive through a feed and through imports. After each file, the report from
// PostgreSQL, the report from the report engine and a sink must all show the latest version of each order.
func TestOrders_reportsAndSinksShowCorrections(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	ctx, buyers, exposed := t.Context(), []string{"ann", "ben"}, time.Now().Add(-2*time.Hour)
	b.startExperimentByBuyer(exposed)
	reporters := map[string]*report.Reporter{"postgresql": b.node.Reporter, "duckdb": apitest.Serve(t, b.pool, apitest.WithEngine(t)).Reporter}
	sink := b.startSink()
	b.startRunner()
	b.applyFeed(purchases)

	loaders, random := []orderLoader{b.newFeedLoader(), b.newImportLoader()}, rand.New(rand.NewPCG(52, 1))
	orders := make([]struct{ buyer, total int }, 4)
	for step := range 10 {
		var lines []string
		want := map[string]int64{}
		for i := range orders {
			o := &orders[i]
			if i > 0 && random.IntN(2) == 0 { // The first order never changes its buyer, so that the report always has a currency.
				o.buyer = 1 - o.buyer
			} else {
				o.total = random.IntN(3)
			}
			lines = append(lines, fmt.Sprintf("o%d,%s,%s,%d", i, buyers[o.buyer], exposed.Add(time.Hour).UTC().Format(time.RFC3339), 10+o.total))
			want[buyers[o.buyer]] += int64(10+o.total) * 100
		}
		loaders[step%2](lines...)
		for engine, reporter := range reporters {
			r, err := reporter.ReportWith(ctx, "e", report.Settings{Afresh: true})
			testkit.NoError(b.t, err)
			if r.Engine != engine {
				t.Fatalf("step %d: the report comes from %q, want %s", step, r.Engine, engine)
			}
			for i, buyer := range buyers {
				if got := r.Metrics[0].Results[i].Value.Value; got != float64(want[buyer]) {
					t.Fatalf("step %d, %s: %s has sales of %v, want %d after %q", step, engine, buyer, got, want[buyer], lines)
				}
			}
		}
		b.awaitFeed(fmt.Sprint("the sink to have ", want), func(client.Feed) bool { return maps.Equal(sink.sumSales(), want) })
	}
}
