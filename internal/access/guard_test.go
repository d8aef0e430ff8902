package access_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

const nodeToken = "the nodes' own"

var epoch = time.Date(2026, 11, 22, 3, 0, 0, 0, time.UTC)

// guardFixture is a guard in front of routes that respond with the caller's principal. The fixture is also the writer of the guard's log.
type guardFixture struct {
	guard    *access.Guard
	handler  http.Handler
	registry *prometheus.Registry
	path     string // the token file

	shop, eva, old token // shop has the roles assign and ingest, eva has dba, and old has dba but has expired

	mu  sync.Mutex
	log strings.Builder
	now time.Time
}

func (d *guardFixture) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log.Write(p)
}

func (d *guardFixture) logged() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log.String()
}

func (d *guardFixture) advance(by time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.now = d.now.Add(by)
}

func newGuardFixture(t *testing.T, o access.Options) *guardFixture {
	t.Helper()
	d := &guardFixture{
		registry: prometheus.NewRegistry(), path: filepath.Join(t.TempDir(), "tokens"), now: epoch,
		shop: newToken(t), eva: newToken(t), old: newToken(t),
	}
	write(t, d.path, "shop assign,ingest "+d.shop.hash+"\neva dba "+d.eva.hash+" expires=2026-11-22T04:00:00Z\n"+
		"old dba "+d.old.hash+" expires=2026-11-22T03:00:00Z\n")
	tokens, err := access.Open(d.path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	o.Tokens, o.NodeToken = tokens, nodeToken
	return d.open(o)
}

func (d *guardFixture) open(o access.Options) *guardFixture {
	o.Registry, o.Logger = d.registry, slog.New(slog.NewTextHandler(d, nil))
	o.Now = func() time.Time { d.mu.Lock(); defer d.mu.Unlock(); return d.now }
	d.guard = access.New(o)
	echoPrincipal := func(w http.ResponseWriter, r *http.Request) {
		p, ok := access.PrincipalOf(r.Context())
		fmt.Fprintf(w, "%s %v %v %v", p.Name, p.Roles, p.From, ok)
	}
	r := chi.NewRouter()
	r.With(d.guard.Require(access.RoleAssign)).Handle("/units/{id}", http.HandlerFunc(echoPrincipal))
	r.With(d.guard.Require(access.RoleDBA)).Handle("/cluster", http.HandlerFunc(echoPrincipal))
	r.With(d.guard.Require(access.RoleDBA, access.RoleNode)).Handle("/view", http.HandlerFunc(echoPrincipal))
	r.With(d.guard.Nodes).Handle("/orders", http.HandlerFunc(echoPrincipal))
	r.With(d.guard.Identity).Handle("/identity", http.HandlerFunc(echoPrincipal))
	d.handler = r
	return d
}

// get sends a GET request with the given Authorization headers.
func get(h http.Handler, authorization ...string) *httptest.ResponseRecorder {
	return getFrom(h, "/", "192.0.2.1:1234", authorization...)
}

func getFrom(h http.Handler, path, from string, authorization ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.RemoteAddr = from
	r.Header["Authorization"] = authorization
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestGuard(t *testing.T) {
	t.Parallel()
	d := newGuardFixture(t, access.Options{})
	unknown, identity := newToken(t), pgcluster.IdentityToken(nodeToken)
	tests := []struct {
		name, path string
		auth       []string
		want       string // the authenticated principal, or the type of the problem
		detail     string
		result     string
	}{
		{name: "the right role", path: "/units/1", auth: []string{"Bearer " + d.shop.text}, want: "shop [assign ingest] 192.0.2.1 true"},
		{name: "another case of the scheme", path: "/units/1", auth: []string{"bearer " + d.shop.text}, want: "shop [assign ingest] 192.0.2.1 true"},
		{name: "before it expires", path: "/cluster", auth: []string{"Bearer " + d.eva.text}, want: "eva [dba] 192.0.2.1 true"},
		{name: "one of two roles", path: "/view", auth: []string{"Bearer " + d.eva.text}, want: "eva [dba] 192.0.2.1 true"},
		{name: "a node on a route that also allows DBAs", path: "/view", auth: []string{"Bearer " + nodeToken}, want: "node [node] 192.0.2.1 true"},
		{name: "a node", path: "/orders", auth: []string{"Bearer " + nodeToken}, want: "node [node] 192.0.2.1 true"},
		{name: "the identity token", path: "/identity", auth: []string{"Bearer " + identity}, want: "node [node] 192.0.2.1 true"},

		{name: "no token", path: "/units/1", want: "unauthorized", detail: "send the header", result: "missing"},
		{name: "no token, for nodes", path: "/orders", want: "unauthorized", detail: "send the header", result: "missing"},
		{name: "another scheme", path: "/units/1", auth: []string{"Basic " + d.shop.text}, want: "unauthorized", detail: "invalid Authorization header", result: "missing"},
		{name: "no scheme", path: "/units/1", auth: []string{d.shop.text}, want: "unauthorized", detail: "invalid Authorization header", result: "missing"},
		{name: "nothing after the scheme", path: "/units/1", auth: []string{"Bearer "}, want: "unauthorized", detail: "invalid Authorization header", result: "missing"},
		{name: "two headers", path: "/units/1", auth: []string{"Bearer " + d.shop.text, "Bearer " + d.shop.text}, want: "unauthorized", detail: "one header", result: "missing"},
		{name: "an unknown token", path: "/units/1", auth: []string{"Bearer " + unknown.text}, want: "unauthorized", detail: "unknown token", result: "unknown"},
		{name: "a hash in place of its token", path: "/units/1", auth: []string{"Bearer " + d.shop.hash}, want: "unauthorized", detail: "unknown token", result: "unknown"},
		{name: "half of a token", path: "/units/1", auth: []string{"Bearer " + d.shop.text[:30]}, want: "unauthorized", detail: "unknown token", result: "unknown"},
		{name: "a token with a trailing space", path: "/units/1", auth: []string{"Bearer " + d.shop.text + " "}, want: "unauthorized", detail: "unknown token", result: "unknown"},
		{name: "an expired token", path: "/cluster", auth: []string{"Bearer " + d.old.text}, want: "unauthorized", detail: "the token old expired at 2026-11-22T03:00:00Z: ask an admin for a new token", result: "expired"},
		{name: "the wrong role", path: "/cluster", auth: []string{"Bearer " + d.shop.text}, want: "forbidden", detail: "the token shop has the roles assign, ingest; this request requires one of these roles: dba", result: "forbidden"},
		{name: "neither of two roles", path: "/view", auth: []string{"Bearer " + d.shop.text}, want: "forbidden", detail: "this request requires one of these roles: dba, node", result: "forbidden"},
		{name: "a node on a route for DBAs", path: "/cluster", auth: []string{"Bearer " + nodeToken}, want: "forbidden", detail: "node", result: "forbidden"},
		{name: "a DBA on a route for nodes", path: "/orders", auth: []string{"Bearer " + d.eva.text}, want: "unauthorized", detail: "only for cluster nodes", result: "unknown"},
		{name: "the identity token on a route for nodes", path: "/orders", auth: []string{"Bearer " + identity}, want: "unauthorized", detail: "only for cluster nodes", result: "unknown"},
		{name: "the node token on the identity route", path: "/identity", auth: []string{"Bearer " + nodeToken}, want: "unauthorized", detail: "only for cluster nodes", result: "unknown"},
		{name: "the identity token on a shared route", path: "/view", auth: []string{"Bearer " + identity}, want: "unauthorized", detail: "unknown token", result: "unknown"},
	}
	for i, tt := range tests {
		got := getFrom(d.handler, tt.path, "192.0.2.1:1234", tt.auth...)
		if i%5 == 0 {
			d.advance(10 * time.Second) // This keeps the invalid tokens below the rate limit.
		}
		if tt.result == "" {
			if got.Code != http.StatusOK || got.Body.String() != tt.want {
				t.Errorf("%s: status %d %s, want %s", tt.name, got.Code, got.Body, tt.want)
			}
			continue
		}
		var p struct {
			Type, Title, Detail string
			Status              int
		}
		if err := json.Unmarshal(got.Body.Bytes(), &p); err != nil {
			t.Fatalf("%s: %v: %s", tt.name, err, got.Body)
		}
		if p.Type != "/problems/"+tt.want || !strings.Contains(p.Detail, tt.detail) || p.Status != got.Code || p.Title == "" {
			t.Errorf("%s: status %d, problem %+v, want %s with %q", tt.name, got.Code, p, tt.want, tt.detail)
		}
		if status := map[string]int{"unauthorized": 401, "forbidden": 403}[tt.want]; got.Code != status || !strings.HasPrefix(got.Header().Get("WWW-Authenticate"), "Bearer ") {
			t.Errorf("%s: status %d with WWW-Authenticate %q, want %d", tt.name, got.Code, got.Header().Get("WWW-Authenticate"), status)
		}
		if line := lastLine(d.logged()); !strings.Contains(line, "result="+tt.result) || !strings.Contains(line, "source=192.0.2.1") {
			t.Errorf("%s: logged %q, want the result %s and the source address", tt.name, line, tt.result)
		}
	}
	for _, secret := range []string{d.shop.text, d.old.text, d.eva.text, unknown.text, nodeToken, identity, d.shop.hash, d.shop.text[:30]} {
		if strings.Contains(d.logged(), secret) {
			t.Errorf("the log shows the secret %q", secret)
		}
	}
	if !strings.Contains(d.logged(), "route=/units/{id}") || strings.Contains(d.logged(), "/units/1") {
		t.Errorf("the log must name the route without the unit's ID:\n%s", d.logged())
	}
	want := `# HELP xpd_access_total Requests by the result of the access check and by the first role that their route accepts.
# TYPE xpd_access_total counter
xpd_access_total{result="allowed",role="assign"} 2
xpd_access_total{result="allowed",role="dba"} 3
xpd_access_total{result="allowed",role="node"} 2
xpd_access_total{result="expired",role="dba"} 1
xpd_access_total{result="forbidden",role="dba"} 3
xpd_access_total{result="missing",role="assign"} 5
xpd_access_total{result="missing",role="node"} 1
xpd_access_total{result="unknown",role="assign"} 4
xpd_access_total{result="unknown",role="dba"} 1
xpd_access_total{result="unknown",role="node"} 3
`
	if err := testutil.GatherAndCompare(d.registry, strings.NewReader(want), "xpd_access_total"); err != nil {
		t.Error(err)
	}
}

func TestGuard_expiryIsSeenWhileATokenIsUsed(t *testing.T) {
	t.Parallel()
	d := newGuardFixture(t, access.Options{})
	for _, step := range []struct {
		by   time.Duration
		want int
	}{{0, 200}, {time.Hour - time.Nanosecond, 200}, {time.Nanosecond, 401}} {
		d.advance(step.by)
		if got := getFrom(d.handler, "/cluster", "192.0.2.1:1", "Bearer "+d.eva.text); got.Code != step.want {
			t.Errorf("at %v: status %d, want %d", d.now, got.Code, step.want)
		}
	}
}

func TestGuard_rateLimitsInvalidTokens(t *testing.T) {
	t.Parallel()
	d := newGuardFixture(t, access.Options{})
	const nat = "192.0.2.1:1234"
	var codes []int
	for range 15 {
		codes = append(codes, getFrom(d.handler, "/units/1", nat, "Bearer "+newToken(t).text).Code)
	}
	want := []int{401, 401, 401, 401, 401, 401, 401, 401, 401, 401, 429, 429, 429, 429, 429}
	if diff := cmp.Diff(want, codes); diff != "" {
		t.Errorf("guesses (-want +got):\n%s", diff)
	}
	for _, tt := range []struct {
		name, path, from, auth string
		want                   int
		retry                  string
	}{
		{"a valid token from the limited address", "/cluster", nat, d.eva.text, 200, ""},
		{"a valid token without the role", "/cluster", nat, d.shop.text, 403, ""},
		{"an invalid token from another address", "/cluster", "192.0.2.2:1", "guess", 401, ""},
		{"a node behind the same address", "/orders", nat, nodeToken, 200, ""},
		{"a node on a shared route", "/view", nat, nodeToken, 200, ""},
		{"a guess at the nodes' token", "/orders", nat, "guess", 429, "1"},
	} {
		got := getFrom(d.handler, tt.path, tt.from, "Bearer "+tt.auth)
		if got.Code != tt.want || got.Header().Get("Retry-After") != tt.retry {
			t.Errorf("%s: status %d, Retry-After %q, want %d and %q", tt.name, got.Code, got.Header().Get("Retry-After"), tt.want, tt.retry)
		}
	}
	d.advance(time.Second)
	if got := getFrom(d.handler, "/cluster", nat, "Bearer guess"); got.Code != 401 {
		t.Errorf("status %d after a second, want 401", got.Code)
	}
	for range 50 { // A request without a token does not count towards the rate limit.
		if got := getFrom(d.handler, "/cluster", "192.0.2.3:1"); got.Code != 401 {
			t.Fatalf("status %d without a token, want 401 each time", got.Code)
		}
	}
}

func TestGuard_rateLimitsItsLog(t *testing.T) {
	t.Parallel()
	d := newGuardFixture(t, access.Options{})
	for range 1000 {
		getFrom(d.handler, "/cluster", "192.0.2.1:1", "Bearer x")
	}
	if got := strings.Count(d.logged(), "\n"); got != 20 {
		t.Errorf("%d log lines for 1,000 rejected requests, want 20", got)
	}
	d.advance(time.Second)
	getFrom(d.handler, "/cluster", "192.0.2.1:1", "Bearer x")
	if line := lastLine(d.logged()); !strings.Contains(line, "not_logged=980") {
		t.Errorf("logged %q, want the number of suppressed lines", line)
	}
}

// A daemon on the loopback interface needs no tokens, but still rejects cross-site requests and callers that pose as nodes.
func TestGuard_withoutTokens(t *testing.T) {
	t.Parallel()
	d := (&guardFixture{registry: prometheus.NewRegistry(), now: epoch}).open(access.Options{NodeToken: nodeToken})
	for _, tt := range []struct {
		name, method, path string
		header             http.Header
		want               int
		body               string
	}{
		{"no token", "POST", "/cluster", nil, 200, " [] 127.0.0.1 true"},
		{"an arbitrary token", "POST", "/cluster", http.Header{"Authorization": {"Bearer x"}}, 200, " [] 127.0.0.1 true"},
		{"a page of another site", "POST", "/cluster", http.Header{"Sec-Fetch-Site": {"cross-site"}}, 403, ""},
		{"a page of another site, in an old browser", "POST", "/cluster", http.Header{"Origin": {"https://evil.example"}}, 403, ""},
		{"an invalid node token", "POST", "/orders", http.Header{"Authorization": {"Bearer x"}}, 401, ""},
		{"a node", "POST", "/orders", http.Header{"Authorization": {"Bearer " + nodeToken}}, 200, "node [node] 127.0.0.1 true"},
	} {
		r := httptest.NewRequest(tt.method, tt.path, nil)
		r.RemoteAddr = "127.0.0.1:5"
		if tt.header != nil {
			r.Header = tt.header
		}
		w := httptest.NewRecorder()
		d.handler.ServeHTTP(w, r)
		if w.Code != tt.want || tt.body != "" && w.Body.String() != tt.body {
			t.Errorf("%s: status %d %s, want %d %s", tt.name, w.Code, w.Body, tt.want, tt.body)
		}
	}
}

// An attacker's page can point its own host name at the daemon. Without tokens, the guard must reject such a Host header.
func TestGuard_rejectsDNSRebinding(t *testing.T) {
	t.Parallel()
	d := (&guardFixture{registry: prometheus.NewRegistry(), now: epoch}).open(access.Options{NodeToken: nodeToken, IsOwnHostName: func(name string) bool { return strings.EqualFold(name, "db1.example") }})
	for host, want := range map[string]int{
		"127.0.0.1:8300": 200, "127.0.0.1": 200, "[::1]:8300": 200, "[::1]": 200, "192.0.2.1": 200,
		"localhost:8300": 200, "LOCALHOST.": 200, "db1.example:8300": 200, "DB1.example": 200,
		"evil.example:8300": 403, "evil.example": 403, "127.0.0.1.evil.example": 403, "localhost.evil.example:8300": 403, "": 403, ":8300": 403,
	} {
		r := httptest.NewRequest(http.MethodPost, "/cluster", nil)
		r.Host, r.RemoteAddr = host, "127.0.0.1:5"
		w := httptest.NewRecorder()
		d.handler.ServeHTTP(w, r)
		if w.Code != want || want == 403 && (!strings.Contains(w.Body.String(), "--tokens") || !strings.Contains(w.Body.String(), "--host-name")) {
			t.Errorf("Host %q: status %d %s, want %d, and a 403 must name the flags that help", host, w.Code, w.Body, want)
		}
	}
	secured := newGuardFixture(t, access.Options{IsOwnHostName: func(string) bool { return false }})
	r := httptest.NewRequest(http.MethodGet, "/cluster", nil)
	r.Host = "lb.example"
	r.Header.Set("Authorization", "Bearer "+secured.eva.text)
	w := httptest.NewRecorder()
	secured.handler.ServeHTTP(w, r)
	if w.Code != 200 {
		t.Errorf("with a token and a load balancer's host name: status %d %s, want 200", w.Code, w.Body)
	}
}

// The connection limit rejects the token "shop". Only callers that have passed the role check reach the limit.
func TestGuard_rejectsAtTheConnectionLimit(t *testing.T) {
	t.Parallel()
	var admitted []string
	d := newGuardFixture(t, access.Options{Admit: func(_ context.Context, p access.Principal) bool {
		admitted = append(admitted, p.Name)
		return p.Name != "shop"
	}})
	got := getFrom(d.handler, "/units/1", "192.0.2.1:1", "Bearer "+d.shop.text)
	if got.Code != 503 || got.Header().Get("Connection") != "close" || !strings.Contains(got.Body.String(), "too-many-connections") {
		t.Errorf("status %d %s, want 503", got.Code, got.Body)
	}
	for auth, want := range map[string]int{d.eva.text: 200, d.shop.text: 403, "guess": 401} {
		if got := getFrom(d.handler, "/cluster", "192.0.2.1:1", "Bearer "+auth); got.Code != want {
			t.Errorf("status %d %s, want %d", got.Code, got.Body, want)
		}
	}
	if diff := cmp.Diff([]string{"shop", "eva"}, admitted); diff != "" {
		t.Errorf("callers that reached the connection limit (-want +got):\n%s", diff)
	}
}

func TestGuard_withoutNodeToken(t *testing.T) {
	t.Parallel()
	d := (&guardFixture{registry: prometheus.NewRegistry(), now: epoch}).open(access.Options{})
	for _, auth := range []string{"Bearer ", "Bearer x", "Bearer " + pgcluster.IdentityToken("")} {
		for _, path := range []string{"/orders", "/identity"} {
			if got := getFrom(d.handler, path, "127.0.0.1:5", auth); got.Code != 401 {
				t.Errorf("%s with %q: status %d, want 401", path, auth, got.Code)
			}
		}
	}
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}
