package report_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/reporttest"
)

// TestEngines_agree compares every kind of result from DuckDB and from PostgreSQL, for random experiments whose data keep changing.
// XPD_SEED sets the first seed, and XPD_SEEDS the number of seeds.
func TestEngines_agree(t *testing.T) {
	t.Parallel()
	for i := range numberFromEnv("XPD_SEEDS", 4) {
		seed := numberFromEnv("XPD_SEED", 20) + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, seed)
			now := time.Now().Add(time.Hour)
			options := report.Options{Now: func() time.Time { return now }, StoreAbove: math.MaxInt64, Timeout: time.Hour}
			postgres := w.runReporter(t, options)
			options.Engine = reporttest.Engine(t)
			duckDB := w.runReporter(t, options)
			for _, change := range []func(){func() {}, w.changeWeights, w.stop} {
				change()
				w.simulate(150)
				for name, read := range w.randomRequests() {
					want, wantErr := read(postgres)
					got, err := read(duckDB)
					if _, isRefusal := errors.AsType[*experiment.InvalidError](err); err != nil && !isRefusal || fmt.Sprint(err) != fmt.Sprint(wantErr) {
						t.Fatalf("%s: DuckDB returned the error %v, and PostgreSQL %v", name, err, wantErr)
					}
					if diff := w.diff(want, got); diff != "" {
						t.Fatalf("%s (-PostgreSQL +DuckDB):\n%s", name, diff)
					}
				}
			}
		})
	}
}

// TestHistory_matchesReports compares each day of a history with the report as of that day.
func TestHistory_matchesReports(t *testing.T) {
	t.Parallel()
	w := newWorldWith(t, 19, func(_ *world, d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
			{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Cap: new(900.0)},
			{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase"},
			{Key: "sales_per_visit", Kind: experiment.MetricSales, Event: "purchase", Per: "visit"},
			{Key: "adjusted", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14},
			{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"},
			{Key: "steps", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"visit", "rounds"}},
			{Key: "soon", Kind: experiment.MetricConversion, Event: "purchase", Window: &experiment.Window{ToHours: 1.5}},
			{Key: "later", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14, Window: &experiment.Window{FromHours: 1, ToHours: 30}},
			{Key: "back", Kind: experiment.MetricRetention, Event: "visit", Window: &experiment.Window{FromHours: 12, ToHours: 36}},
			{Key: "capped", Kind: experiment.MetricSales, Event: "purchase", CapQuantile: 0.9, SkipUnsigned: true},
			{Key: "rounds_per_visit", Kind: experiment.MetricCount, Event: "rounds", Per: "visit", Guardrail: true, Margin: 0.1},
			{Key: "usual_order", Kind: experiment.MetricSales, Event: "purchase", Per: "visit", CapQuantile: 0.6, Observed: true},
			{Key: "median", Kind: experiment.MetricQuantile, Event: "rounds", Quantile: 0.5},
		}
	})
	w.simulate(200)
	w.changeWeights()
	w.simulate(100)
	w.stop()
	w.withEngine(t).compareHistory(t)
}

// resultSource has the methods of a Reporter that read events.
type resultSource interface {
	ReportWith(context.Context, string, content.Settings) (content.Report, error)
	History(context.Context, string, content.HistoryQuery) (content.History, error)
	Series(context.Context, content.SeriesQuery) (content.Series, error)
	Holdout(context.Context, content.HoldoutQuery) (content.Report, error)
	Power(context.Context, content.PowerQuery) (content.Power, error)
}

