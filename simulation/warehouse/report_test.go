package warehouse

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func metrics(t *testing.T, lines string) (all []experiment.Metric) {
	t.Helper()
	testkit.NoError(t, json.Unmarshal([]byte("["+strings.Join(strings.Split(strings.TrimSpace(lines), "\n"), ",")+"]"), &all))
	return all
}

// Those whose keys begin with pg are PostgreSQL's to answer.
const (
	usual = `
{"key": "sales", "kind": "sales", "event": "purchase"}
{"key": "buyers", "kind": "conversion", "event": "purchase"}
{"key": "views", "kind": "count", "event": "view", "cap_quantile": 0.9}
{"key": "back", "kind": "retention", "event": "view", "window": {"from_hours": 24, "to_hours": 48}}
{"key": "pg_load", "kind": "mean", "event": "load"}`

	ofOrders = `
{"key": "orders", "kind": "count", "event": "purchase"}
{"key": "discounts", "kind": "discounts", "event": "purchase"}
{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase"}
{"key": "per_session", "kind": "sales", "event": "purchase", "per": "session"}
{"key": "per_session_capped", "kind": "sales", "event": "purchase", "per": "session", "cap": 7000.5}
{"key": "capped", "kind": "sales", "event": "purchase", "cap": 20000}
{"key": "top_capped", "kind": "sales", "event": "purchase", "cap_quantile": 0.93}
{"key": "cuped", "kind": "sales", "event": "purchase", "baseline_days": 2, "cap": 30000}
{"key": "first_day", "kind": "sales", "event": "purchase", "window": {"to_hours": 24}}
{"key": "signed", "kind": "sales", "event": "purchase", "skip_unsigned": true}
{"key": "mobile", "kind": "sales", "event": "purchase", "where": {"device": "mobile"}}
{"key": "mobile_ones", "kind": "count", "event": "purchase", "where": {"device": "mobile", "size": 1}}
{"key": "mobile_per_view", "kind": "sales", "event": "purchase", "per": "view", "where": {"device": "mobile", "size": 1}}
{"key": "views_per_mobile_order", "kind": "count", "event": "view", "per": "purchase", "where": {"device": "mobile"}}
{"key": "worth_per_order", "kind": "mean", "event": "purchase", "per": "purchase"}
{"key": "worth", "kind": "mean", "event": "purchase"}
{"key": "pg_median_order", "kind": "order_quantile", "event": "purchase", "quantile": 0.5}
{"key": "pg_top_order", "kind": "sales", "event": "purchase", "per": "purchase", "cap_quantile": 0.9}`

	ofOthers = `
{"key": "viewers", "kind": "conversion", "event": "view"}
{"key": "value", "kind": "mean", "event": "view"}
{"key": "value_capped", "kind": "mean", "event": "view", "cap_quantile": 0.8, "baseline_days": 3}
{"key": "per_view", "kind": "mean", "event": "view", "per": "view", "cap": 99.25}
{"key": "per_order", "kind": "count", "event": "view", "per": "purchase"}
{"key": "soon", "kind": "count", "event": "view", "window": {"from_hours": 1, "to_hours": 1.5}, "skip_unsigned": true}
{"key": "number", "kind": "count", "event": "view", "where": {"size": 1.0}}
{"key": "fraction", "kind": "count", "event": "view", "where": {"size": 1.5}}
{"key": "text", "kind": "count", "event": "view", "where": {"size": "1"}}
{"key": "yes", "kind": "count", "event": "view", "where": {"size": true, "device": "it's \"ü\\"}}
{"key": "never", "kind": "count", "event": "vieww"}
{"key": "pg_funnel", "kind": "funnel", "steps": ["view"], "event": "purchase"}
{"key": "pg_median", "kind": "quantile", "event": "view", "quantile": 0.5}`
)

// same returns the report from ClickHouse, which must be PostgreSQL's to the last digit.
func (b *bed) same(s report.Settings) report.Report {
	b.t.Helper()
	got, want := b.report(true, s), b.report(false, s)
	source := content.Source{From: content.FromClickHouse, Sink: "house"}
	for _, m := range want.Metrics {
		if strings.HasPrefix(m.Metric, "pg_") {
			source.Except = append(source.Except, m.Metric)
		}
	}
	if want.Source, want.Engine = &source, source.From; got.Place == nil {
		b.t.Fatal("the report has no place")
	}
	text := func(r report.Report) []string {
		text, err := json.MarshalIndent(r, "", " ")
		testkit.NoError(b.t, err)
		return strings.Split(string(text), "\n")
	}
	if g, w := text(got), text(want); !slices.Equal(g, w) {
		b.t.Fatalf("with %q, %+v (-PostgreSQL +ClickHouse):\n%.4000s", s.Query().Encode(), got.Source, cmp.Diff(w, g))
	}
	return got
}

