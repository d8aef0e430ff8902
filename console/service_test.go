package console_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console"
	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
	"github.com/xpd-platform/xpd/tuning/activity"
)

const (
	goodToken    = "xpd_good"
	pageToken    = "xpd_page"
	expiredToken = "xpd_expired"
	nasty        = `<script>alert("x")</script>`
)

var began = time.Date(2026, 5, 4, 8, 0, 0, 0, time.UTC)

// service serves the real API for experiments and units, and records the requests that make changes. The routes for reports and the
// cluster return fixed samples, so that tests can check pages for specific results and faults.
type service struct {
	http.ServeMux

	tokens *access.Tokens
	store  *pgstore.Store

	mu      sync.Mutex
	changes []string // method, path and query
	viewers []string // the users that a proxy has authenticated
}

func respondWith(v any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, v) }
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(v); err != nil {
		panic(err)
	}
}

func writeProblem(w http.ResponseWriter, status int, kind, field, detail string) {
	writeJSON(w, status, map[string]any{"type": "/problems/" + kind, "title": "No", "status": status, "field": field, "detail": detail})
}

func (f *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	if who, vouched := access.Preauthenticated(r.Context()); vouched && r.Header.Get("Authorization") == "" {
		f.viewers = append(f.viewers, who.Name)
	}
	if r.Method != http.MethodGet {
		f.changes = append(f.changes, r.Method+" "+r.URL.RequestURI())
	}
	f.mu.Unlock()
	f.ServeMux.ServeHTTP(w, r)
}

// listStoredChanges is like listChanges, without the dry runs.
func (f *service) listStoredChanges() []string {
	return slices.DeleteFunc(f.listChanges(), func(request string) bool { return strings.Contains(request, "dry_run=1") })
}

func (f *service) listChanges() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]string(nil), f.changes...)
}

// withTokens makes a service require a token. goodToken has the roles experimenter and dba.
func withTokens(t *testing.T) func(*api.Options) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "eva experimenter,dba sha256:%x\nweb page sha256:%x\nold dba sha256:%x expires=2020-01-01T00:00:00Z\nprom metrics sha256:%x\n",
		sha256.Sum256([]byte(goodToken)), sha256.Sum256([]byte(pageToken)), sha256.Sum256([]byte(expiredToken)), sha256.Sum256([]byte(goodToken+"m"))), 0o600))
	tokens, err := access.Open(file, testLogger(t))
	testkit.NoError(t, err)
	return func(o *api.Options) {
		o.Guard = access.New(access.Options{Tokens: tokens, Logger: o.Logger, Registry: o.Registry})
	}
}

func newService(t *testing.T, change ...func(*api.Options)) *service {
	t.Helper()
	f := &service{}
	node := apitest.Serve(t, apitest.NewDB(t), append(change, func(o *api.Options) {
		o.Now, f.tokens = func() time.Time { return began }, o.Guard.Tokens
	})...)
	f.store = node.Store
	f.seedData(t)
	f.Handle("/", node.Routes)
	f.HandleFunc("GET /v1/experiments/{key}/report", respondWith(sampleReport()))
	f.HandleFunc("GET /v1/experiments/{key}/report/history", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("metric") == "none" {
			writeProblem(w, http.StatusUnprocessableEntity, "invalid", "metric", `there is no "none"`)
			return
		}
		writeJSON(w, http.StatusOK, sampleHistory())
	})
	f.HandleFunc("GET /v1/series", respondWith(sampleSeries()))
	f.HandleFunc("GET /v1/cluster", respondWith(sampleCluster()))
	f.HandleFunc("GET /v1/node-view", respondWith(failover.NodeView{Node: "n1", Confirmed: true, Peers: []failover.Peer{{Node: "n2", Lost: time.Minute}}}))
	f.HandleFunc("GET /v1/node-activity", respondWith(sampleActivity()))
	f.HandleFunc("GET /v1/cluster/history", respondWith(map[string]any{"events": []failover.Event{{At: began, Epoch: 2, Kind: "failover", From: "n2", Node: "n1", Reason: nasty, Took: time.Second}}}))
	f.HandleFunc("GET /v1/cluster/plan", respondWith(client.ClusterPlan{
		SeenBy: "n1", Confirmed: true, Plan: failover.Plan{Kind: failover.KindSwitchover, From: "n1", To: "n2", Why: "it is the furthest", Nodes: []failover.PlannedNode{{ID: "n2", State: "streaming"}}},
	}))
	f.HandleFunc("POST /v1/cluster/switchover", respondWith(map[string]any{"operation": failover.Operation{ID: 3}}))
	return f
}

// startExperiment creates an experiment and starts it.
func (f *service) startExperiment(t *testing.T, d experiment.Definition) {
	t.Helper()
	_, err := f.store.CreateExperiment(t.Context(), d)
	testkit.NoError(t, err)
	ctx := experiment.WithNote(t.Context(), experiment.Note{Author: nasty, Reason: nasty})
	_, err = f.store.MoveExperiment(ctx, d.Key, experiment.StateRunning, 0)
	testkit.NoError(t, err)
}

