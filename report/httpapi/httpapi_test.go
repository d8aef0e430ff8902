package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/httpapi"
	"github.com/xpd-platform/xpd/stats"
)

// stubReporter is a reporter that returns fixed reports by experiment key.
type stubReporter map[string]report.Report

func (r stubReporter) ReportWith(_ context.Context, key string, _ report.Settings) (report.Report, error) {
	switch found, ok := r[key]; {
	case ok:
		return found, nil
	case key == "draft":
		return report.Report{}, fmt.Errorf("report: %w", &experiment.InvalidError{Field: "experiment", Reason: "has not run yet"})
	case strings.ContainsRune(key, 0):
		return report.Report{}, errors.New("PostgreSQL does not take this")
	case key == "slow":
		return report.Report{}, fmt.Errorf("report: %w", context.DeadlineExceeded)
	}
	return report.Report{}, experiment.ErrNotFound
}

// Holdout returns the report whose key is the name of the domain.
func (r stubReporter) Holdout(ctx context.Context, q content.HoldoutQuery) (report.Report, error) {
	return r.ReportWith(ctx, q.Domain, report.Settings{})
}

func (stubReporter) RebuildSums(context.Context, string) error { return nil }

func (stubReporter) Outliers(context.Context, content.OutlierQuery) (content.Outliers, error) {
	return content.Outliers{Events: []content.Outlier{{Value: new(1.5), ItemsTotal: new(int64), Discounts: new(int64), Currency: "EUR"}}}, nil
}

// Series returns a series with every field set, or an error for the time zone Mars.
func (r stubReporter) Series(_ context.Context, q content.SeriesQuery) (content.Series, error) {
	if q.TimeZone == "Mars" {
		return content.Series{}, &experiment.InvalidError{Field: "tz", Reason: "there is no such time zone"}
	}
	return content.Series{
		By: content.ByDay, TimeZone: "UTC", From: "2026-02-01", To: "2026-02-02", Experiment: "button", Run: 1, Event: "view",
		GeneratedAt: time.Unix(2, 0), NewerDataAt: time.Unix(4, 0), Problems: []string{"p"}, AsOf: new(time.Unix(1, 0)),
		Points: []content.SeriesPoint{{
			Date: "2026-02-01", Treatment: "-blue", Sessions: 4, Units: 3, Events: new(int64(2)), Orders: 2, Buyers: 1,
			Money: []content.SeriesMoney{{Currency: "EUR", Orders: 1, ItemsTotal: 500, Discounts: 600, Sales: -100}, {Currency: "JPY", Orders: 1}},
		}},
	}, nil
}

// History returns a history with every field set, or an error if the query names several metrics. Only a named metric has no problem.
func (r stubReporter) History(_ context.Context, _ string, q content.HistoryQuery) (content.History, error) {
	if len(q.Metrics) > 1 {
		return content.History{}, &experiment.InvalidError{Field: "metric", Reason: "there is none of that name"}
	}
	problem := "p"
	if len(q.Metrics) == 1 {
		problem = ""
	}
	effect := stats.Effect{Estimate: stats.Number{Value: 0.5, Defined: true}, Interval: stats.Interval{High: 2, Defined: true}}
	results := []content.HistoryResult{{Treatment: "-blue", Units: 9, Value: effect.Estimate, Difference: &effect, Lift: &effect, P: effect.Estimate}}
	return content.History{
		Warnings: []string{"w"}, GeneratedAt: time.Unix(2, 0), NewerDataAt: time.Unix(4, 0),
		Experiment: "button", Run: 1, StoppedAt: new(time.Unix(3, 0)), AsOf: new(time.Unix(1, 0)), TimeZone: "UTC", EveryDays: 1, PlannedUnits: 100, SplitBroke: "2026-02-01",
		Days: []content.HistoryDay{{Date: "2026-02-01", Mismatch: true, Treatments: []content.HistoryUnits{{Treatment: "-blue", New: 9, Exposed: 9}}}},
		Metrics: []content.MetricHistory{
			{Metric: "sales", Kind: experiment.MetricSales, Currency: "EUR", Problem: problem, Days: []content.MetricDay{{Date: "2026-02-01", Results: results}}},
		},
		Analyses: []content.AnalysisSummary{{
			Metric: "sales", Scale: content.Scale{Currency: "EUR"}, Results: []content.AnalysisResult{{HistoryResult: results[0], Verdict: content.Better}},
		}},
	}, nil
}

