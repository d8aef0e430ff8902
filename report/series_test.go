package report_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/httpapi"
)

// serveAPI serves the report API until the test ends, and returns a client.
func (f fixture) serveAPI(t *testing.T) *client.Client {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	r := chi.NewRouter()
	guard := access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()})
	r.Group(httpapi.Table(httpapi.Options{Reports: f.Reporter, Guard: guard, Logger: logger}).Mount)
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	c, err := client.New([]string{server.URL}, server.Client())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func fetchSeries(t *testing.T, c *client.Client, q content.SeriesQuery) content.Series {
	t.Helper()
	s, err := c.Reports().Series(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newEvent(id, what string, at time.Time) experiment.Event {
	return experiment.Event{Unit: unit(id), Type: what, OccurredAt: at}
}

// The time series of an experiment uses the counting rules of the report. Each order counts on the day on which it was placed.
func TestSeries_rules(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	day := func(n int) time.Time { return time.Date(2026, 3, 10+n, 12, 0, 0, 0, time.UTC) }
	f.importExposures(t, "blue", day(0), "corrected", "refunded", "early", "staff", "mixed")
	f.importExposures(t, "green", day(0), "cancelled", "plain")
	again := experiment.AssignmentImport{
		Experiment: "button", UnitType: "user", Exposed: true, Rows: []experiment.ImportedAssignment{{Unit: unit("mixed"), Treatment: "green", At: day(0)}},
	}
	if _, err := f.ImportAssignments(t.Context(), again); err != nil {
		t.Fatal(err)
	}
	if err := f.ExcludeUnit(t.Context(), unit("staff"), "staff"); err != nil {
		t.Fatal(err)
	}
	f.importEvents(t,
		newOrder("corrected", "1", day(0), 5000), newOrder("corrected", "1", day(2), 900),
		newOrder("refunded", "2", day(1), 1000), newOrder("refunded", "2", day(5), -300),
		newOrder("early", "3", day(-1), 700), newOrder("early", "3", day(2), 600), // The order precedes the exposure.
		purchase("early", day(0).Add(-time.Minute), 50, "EUR"), // The purchase is within the clock skew tolerance.
		newOrder("cancelled", "4", day(0), 400), newOrder("cancelled", "4", day(1), 0),
		purchase("plain", day(0), 500, "EUR"), purchase("plain", day(1), -200, "EUR"), purchase("plain", day(1), 800, "USD"),
		purchase("staff", day(0), 10_000, "EUR"), purchase("mixed", day(0), 10_000, "EUR"),
		newEvent("plain", "session", day(0)), newEvent("stranger", "session", day(0)), newEvent("staff", "session", day(0)),
	)
	c := f.serveAPI(t)
	check := func(name string, q content.SeriesQuery, want string) {
		t.Helper()
		var got bytes.Buffer
		if err := fetchSeries(t, c, q).WriteCSV(&got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, "\n"+got.String()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	check("the experiment", content.SeriesQuery{Experiment: "button", To: "2026-03-13"}, `
date,treatment,sessions,units,buyers,currency,orders,items_total,discounts,sales
2026-03-10,blue,0,2,2,EUR,2,950,0,950
2026-03-10,blue,,,,USD,0,0,0,0
2026-03-10,green,1,2,1,EUR,1,500,0,500
2026-03-10,green,,,,USD,0,0,0,0
2026-03-11,blue,0,1,1,EUR,1,700,0,700
2026-03-11,blue,,,,USD,0,0,0,0
2026-03-11,green,0,2,1,EUR,0,-200,0,-200
2026-03-11,green,,,,USD,1,800,0,800
2026-03-12,blue,0,2,0,EUR,0,0,0,0
2026-03-12,blue,,,,USD,0,0,0,0
2026-03-12,green,0,0,0,EUR,0,0,0,0
2026-03-12,green,,,,USD,0,0,0,0
`)
	check("all units", content.SeriesQuery{From: "2026-03-09", To: "2026-03-11"}, `
date,sessions,units,buyers,currency,orders,items_total,discounts,sales
2026-03-09,0,1,1,EUR,1,600,0,600
2026-03-10,2,6,4,EUR,4,11450,0,11450
`)

	r := f.readReport(t)
	whole := fetchSeries(t, c, content.SeriesQuery{Experiment: "button", By: content.ByMonth, From: "2026-03-01", To: "2026-04-01"})
	for i, p := range whole.Points {
		buyers, sales := r.Metrics[0].Results[i], r.Metrics[1].Results[i]
		if p.Treatment != buyers.Treatment || p.Buyers != buyers.Converted {
			t.Errorf("%+v, want the buyers of the report: %+v", p, buyers)
		}
		if want := sales.Value.Value * float64(sales.Units); math.Abs(float64(p.Money[0].Sales)-want) > 1e-6 {
			t.Errorf("%+v, want the sales of the report: %v", p, want)
		}
	}
}

// The events of all IDs of a merged identity count for one unit.
func TestSeries_mergedIdentities(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.runStore(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	f.importExposures(t, "blue", at, "ann", "ben")
	f.importEvents(t,
		newEvent("ann", "session", at), newEvent("phone", "session", at), newEvent("ben", "view", at),
		newOrder("phone", "1", at, 900), newOrder("ann", "1", at.AddDate(0, 0, 1), 700), purchase("ann", at, 50, "EUR"),
		purchase("bot", at, 10_000, "EUR"), purchase("anon-bot", at, 10_000, "EUR"),
	)
	f.mergeIdentities(t, "phone", "ann")
	f.mergeIdentities(t, "anon-bot", "bot")
	if err := f.ExcludeUnit(t.Context(), unit("anon-bot"), "bot"); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"", "button"} {
		got := fetchSeries(t, f.serveAPI(t), content.SeriesQuery{Experiment: key, Event: "view", From: "2026-03-10", To: "2026-03-11"})
		want := content.SeriesPoint{
			Date: "2026-03-10", Sessions: 2, Units: 2, Events: new(int64(1)), Orders: 2, Buyers: 1,
			Money: []content.SeriesMoney{{Currency: "EUR", Orders: 2, ItemsTotal: 750, Sales: 750}},
		}
		if key != "" {
			want.Treatment = "blue"
		}
		if diff := cmp.Diff(want, got.Points[0]); diff != "" {
			t.Errorf("experiment %q (-want +got):\n%s", key, diff)
		}
	}
}

func TestSeries_problems(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	expectRefusal := func(q content.SeriesQuery, field, reason string) {
		t.Helper()
		_, err := f.Series(t.Context(), q)
		if invalid, ok := errors.AsType[*experiment.InvalidError](err); !ok || invalid.Field != field || !strings.Contains(invalid.Reason, reason) {
			t.Errorf("%+v = %v, want %s: %s", q, err, field, reason)
		}
	}
	expectRefusal(content.SeriesQuery{Experiment: "buton"}, "experiment", "GET /v1/experiments")
	expectRefusal(content.SeriesQuery{Experiment: "button"}, "experiment", "start the experiment")
	expectRefusal(content.SeriesQuery{From: "2026-03-10", To: "2026-03-09"}, "from", "must be before")
	f.startExperiment(t)
	c := f.serveAPI(t)
	if got := fetchSeries(t, c, content.SeriesQuery{Experiment: "button"}); len(got.Points) != 2 || got.Points[0].Money[0] != (content.SeriesMoney{}) {
		t.Errorf("without exposures = %+v, want today with zeros", got)
	}

	at := time.Now().Add(-time.Minute)
	wrong := newEvent("ann", "view", at)
	wrong.ID = experiment.EventID(uuid.New())
	if _, err := f.ImportEvents(t.Context(), []experiment.Event{wrong}); err != nil {
		t.Fatal(err)
	}
	if err := f.VoidEvent(t.Context(), wrong.ID); err != nil {
		t.Fatal(err)
	}
	f.importEvents(t, newEvent("ben", "view", at))
	got := fetchSeries(t, c, content.SeriesQuery{Event: "veiw"})
	want := []string{`no event "session" was ever received; the known event types are view`, `no event "veiw" was ever received; the known event types are view`}
	if diff := cmp.Diff(want, got.Problems); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
	for q, isWidened := range map[[2]string]bool{
		{"2026-03-04", "2026-03-16"}: true, {"2026-03-02", "2026-03-11"}: true, {"2026-03-02", "2026-03-16"}: false, {"2026-03-02", ""}: false,
	} {
		problems := fetchSeries(t, c, content.SeriesQuery{By: content.ByWeek, From: q[0], To: q[1]}).Problems
		if strings.Contains(strings.Join(problems, ""), "only whole weeks, so it covers 2026-03-02 to ") != isWidened {
			t.Errorf("the weeks from %s to %s have the problems %q", q[0], q[1], problems)
		}
	}
	units := int64(0)
	for _, p := range got.Points {
		units += p.Units
	}
	if len(got.Points) != 30 || units != 1 {
		t.Errorf("%d days with %d units, want 30 days with 1 unit, because a voided event does not count", len(got.Points), units)
	}
	if _, err := f.pool.Exec(t.Context(), `
INSERT INTO event (id, unit_key, occurred_at, received_at, type, currency, items_total)
SELECT gen_random_uuid(), gen_random_uuid(), $1, $1, 'purchase', 'EUR', $2 FROM generate_series(0, $3::integer)`,
		at, experiment.MaxAmount, math.MaxInt64/experiment.MaxAmount); err != nil {
		t.Fatal(err)
	}
	if got, err := f.Series(t.Context(), content.SeriesQuery{}); err != nil || !strings.Contains(strings.Join(got.Problems, ""), "were capped") {
		t.Errorf("more sales than an int64 holds: %q, %v", got.Problems, err)
	}
}

// shopDays holds the daily results in expected.json, as of one point in time.
type shopDays struct {
	AsOf        *time.Time       `json:"as_of"`
	Sessions    map[string]int64 `json:"sessions_by_day"`
	InNewYork   map[string]int64 `json:"sessions_by_day_tz"`
	Experiments map[string]struct {
		Sessions  [][3]any `json:"sessions_by_day_treatment"`
		Purchases [][6]any `json:"purchases_by_day_treatment"`
	}
}

// The time series from the API must match the results of two independent implementations, both at the end of the reference log and as of
// an earlier time.
func TestSeries_shop(t *testing.T) {
	t.Parallel()
	rows := loadShopAssignments(t)
	text, err := os.ReadFile(filepath.Join(shop, "expected.json"))
	if err != nil {
		t.Fatal(err)
	}
	var want struct {
		Full shopDays
		AsOf shopDays `json:"as_of"`
	}
	if err := json.Unmarshal(text, &want); err != nil {
		t.Fatal(err)
	}
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"control": 50, "banner_red": 25, "banner_blue": 25}, "control", "banner_red", "banner_blue")
	f.startExperiment(t)
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: rows}
	if _, err := f.ImportAssignments(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	events := append(loadShopEvents(t), loadShopSessions(t)...)
	if _, err := f.ImportEvents(t.Context(), events); err != nil {
		t.Fatal(err)
	}
	f.backdateArrivals(t)
	c := f.serveAPI(t)
	checkUnits(t, fetchSeries(t, c, content.SeriesQuery{From: "2026-01-30", To: "2026-04-05"}), events)
	checkDays(t, c, want.Full)
	checkDays(t, c, want.AsOf)
}

func checkDays(t *testing.T, c *client.Client, figures shopDays) {
	t.Helper()
	want := figures.Experiments["exp_banner"]
	if min(len(figures.Sessions), len(figures.InNewYork), len(want.Sessions), len(want.Purchases)) < 30 {
		t.Fatalf("expected.json has fewer than 30 rows in a series: %+v", figures)
	}
	settings := content.Settings{AsOf: figures.AsOf}
	for zone, want := range map[string]map[string]int64{"UTC": figures.Sessions, "America/New_York": figures.InNewYork} {
		got := map[string]int64{}
		for _, p := range fetchSeries(t, c, content.SeriesQuery{From: "2026-01-30", To: "2026-04-05", TimeZone: zone, Settings: settings}).Points {
			if p.Sessions > 0 {
				got[p.Date] = p.Sessions
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("as of %v: sessions in %s (-want +got):\n%s", figures.AsOf, zone, diff)
		}
	}

	settings.Tolerance = new(time.Duration(0))
	sessions, purchases := map[[2]string]int64{}, map[[2]string][4]int64{}
	for _, p := range fetchSeries(t, c, content.SeriesQuery{Experiment: "button", Settings: settings}).Points {
		at := [2]string{p.Date, p.Treatment}
		if p.Sessions > 0 {
			sessions[at] = p.Sessions
		}
		if m := p.Money[0]; p.Orders > 0 {
			purchases[at] = [4]int64{p.Orders, m.ItemsTotal, m.Discounts, m.Sales}
		}
	}
	wantSessions, wantPurchases := map[[2]string]int64{}, map[[2]string][4]int64{}
	for _, row := range want.Sessions {
		wantSessions[[2]string{row[0].(string), row[1].(string)}] = int64(row[2].(float64))
	}
	for _, row := range want.Purchases {
		wantPurchases[[2]string{row[0].(string), row[1].(string)}] = [4]int64{
			int64(row[2].(float64)), *parseCents(t, row[3].(string)), *parseCents(t, row[4].(string)), *parseCents(t, row[5].(string)),
		}
	}
	if diff := cmp.Diff(wantSessions, sessions); diff != "" {
		t.Errorf("as of %v: sessions by treatment (-want +got):\n%s", figures.AsOf, diff)
	}
	if diff := cmp.Diff(wantPurchases, purchases); diff != "" {
		t.Errorf("as of %v: purchases by treatment (-want +got):\n%s", figures.AsOf, diff)
	}
}

// checkUnits counts the daily units and buyers directly from the events, because expected.json does not include them.
func checkUnits(t *testing.T, got content.Series, events []experiment.Event) {
	t.Helper()
	units, buyers := map[string]map[string]bool{}, map[string]map[string]bool{}
	for _, p := range got.Points {
		units[p.Date], buyers[p.Date] = map[string]bool{}, map[string]bool{}
	}
	for _, e := range events {
		day := e.OccurredAt.UTC().Format(time.DateOnly)
		units[day][e.Unit.ID] = true
		if e.Type == experiment.EventPurchase {
			buyers[day][e.Unit.ID] = true
		}
	}
	for _, p := range got.Points {
		if p.Units != int64(len(units[p.Date])) || p.Buyers != int64(len(buyers[p.Date])) {
			t.Errorf("%s: %d units and %d buyers, want %d and %d", p.Date, p.Units, p.Buyers, len(units[p.Date]), len(buyers[p.Date]))
		}
	}
}