// met notes which kinds of units and events reports have left out.
type met map[string]bool

func (seen met) note(r report.Report) {
	all := []any{r.LeftOut}
	for _, m := range r.Metrics {
		all = append(all, m.LeftOut)
	}
	for _, of := range all {
		for field, n := range reflect.ValueOf(of).Fields() {
			seen[field.Name] = seen[field.Name] || !n.IsZero()
		}
	}
}

// noteAdjusted notes the metrics that have an adjusted comparison, overall and in a segment.
func (seen met) noteAdjusted(r report.Report) {
	note := func(metrics []report.Metric, suffix string) {
		for _, m := range metrics {
			if slices.ContainsFunc(m.Comparisons(), func(c *content.Comparison) bool { return c.Adjusted != nil }) {
				seen[m.Metric+suffix] = true
			}
		}
	}
	note(r.Metrics, "")
	for _, segment := range r.Segments {
		note(segment.Metrics, " in a segment")
	}
}

func TestReports_matchPostgreSQL(t *testing.T) {
	t.Parallel()
	onEachLayout(t, testReportsMatchPostgreSQL)
}

func testReportsMatchPostgreSQL(t *testing.T, b *bed) { //nolint:thelper // this is the body of a test
	const units = 400
	// ClickHouse computes neither count: overrides always come from PostgreSQL, and only holdout reports count erased IDs. IsUneven
	// is derived from the other counts.
	seen := met{"Overridden": true, "Erased": true, "IsUneven": true}
	s, d, adjusted := newShop(b), b.start(metrics(t, usual)), met{}
	compare := func(with report.Settings) {
		r := b.same(with)
		seen.note(r)
		adjusted.noteAdjusted(r)
	}
	revise := func(lines string) {
		d.Metrics = metrics(t, lines)
		_, err := b.ReviseExperiment(t.Context(), d, 0)
		testkit.NoError(t, err)
	}
	s.assign(0, units/2)
	s.act(units)
	s.assign(units, 2*units)
	s.repeatHabits(2*units, units)
	b.feed("xpd")
	b.same(report.Settings{Afresh: true}) // nothing has two rows yet

	b.stopMerges()
	b.twice.Store(true)
	s.act(units)
	s.change(units)
	b.exec(`UPDATE event SET occurred_at = occurred_at - interval '14 days' WHERE get_byte(uuid_send(id), 15) < 16`) // around the lookback
	then := time.Now()
	d.Treatments[1].Weight = 3
	revise(usual)
	s.assign(units/2, units)
	s.act(units)
	s.change(units)
	b.caughtUp()
	if b.server.Query(`SELECT count() > uniqExact(key, position) FROM xpd.events_versions`) != "1" {
		t.Error("no event is there twice")
	}
	for _, with := range []report.Settings{
		{Afresh: true}, {By: "device"}, {By: "size", Conflicting: true}, {Days: 3}, {AsOf: &then, By: "device"}, {Tolerance: new(time.Duration(0))},
	} {
		compare(with)
	}
	if r := b.same(report.Settings{By: "town"}); r.Segments[len(r.Segments)-1].Others < 2 {
		t.Error("no segments were put together")
	}
	for _, lines := range []string{ofOrders, ofOthers} {
		revise(lines)
		b.caughtUp()
		compare(report.Settings{By: "device", Conflicting: true})
	}

	for _, key := range []string{"buyers", "back", "orders", "views", "sales", "capped", "top_capped", "first_day", "value", "order_value", "per_session", "per_session_capped"} {
		if !adjusted[key] || !adjusted[key+" in a segment"] {
			t.Errorf("%s is not adjusted both overall and in a segment: %v", key, adjusted)
		}
	}

	// A few orders that became known too late end the adjustment in all segments.
	b.exec(`UPDATE event SET created_at = NULL WHERE valid_from IS NOT NULL`)
	revise(`{"key": "orders", "kind": "count", "event": "purchase"}
{"key": "pg_top_order", "kind": "sales", "event": "purchase", "per": "purchase", "cap_quantile": 0.9}`)
	b.caughtUp()
	if r := b.same(report.Settings{By: "device", Conflicting: true}); r.LateHistory == nil {
		t.Error("the report has no late history")
	}
	b.exec(dateVersionsSQL)

	b.exec(`UPDATE run SET history_since = $1`, s.begin.AddDate(0, 0, -25))
	revise(usual)
	_, err := b.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0)
	testkit.NoError(t, err)
	s.events = nil
	late := time.Now().Add(time.Minute)
	for n := range units {
		s.events = append(s.events, s.event(n, "view", late), s.event(n, experiment.EventPurchase, late))
		e := &s.events[len(s.events)-1]
		e.ItemsTotal, e.Currency, e.Order = new(int64(0)), "EUR", "a"
	}
	s.record(s.events)
	b.exec(`INSERT INTO event (id, unit_key, type, occurred_at, received_at, items_total, currency, order_id, sender)
		SELECT gen_random_uuid(), unit_key, type, occurred_at, now(), 777, currency, order_id, sender FROM event
		WHERE type = 'purchase' AND order_id IS NOT NULL AND get_byte(uuid_send(id), 5) < 64`) // These totals repeat a timestamp.
	b.exec(`UPDATE exposure SET exposed_at = $1 WHERE unit_key < '10000000-0000-0000-0000-000000000000'`, late)
	testkit.NoError(t, b.sinks.Replay(t.Context(), "house", nil))
	b.caughtUp()
	for _, with := range []report.Settings{{By: "device"}, {AfterStop: time.Hour}, {AsOf: &then}} {
		compare(with)
	}
	for what, ok := range seen {
		if !ok {
			t.Errorf("the log has nothing that is left out as %s", what)
		}
	}
}

