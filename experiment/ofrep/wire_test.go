package ofrep_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/experiment/ofrep"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// testServer is xpd's API backed by a memStore, with a valid token.
type testServer struct {
	url, token string
	store      *memStore
	server     *http.Server
}

func serve(t *testing.T) testServer {
	t.Helper()
	return serveFrom(t, newStore(t))
}

func serveFrom(t *testing.T, store *memStore) testServer {
	t.Helper()
	logger, registry := slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	token, hash, err := access.NewToken()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := access.Add(t.Context(), path, access.Entry{Name: "shop", Roles: []access.Role{access.RolePage}, Hash: hash}); err != nil {
		t.Fatal(err)
	}
	tokens, err := access.Open(path, logger)
	if err != nil {
		t.Fatal(err)
	}
	guard := access.New(access.Options{Tokens: tokens, Logger: logger, Registry: registry})
	flags := ofrep.New(ofrep.Options{Store: store, Guard: guard, Now: time.Now, Logger: logger, Registry: registry})
	server := httptest.NewServer(httpapi.New(httpapi.Options{
		Guard: guard, Metrics: http.NotFoundHandler(), Logger: logger, Registry: registry, Origins: []string{shopOrigin},
		Tables: []route.Table{flags.Table()},
	}))
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- flags.Run(ctx) }()
	t.Cleanup(func() {
		server.Close()
		stop()
		if err := <-ended; err != nil {
			t.Errorf("Run() = %v, want nil", err)
		}
	})
	return testServer{server.URL, token, store, server.Config}
}

// post sends body to /ofrep/v1/evaluate/flags followed by path.
func (s testServer) post(t *testing.T, path, body string, header ...string) (status int, text string, h http.Header) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/ofrep/v1/evaluate/flags"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+s.token)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, strings.TrimSpace(string(all)), resp.Header
}

const shopOrigin = "https://shop.example"

const annContext = `{"context":{"targetingKey":"ann"}}`