// Power returns a result with every field set, or an error for more than 366 days.
func (r stubReporter) Power(_ context.Context, q content.PowerQuery) (content.Power, error) {
	if q.Days > 366 {
		return content.Power{}, &experiment.InvalidError{Field: "days", Reason: "must be 1 to 366"}
	}
	q = content.PowerQuery{
		Lift: 0.05, Days: 14, Experiment: "button", Metric: "m", UnitsPerDay: 1.5, Rate: new(0.5), Mean: new(1.5), SD: new(1.5),
		Weights: []int{1, 1}, Traffic: 0.5, Goals: 1, Power: 0.8, SignificanceLevel: 0.1, BaselineDays: 14, Correlation: new(0.5), Levels: []int{2, 2},
	}
	plan := content.PowerPlan{Lift: stats.Number{Value: 0.05, Defined: true}, Days: new(14), Units: new(int64(9))}
	plans := content.PowerPlans{Watched: plan, FixedHorizon: content.PowerPlan{}}
	return content.Power{
		Answer: "a", Question: q, Run: 1, Currency: "EUR", Planned: 100, Plan: plans, After: []content.PowerAfter{{Days: 7, Units: 9, Watched: plan.Lift}},
		Savings: []content.PowerSaving{{How: "h", Without: plans, With: plans}}, Notes: []string{"n"}, Watermark: time.Unix(2, 0),
	}, nil
}

func get(t *testing.T, path string, accept ...string) *httptest.ResponseRecorder {
	t.Helper()
	return send(t, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil), accept...)
}

func post(t *testing.T, path, body string) *httptest.ResponseRecorder {
	t.Helper()
	req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	return send(t, req)
}

