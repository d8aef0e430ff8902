package console_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

const (
	goodToken = "xpd_good"
	nasty     = `<script>alert("x")</script>`
)

var began = time.Date(2026, 5, 4, 8, 0, 0, 0, time.UTC)

// fakeAPI answers as the API does, and remembers what it was asked to change.
type fakeAPI struct {
	http.ServeMux

	tokens bool

	mu      sync.Mutex
	changes []string // method, path and query
	viewers []string // whom a proxy has named
	revised experiment.Definition
	stale   int // so many changes are refused, as somebody was faster
}

func answer(v any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, v) }
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(v); err != nil {
		panic(err)
	}
}

func refuse(w http.ResponseWriter, status int, kind, field, detail string) {
	writeJSON(w, status, map[string]any{"type": "/problems/" + kind, "title": "No", "status": status, "field": field, "detail": detail})
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	who, vouched := access.Vouched(r.Context())
	if vouched && r.Header.Get("Authorization") == "" {
		f.mu.Lock()
		f.viewers = append(f.viewers, who.Name)
		f.mu.Unlock()
	} else if f.tokens && r.Header.Get("Authorization") != "Bearer "+goodToken {
		refuse(w, http.StatusUnauthorized, "unauthorized", "", "this token is not known here")
		return
	}
	if r.Method != http.MethodGet {
		f.mu.Lock()
		f.changes = append(f.changes, r.Method+" "+r.URL.RequestURI())
		f.mu.Unlock()
	}
	f.ServeMux.ServeHTTP(w, r)
}

func (f *fakeAPI) changed() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]string(nil), f.changes...)
}

func newFakeAPI() *fakeAPI {
	f := &fakeAPI{}
	button := sampleExperiment()
	f.HandleFunc("GET /v1/layers", answer(map[string]any{"layers": []client.Layer{{Key: "page", UnitType: "user"}, {Key: "staff", UnitType: "company"}}}))
	f.HandleFunc("GET /v1/layers/{key}", answer(client.Layer{Key: "page", UnitType: "user"}))
	f.HandleFunc("POST /v1/layers", answer(client.Layer{Key: "fresh", UnitType: "user"}))
	f.HandleFunc("GET /v1/experiments", answer(map[string]any{"experiments": []client.Experiment{button}}))
	f.HandleFunc("GET /v1/experiments/{key}", func(w http.ResponseWriter, r *http.Request) {
		switch r.PathValue("key") {
		case button.Key:
			writeJSON(w, http.StatusOK, button)
		case "whole", "same":
			writeJSON(w, http.StatusOK, client.Experiment{Definition: wholeDefinition(r.PathValue("key")), State: experiment.StateRunning, Version: 2, Run: &client.Run{No: 1}})
		default:
			refuse(w, http.StatusNotFound, "not-found", "", "")
		}
	})
	f.HandleFunc("GET /v1/experiments/{key}/versions", answer(map[string]any{"versions": []client.Version{
		{Version: 2, At: began, Author: nasty, Reason: nasty, Changes: []experiment.Change{{Field: "state", From: "draft", To: "running", Effect: experiment.EffectNewUnits}}},
		{Version: 1, At: began.Add(-time.Hour)},
	}}))
	f.HandleFunc("GET /v1/experiments/{key}/report", answer(sampleReport()))
	f.HandleFunc("GET /v1/experiments/{key}/report/history", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("metric") == "none" {
			refuse(w, http.StatusUnprocessableEntity, "invalid", "metric", `there is no "none"`)
			return
		}
		writeJSON(w, http.StatusOK, samplePast())
	})
	f.HandleFunc("POST /v1/experiments", func(w http.ResponseWriter, r *http.Request) {
		var d experiment.Definition
		if err := json.NewDecoder(r.Body).Decode(&d); err != nil {
			panic(err)
		}
		if d.Eligible == "wrong" {
			refuse(w, http.StatusUnprocessableEntity, "invalid", "eligible", "there is no attribute "+nasty)
			return
		}
		writeJSON(w, http.StatusOK, client.Experiment{Definition: d, State: experiment.StateDraft, Version: 1})
	})
	f.HandleFunc("PUT /v1/experiments/{key}", func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.revised = experiment.Definition{}
		if err := json.NewDecoder(r.Body).Decode(&f.revised); err != nil {
			panic(err)
		}
		if f.stale--; f.stale >= 0 {
			refuse(w, http.StatusPreconditionFailed, "stale-etag", "", "")
			return
		}
		if r.URL.Query().Get("accept_bias") == "" {
			refuse(w, http.StatusConflict, "bias", "eligible", "7 units are enrolled; who is enrolled stays")
			return
		}
		writeJSON(w, http.StatusOK, button)
	})
	f.HandleFunc("POST /v1/experiments/{key}/{step}", answer(button))
	f.HandleFunc("GET /v1/units/{type}/{id}", answer(sampleHistory()))
	f.HandleFunc("GET /v1/series", answer(sampleSeries()))
	f.HandleFunc("GET /v1/cluster", answer(sampleCluster()))
	f.HandleFunc("GET /v1/node-view", answer(failover.NodeView{Node: "n1", Confirmed: true, Peers: []failover.Peer{{Node: "n2", Lost: time.Minute}}}))
	f.HandleFunc("GET /v1/cluster/history", answer(map[string]any{"events": []failover.Event{{At: began, Epoch: 2, Kind: "failover", From: "n2", Node: "n1", Reason: nasty, Took: time.Second}}}))
	f.HandleFunc("GET /v1/cluster/plan", answer(client.ClusterPlan{
		SeenBy: "n1", Confirmed: true, Plan: failover.Plan{Kind: failover.KindSwitchover, From: "n1", To: "n2", Why: "it is the furthest", Nodes: []failover.PlannedNode{{ID: "n2", State: "streaming"}}},
	}))
	f.HandleFunc("POST /v1/cluster/switchover", answer(map[string]any{"operation": failover.Operation{ID: 3}}))
	return f
}

