package loader_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

const (
	numbers = "to: {table: {name: t, columns: {n: integer}}}\n"
	counted = "after: CREATE TABLE IF NOT EXISTS seen (n int); INSERT INTO seen SELECT count(*) FROM t\n"
	orders  = "to: {events: {unit: u, occurred_at: at, items_total: sum, amounts: major, currency: EUR, order: o, sum_lines: true}}\n"
)

// Each part is stored exactly once, even if runners are killed or run concurrently. A trigger records every insert, so that the table's
// key cannot hide a part that is stored twice.
func TestParts_onceAcrossDeathsAndRivals(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	_, kill := b.startRunner()
	b.applyFeed(numbers + counted)
	b.writeFile("a.csv", "n 0")
	b.runFeed()
	_, err := b.pool.Exec(t.Context(), `
		CREATE TABLE tried (n int);
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO tried VALUES (NEW.n); RETURN NEW; END $$;
		CREATE TRIGGER note BEFORE INSERT ON feeds.t FOR EACH ROW EXECUTE FUNCTION note()`)
	testkit.NoError(b.t, err)
	lines := "n"
	for i := range 60 {
		lines += fmt.Sprint(" ", i+1)
	}
	b.writeFile("b.csv", lines+" x")
	b.writeFile("c.csv", "n 61")
	testkit.NoError(b.t, b.Run(t.Context(), "f", client.FeedRange{}))
	for _, rows := range []int64{2, 14} {
		b.awaitFeed("some parts", func(f client.Feed) bool { return f.Running != nil && f.Running.Rows >= rows || f.Answered >= f.Asked })
		kill()
		_, kill = b.startRunner()
	}
	b.startRunner()
	if run := b.awaitRuns(nil).LastLoad; run.FeedCounts != (client.FeedCounts{Lines: 62, Rows: 61, Rejected: 1}) || run.Files != 2 || run.Error != "" {
		t.Errorf("the run: %+v", run)
	}
	b.runFeed()
	b.expectQuery(`SELECT count(*), count(DISTINCT n) FROM tried`, "61,61")
	b.expectQuery(`SELECT file, line, reason LIKE '%is not a number' FROM feed_reject`, "b.csv,62,t")
	b.expectQuery(`SELECT n FROM feeds.seen ORDER BY n`, "1 62")
}

func TestFiles_touchedChangedAndReloaded(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(numbers + counted)
	old := time.Now().Add(-48 * time.Hour)
	b.writeFile("a.csv", "n 1 2 3")
	b.writeFile("b.csv", "n 4")
	b.runFeed()
	testkit.NoError(b.t, os.Chtimes(b.dir+"/a.csv", old, old))
	b.runFeed()
	b.expectQuery(`SELECT n FROM feeds.seen`, "4")
	b.writeFile("b.csv", "n 5 6")
	b.runFeed()
	b.applyFeed("columns: {m: int(n) * 10}\nto: {table: {name: t, columns: {n: integer, m: integer}}}")
	b.awaitRuns(b.Run(t.Context(), "f", client.FeedRange{From: old.Add(-time.Hour), To: old.Add(time.Hour)}))
	b.expectQuery(`SELECT n, m FROM feeds.t ORDER BY n`, "1,10 2,20 3,30 5, 6,")
	testkit.NoError(b.t, os.Truncate(b.dir+"/b.csv", 0))
	b.runFeed()
	b.expectQuery(`SELECT count(*) FROM feeds.t`, "5")
	b.applyFeed("to: {table: {name: t, columns: {n: text}}}")
	b.writeFile("c.csv", "n 7")
	b.expectContains(b.runFeed().LastRun.Error, "table feeds.t: the column n already has the type bigint")
}

func TestFile_waitsWhileItIsWritten(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(numbers + "from: {address: " + b.dir + ", settle: 1h}")
	b.writeFile("a.csv", "n 1")
	ahead := time.Now().Add(24 * time.Hour) // The source's clock is ahead.
	testkit.NoError(b.t, os.Chtimes(b.dir+"/a.csv", ahead, ahead))
	if run := b.runFeed().LastRun; run.Waiting != 1 || run.Lines != 0 {
		t.Errorf("the first run: %+v", run)
	}
	b.ahead.Add(int64(61 * time.Minute))
	b.awaitFeed("the file", func(f client.Feed) bool { return f.LastLoad != nil })
}