func TestEvaluate_wire(t *testing.T) {
	t.Parallel()
	s := serve(t)
	drawn := func(key, value string) string {
		return `{"key":"` + key + `","reason":"SPLIT","variant":"on","value":` + value + `,"metadata":{"experiment":"button","reason":"assigned","run":2,"version":"3"}}`
	}
	failed := func(key, code, details string) string {
		return `{"key":"` + key + `","errorCode":"` + code + `","errorDetails":"` + details + `","metadata":{}}`
	}
	for _, tt := range []struct {
		name, key, body string
		status          int
		want            string
	}{
		{"an experiment", "button", annContext, 200, drawn("button", `"on"`)},
		{"a string", "checkout.colour", annContext, 200, drawn("checkout.colour", `"green"`)},
		{"an integer", "checkout.columns", annContext, 200, drawn("checkout.columns", `4`)},
		{"a boolean", "fast", annContext, 200, drawn("fast", `true`)},
		{"a float", "share", annContext, 200, drawn("share", `0.5`)},
		{"a float without a fraction", "whole", annContext, 200, drawn("whole", `2.0`)},
		{"an escaped key", "checkout%2Ecolour", annContext, 200, drawn("checkout.colour", `"green"`)},
		{"a slash at the end", "button/", annContext, 200, drawn("button", `"on"`)},
		{"a value of a domain", "banner", annContext, 200, `{"key":"banner","reason":"STATIC","variant":"domain","value":"hello","metadata":{}}`},
		{"a domain's value that the treatment does not override", "loud", annContext, 200, `{"key":"loud","reason":"STATIC","variant":"domain","value":false,"metadata":{}}`},
		{"a shipped experiment", "shipped", annContext, 200, `{"key":"shipped","reason":"STATIC","variant":"off","value":"off","metadata":{"experiment":"shipped","reason":"shipped","version":"3"}}`},
		{"a value that was shipped", "old", annContext, 200, `{"key":"old","reason":"STATIC","variant":"off","value":5,"metadata":{"experiment":"shipped","reason":"shipped","version":"3"}}`},
		{"a draft", "soon", annContext, 200, `{"key":"soon","reason":"DISABLED","variant":"none","metadata":{"experiment":"soon","reason":"draft","version":"3"}}`},
		{"a draft, for a tester", "soon", `{"context":{"targetingKey":"tester"}}`, 200, `{"key":"soon","reason":"TARGETING_MATCH","variant":"off","value":"off","metadata":{"experiment":"soon","reason":"forced","version":"3"}}`},
		{"a stopped experiment", "over", annContext, 200, `{"key":"over","reason":"DISABLED","variant":"none","metadata":{"experiment":"over","reason":"stopped","version":"3"}}`},
		{"an archived experiment", "gone", annContext, 200, `{"key":"gone","reason":"DISABLED","variant":"none","metadata":{"experiment":"gone","reason":"archived","version":"3"}}`},
		{"a value of an archived experiment", "ancient", annContext, 200, `{"key":"ancient","reason":"DISABLED","variant":"none","metadata":{}}`},
		{"an ineligible unit", "greeting", annContext, 200, `{"key":"greeting","reason":"DISABLED","variant":"none","metadata":{"experiment":"german","reason":"not_eligible","version":"3"}}`},
		{
			"an eligible unit", "german", `{"context":{"targetingKey":"kai","country":"DE","cart":{"items":[{"id":1}]},"nothing":null}}`, 200,
			`{"key":"german","reason":"SPLIT","variant":"on","value":"on","metadata":{"experiment":"german","reason":"assigned","run":2,"version":"3"}}`,
		},
		{"a key that no flag can have", "a%2Fb", annContext, 404, failed("a/b", "FLAG_NOT_FOUND", "no flag or experiment has this key, and no treatment or domain sets a value with this name")},
		{"an unknown flag", "nope", annContext, 404, failed("nope", "FLAG_NOT_FOUND", "no flag or experiment has this key, and no treatment or domain sets a value with this name")},
		{"no context", "button", `{}`, 400, failed("button", "TARGETING_KEY_MISSING", "the context needs a targetingKey: the ID of the user, device or session")},
		{"an empty targeting key", "button", `{"context":{"targetingKey":""}}`, 400, failed("button", "TARGETING_KEY_MISSING", "the context needs a targetingKey: the ID of the user, device or session")},
		{"a targeting key that is an object", "button", `{"context":{"targetingKey":{"id":1}}}`, 400, failed("button", "INVALID_CONTEXT", "targetingKey must be a string")},
		{"a targeting key with invalid Unicode", "button", `{"context":{"targetingKey":"\ud800"}}`, 400, failed("button", "INVALID_CONTEXT", "targetingKey must not contain U+FFFD, the replacement for an invalid character")},
		{"a targeting key that is too long", "button", `{"context":{"targetingKey":"` + strings.Repeat("x", 300) + `"}}`, 400, failed("button", "INVALID_CONTEXT", "targetingKey must be at most 256 bytes long")},
		{"a context that is an array", "button", `{"context":[]}`, 400, failed("button", "INVALID_CONTEXT", "context must be an object")},
		{"xpd.exposure that is not a boolean", "button", `{"context":{"targetingKey":"ann","xpd.exposure":"no"}}`, 400, failed("button", "INVALID_CONTEXT", "xpd.exposure must be true or false")},
		{"invalid JSON", "button", `targetingKey=ann`, 400, failed("button", "PARSE_ERROR", "invalid character 'a' in literal true (expecting 'r') at byte 2")},
		{"a body that is too large", "button", `{"context":{"targetingKey":"ann","x":"` + strings.Repeat("x", 70_000) + `"}}`, 400, failed("button", "PARSE_ERROR", "the body exceeds this route's limit of 65536 bytes")},
	} {
		status, text, header := s.post(t, "/"+tt.key, tt.body)
		if diff := cmp.Diff(tt.want, text); status != tt.status || diff != "" {
			t.Errorf("%s: status %d, want %d (-want +got):\n%s", tt.name, status, tt.status, diff)
		}
		if got := header.Get("Content-Type"); got != "application/json" {
			t.Errorf("%s: Content-Type %q", tt.name, got)
		}
	}
}

// Store failures map to the status codes that OFREP defines, and internal causes stay hidden.
func TestEvaluate_storeFails(t *testing.T) {
	t.Parallel()
	s := serve(t)
	for _, tt := range []struct {
		err    error
		status int
		want   string
	}{
		{experiment.ErrOverloaded, 429, "the node is overloaded"},
		{context.DeadlineExceeded, 500, "did not respond in time"},
		{errors.New("secret"), 500, "internal error"},
	} {
		s.store.mu.Lock()
		s.store.failure = tt.err
		s.store.mu.Unlock()
		for _, path := range []string{"", "/button"} {
			status, text, header := s.post(t, path, annContext)
			if status != tt.status || !strings.Contains(text, tt.want) || !strings.Contains(text, `"errorCode":"GENERAL"`) || strings.Contains(text, "secret") {
				t.Errorf("%v: %d %s, want %d with %q", tt.err, status, text, tt.status, tt.want)
			}
			if got := header.Get("Retry-After"); (got == "1") != (status == 429) {
				t.Errorf("%v: Retry-After %q", tt.err, got)
			}
		}
	}
}