func send(t *testing.T, req *http.Request, accept ...string) *httptest.ResponseRecorder {
	t.Helper()
	effect := stats.Effect{Estimate: stats.Number{Value: 1, Defined: true}, Interval: stats.Interval{High: 2, Defined: true}}
	full := report.Report{
		Answer: "blue won", Warnings: []string{"w"}, Winner: "blue", Experiment: "button", Domain: "everyone", State: experiment.StateRunning, StartedAt: time.Unix(1, 0), GeneratedAt: time.Unix(2, 0),
		StoppedAt:  new(time.Unix(3, 0)),
		Treatments: []report.Treatment{{Treatment: "blue"}},
		Edits:      []report.Edit{{Version: 2, At: time.Unix(2, 0), Author: "anna", Field: "slots", What: "w", Why: "w", Accepted: true}},
	}
	results := []report.Result{{Treatment: "blue", Steps: []int64{2, 1}, Weighted: &effect.Estimate, WeightedVariance: &effect.Estimate, Unmatched: 1, Comparison: &report.Comparison{
		Difference: effect, Lift: effect, Adjusted: &report.Adjusted{Difference: effect, Lift: effect, UnitsSaved: 9, ControlReduction: effect.Estimate},
		Watched:   &report.Watched{Difference: effect.Interval, Lift: effect.Interval},
		Intervals: &content.Intervals{Difference: effect.Interval, Lift: effect.Interval}, Stratified: &content.Stratified{Omitted: 1}, Withheld: content.TooFew,
		RobustP: effect.Estimate, Untestable: "u",
		Earlier: &content.EarlierVerdict{Difference: effect, Lift: effect},
	}}}
	full.Metrics = []report.Metric{{
		CurrenciesDiffer: true, UnevenValues: true, LacksSessions: true,
		Metric: "m", UnmatchedFilter: "u", Cap: new(1.5), Currency: "EUR", Problem: "p", Answer: "a", Results: results, Unsigned: &content.Unsigned{Share: 0.5, Amount: 9}, DefinedAs: &experiment.Metric{},
		Others:            []report.InCurrency{{Unsigned: &content.Unsigned{Share: 0.5, Amount: 9}, Currency: "JPY", Cap: new(1.5), Results: results}},
		FactorsUntestable: "u", Factors: []report.FactorEffect{{Factors: []string{"size"}, Contrasts: []report.LevelContrast{{
			Levels: []experiment.Value{experiment.StringValue("l")}, Difference: effect,
		}}}},
	}}
	full.Metrics[0].HeadToHead, full.BeatControl, full.Breakdown = []content.HeadToHead{{Look: 1}}, []string{"blue"}, &content.Breakdown{IsUneven: true}
	full.GoalChange, full.Breakdown.Converted, full.Breakdown.LateConverted = &content.GoalChange{}, 1, 1
	missing := content.MissingMonths{Months: []string{"2026-01"}, OnlyErased: true}
	full.Breakdown.Missing, full.LeftOut.Erased, full.LeftOut.IsUneven = &missing, 1, true
	full.Missing = &content.MissingEvents{MissingMonths: missing, Metrics: []string{"m"}, OnlyBaseline: true, SplitOrders: &content.SplitOrders{Months: missing.Months}}
	full.MissingHistory, full.OtherUnitTypes, full.Method.IsAdjusted, full.Method.TunedUnits = &missing, []content.OtherUnitType{{}}, true, 5000
	full.SuspectedDuplicates = []content.SuspectedDuplicates{{Events: 1, OtherBuyer: 1, Undiscounted: 1, Overruled: 1, Refunded: 1}}
	full.SourceWarnings, full.OrderProblems, full.EarlyEvents, full.RetriedFunnels = []string{"w"}, []string{"p"}, []string{"e"}, []string{"f"}
	full.Interference, full.DisorderedFunnels = []content.Interference{{Parameter: "p"}}, []string{"f"}
	full.UnevenMerges, full.WindowsWithoutData = true, []string{"m"}
	full.UnevenTiming, full.CountsPastItsEnd, full.EarlyFunnels = []string{"e"}, true, []string{"f"}
	full.LookalikeIDs, full.StrayRefunds, full.SRM.EarlierDay = &content.LookalikeIDs{}, 1, "2026-01-31"
	full.LateHistory = &content.LateHistory{Unadjusted: []string{"m"}, Baselines: []string{"m"}}
	full.IgnoredCorrections, full.DoubtfulConditions = []content.IgnoredCorrection{{}}, []content.DoubtfulCondition{{Example: "t"}}
	full.Analyses = []content.Analysis{{Look: 1, Waiting: true, Metrics: full.Metrics}}
	full.Method.Plan = &content.Plan{At: new(time.Unix(2, 0)), Next: 50, Shown: content.AnalysisInterim, Analyzed: 25, Overrun: true, Pending: &full.Analyses[0]}
	full.Place, full.Source = &pipeline.Place{Generation: 1, Position: 2}, &content.Source{From: content.FromClickHouse, Except: []string{"m"}, Why: "both"}
	fullVerdict := content.RunVerdict{
		At: time.Unix(3, 0), Outcome: content.OutcomeWon, Answer: "a", Winner: "green", BeatControl: []string{"green"}, Worse: []string{"red"}, Metric: "m",
		Results: []content.VerdictResult{{Treatment: "green"}}, Compared: []string{"green", "blue"}, Evidence: "e",
		Guardrails: []content.GuardrailVerdict{{Metric: "m", Treatment: "green", Finding: content.Holds}},
	}
	full.NewerDataAt, full.AATest = time.Unix(4, 0), content.AAPassed
	full.VerdictChange = &content.VerdictChange{
		Occasion: content.OccasionStop, DecidedAt: time.Unix(3, 0), Recorded: fullVerdict, Current: fullVerdict,
	}
	full.Engine, full.IgnoredMetrics = content.FromClickHouse, []string{"m"}
	full.DateRange, full.EnrollsFrom = content.DateRange{From: time.Unix(1, 0), To: time.Unix(2, 0)}, time.Unix(3, 0)
	full.KillSwitches = []experiment.KillSwitchPeriod{{Flag: "chat", From: time.Unix(1, 0)}}
	full.Withdrawals = []experiment.KillSwitchPeriod{{Treatment: "green", From: time.Unix(1, 0)}}
	full.Outlook = &content.Outlook{FirstExposure: new(time.Unix(1, 0)), Needed: 9, Days: 1}
	full.AgainstBaseline = &content.AgainstBaseline{Treatment: "green", Metrics: full.Metrics}
	full.Checks = &content.Checks{Overlaps: []content.Overlap{{Experiment: "banner"}}}
	full.Differing, full.Days = []report.Differing{{Metric: "m", Treatment: "blue", Untestable: "u"}}, []report.Day{{Metrics: full.Metrics}}
	full.MovedOut, full.AsOf, full.Segments = true, new(time.Unix(2, 0)), []report.Segment{{Segment: "mobile", Values: []string{"a", "b"}, Others: 2, Treatments: full.Treatments, Metrics: full.Metrics}}
	r := chi.NewRouter()
	logger := slog.New(slog.DiscardHandler)
	guard := access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()})
	httpapi.Table(httpapi.Options{Reports: stubReporter{"button": full}, Guard: guard, Logger: logger}).Mount(r)
	w := httptest.NewRecorder()
	req.Header["Accept"] = accept
	r.ServeHTTP(w, req)
	return w
}