func TestRejects_stopTheFeedAndCanBeRetried(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	r, _ := b.startRunner()
	b.applyFeed(orders + "max_rejects: 10%")
	b.writeFile("a.csv", "o,u,at,sum 1,ann,2026-01-01,5 1,ann,2026-01-01,two 2,ben,2026-01-01,1 3,cem.0,2026-01-01,7 4,1.0,2026-01-01,9")
	b.writeFile("b.csv", "o,u,at,sum 5,dan,2026-01-02,3")
	b.expectContains(b.runFeed().Trouble, "stopped: a.csv: 3 of 5 lines were rejected, which is more than max_rejects (10%), so nothing was loaded from the file; line 3: sum must be")
	b.awaitFeed("the finding", func(client.Feed) bool {
		return strings.Join(r.Troubles(), "") == "f (stopped by too many rejected rows)"
	})
	b.awaitRuns(b.Resume(t.Context(), "f", client.FeedResumption{Skip: true}))
	if taken, err := b.GiveBack(t.Context(), "f", nil); taken != 0 || err != nil {
		t.Errorf("%d rows of a skipped file were retried, want 0: %v", taken, err)
	}
	const totals = `SELECT order_id, items_total FROM event ORDER BY 1`
	b.expectQuery(totals, "5,300")

	b.applyFeed(orders + "max_rejects: 60%")
	b.writeFile("a.csv", "o,u,at,sum 1,ann,2026-01-01,5 1,ann,2026-01-01,two 2,ben,2026-01-01,1 3,cem,2026-01-01,7 4,1.0,2026-01-01,9")
	b.runFeed()
	rejects, err := b.Rejects(t.Context(), "f", 0)
	testkit.NoError(b.t, err)
	rejects[1].Cells[3] = "2"
	_, err = b.GiveBack(t.Context(), "f", rejects[1:])
	b.awaitRuns(err)
	b.expectQuery(totals, "1,700 2,100 3,700 5,300")
	b.applyFeed(orders + "columns: {u: id(u)}")
	_, err = b.GiveBack(t.Context(), "f", nil)
	if f := b.awaitRuns(err); f.Rejects != 0 {
		t.Errorf("%d rejects are left", f.Rejects)
	}
	b.expectQuery(totals, "1,700 2,100 3,700 4,900 5,300")
}

func TestAfter_readsXpdTablesAndWritesFeedSchema(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.writeFile("a.csv", "n 1")
	for sql, want := range map[string]string{
		"DELETE FROM event":                           "permission denied for table event; a feed's SQL can read xpd's tables, but can write only in the schema feeds",
		"RESET ROLE; CREATE TABLE public.mine ()":     "permission denied for schema public",
		"SELECT text FROM feed":                       "permission denied",
		"ALTER TABLE t ADD x int":                     "must be owner",
		"CREATE TABLE half (); SELECT nothing":        `line 1 of the SQL: column "nothing" does not exist`,
		"UPDATE t SET n = (SELECT count(*) FROM run)": "",
	} {
		b.applyFeed(numbers + "after: " + sql)
		b.expectContains(b.runFeed().LastRun.Error, want)
	}
	b.expectQuery(`SELECT n, to_regclass('feeds.half') FROM feeds.t`, "0,")
}

func TestHTTP_windowsRetriesAndLateness(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var asked []string
	answers := []string{`[{"n":1}]`, "", "", `[{"n":1},{"n":2}]`}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		asked = append(asked, r.URL.RawQuery)
		if answers = append(answers, "[]"); answers[len(asked)-1] == "" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, answers[len(asked)-1])
	}))
	defer server.Close()
	b := newFixture(t)
	today := time.Now().UTC().Truncate(24 * time.Hour).Add(24 * time.Hour)
	b.ahead.Store(int64(time.Until(today.Add(time.Hour))))
	r, _ := b.startRunner()
	b.applyFeed("to: {table: {name: t, columns: {n: integer}, key: n}}\nschedule: every 1d\nretries: 1\nfrom: {start: 2026-01-01, address: '" + server.URL + "?{{since.date}}'}")
	last := b.awaitRuns(nil).LastRun
	for _, step := range []struct {
		later          time.Duration
		state, trouble string
	}{
		{24 * time.Hour, "failing", ""}, {time.Minute, "failing", "f (still failing after"}, {24 * time.Hour, "waiting", ""}, {27 * time.Hour, "late", "f (late: no new data"},
	} {
		b.ahead.Add(int64(step.later))
		f := b.awaitFeed("the next run", func(f client.Feed) bool { return f.LastRun.Ended.After(last.Ended) })
		b.expectContains(f.State, step.state)
		b.awaitFeed("the finding "+step.trouble, func(client.Feed) bool {
			said := strings.Join(r.Troubles(), "")
			return strings.HasPrefix(said, step.trouble) && (said == "") == (step.trouble == "")
		})
		last = f.LastRun
	}
	mu.Lock()
	defer mu.Unlock()
	b.expectContains(strings.Join(asked, " "), "2026-01-01"+strings.Repeat(" "+today.Format(time.DateOnly), 3)+" "+today.AddDate(0, 0, 2).Format(time.DateOnly))
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "1 2")
}

