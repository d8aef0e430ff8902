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
	"github.com/xpd-platform/xpd/report/content"
)

const (
	numbers = "to: {table: {name: t, columns: {n: integer}}}\n"
	counted = "after: CREATE TABLE IF NOT EXISTS seen (n int); INSERT INTO seen SELECT count(*) FROM t\n"
	orders  = "to: {events: {unit: u, occurred_at: at, items_total: sum, amounts: major, currency: EUR, order: o, sum_lines: true}}\n"
)

// A trigger counts what is inserted, so that a part stored twice shows although the table has a key.
func TestParts_onceAcrossDeathsAndRivals(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	_, kill := b.start()
	b.apply(numbers + counted)
	b.put("a.csv", "n 0")
	b.run()
	_, err := b.pool.Exec(t.Context(), `
		CREATE TABLE tried (n int);
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO tried VALUES (NEW.n); RETURN NEW; END $$;
		CREATE TRIGGER note BEFORE INSERT ON feeds.t FOR EACH ROW EXECUTE FUNCTION note()`)
	b.must(err)
	lines := "n"
	for i := range 60 {
		lines += fmt.Sprint(" ", i+1)
	}
	b.put("b.csv", lines+" x")
	b.put("c.csv", "n 61")
	b.must(b.Run(t.Context(), "f", client.FeedRange{}))
	for _, rows := range []int64{2, 14} {
		b.await("some parts", func(f client.Feed) bool { return f.Running != nil && f.Running.Rows >= rows || f.Answered >= f.Asked })
		kill()
		_, kill = b.start()
	}
	b.start()
	if run := b.over(nil).LastLoad; run.FeedCounts != (client.FeedCounts{Lines: 62, Rows: 61, Rejected: 1}) || run.Files != 2 || run.Error != "" {
		t.Errorf("the run: %+v", run)
	}
	b.run()
	b.expect(`SELECT count(*), count(DISTINCT n) FROM tried`, "61,61")
	b.expect(`SELECT file, line, reason LIKE '%is not a number' FROM feed_reject`, "b.csv,62,t")
	b.expect(`SELECT n FROM feeds.seen ORDER BY n`, "1 62")
}

func TestFiles_touchedChangedAndReloaded(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start()
	b.apply(numbers + counted)
	old := time.Now().Add(-48 * time.Hour)
	b.put("a.csv", "n 1 2 3")
	b.put("b.csv", "n 4")
	b.run()
	b.must(os.Chtimes(b.dir+"/a.csv", old, old))
	b.run()
	b.expect(`SELECT n FROM feeds.seen`, "4")
	b.put("b.csv", "n 5 6")
	b.run()
	b.apply("columns: {m: int(n) * 10}\nto: {table: {name: t, columns: {n: integer, m: integer}}}")
	b.over(b.Run(t.Context(), "f", client.FeedRange{From: old.Add(-time.Hour), To: old.Add(time.Hour)}))
	b.expect(`SELECT n, m FROM feeds.t ORDER BY n`, "1,10 2,20 3,30 5, 6,")
	b.must(os.Truncate(b.dir+"/b.csv", 0))
	b.run()
	b.expect(`SELECT count(*) FROM feeds.t`, "5")
	b.apply("to: {table: {name: t, columns: {n: text}}}")
	b.put("c.csv", "n 7")
	b.says(b.run().LastRun.Error, "table feeds.t: the column n already has the type bigint")
}

func TestFile_waitsWhileItIsWritten(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start()
	b.apply(numbers + "from: {address: " + b.dir + ", settle: 1h}")
	b.put("a.csv", "n 1")
	ahead := time.Now().Add(24 * time.Hour) // as the source's clock is
	b.must(os.Chtimes(b.dir+"/a.csv", ahead, ahead))
	if run := b.run().LastRun; run.Waiting != 1 || run.Lines != 0 {
		t.Errorf("the first run: %+v", run)
	}
	b.ahead.Add(int64(61 * time.Minute))
	b.await("the file", func(f client.Feed) bool { return f.LastLoad != nil })
}