func TestReport_status(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]int{
		"button": http.StatusOK, "draft": http.StatusUnprocessableEntity,
		"nothing": http.StatusNotFound, "slow": http.StatusServiceUnavailable,
		"button/report?tolerance_seconds=0&conflicting=true&x=": http.StatusOK, "button/report?tolerance_seconds=-1&x=": http.StatusUnprocessableEntity,
		"%00": http.StatusNotFound, "%ff": http.StatusNotFound, "but%74on": http.StatusOK,
	} {
		if w := get(t, "/v1/experiments/"+key+"/report"); w.Code != want {
			t.Errorf("report on %s: %d %s, want %d", key, w.Code, w.Body, want)
		}
	}
}

// schema is the subset of JSON Schema that the OpenAPI document uses.
type schema struct {
	Ref        string             `json:"$ref"`
	Type       any                `json:"type"`
	Required   []string           `json:"required"`
	Properties map[string]*schema `json:"properties"`
	Items      *schema            `json:"items"`
}

// TestOpenAPI checks responses that have every field set against the OpenAPI document.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	var doc struct {
		Components struct{ Schemas map[string]*schema }
	}
	if err := json.Unmarshal(httpapi.Table(httpapi.Options{}).OpenAPI, &doc); err != nil {
		t.Fatal(err)
	}
	answers := map[string]string{"/v1/experiments/{key}/report": "Report", "/v1/experiments/{key}/report/history": "ReportHistory", "/v1/domains/{key}/report": "Report", "/v1/series": "Series", "/v1/power": "Power"}
	answers["/v1/outliers"], answers["/v1/gists"], answers["/v1/experiments/{key}/notes"] = "Outliers", "ReportGists", "Notes"
	answers["/v1/experiments/{key}/report/gist"], answers["/v1/experiments/{key}/report/preview"] = "ReportGist", "ReportPreview"
	var check func(path string, s *schema, v any)
	check = func(path string, s *schema, v any) {
		if name, ok := strings.CutPrefix(s.Ref, "#/components/schemas/"); ok {
			if s = doc.Components.Schemas[name]; s == nil {
				return // The OpenAPI document of the experiments describes this schema.
			}
		}
		switch v := v.(type) {
		case map[string]any:
			names, described := slices.Sorted(maps.Keys(v)), slices.Sorted(maps.Keys(s.Properties))
			if !slices.Equal(names, described) {
				t.Errorf("%s has the fields %v, but the schema has %v", path, names, described)
				return
			}
			for name, inner := range v {
				check(path+"."+name, s.Properties[name], inner)
			}
		case []any:
			for _, inner := range v {
				check(path+"[]", s.Items, inner)
			}
		default:
			if want := fmt.Sprint(s.Type); !strings.Contains(want, typeName(v)) {
				t.Errorf("%s is %v, but the schema has the type %s", path, v, want)
			}
		}
	}
	for path, name := range answers {
		answer := get(t, strings.ReplaceAll(path, "{key}", "button"))
		if answer.Code == http.StatusMethodNotAllowed {
			answer = post(t, path, "{}")
		}
		var got any
		if err := json.Unmarshal(answer.Body.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		check(name, &schema{Ref: "#/components/schemas/" + name}, got)
	}
}

func typeName(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case string:
		return "string"
	case bool:
		return "boolean"
	case float64:
		if v == float64(int64(v)) {
			return "" // A whole number matches both integer and number.
		}
		return "number"
	}
	return "object"
}