func TestEvaluate_access(t *testing.T) {
	t.Parallel()
	s := serve(t)
	for _, tt := range []struct {
		header []string
		want   int
	}{
		{nil, 200},
		{[]string{"Authorization", "", "X-API-Key", s.token}, 200},
		{[]string{"Authorization", "Basic x", "X-API-Key", s.token}, 200}, // A proxy uses the Authorization header.
		{[]string{"Authorization", "", "X-API-Key", "wrong"}, 401},
		{[]string{"Authorization", "Bearer wrong"}, 401},
		{[]string{"Authorization", ""}, 401},
	} {
		for _, path := range []string{"", "/button"} {
			if got, text, _ := s.post(t, path, annContext, tt.header...); got != tt.want {
				t.Errorf("with %v: %d %s, want %d", tt.header, got, text, tt.want)
			}
		}
	}
}

func TestEvaluateAll(t *testing.T) {
	t.Parallel()
	s := serve(t)
	keys := func(body string) string {
		t.Helper()
		status, text, _ := s.post(t, "", body)
		var all struct {
			Flags []struct {
				Key    string
				Reason string
				Value  any
			}
		}
		if err := json.Unmarshal([]byte(text), &all); err != nil || status != 200 {
			t.Fatalf("%d %s: %v", status, text, err)
		}
		var out []string
		for _, f := range all.Flags {
			if f.Value == nil {
				f.Key = "(" + f.Key + ")"
			}
			out = append(out, f.Key)
		}
		return strings.Join(out, " ")
	}
	const common = "banner button checkout.colour checkout.columns fast (german) (greeting) loud old order (over) (past) seats secret share shipped silent stripes whole zebra"
	if diff := cmp.Diff(strings.ReplaceAll(common, " secret", ""), keys(annContext)); diff != "" {
		t.Errorf("flags, in parentheses if they have no value (-want +got):\n%s", diff)
	}
	want := strings.Replace(common, "silent", "silent soon", 1)
	if diff := cmp.Diff(want, keys(`{"context":{"targetingKey":"tester"}}`)); diff != "" {
		t.Errorf("flags for a tester of a draft (-want +got):\n%s", diff)
	}
	for _, body := range []string{`{"context":{}}`, ``} {
		if status, text, _ := s.post(t, "", body); status != 400 || strings.Contains(text, `"key"`) {
			t.Errorf("%q: %d %s, want 400 without a key", body, status, text)
		}
	}
	if n := len(s.store.exposed); n > 0 {
		t.Errorf("%d exposures were confirmed, want none", n)
	}
}

// Without any flags, the response contains an empty list and not null.
func TestEvaluateAll_noFlags(t *testing.T) {
	t.Parallel()
	empty, err := experiment.Definitions{}.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if status, text, _ := serveFrom(t, &memStore{definitions: empty}).post(t, "", annContext); status != 200 || !strings.HasPrefix(text, `{"flags":[],`) {
		t.Errorf("%d %s, want an empty list", status, text)
	}
}

// Bulk evaluation returns the same values as the treatments API.
func TestEvaluateAll_values(t *testing.T) {
	t.Parallel()
	s := serve(t)
	u := experiment.Unit{Type: "user", ID: "ann"}
	want, err := s.store.Decide(t.Context(), experiment.Question{Unit: u})
	if err != nil || want.Values["order"] != experiment.IntValue(7) || want.Values["stripes"] != experiment.IntValue(4) {
		t.Fatalf("%v, %v: the fixture must have experiments that override each other's values", want.Values, err)
	}
	_, text, _ := s.post(t, "", annContext)
	var all struct {
		Flags []struct {
			Key   string
			Value experiment.Value
		}
	}
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		t.Fatal(err)
	}
	got := map[string]experiment.Value{}
	for _, f := range all.Flags {
		if _, ok := want.Values[f.Key]; ok {
			got[f.Key] = f.Value
		}
	}
	if diff := cmp.Diff(want.Values, got); diff != "" {
		t.Errorf("values (-treatments +flags):\n%s", diff)
	}
}

