package simulation_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// format2 stores and reads the data that format 2 added. It uses raw JSON, because the current client would not notice
// a field that was renamed in both the client and the server.
type format2 struct {
	t       *testing.T
	cluster *localcluster.Cluster
	node    pgcluster.NodeID
}

const (
	giftMembers = 24
	giftReport  = "GET /v1/experiments/gift/report"
)

// on returns a copy that sends its requests to another node.
func (f format2) on(node pgcluster.NodeID) format2 { return format2{f.t, f.cluster, node} }

func (f format2) url() string {
	node := slices.IndexFunc(f.cluster.Members(), func(m pgcluster.Member) bool { return m.ID == f.node })
	return f.cluster.URLs()[node]
}

func (f format2) toJSON(value any) string {
	f.t.Helper()
	text, err := json.Marshal(value)
	testkit.NoError(f.t, err)
	return string(text)
}

// send sends a request of the form "METHOD PATH [BODY]", and returns the decoded response.
func (f format2) send(ctx context.Context, request string) map[string]any {
	f.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	req, err := http.NewRequestWithContext(ctx, method, f.url()+path, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	req.Close = true // Nodes restart between requests.
	if strings.HasPrefix(body, "{") {
		req.Header.Set("Content-Type", "application/json")
	}
	if token := f.cluster.Token(); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: f.cluster.Trust()}}).Do(req)
	if err != nil {
		f.t.Fatal(err)
	}
	defer resp.Body.Close()
	var answer map[string]any
	text, err := io.ReadAll(resp.Body)
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &answer)
	}
	if err != nil || resp.StatusCode >= http.StatusMultipleChoices {
		f.t.Fatalf("%s: %s, %v\n%s", request, resp.Status, err, text)
	}
	return answer
}

func memberJSON(i int) string { return fmt.Sprintf(`{"type": "member", "id": "m%d"}`, i) }

func giftRequest(i int) string {
	return `POST /v1/treatments {"unit": ` + memberJSON(i) + `, "attributes": {"country": "DE"}, "experiments": ["gift"]}`
}

func (f format2) store(ctx context.Context) {
	f.t.Helper()
	for _, request := range []string{
		`PUT /v1/domains/club {"slots": [{"from": 0, "to": 10000}], "holdout": 500, "values": {"theme": "autumn"}}`,
		`PUT /v1/segments/staff {"description": "Our own people"}`,
		"PUT /v1/segments/staff/units?type=member m0\nm1\n",
		`POST /v1/layers {"key": "club_page", "unit_type": "member", "domain": "club"}`,
		`POST /v1/experiments {"key": "gift", "layer": "club_page", "slots": [{"from": 0, "to": 10000}], "owner": "growth",
			"eligible": "country == \"DE\" && !segment(\"staff\")", "max_units": 1000,
			"treatments": [{"key": "none", "control": true, "weight": 1}, {"key": "tea", "weight": 1, "values": {"gift": "tea"}}],
			"metrics": [{"key": "sales", "kind": "sales", "event": "purchase", "cap": 5000},
				{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase", "observed": true},
				{"key": "mobile", "kind": "conversion", "event": "purchase", "where": {"device": "mobile"}, "guardrail": true, "margin": 0.5},
				{"key": "checkout", "kind": "funnel", "event": "purchase", "steps": ["view"]}]}`,
		`PUT /v1/experiments/gift/testers/member/m2 {"treatment": "tea"}`,
		`POST /v1/experiments/gift/start?reason=launch`,
	} {
		f.send(ctx, request)
	}
	f.simulatePurchases(ctx, 0, giftMembers)
	f.send(ctx, `POST /v1/aliases {"from": `+memberJSON(3)+`, "to": `+memberJSON(giftMembers)+`}`)
	f.send(ctx, giftRequest(3)) // The alias may enroll a held-out unit. That must not happen between two compared responses.
	f.send(ctx, `PUT /v1/units/member/m4/exclusion {"reason": "robot"}`)
}

// simulatePurchases assigns and exposes a range of members, and records an order for each. A member's second order
// corrects the first.
func (f format2) simulatePurchases(ctx context.Context, from, to int) {
	f.t.Helper()
	for i := from; i < to; i++ {
		f.send(ctx, giftRequest(i))
		f.send(ctx, `POST /v1/exposures {"unit": `+memberJSON(i)+`, "experiments": ["gift"]}`)
		for _, what := range []string{`"view"`, fmt.Sprintf(`"purchase", "order_id": "o%d", "items_total": %d, "currency": "EUR"`, i, 300*i+to)} {
			f.send(ctx, fmt.Sprintf(`POST /v1/events?strict=1 {"events": [{"id": %q, "unit": %s, "properties": {"device": %q}, "type": %s}]}`,
				uuid.NewString(), memberJSON(i), []string{"mobile", "desktop"}[i%2], what))
		}
	}
}