func sampleExperiment() client.Experiment {
	return client.Experiment{
		State: experiment.StateRunning, Version: 2, CreatedAt: began, UpdatedAt: began, Run: &client.Run{No: 1, StartedAt: began},
		Definition: experiment.Definition{
			Key: "button", Layer: "page", Description: nasty, Owner: "Team " + nasty, Slots: []experiment.SlotRange{{From: 0, To: 5000}}, Eligible: `country == "DE"`,
			Treatments: []experiment.Treatment{
				{Key: "blue", Control: true, Weight: 1, Values: map[string]experiment.Value{"button": experiment.StringValue(nasty)}},
				{Key: "green", Weight: 1, Values: map[string]experiment.Value{"button": experiment.StringValue("7"), "columns": experiment.IntValue(4)}},
			},
			Metrics: []experiment.Metric{
				{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"},
				{Key: "returns", Kind: experiment.MetricCount, Event: "return", LowerIsBetter: true, Guardrail: true, Margin: 0.07},
				{Key: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"view", "cart"}, Observed: true},
			},
		},
	}
}

// wholeDefinition has a value in each field; only the one called same is an A/A test, and it
// has no factors.
func wholeDefinition(key string) experiment.Definition {
	text, number, most := experiment.StringValue("7"), experiment.IntValue(7), 5000.5
	end, coverage := began.Add(900*time.Hour), 0.5
	d := experiment.Definition{
		Key: key, Layer: "staff", Description: nasty, Owner: "R&D", Slots: []experiment.SlotRange{{From: 100, To: 1100}, {From: 2000, To: 2001}},
		Treatments: []experiment.Treatment{
			{Key: "old", Control: true, Weight: 3, Values: map[string]experiment.Value{"n": text}}, {Key: "new", Emptied: true, Values: map[string]experiment.Value{"n": number}},
		},
		Factors: []experiment.Factor{{Name: "n", Levels: []experiment.Value{text, number, experiment.StringValue("")}}},
		Start:   &began, End: &end, Ramp: []experiment.RampStep{{At: began.Add(time.Second), Slots: 7}, {At: began.Add(2 * time.Second), Slots: 1001}},
		Eligible: `country == "DE"`, Requires: []experiment.Requirement{{Experiment: "button", Treatments: []string{"blue", "green"}}}, MaxUnits: 99,
		Bucketing: &experiment.Bucketing{Method: "growthbook_v2", Seed: "whole", Coverage: &coverage}, FixedHorizon: true,
		Metrics: []experiment.Metric{
			{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", LowerIsBetter: true, Guardrail: true, Margin: 0.02, Cap: &most},
			{
				Key: "minutes", Kind: experiment.MetricMean, Event: "visit", Observed: true, CapQuantile: 0.99, BaselineDays: 14,
				Where: &experiment.Conditions{"device": experiment.StringValue("mobile")}, Window: &experiment.Window{FromHours: 24, ToHours: 48},
			},
			{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase"},
			{Key: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"view", "cart"}},
			{Key: "slowest", Kind: experiment.MetricQuantile, Event: "load", Quantile: 0.95},
		},
	}
	if key == "same" {
		d.AA, d.Factors, d.Treatments[1].Values = true, nil, d.Treatments[0].Values
	}
	return d
}

func effect(estimate, low, high float64) figure.Effect {
	return figure.Effect{Estimate: figure.Of(estimate), Interval: figure.Between(low, high)}
}

func sampleReport() content.Report {
	compared := func(lift figure.Effect, p float64) *content.Comparison {
		return &content.Comparison{Difference: lift, Lift: lift, P: figure.Of(p), Decisive: figure.Of(p)}
	}
	return content.Report{
		Answer: "green is ahead by buyers.", Experiment: "button", State: experiment.StateRunning, Run: 1, StartedAt: began, Watermark: began, Alpha: 0.05,
		Method:     content.Method{FixedHorizon: true},
		Treatments: []content.Treatment{{Treatment: "blue", Control: true, Weight: 1, Assigned: 1010, Exposed: 990}, {Treatment: "green", Weight: 1, Assigned: 1000, Exposed: 985}},
		SRM:        content.SRM{ChiSquare: figure.ChiSquare{P: figure.Of(0.8)}},
		Metrics: []content.Metric{
			{Metric: "buyers", Kind: experiment.MetricConversion, Event: "purchase", Results: []content.Result{
				{Treatment: "blue", Units: 990, Value: figure.Of(0.1)}, {Treatment: "green", Units: 985, Value: figure.Of(0.13), Comparison: compared(effect(0.3, 0.1, 0.5), 0.001)},
			}},
			{Metric: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", DefinedAs: &experiment.Metric{Steps: &experiment.Steps{"view", "cart"}, Observed: true}, Results: []content.Result{
				{Treatment: "blue", Units: 990, Value: figure.Of(0.1), Steps: []int64{800, 300, 99}},
				{Treatment: "green", Units: 985, Value: figure.Of(0.13), Steps: []int64{790, 340, 128}, Comparison: compared(effect(0.3, 0.1, 0.5), 0.001)},
			}},
			{Metric: "sales", Kind: experiment.MetricSales, Event: "purchase", Currency: "EUR", Results: []content.Result{
				{Treatment: "blue", Units: 990, Value: figure.Of(1234.5)}, {Treatment: "green", Units: 985, Value: figure.Of(1200), Comparison: compared(effect(-0.03, -0.2, 0.14), 0.7)},
			}},
		},
	}
}