// seedData stores the experiment button with seven units. One unit signs in as ann and makes a purchase.
func (f *service) seedData(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	for _, l := range []experiment.Layer{{Key: "page", UnitType: "user"}, {Key: "staff", UnitType: "company"}} {
		_, err := f.store.CreateLayer(ctx, l)
		testkit.NoError(t, err)
	}
	f.startExperiment(t, sampleDefinition())
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true}
	for i := range 7 {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: experiment.Unit{Type: "user", ID: fmt.Sprint("anon-", i+1)}, Treatment: "green"})
	}
	_, err := f.store.ImportAssignments(ctx, in)
	testkit.NoError(t, err)
	ann := experiment.Unit{Type: "user", ID: "ann"}
	testkit.NoError(t, f.store.Alias(ctx, in.Rows[0].Unit, ann))
	events := []experiment.Event{
		{Type: "purchase", ItemsTotal: new(int64(1999)), Discounts: new(int64(200)), Currency: "EUR", Order: "A1"},
		{Type: "purchase", ItemsTotal: new(int64(-500)), Currency: "EUR", Order: "A1"},
		{Type: "view", Properties: map[string]experiment.Value{"page": experiment.StringValue(nasty)}},
	}
	for i := range events {
		events[i].ID, events[i].Unit, events[i].OccurredAt = experiment.EventID{byte(i + 1)}, ann, began.Add(time.Duration(i+1)*time.Hour)
	}
	_, err = f.store.Record(ctx, events)
	testkit.NoError(t, err)
}

func sampleDefinition() experiment.Definition {
	return experiment.Definition{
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
	}
}

// fullDefinition returns a definition with almost every field set. The key "same" gives an A/A test with a plan and without factors,
// which covers the remaining fields.
func fullDefinition(key string) experiment.Definition {
	text, number, most := experiment.StringValue("7"), experiment.IntValue(7), 5000.5
	end, coverage := began.Add(900*time.Hour), 0.5
	d := experiment.Definition{
		Key: key, Name: nasty, Layer: key, Description: nasty + "\nand more", Owner: "R&D", Tags: []string{"Q3 plan", nasty}, Slots: []experiment.SlotRange{{From: 100, To: 1100}, {From: 2000, To: 2001}},
		Treatments: []experiment.Treatment{
			{Key: "old", Name: "As it is", Control: true, Weight: 3, Values: map[string]experiment.Value{"n": text}}, {Key: "new", Emptied: true, Values: map[string]experiment.Value{"n": number}},
		},
		Factors: []experiment.Factor{{Name: "n", Levels: []experiment.Value{text, number, experiment.StringValue("")}}},
		Start:   &began, End: &end, Ramp: []experiment.RampStep{{At: began.Add(time.Second), Slots: 7}, {At: began.Add(2 * time.Second), Slots: 1001}},
		Eligible: " country == \"DE\"\n  && age > 7\n", Requires: []experiment.Requirement{{Experiment: "button", Treatments: []string{"blue", "green"}}}, MaxUnits: 99,
		Bucketing: &experiment.Bucketing{Method: "growthbook_v2", Seed: "whole", Coverage: &coverage}, FixedHorizon: true, SignificanceLevel: 0.025,
		Metrics: []experiment.Metric{
			{Key: "sales", Name: "Sales", OnHarm: experiment.OnHarmSwitchOff, Kind: experiment.MetricSales, Event: "purchase", LowerIsBetter: true, SkipUnsigned: true, Guardrail: true, Margin: 0.02, Cap: &most},
			{
				Key: "minutes", Kind: experiment.MetricMean, Event: "visit", Observed: true, CapQuantile: 0.99, BaselineDays: 14,
				Where: &experiment.Conditions{"device": experiment.StringValue("mobile")}, Window: &experiment.Window{FromHours: 24, ToHours: 48},
			},
			{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", Filter: "price > 5\n", PerFilter: "true"},
			{Key: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"view", "cart"}, StepFilters: &experiment.Steps{"", " is_gift"}},
			{Key: "slowest", Kind: experiment.MetricQuantile, Event: "load", Quantile: 0.95, Property: "paintTime"},
		},
		SkipVarianceReduction: true, KeepAttributes: []string{"country", "appVersion"},
	}
	if key == "same" {
		d.AA, d.Factors, d.Treatments[1].Values = true, nil, d.Treatments[0].Values
		d.FixedHorizon, d.MaxUnits, d.PlannedUnits, d.ExpectedUnits = false, 900, 400, 500
		d.FollowUpHours = new(0.0)
	}
	return d
}

func newEffect(estimate, low, high float64) figure.Effect {
	return figure.Effect{Estimate: figure.Of(estimate), Interval: figure.Between(low, high)}
}