// queryNumber runs a statement on the primary.
func (f format2) queryNumber(ctx context.Context, sql string) (n int64) {
	f.t.Helper()
	primary, err := f.cluster.Primary(ctx)
	testkit.NoError(f.t, err)
	conn, err := f.cluster.Admin(ctx, primary)
	testkit.NoError(f.t, err)
	defer conn.Close(ctx)
	testkit.NoError(f.t, conn.QueryRow(ctx, sql).Scan(&n))
	return n
}

// hasAggregates reports whether a release keeps incremental aggregates.
func hasAggregates(r released.Release) bool { return r.Format >= 2 && r.Format <= 4 }

// enableAggregates requests incremental aggregates for the newest run, as a slow report of formats 2 to 4 does. It waits until
// the node, which must run such a release, answers the request for the run's report from aggregates that include all data.
func (f format2) enableAggregates(ctx context.Context, request string) {
	f.t.Helper()
	f.queryNumber(ctx, `
WITH kept AS (INSERT INTO kept_run (run_id, scope, through) SELECT max(id), '', now() FROM run ON CONFLICT DO NOTHING)
INSERT INTO kept_breakdown (run_id, property, days) SELECT max(id), 'device', 0 FROM run RETURNING run_id`)
	now := time.Now()
	testkit.NoError(f.t, testkit.Until(ctx, "a report from incremental aggregates", func() bool {
		report := f.send(ctx, request+"?by=device")
		through, err := time.Parse(time.RFC3339, fmt.Sprint(report["watermark"]))
		return err == nil && through.After(now) && report["watermark"] != report["generated_at"] // The two are equal in a report from raw events.
	}))
}

// countAggregateObjects counts the tables, indexes and triggers of the incremental aggregates.
func (f format2) countAggregateObjects(ctx context.Context) int64 {
	f.t.Helper()
	return f.queryNumber(ctx, `
SELECT (SELECT count(*) FROM pg_class WHERE relname ~ '^(kept_|touched)') + (SELECT count(*) FROM pg_trigger WHERE tgname ~ '^touch')`)
}

func (f format2) awaitAggregatesDropped(ctx context.Context) {
	f.t.Helper()
	testkit.NoError(f.t, testkit.Until(ctx, "the removal of the incremental aggregates", func() bool { return f.countAggregateObjects(ctx) == 0 }))
}

// awaitEngine repeats the request for a report until the report engine answers.
func (f format2) awaitEngine(ctx context.Context, request string) {
	f.t.Helper()
	testkit.NoError(f.t, testkit.Until(ctx, "a report from xpd-engine, which make build builds", func() bool { return f.send(ctx, request)["engine"] == "duckdb" }))
}

// read returns the node's responses about the stored objects, keyed by request.
func (f format2) read(ctx context.Context) map[string]any {
	f.t.Helper()
	requests := []string{
		"GET /v1/domains/club", "GET /v1/domains/club/versions", "GET /v1/segments/staff", "GET /v1/segments/staff/versions",
		"GET /v1/layers/club_page", "GET /v1/experiments/gift", "GET /v1/experiments/gift/versions",
		"GET /v1/units/member/m3", "GET /v1/units/member/m4/data", giftReport, giftReport + "?by=device",
	}
	for i := range giftMembers {
		requests = append(requests, giftRequest(i))
	}
	requests = append(requests, fmt.Sprint("GET /v1/units/member/m", giftMembers)) // This unit has its data through an alias.
	answers := map[string]any{}
	for _, request := range requests {
		answers[request] = f.send(ctx, request)
	}
	return answers
}

// diffResponses returns the differences between two responses. It ignores added fields, the values of timestamps, the
// wording of "answer" and the engine that computed a report. It also accepts a p-value of 1 for a sample that is too small, which
// older releases did not report.
func diffResponses(before, after map[string]any, extra ...cmp.Option) string {
	return cmp.Diff(before, after, cmp.Options(extra), cmpopts.EquateApprox(1e-9, 1e-9), cmp.FilterPath(func(p cmp.Path) bool {
		field, ok := p.Last().(cmp.MapIndex)
		if !ok {
			return false
		}
		was, is := field.Values()
		if is.IsValid() && isRecalibrated(p) {
			return true
		}
		if _, holder := p.Index(-2).Values(); field.Key().String() == "p_decisive" && is.IsValid() {
			now, _ := reflect.TypeAssert[map[string]any](holder)
			return now["withheld"] == "too_few" && is.Interface() == 1.0
		}
		if _, holder := p.Index(-2).Values(); field.Key().String() == "intervals_decisive" && !is.IsValid() {
			now, _ := reflect.TypeAssert[map[string]any](holder)
			return now["withheld"] == "too_few" // A withheld comparison has no deciding intervals.
		}
		if !was.IsValid() || field.Key().String() == "engine" {
			return true
		}
		sameType := is.IsValid() && reflect.TypeOf(was.Interface()) == reflect.TypeOf(is.Interface())
		return sameType && slices.Contains([]string{"generated_at", "watermark", "answer"}, field.Key().String())
	}, cmp.Ignore()))
}