func sampleHistory() client.History {
	u, other := client.Unit{Type: "user", ID: "ann"}, client.Unit{Type: "user", ID: "anon-1"}
	amount := func(n int64) *int64 { return &n }
	return client.History{
		Unit: u, IDs: []client.Unit{u, other}, Assignments: []client.Assignment{{Experiment: "button", Treatment: "green", AssignedAt: began, ExposedAt: &began, Unit: other}},
		Events: []client.Event{ // the newest first
			{Type: "view", OccurredAt: began.Add(3 * time.Hour), Properties: map[string]experiment.Value{"page": experiment.StringValue(nasty)}},
			{Type: "purchase", OccurredAt: began.Add(2 * time.Hour), ItemsTotal: amount(-500), Currency: "EUR", OrderID: "A1"},
			{Type: "purchase", OccurredAt: began.Add(time.Hour), ItemsTotal: amount(1999), Discounts: amount(200), Currency: "EUR", OrderID: "A1"},
		},
	}
}

func sampleSeries() content.Series {
	s := content.Series{By: content.ByDay, TimeZone: "UTC", From: "2026-05-04", To: "2026-05-06", Experiment: "button"}
	for i, date := range []string{"2026-05-04", "2026-05-05", "2026-05-06"} {
		for j, name := range []string{"blue", "green"} {
			n := int64(10*i + j + 1)
			s.Points = append(s.Points, content.SeriesPoint{
				Date: date, Treatment: name, Sessions: n, Units: n, Orders: n, Buyers: n, Money: []content.SeriesMoney{{Currency: "EUR", Orders: n, ItemsTotal: 1000 * n, Sales: 1000 * n}},
			})
		}
	}
	return s
}

func sampleCluster() client.Cluster {
	return client.Cluster{
		Leader: "n2", SeenBy: "n1", Confirmed: true, Members: []client.ClusterMember{{ID: "n1", Zone: "a"}, {ID: "n2", HTTP: "n2.invalid"}},
		Status: failover.Status{
			Level: failover.LevelOK, Writes: "open", Primary: "n1", IfDies: []failover.Loss{{Node: "n1", Safe: true, Outcome: "n2 becomes primary"}},
			Nodes: []failover.NodeStatus{{ID: "n1", Role: "primary", State: failover.StateOpen, Sync: "-"}, {ID: "n2", Role: "standby", State: failover.StateStreaming, Sync: "sync", Notes: []string{nasty}}},
		},
		Findings: []failover.Finding{{Code: "XPD-D012", Severity: failover.SeverityWarning, Node: "n2", Problem: "its disk is full", Do: "make room"}},
	}
}

// silent reaches no other node.
type silent struct{}

func (silent) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// browser is somebody who looks at the console. It keeps cookies and follows no redirect.
type browser struct {
	t       *testing.T
	h       http.Handler
	cookies map[string]string
	header  http.Header
}

func newBrowser(t *testing.T, api *fakeAPI) *browser {
	t.Helper()
	h := console.Beside(api, console.Options{SignIn: api.tokens, Transport: silent{}, Now: func() time.Time { return began.Add(50 * time.Hour) }, Logger: testLogger(t)})
	return &browser{t: t, h: h, cookies: map[string]string{}, header: http.Header{}}
}

func (b *browser) do(r *http.Request) *httptest.ResponseRecorder {
	b.t.Helper()
	for name, value := range b.cookies {
		r.AddCookie(&http.Cookie{Name: name, Value: value})
	}
	maps.Copy(r.Header, b.header)
	w := httptest.NewRecorder()
	b.h.ServeHTTP(w, r)
	for _, c := range w.Result().Cookies() {
		b.cookies[c.Name] = c.Value
	}
	return w
}

func (b *browser) get(path string) *httptest.ResponseRecorder {
	b.t.Helper()
	return b.do(httptest.NewRequestWithContext(b.t.Context(), http.MethodGet, path, nil))
}