func TestRejects_stopTheFeedAndCanBeRetried(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	r, _ := b.start()
	b.apply(orders + "max_rejects: 10%")
	b.put("a.csv", "o,u,at,sum 1,ann,2026-01-01,5 1,ann,2026-01-01,two 2,ben,2026-01-01,1 3,cem.0,2026-01-01,7 4,1.0,2026-01-01,9")
	b.put("b.csv", "o,u,at,sum 5,dan,2026-01-02,3")
	b.says(b.run().Trouble, "stopped: a.csv: 3 of 5 lines were rejected, which is more than max_rejects (10%), so nothing was loaded from the file; line 3: sum must be")
	b.await("the finding", func(client.Feed) bool {
		return strings.Join(r.Troubles(), "") == "f (stopped by too many rejected rows)"
	})
	b.over(b.Resume(t.Context(), "f", client.FeedResumption{Skip: true}))
	if taken, err := b.GiveBack(t.Context(), "f", nil); taken != 0 || err != nil {
		t.Errorf("%d of a file that was refused are given back: %v", taken, err)
	}
	const totals = `SELECT order_id, items_total FROM event ORDER BY 1`
	b.expect(totals, "5,300")

	b.apply(orders + "max_rejects: 60%")
	b.put("a.csv", "o,u,at,sum 1,ann,2026-01-01,5 1,ann,2026-01-01,two 2,ben,2026-01-01,1 3,cem,2026-01-01,7 4,1.0,2026-01-01,9")
	b.run()
	rejects, err := b.Rejects(t.Context(), "f", 0)
	b.must(err)
	rejects[1].Cells[3] = "2"
	_, err = b.GiveBack(t.Context(), "f", rejects[1:])
	b.over(err)
	b.expect(totals, "1,700 2,100 3,700 5,300")
	b.apply(orders + "columns: {u: id(u)}")
	_, err = b.GiveBack(t.Context(), "f", nil)
	if f := b.over(err); f.Rejects != 0 {
		t.Errorf("%d rejects are left", f.Rejects)
	}
	b.expect(totals, "1,700 2,100 3,700 4,900 5,300")
}

func TestAfter_readsXpdTablesAndWritesFeedSchema(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start()
	b.put("a.csv", "n 1")
	for sql, want := range map[string]string{
		"DELETE FROM event":                           "permission denied for table event; a feed's SQL can read xpd's tables, but can write only in the schema feeds",
		"RESET ROLE; CREATE TABLE public.mine ()":     "permission denied for schema public",
		"SELECT text FROM feed":                       "permission denied",
		"ALTER TABLE t ADD x int":                     "must be owner",
		"CREATE TABLE half (); SELECT nothing":        `line 1 of the SQL: column "nothing" does not exist`,
		"UPDATE t SET n = (SELECT count(*) FROM run)": "",
	} {
		b.apply(numbers + "after: " + sql)
		b.says(b.run().LastRun.Error, want)
	}
	b.expect(`SELECT n, to_regclass('feeds.half') FROM feeds.t`, "0,")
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
	b := newBed(t)
	today := time.Now().UTC().Truncate(24 * time.Hour).Add(24 * time.Hour)
	b.ahead.Store(int64(time.Until(today.Add(time.Hour))))
	r, _ := b.start()
	b.apply("to: {table: {name: t, columns: {n: integer}, key: n}}\nschedule: every 1d\nretries: 1\nfrom: {start: 2026-01-01, address: '" + server.URL + "?{{since.date}}'}")
	last := b.over(nil).LastRun
	for _, step := range []struct {
		later          time.Duration
		state, trouble string
	}{
		{24 * time.Hour, "failing", ""}, {time.Minute, "failing", "f (still failing after"}, {24 * time.Hour, "waiting", ""}, {27 * time.Hour, "late", "f (late: no new data"},
	} {
		b.ahead.Add(int64(step.later))
		f := b.await("the next run", func(f client.Feed) bool { return f.LastRun.Ended.After(last.Ended) })
		b.says(f.State, step.state)
		b.await("the finding "+step.trouble, func(client.Feed) bool {
			said := strings.Join(r.Troubles(), "")
			return strings.HasPrefix(said, step.trouble) && (said == "") == (step.trouble == "")
		})
		last = f.LastRun
	}
	mu.Lock()
	defer mu.Unlock()
	b.says(strings.Join(asked, " "), "2026-01-01"+strings.Repeat(" "+today.Format(time.DateOnly), 3)+" "+today.AddDate(0, 0, 2).Format(time.DateOnly))
	b.expect(`SELECT n FROM feeds.t ORDER BY n`, "1 2")
}