// While events keep arriving, a report waits for the sink to reach its offset, and counts nothing after that offset.
func TestReports_countOnlyUpToTheirOffset(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	s := newShop(b)
	b.start(metrics(t, `{"key": "views", "kind": "count", "event": "view"}`))
	s.assign(1, 3)
	b.feed("xpd")
	stop, stopped := make(chan struct{}), make(chan error)
	go func() {
		for {
			select {
			case <-stop:
				stopped <- nil
				return
			default:
			}
			e := s.event(1, "view", time.Now())
			if _, err := b.Record(t.Context(), []experiment.Event{e}); err != nil {
				<-stop
				stopped <- err
				return
			}
		}
	}()
	var reports []report.Report
	for len(reports) < 4 {
		if r := b.report(true, report.Settings{Afresh: true}); r.Source.From == content.FromClickHouse {
			reports = append(reports, r)
		} else if r.Place != nil {
			t.Errorf("not from ClickHouse: %s", r.Source.Why)
			break
		}
	}
	close(stop)
	testkit.NoError(t, <-stopped)
	for _, r := range reports {
		var views float64
		for _, of := range r.Metrics[0].Results {
			views += of.Value.Value * float64(of.Units)
		}
		expect(t, b.server, fmt.Sprintf(`SELECT uniqExact(key) FROM xpd.events_versions WHERE position <= %d`, r.Place.Position), fmt.Sprint(views))
	}
}

func TestReports_fallBackAndSaySo(t *testing.T) {
	t.Parallel()
	b, afresh := newBed(t), report.Settings{Afresh: true}
	s := newShop(b)
	b.start(nil)
	s.assign(0, 50)
	s.act(50)
	b.feed("xpd")
	check := func(r report.Report, why string) {
		t.Helper()
		var text strings.Builder
		testkit.NoError(t, r.WriteText(&text))
		want := b.report(false, afresh)
		if said := strings.Join(strings.Fields(text.String()), " "); !strings.Contains(said, why) || !strings.Contains(said, "up to export offset "+want.Place.String()) {
			t.Errorf("want %q in:\n%.1000s", why, &text)
		}
		if diff := cmp.Diff(want.Metrics, r.Metrics, cmp.Comparer(experiment.Value.Equal)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", why, diff)
		}
	}
	check(b.report(true, afresh), "from ClickHouse (sink house).")
	if r := b.report(true, report.Settings{}); r.Source != nil {
		t.Errorf("the plain report of a small run is from %+v", r.Source)
	}
	b.exec(`INSERT INTO exposure SELECT gen_random_uuid(), now(), id FROM run, generate_series(1, 20001)`) // The run is now large.
	b.caughtUp()
	check(b.report(true, report.Settings{}), "from ClickHouse")
	b.exec(`DELETE FROM exposure x WHERE NOT EXISTS (SELECT FROM assignment a WHERE a.unit_key = x.unit_key)`)
	b.caughtUp()
	if _, err := b.reportWithin(time.Hour, true, report.Settings{By: "colour"}); !strings.Contains(fmt.Sprint(err), "no event of the exposed units has the property") {
		t.Errorf("by what nobody has: %v", err)
	}

	testkit.NoError(t, b.sinks.Pause(t.Context(), "house", true))
	check(b.report(true, afresh), "from PostgreSQL, not from the sink house: the sink is paused")
	testkit.NoError(t, b.sinks.Pause(t.Context(), "house", false))
	b.caughtUp()
	b.holding(func() {
		s.act(50)
		r, err := b.reportWithin(30*time.Second, true, afresh)
		testkit.NoError(t, err)
		check(r, "the sink did not reach")
	})
	b.caughtUp()
	b.holding(func() {
		b.server.Kill()
		check(b.report(true, afresh), "connection refused")
		b.server.Resume()
		check(b.report(true, afresh), "from ClickHouse")
		testkit.NoError(t, b.server.Client("xpd").Exec(t.Context(), `ALTER TABLE xpd.events_versions DROP COLUMN currency`)) // which only the last steps miss
		check(b.report(true, afresh), "currency")
	})

	b.feed("empty")
	await(t, b.server, `SELECT count() FROM system.databases WHERE name = 'empty'`)
	s.act(20)
	b.caughtUp()
	testkit.NoError(t, b.server.Client("empty").Exec(t.Context(), `TRUNCATE TABLE empty.assignments_versions`))
	check(b.report(true, afresh), "xpd sink replay")
	testkit.NoError(t, b.sinks.Replay(t.Context(), "house", nil))
	b.caughtUp()
	check(b.report(true, afresh), "from ClickHouse")
}