// Evaluating a single flag gives the same result as bulk evaluation.
func TestEvaluateAll_matchesSingleEvaluation(t *testing.T) {
	t.Parallel()
	s := serve(t)
	_, text, _ := s.post(t, "", annContext)
	var all struct{ Flags []json.RawMessage }
	if err := json.Unmarshal([]byte(text), &all); err != nil || len(all.Flags) < 10 {
		t.Fatalf("%d flags, %v", len(all.Flags), err)
	}
	for _, f := range all.Flags {
		var named struct{ Key string }
		if err := json.Unmarshal(f, &named); err != nil {
			t.Fatal(err)
		}
		if _, one, _ := s.post(t, "/"+named.Key, annContext); one != string(f) {
			t.Errorf("alone %s, among all %s", one, f)
		}
	}
}

func TestEvaluateAll_etag(t *testing.T) {
	t.Parallel()
	s := serve(t)
	_, _, header := s.post(t, "", annContext)
	tag := header.Get("ETag")
	const german = `{"context":{"targetingKey":"ann","country":"DE"}}`
	for _, tt := range []struct {
		given, body string
		want        int
	}{
		{tag, annContext, 304},
		{"W/" + tag, annContext, 304},
		{strings.Trim(tag, `"`), annContext, 304},
		{`"x", ` + tag, annContext, 304},
		{`"x"`, annContext, 200},
		{tag, german, 200}, // only attributes changed
	} {
		status, text, header := s.post(t, "", tt.body, "If-None-Match", tt.given, "Origin", shopOrigin)
		if status != tt.want || (text == "") != (status == 304) || (header.Get("ETag") == tag) != (tt.body == annContext) {
			t.Errorf("%s with %s: %d %q, tag %s, want %d", tt.body, tt.given, status, text, header.Get("ETag"), tt.want)
		}
		if header.Get("Access-Control-Allow-Origin") != shopOrigin || !strings.Contains(strings.ToLower(header.Get("Access-Control-Expose-Headers")), "etag") {
			t.Errorf("%d: CORS does not expose the ETag to scripts: %v", status, header)
		}
	}
}

// If a context attribute is named after a unit type and holds an ID, experiments of that unit type use it instead of
// the targeting key.
func TestEvaluate_units(t *testing.T) {
	t.Parallel()
	for context, want := range map[string]string{
		`"targetingKey":"ann"`:                           "company ann",
		`"targetingKey":7`:                               "company 7",
		`"targetingKey":"ann","company":"acme"`:          "company acme",
		`"targetingKey":"ann","company":12`:              "company 12",
		`"targetingKey":"ann","company":""`:              "company ann",
		`"targetingKey":"ann","company":{"name":"Acme"}`: "company ann",
	} {
		s := serve(t)
		if status, text, _ := s.post(t, "/seats", `{"context":{`+context+`}}`); status != 200 {
			t.Fatalf("%s: %d %s", context, status, text)
		}
		if q := s.store.asked[0]; len(s.store.asked) != 1 || q.Unit.Type+" "+q.Unit.ID != want {
			t.Errorf("%s: the store received %v, want %s", context, s.store.asked, want)
		}
	}
}

func TestEvaluate_exposes(t *testing.T) {
	t.Parallel()
	s := serve(t)
	quiet := `{"context":{"targetingKey":"ann","xpd.exposure":false}}`
	for _, ask := range [][2]string{
		{"/button", quiet}, {"/soon", `{"context":{"targetingKey":"tester"}}`}, {"/shipped", annContext}, {"/banner", annContext}, // These record no exposure.
		{"/fast", annContext}, {"/button", annContext}, {"/fast", annContext}, // These record one exposure together.
		{"/loud", annContext}, // This records an exposure, although the treatment does not set the value.
		{"/seats", `{"context":{"targetingKey":"ann","company":"acme"}}`},
	} {
		if status, text, _ := s.post(t, ask[0], ask[1]); status != 200 {
			t.Fatalf("%s: %d %s", ask[0], status, text)
		}
	}
	got := map[string]bool{}
	for range 3 {
		got[<-s.store.exposed] = true
	}
	want := map[string]bool{"user ann saw button": true, "user ann saw silent": true, "company acme saw seats": true}
	if diff := cmp.Diff(want, got); diff != "" || len(s.store.exposed) > 0 {
		t.Errorf("exposures (-want +got), and %d more:\n%s", len(s.store.exposed), diff)
	}
}

// An exposure that could not be stored is retried when the flag is next evaluated.
func TestEvaluate_retriesLostExposure(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.store.loseNextExposure = true
	tries := 0
	for ; ; tries++ {
		s.post(t, "/button", annContext)
		select {
		case <-s.store.exposed:
			if tries == 0 {
				t.Error("the first exposure was not lost")
			}
			return
		default:
		}
	}
}