// startExperiment returns a client of a node on which one runs for those whom a rule matches.
func (b *bed) startExperiment(rule string) *client.Client {
	ctx, store := b.t.Context(), b.node.Store
	_, err := store.CreateLayer(ctx, experiment.Layer{Key: "l", UnitType: "user"})
	b.must(err)
	e, err := store.CreateExperiment(ctx, experiment.Definition{
		Key: "e", Layer: "l", Eligible: rule, Slots: []experiment.SlotRange{{From: 0, To: experiment.SlotCount}},
		Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
		Metrics:    []experiment.Metric{{Key: "m", Kind: "conversion", Event: "click"}},
	})
	b.must(err)
	_, err = store.MoveExperiment(ctx, "e", experiment.StateRunning, e.Version)
	b.must(err)
	c, err := client.New([]string{b.node.URL}, nil)
	b.must(err)
	return c
}

func TestAssignments_conflictsCountAsRejects(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start()
	b.startExperiment("")
	b.apply("to: {assignments: {experiment: e, unit: u, treatment: t}}\nmax_rejects: 20%")
	b.put("a.csv", "u,t ann,a ben,b ann,b cem,c dan,a")
	b.says(b.run().Trouble, "2 of 5 lines were rejected, which is more than max_rejects (20%), and the earlier lines are already loaded")
	b.expect(`SELECT count(*) FROM exposure`, "2")
	b.says(b.over(b.Resume(t.Context(), "f", client.FeedResumption{})).State, "waiting")
	b.expect(`SELECT count(*) FROM exposure`, "3")
	b.expect(`SELECT line, reason FROM feed_reject ORDER BY 1`, `4,"conflict: the unit already has the treatment a" 5,"unknown treatment c"`)
}

func TestAttributes(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start()
	c, ctx := b.startExperiment(`country == "DE" || plan == "gold" && orders > 2`), t.Context()
	reason := func(id string, told map[string]any) string {
		t.Helper()
		a, err := b.node.Store.Decide(ctx, experiment.Question{Unit: experiment.Unit{Type: "user", ID: id}, Attributes: told})
		b.must(err)
		return string(a.Decisions[0].Reason)
	}
	abroad, home := map[string]any{"country": "FR"}, map[string]any{"country": "DE"}
	b.says(reason("ann", abroad), "rule_failed")
	b.apply("to: {attributes: {unit: u, values: {plan: text, orders: number}}}")
	b.put("a.csv", "u,plan,orders ann,gold,3.0 ben,basic,9 cem,gold,5 dan,gold,5")
	b.put("b.csv", "u,plan,orders ann,gold,3 dan,,5")
	if run := b.run().LastLoad; run.Rows != 5 || run.Present != 1 {
		t.Errorf("the run: %+v", run)
	}
	b.says(reason("ann", abroad), "assigned")
	b.says(reason("ben", abroad), "not_eligible")
	b.says(reason("cem", map[string]any{"country": "FR", "plan": "basic"}), "not_eligible")
	b.says(reason("dan", abroad), "rule_failed")

	tx, err := b.pool.Begin(ctx)
	b.must(err)
	_, err = tx.Exec(ctx, `LOCK unit_attribute`) // whoever read them would wait
	b.must(err)
	b.says(reason("ben", home)+reason("eva", home), "assignedassigned")
	b.must(tx.Rollback(ctx))

	for _, id := range []string{"ann", "ben", "eva"} {
		_, err := c.Expose(ctx, client.Unit{Type: "user", ID: id}, time.Now(), "e")
		b.must(err)
	}
	b.put("c.csv", "u,plan,orders ben,gold,9") // perhaps for his treatment's sake
	b.run()
	report, err := c.ReportWith(ctx, "e", content.Settings{By: "plan"})
	b.must(err)
	units := map[string]int64{}
	for _, s := range report.Segments {
		units[s.Segment] = s.Treatments[0].Exposed + s.Treatments[1].Exposed
	}
	b.says(fmt.Sprint(units), "map[:1 basic:1 gold:1]")

	ann := experiment.Unit{Type: "user", ID: "ann"}
	h, err := b.node.Store.UnitHistory(ctx, ann)
	b.says(fmt.Sprint(h.Attributes, err), "map[orders:{3} plan:{gold}] <nil>")
	_, err = b.node.Store.ForgetUnit(ctx, ann)
	b.must(err)
	b.expect(`SELECT count(DISTINCT unit_key) FROM unit_attribute`, "3")
}