func (w *world) randomRequests() map[string]func(resultSource) (any, error) {
	ctx, zone := w.t.Context(), pick(w, "UTC", "America/New_York", "Asia/Kathmandu")
	s := report.Settings{
		Afresh: true, Conflicting: pick(w, false, true), Tolerance: pick(w, nil, new(time.Duration(0)), new(3*time.Hour)),
		AfterStop: pick(w, 0, time.Hour), AsOf: pick(w, nil, nil, &w.checkpoint),
	}
	detailed := s
	detailed.By, detailed.Days, detailed.Baseline, detailed.Outlook = pick(w, "device", "page", "city"), pick(w, 1, 3), pick(w, "", "green"), true
	ranged := detailed
	ranged.DateRange = content.DateRange{From: pick(w, time.Time{}, w.randomTime(60)), To: w.randomTime(100).Add(31 * time.Hour)}
	return map[string]func(resultSource) (any, error){
		"report " + ranged.Query().Encode():   func(r resultSource) (any, error) { return r.ReportWith(ctx, "button", ranged) },
		"report":                              func(r resultSource) (any, error) { return r.ReportWith(ctx, "button", s) },
		"report " + detailed.Query().Encode(): func(r resultSource) (any, error) { return r.ReportWith(ctx, "button", detailed) },
		"history": func(r resultSource) (any, error) {
			return r.History(ctx, "button", content.HistoryQuery{TimeZone: zone, Settings: s})
		},
		"series of all units": func(r resultSource) (any, error) {
			return r.Series(ctx, content.SeriesQuery{TimeZone: zone, Event: "visit"})
		},
		"series of the run": func(r resultSource) (any, error) {
			return r.Series(ctx, content.SeriesQuery{TimeZone: zone, Experiment: "button", Settings: s})
		},
		"holdout": func(r resultSource) (any, error) {
			return r.Holdout(ctx, content.HoldoutQuery{Domain: experiment.EveryoneDomain, Experiment: "button", From: w.begin.Format(time.DateOnly)})
		},
		"power": func(r resultSource) (any, error) {
			return r.Power(ctx, content.PowerQuery{Experiment: "button", Lift: 0.5, UnitsPerDay: 100})
		},
	}
}

// diff compares the JSON forms of two results. All numbers must be identical, unless a ratio has a quantile cap: that cap is a
// quotient, which the two databases round differently.
func (w *world) diff(want, got any) string {
	var decoded [2]map[string]any
	for i, result := range []any{want, got} {
		text, err := json.Marshal(result)
		w.must(nil, errors.Join(err, json.Unmarshal(text, &decoded[i])))
		delete(decoded[i], "engine")
	}
	if slices.ContainsFunc(w.definition.Metrics, func(m experiment.Metric) bool { return m.Per != "" && m.CapQuantile != 0 }) {
		return cmp.Diff(decoded[0], decoded[1], cmpopts.EquateApprox(1e-9, 1e-12))
	}
	return cmp.Diff(decoded[0], decoded[1])
}

// DuckDB's sums of 128-bit integers wrap around without an error.
func TestEngine_sumsBeyond128Bits(t *testing.T) {
	t.Parallel()
	for kind, columns := range map[experiment.MetricKind]string{ //nolint:exhaustive // One kind sums money, and one sums values.
		experiment.MetricSales: `1e14, -1e14, NULL::float8`,
		experiment.MetricMean:  `1, 0, CASE n WHEN 1 THEN 1.2345678901234567e-5 ELSE 9e18 END`,
	} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			s := newStory(t, func(d *experiment.Definition) { d.Metrics[0].Kind = kind })
			s.exposeNewUnits("a", 2)
			s.exec(`
INSERT INTO event (id, unit_key, occurred_at, received_at, type, currency, items_total, discounts, value)
SELECT gen_random_uuid(), unit_key, exposed_at, exposed_at, 'purchase', 'EUR', ` + columns + ` FROM exposure, generate_series(1, 50000) n`)
			want, err := s.Report(t.Context(), "button")
			if err != nil {
				t.Fatal(err)
			}
			s.useEngine()
			got, err := s.Report(t.Context(), "button")
			if diff := cmp.Diff(want.Metrics, got.Metrics); err != nil || diff != "" || got.Engine == want.Engine {
				t.Errorf("Report() from %s: %v (-PostgreSQL +DuckDB):\n%s", got.Engine, err, diff)
			}
		})
	}
}