func sampleReport() content.Report {
	compared := func(lift figure.Effect, p float64) *content.Comparison {
		return &content.Comparison{Difference: lift, Lift: lift, P: figure.Of(p), Decisive: figure.Of(p)}
	}
	return content.Report{
		Answer: "green is ahead by buyers.", Experiment: "button", State: experiment.StateRunning, Run: 1, StartedAt: began, Watermark: began, Alpha: 0.05,
		Treatments: []content.Treatment{{Treatment: "blue", Control: true, Weight: 1, Assigned: 1010, Exposed: 990}, {Treatment: "green", Weight: 1, Assigned: 1000, Exposed: 985}},
		SRM:        content.SRM{ChiSquare: figure.ChiSquare{P: figure.Of(0.8)}},
		Metrics: []content.Metric{
			{Metric: "buyers", Kind: experiment.MetricConversion, Event: "purchase", Results: []content.Result{
				{Treatment: "blue", Units: 990, Value: figure.Of(0.1)}, {Treatment: "green", Units: 985, Value: figure.Of(0.13), Comparison: compared(newEffect(0.3, 0.1, 0.5), 0.001)},
			}},
			{Metric: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", DefinedAs: &experiment.Metric{Steps: &experiment.Steps{"view", "cart"}, Observed: true}, Results: []content.Result{
				{Treatment: "blue", Units: 990, Value: figure.Of(0.1), Steps: []int64{800, 300, 99}},
				{Treatment: "green", Units: 985, Value: figure.Of(0.13), Steps: []int64{790, 340, 128}, Comparison: compared(newEffect(0.3, 0.1, 0.5), 0.001)},
			}},
			{Metric: "sales", Kind: experiment.MetricSales, Event: "purchase", Currency: "EUR", Results: []content.Result{
				{Treatment: "blue", Units: 990, Value: figure.Of(1234.5)}, {Treatment: "green", Units: 985, Value: figure.Of(1200), Comparison: compared(newEffect(-0.03, -0.2, 0.14), 0.7)},
			}},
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

func sampleActivity() activity.Node {
	who := activity.Who{User: "ann", Program: nasty}
	return activity.Node{
		Node: "n1", Requests: activity.Requests{UnderWay: 4}, Writes: activity.Queues{Carried: activity.Steps{Database: 1}, Behind: activity.Steps{Database: 3}},
		Postgres: &activity.Server{
			Writes: map[activity.Part]float64{activity.Locks: 1}, Statements: []activity.Statement{{Who: who, Text: nasty, Sessions: 1}},
			Sessions: []activity.Session{
				{PID: 7, Who: who, State: "active", Text: nasty},
				{PID: 8, Who: who, Table: nasty, BlockedBy: []int{7}},
				{PID: 9, Who: activity.Who{Service: true}, BlockedBy: []int{8}},
				{PID: 10, Who: who, State: "idle in transaction", For: time.Hour},
			},
		},
	}
}

// unreachableTransport simulates other nodes that never respond.
type unreachableTransport struct{}

func (unreachableTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// browser simulates a console user's browser. It keeps cookies and does not follow redirects.
type browser struct {
	t       *testing.T
	h       http.Handler
	cookies map[string]string
	header  http.Header
}

func newBrowser(t *testing.T, api *service, change ...func(*console.Options)) *browser {
	t.Helper()
	sessions, err := session.Open(t.Context(), session.Options{
		Secret: []byte("secret"), File: filepath.Join(t.TempDir(), "sign-outs"), Peers: func() []pgcluster.Member { return nil }, Now: time.Now, Logger: testLogger(t),
	})
	testkit.NoError(t, err)
	ended := make(chan error)
	go func() { ended <- sessions.Run(t.Context()) }()
	t.Cleanup(func() { testkit.NoError(t, <-ended) })
	o := console.Options{Tokens: api.tokens, Sessions: sessions, Transport: unreachableTransport{}, Now: func() time.Time { return began.Add(50 * time.Hour) }, Logger: testLogger(t)}
	for _, f := range change {
		f(&o)
	}
	h := console.Beside(api, o)
	return &browser{t: t, h: h, cookies: map[string]string{}, header: http.Header{}}
}

func (b *browser) sendRequest(r *http.Request) *httptest.ResponseRecorder {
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

// pollURL matches the URL from which a page or a fragment without results is loaded again.
var pollURL = regexp.MustCompile(`(?:http-equiv="refresh" content="2; url=|class="notice computing" role="status" data-again=")([^"]+)"`)

// get requests a page. A browser without the script's cookie reloads the page until its results are computed, so that a test does not
// depend on the speed of the machine.
func (b *browser) get(path string) *httptest.ResponseRecorder {
	b.t.Helper()
	for {
		w := b.sendRequest(httptest.NewRequestWithContext(b.t.Context(), http.MethodGet, path, nil))
		next := pollURL.FindSubmatch(w.Body.Bytes())
		if next == nil || b.cookies["xpd_zone"] != "" {
			return w
		}
		path = html.UnescapeString(string(next[1]))
	}
}