// isRecalibrated reports whether p leads to a figure that was corrected since format 5, mostly by the robust tests. The other estimates
// and the textbook tests, apart from the test of a quantile, must stay the same.
func isRecalibrated(p cmp.Path) bool {
	var keys []string
	isQuantile, isFunnel, hasQuantileCap := false, false, false
	for _, step := range p {
		if field, ok := step.(cmp.MapIndex); ok {
			keys = append(keys, field.Key().String())
		}
		if _, is := step.Values(); is.IsValid() {
			object, _ := reflect.TypeAssert[map[string]any](is)
			definition, _ := object["defined_as"].(map[string]any)
			isQuantile, isFunnel = isQuantile || object["kind"] == "quantile", isFunnel || object["kind"] == "funnel"
			hasQuantileCap = hasQuantileCap || definition["cap_quantile"] != nil
		}
	}
	hasAny := func(names ...string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(names, key) })
	}
	last := keys[len(keys)-1]
	switch {
	case hasAny("checks", "differing", "head_to_head", "earlier_verdict"):
		return last == "p" || last == "share" || last == "interval"
	case isQuantile && hasAny("comparison") && (last == "p" || last == "statistic" || last == "interval"):
		return true
	case hasQuantileCap && hasAny("segments"): // The releases computed a cap for each segment.
		return hasAny("cap", "capped", "value", "variance", "comparison")
	case isQuantile && last == "before_exposure", isFunnel && hasAny("left_out") && last != "left_out": // The releases always reported 0.
		was, _ := p.Last().Values()
		return was.IsValid() && was.Interface() == 0.0
	}
	return slices.Contains([]string{"p_decisive", "intervals_decisive", "watched", "likely_better"}, last)
}

// ignoreWording compares human-readable fields by presence and type only, because releases may reword them. In a list of
// messages, it applies to each message. Keys and all other values, including enums such as "reason", are compared exactly.
func ignoreWording() cmp.Option {
	textFields := []string{"conclusion", "detail", "notes", "problem", "problems", "remarks", "title", "warning", "warnings", "what", "why"}
	return cmp.FilterPath(func(p cmp.Path) bool {
		for _, step := range slices.Backward(p) {
			if field, ok := step.(cmp.MapIndex); ok {
				return slices.Contains(textFields, field.Key().String())
			}
		}
		return false
	}, cmp.Comparer(func(a, b string) bool { return (a == "") == (b == "") }))
}

// dropCorrected removes the values that were wrong in a release's responses. The test for differences between segments
// ignored interim analyses, and the confidence interval of a ratio's lift was too narrow. Every edit of an ID list counted as a
// bias, even if the edit touched no enrolled unit.
func dropCorrected(answer any) {
	switch v := answer.(type) {
	case []any:
		for _, item := range v {
			dropCorrected(item)
		}
	case map[string]any:
		delete(v, "differing")
		if v["field"] == "units" {
			delete(v, "effect")
		}
		if watched, ok := v["watched"].(map[string]any); ok && v["test"] == "delta" {
			delete(watched, "lift")
		}
		for _, item := range v {
			dropCorrected(item)
		}
	}
}

// expect checks that the node's responses contain everything that the released node returned.
func (f format2) expect(ctx context.Context, said map[string]any) {
	f.t.Helper()
	dropCorrected(said)
	if diff := diffResponses(said, f.read(ctx), ignoreWording()); diff != "" {
		f.t.Errorf("-released +today:\n%s", diff)
	}
}

// checkReportsContinue checks that a run keeps its figures when its incremental aggregates are dropped, and then counts new data.
func (f format2) checkReportsContinue(ctx context.Context, said map[string]any) {
	f.t.Helper()
	f.awaitAggregatesDropped(ctx)
	f.awaitEngine(ctx, giftReport)
	f.expect(ctx, said)
	before := f.send(ctx, giftReport)
	f.simulatePurchases(ctx, giftMembers-6, giftMembers+6)
	if after := f.send(ctx, giftReport); reflect.DeepEqual(before["metrics"], after["metrics"]) {
		f.t.Errorf("the report ignores the purchases since the upgrade: %v", after)
	}
}

// useFormat2 runs the released commands that format 2 introduced on the stored objects.
func (u *upgrade) useFormat2(ctx context.Context, t *testing.T, c *localcluster.Cluster) {
	t.Helper()
	for _, command := range []string{
		"xpd experiment list", "xpd experiment show gift", "xpd segment versions staff", "xpd report gift --by device",
		"xpd report gift --history", "xpd series --experiment gift", "xpd experiment pause gift",
		"pgctl tune facts", "pgctl tune history", "pgctl audit",
	} {
		t.Run("released "+command, func(t *testing.T) {
			args := strings.Fields(command)
			runReleasedProgram(ctx, t, c, filepath.Join(u.old, args[0]), args[1:]...)
		})
	}
}