func TestReports_nameWhatTheSinkCannotCompute(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.start(nil, func(d *experiment.Definition) { d.PlannedUnits, d.KeepAttributes = 1000, []string{"size"} })
	b.feed("xpd")
	expectReason := func(by, why string) {
		t.Helper()
		if from := b.report(true, report.Settings{Afresh: true, By: by}).Source; from.From != content.FromPostgreSQL || !strings.Contains(from.Why, why) {
			t.Errorf("the report by %q is from %+v, want PostgreSQL because of %s", by, from, why)
		}
	}
	expectReason("", "group sequential test")
	d.PlannedUnits = 0
	testkit.Must(b.ReviseExperiment(t.Context(), d, 0))(t)
	s := newShop(b)
	s.assign(0, 30)
	s.act(30)
	for _, by := range []string{content.ReturningDimension, "device,town", "size"} {
		expectReason(by, "a breakdown by anything but one event property")
	}
	for _, fields := range []string{
		`"kind": "count", "filter": "size > 1"`, `"kind": "count", "per": "session", "per_filter": "size > 1"`, `"kind": "mean", "property": "size"`,
		`"kind": "distinct", "property": "town"`, `"kind": "active_days"`,
	} {
		d.Metrics = metrics(t, `{"key": "views", "event": "view", `+fields+`}`)
		testkit.Must(b.ReviseExperiment(t.Context(), d, 0))(t)
		expectReason("", "the metric views")
	}
}

func TestReports_noticeWhatHappensWhileTheyRead(t *testing.T) {
	t.Parallel()
	b, afresh := newBed(t), report.Settings{Afresh: true}
	var meanwhile atomic.Pointer[func(*http.Request)]
	onward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.server.Endpoint})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if do := meanwhile.Load(); do != nil && bytes.Contains(body, []byte("TABLE xpd_orders")) {
			(*do)(r)
		}
		if r.Context().Err() == nil {
			onward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	s := newShop(b)
	b.start(nil)
	s.assign(0, 30)
	s.act(30)
	b.feedAt("clickhouse://" + proxy.Listener.Addr().String() + "/xpd")
	want, w := b.report(true, afresh), open(t, b.server.URL("xpd"))
	again := batch(want.Place.Generation, want.Place.Position, b.server.Records("xpd")...)
	copying := batch(want.Place.Generation, want.Place.Position)
	copying.ID, copying.Whole = again.ID+"0", false
	write := func(b pipeline.Batch) func(*http.Request) {
		return func(r *http.Request) {
			if err := w.Write(r.Context(), b); err != nil {
				t.Error(err)
			}
		}
	}
	for _, c := range []struct {
		do      func(*http.Request)
		timeout time.Duration
		why     string
	}{
		{write(again), time.Hour, "rows were redelivered"},
		{func(r *http.Request) { <-r.Context().Done() }, 5 * time.Second, "in time"},
		{write(copying), time.Hour, "backfill is incomplete"},
	} {
		meanwhile.Store(&c.do)
		got, err := b.reportWithin(c.timeout, true, afresh)
		for ; errors.Is(err, context.DeadlineExceeded); got, err = b.reportWithin(c.timeout, true, afresh) {
			c.timeout *= 2 // the machine is busy
		}
		if testkit.NoError(t, err); got.Source.From != content.FromPostgreSQL || !strings.Contains(got.Source.Why, c.why) || got.Metrics[1].Results[0].Value != want.Metrics[1].Results[0].Value {
			t.Errorf("want %q: %+v", c.why, got.Source)
		}
	}
}