// startExperiment starts the experiment "e" with an eligibility rule, and returns a client of the node.
func (b *fixture) startExperiment(rule string) *client.Client {
	ctx, store := b.t.Context(), b.node.Store
	_, err := store.CreateLayer(ctx, experiment.Layer{Key: "l", UnitType: "user"})
	testkit.NoError(b.t, err)
	e, err := store.CreateExperiment(ctx, experiment.Definition{
		Key: "e", Layer: "l", Eligible: rule, Slots: []experiment.SlotRange{{From: 0, To: experiment.SlotCount}},
		Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
		Metrics:    []experiment.Metric{{Key: "m", Kind: "conversion", Event: "click"}},
	})
	testkit.NoError(b.t, err)
	_, err = store.MoveExperiment(ctx, "e", experiment.StateRunning, e.Version)
	testkit.NoError(b.t, err)
	c, err := client.New([]string{b.node.URL}, nil)
	testkit.NoError(b.t, err)
	return c
}

func TestAssignments_conflictsCountAsRejects(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.startExperiment("")
	b.applyFeed("to: {assignments: {experiment: e, unit: u, treatment: t}}\nmax_rejects: 20%")
	b.writeFile("a.csv", "u,t ann,a ben,b ann,b cem,c dan,a")
	b.expectContains(b.runFeed().Trouble, "2 of 5 lines were rejected, which is more than max_rejects (20%), and the earlier lines are already loaded")
	b.expectQuery(`SELECT count(*) FROM exposure`, "2")
	b.expectContains(b.awaitRuns(b.Resume(t.Context(), "f", client.FeedResumption{})).State, "waiting")
	b.expectQuery(`SELECT count(*) FROM exposure`, "3")
	b.expectQuery(`SELECT line, reason FROM feed_reject ORDER BY 1`, `4,"conflict: the unit already has the treatment a" 5,"unknown treatment c"`)
}

func TestAttributes(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	c, ctx := b.startExperiment(`country == "DE" || plan == "gold" && orders > 2`), t.Context()
	reason := func(id string, attributes map[string]any) string {
		t.Helper()
		a, err := b.node.Store.Decide(ctx, experiment.Question{Unit: experiment.Unit{Type: "user", ID: id}, Attributes: attributes})
		testkit.NoError(b.t, err)
		return string(a.Decisions[0].Reason)
	}
	abroad, home := map[string]any{"country": "FR"}, map[string]any{"country": "DE"}
	b.expectContains(reason("ann", abroad), "rule_failed")
	b.applyFeed("to: {attributes: {unit: u, values: {plan: text, orders: number}}}")
	b.writeFile("a.csv", "u,plan,orders ann,gold,3.0 ben,basic,9 cem,gold,5 dan,gold,5")
	b.writeFile("b.csv", "u,plan,orders ann,gold,3 dan,,5")
	if run := b.runFeed().LastLoad; run.Rows != 5 || run.Present != 1 {
		t.Errorf("the run: %+v", run)
	}
	b.expectContains(reason("ann", abroad), "assigned")
	b.expectContains(reason("ben", abroad), "not_eligible")
	b.expectContains(reason("cem", map[string]any{"country": "FR", "plan": "basic"}), "not_eligible")
	b.expectContains(reason("dan", abroad), "rule_failed")

	tx, err := b.pool.Begin(ctx)
	testkit.NoError(b.t, err)
	_, err = tx.Exec(ctx, `LOCK unit_attribute`) // A decision that read the imported attributes would now block.
	testkit.NoError(b.t, err)
	b.expectContains(reason("ben", home)+reason("eva", home), "assignedassigned")
	testkit.NoError(b.t, tx.Rollback(ctx))

	for _, id := range []string{"ann", "ben", "eva"} {
		_, err := c.Expose(ctx, client.Unit{Type: "user", ID: id}, time.Now(), "e")
		testkit.NoError(b.t, err)
	}
	b.writeFile("c.csv", "u,plan,orders ben,gold,9") // The treatment may have caused this change, so the breakdown must use the earlier value.
	b.runFeed()
	report, err := c.ReportWith(ctx, "e", content.Settings{By: "plan"})
	testkit.NoError(b.t, err)
	units := map[string]int64{}
	for _, s := range report.Segments {
		units[s.Segment] = s.Treatments[0].Exposed + s.Treatments[1].Exposed
	}
	b.expectContains(fmt.Sprint(units), "map[:1 basic:1 gold:1]")

	ann := experiment.Unit{Type: "user", ID: "ann"}
	h, err := b.node.Store.UnitHistory(ctx, ann)
	b.expectContains(fmt.Sprint(h.Attributes, err), "map[orders:{3} plan:{gold}] <nil>")
	_, err = b.node.Store.ForgetUnit(ctx, ann)
	testkit.NoError(b.t, err)
	b.expectQuery(`SELECT count(DISTINCT unit_key) FROM unit_attribute`, "3")
}
