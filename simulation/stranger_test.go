package simulation_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Each scenario has its own loopback address, so that its failures do not count toward the rate limit of another
// scenario.
const (
	addrWalker  = "127.0.0.61"
	addrGuesser = "127.0.0.62"
	addrForger  = "127.0.0.63"
	addrSlow    = "127.0.0.64"
	addrOffice  = "127.0.0.65"
	addrPeer    = "127.0.0.66"
)

// TestStranger checks that a secured cluster refuses unauthorized clients, and that such clients cannot deny service to
// others.
//
//nolint:paralleltest // one cluster at a time, which the subtests share
func TestStranger(t *testing.T) {
	health := fmt.Sprintf("127.0.0.1:%d", pgtest.FreePorts(t, 1)[0])
	b := dedicated(t, &bed{tune: func(o *localcluster.Options) {
		o.Secure = true
		o.Flags = map[pgcluster.NodeID][]string{"n1": {"--health-listen", health}}
	}})
	for _, tt := range []struct {
		name string
		try  func(context.Context, *testing.T, *localcluster.Cluster)
	}{
		{"no token and no route forgotten", walkRoutes},
		{"other spellings of a path", tryPathVariants},
		{"expired and revoked tokens", tryExpiredAndRevokedTokens},
		{"guessing", guessTokens},
		{"headers of nodes", forgeHeaders},
		{"large bodies", sendLargeBodies},
		{"slow clients", sendSlowly},
		{"who never reads", func(ctx context.Context, t *testing.T, _ *localcluster.Cluster) {
			t.Helper()
			sendWithoutReading(ctx, t, health)
		}},
		{"a crowd at the Raft port", fillRaftPorts},
		{"certificates", presentCertificates},
		{"without TLS", sendPlaintext},
		{"an order of earlier", replayOrder},
		{"PostgreSQL itself", tryPostgresLogins},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cluster := b.use(t)
			ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
			defer cancel()
			ctx, release := cluster.Guard(ctx)
			defer release()
			tt.try(ctx, t, cluster)
		})
	}
}

// nodeClient sends requests to one node from a fixed local address.
type nodeClient struct {
	t       *testing.T
	address string // host and port of the node
	local   string
	trust   *tls.Config
	http    *http.Client
}

// newNodeClient returns a client that connects from the address local to the node m, and presents the certificate in
// conf, if any. The connections are closed when the test ends.
func newNodeClient(t *testing.T, cluster *localcluster.Cluster, m pgcluster.Member, local string, conf *tls.Config) *nodeClient {
	t.Helper()
	if conf == nil {
		conf = cluster.Trust()
	}
	v := &nodeClient{t: t, address: m.HTTPAddr(), local: local, trust: conf}
	tr := &http.Transport{TLSClientConfig: conf, DialContext: v.dialer().DialContext}
	t.Cleanup(tr.CloseIdleConnections)
	v.http = &http.Client{Transport: tr, Timeout: hung, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return v
}

func (v *nodeClient) dialer() *net.Dialer {
	return &net.Dialer{Timeout: hung, LocalAddr: &net.TCPAddr{IP: net.ParseIP(v.local)}}
}

// httpResponse is a node's response, with the body already read.
type httpResponse struct {
	status int
	header http.Header
	body   string
}

// problemType returns the last segment of the type in a problem response.
func (a httpResponse) problemType() string {
	var p client.Problem
	if err := json.Unmarshal([]byte(a.body), &p); err != nil {
		return ""
	}
	return strings.TrimPrefix(p.Type, "/problems/")
}

// send sends a request. An HTTP error status is not an error.
func (v *nodeClient) send(ctx context.Context, method, path, token string, header http.Header, body io.Reader) (httpResponse, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+v.address+path, body)
	if err != nil {
		return httpResponse{}, err
	}
	for name, values := range header {
		req.Header[http.CanonicalHeaderKey(name)] = values
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := v.http.Do(req)
	if err != nil {
		return httpResponse{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4<<20))
	return httpResponse{resp.StatusCode, resp.Header, string(text)}, err
}

// mustSend is like send, but fails the test if the node does not respond.
func (v *nodeClient) mustSend(ctx context.Context, method, path, token string, header http.Header, body io.Reader) httpResponse {
	v.t.Helper()
	a, err := v.send(ctx, method, path, token, header, body)
	if err != nil {
		v.t.Fatalf("%s %s: %v", method, path, err)
	}
	return a
}

// operation is a method of a path in the OpenAPI document.
type operation struct{ method, path string }

// listOperations returns the operations in the node's OpenAPI document, with a sample value for each path parameter.
func listOperations(ctx context.Context, t *testing.T, v *nodeClient) []operation {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]json.RawMessage
	}
	got := v.mustSend(ctx, http.MethodGet, "/openapi.json", "", nil, nil)
	if err := json.Unmarshal([]byte(got.body), &doc); err != nil {
		t.Fatalf("GET /openapi.json: status %d, %v", got.status, err)
	}
	fill := strings.NewReplacer("{type}", "user", "{id}", "n1", "{key}", "checkout", "{version}", "1", "{note}", "n1")
	var all []operation
	for path, item := range doc.Paths {
		for method := range item {
			if method = strings.ToUpper(method); method != "PARAMETERS" {
				all = append(all, operation{method, fill.Replace(path)})
			}
		}
	}
	if len(all) < 40 {
		t.Fatalf("%d operations are documented, want all of them", len(all))
	}
	slices.SortFunc(all, func(a, b operation) int { return strings.Compare(a.path+a.method, b.path+b.method) })
	return all
}

// allowedRoles returns the roles that may call an operation, or nil if the operation is public. It deliberately
// restates the rules of the routes.
func allowedRoles(t *testing.T, o operation) []access.Role {
	t.Helper()
	at := func(prefix string) bool { return o.path == prefix || strings.HasPrefix(o.path, prefix+"/") }
	switch {
	case slices.Contains([]string{"/healthz", "/readyz", "/openapi.json", "/xpd.js", "/live", "/ready", "/primary", "/replica", "/sync"}, o.path):
		return nil
	case at("/v1/aliases"), at("/v1/decisions"), at("/v1/leases") && o.method == http.MethodPut:
		return []access.Role{access.RoleAssign}
	case at("/v1/treatments"), at("/ofrep/v1"):
		return []access.Role{access.RoleAssign, access.RolePage}
	case strings.HasSuffix(o.path, "/recommendations"):
		return []access.Role{access.RoleAssign, access.RoleExperimenter, access.RolePage}
	case at("/v1/item-rules") && o.method != http.MethodGet:
		return []access.Role{access.RoleExperimenter, access.RoleIngest}
	case at("/v1/units") && o.method == http.MethodGet && !strings.HasSuffix(o.path, "/data"):
		return []access.Role{access.RoleAssign, access.RoleExperimenter}
	case at("/v1/exposures"):
		return []access.Role{access.RoleAssign, access.RoleIngest, access.RolePage}
	case at("/v1/events") && o.method == http.MethodPost:
		return []access.Role{access.RoleIngest, access.RolePage}
	case at("/v1/import"), at("/v1/events"):
		return []access.Role{access.RoleIngest}
	case viewerAndAdminRoles(o) != nil:
		return viewerAndAdminRoles(o)
	case at("/v1/experiments"), at("/v1/layers"), at("/v1/domains"), at("/v1/segments"), at("/v1/units"), at("/v1/export"), at("/v1/series"), at("/v1/outliers"), at("/v1/power"):
		return []access.Role{access.RoleExperimenter}
	case o.path == "/v1/sinks", at("/v1/tracking"), at("/v1/feeds") && o.method == http.MethodGet:
		return []access.Role{access.RoleDBA, access.RoleExperimenter}
	case at("/v1/node"):
		return []access.Role{access.RoleNode}
	case at("/metrics"):
		return []access.Role{access.RoleDBA, access.RoleMetrics}
	case at("/v1/cluster"), at("/v1/node-view"), at("/v1/node-settings"), at("/v1/node-facts"), at("/v1/node-queries"), at("/v1/node-statistics"),
		at("/v1/node-activity"), at("/v1/node-survey"), at("/v1/archive"), at("/v1/retention"), at("/v1/notify"), at("/v1/sinks"), at("/v1/feeds"):
		return []access.Role{access.RoleDBA}
	}
	t.Errorf("%s %s: the test's table has no roles for this route", o.method, o.path)
	return []access.Role{access.RoleNode}
}

// walkRoutes tries every route without a token, and with the token of each role that is not allowed.
func walkRoutes(ctx context.Context, t *testing.T, cluster *localcluster.Cluster) {
	t.Helper()
	v := newNodeClient(t, cluster, cluster.Members()[0], addrWalker, nil)
	open := 0
	for _, o := range listOperations(ctx, t, v) {
		roles := allowedRoles(t, o)
		got := v.mustSend(ctx, o.method, o.path, "", nil, strings.NewReader("{}"))
		if len(roles) == 0 {
			if open++; got.status != http.StatusOK && got.status != http.StatusServiceUnavailable {
				t.Errorf("%s %s is public, but returns %d without a token", o.method, o.path, got.status)
			}
			continue
		}
		if got.status != http.StatusUnauthorized || got.problemType() != "unauthorized" || !strings.HasPrefix(got.header.Get("WWW-Authenticate"), "Bearer ") {
			t.Errorf("%s %s without a token: status %d %s, want 401", o.method, o.path, got.status, got.body)
		}
		tryOtherRoles(ctx, t, v, cluster, o, roles)
	}
	if open != 9 {
		t.Errorf("%d operations are open to all, want 9", open)
	}
	if got := v.mustSend(ctx, http.MethodGet, "/v1/nothing", "", nil, nil); got.status != http.StatusNotFound {
		t.Errorf("a path that is not served: status %d, want 404", got.status)
	}
}

func tryOtherRoles(ctx context.Context, t *testing.T, v *nodeClient, cluster *localcluster.Cluster, o operation, roles []access.Role) {
	t.Helper()
	for _, role := range access.TokenRoles() {
		if slices.Contains(roles, role) {
			continue
		}
		got := v.mustSend(ctx, o.method, o.path, cluster.Token(role), nil, strings.NewReader("{}"))
		want, kind := http.StatusForbidden, "forbidden"
		if slices.Contains(roles, access.RoleNode) { // Routes between nodes treat a user's token as a wrong token.
			want, kind = http.StatusUnauthorized, "unauthorized"
		}
		late := want == http.StatusUnauthorized && got.status == http.StatusTooManyRequests
		if !late && (got.status != want || got.problemType() != kind) {
			t.Errorf("%s %s with the role %s: status %d %s, want %d", o.method, o.path, role, got.status, got.body, want)
		}
	}
}

// tryPathVariants requests protected routes with other spellings of the path and with other methods.
func tryPathVariants(ctx context.Context, t *testing.T, cluster *localcluster.Cluster) {
	t.Helper()
	v := newNodeClient(t, cluster, cluster.Members()[0], addrWalker, nil)
	for _, o := range []operation{
		{"HEAD", "/v1/cluster"},
		{"GET", "//v1/cluster"},
		{"GET", "/v1//cluster"},
		{"GET", "/v1/cluster/"},
		{"GET", "/v1/./cluster"},
		{"GET", "/live/../v1/cluster"},
		{"GET", "/openapi.json/../metrics"},
		{"GET", "/v1/%63luster"},
		{"GET", "/V1/CLUSTER"},
		{"GET", "/v1/cluster;a=b"},
		{"GET", "/v1/cluster%2f"},
		{"GET", "/v1/cluster%00"},
		{"GET", "/%6detrics"},
		{"get", "/metrics"},
		{"OPTIONS", "/v1/cluster"},
		{"TRACE", "/v1/cluster"},
		{"CONNECT", "/v1/cluster"},
		{"PROPFIND", "/metrics"},
		{"GET", "/debug/pprof/"},
		{"GET", "/v1/cluster?access_token=" + cluster.Token()},
		{"GET", "/v1/cluster?token=" + cluster.Token()},
	} {
		for _, header := range []http.Header{nil, {"X-Http-Method-Override": {"GET"}, "X-Original-Url": {"/live"}, "X-Rewrite-Url": {"/live"}, "X-Real-Ip": {"127.0.0.1"}}} {
			got, err := v.send(ctx, o.method, o.path, "", header, nil)
			if err == nil && !slices.Contains([]int{400, 401, 404, 405}, got.status) {
				t.Errorf("%s %s: status %d %s", o.method, o.path, got.status, got.body)
			}
		}
	}
}

// addToken adds a token to the token file, which the nodes reload.
func addToken(ctx context.Context, t *testing.T, cluster *localcluster.Cluster, e access.Entry) string {
	t.Helper()
	token, hash, err := access.NewToken()
	if err == nil {
		e.Hash = hash
		err = access.Add(ctx, filepath.Join(cluster.Dir(), "tokens"), e)
	}
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// tryExpiredAndRevokedTokens uses tokens over persistent connections until the tokens expire or are revoked.
func tryExpiredAndRevokedTokens(ctx context.Context, t *testing.T, cluster *localcluster.Cluster) {
	t.Helper()
	v := newNodeClient(t, cluster, cluster.Members()[0], addrOffice, nil)
	over := addToken(ctx, t, cluster, access.Entry{Name: "over", Roles: []access.Role{access.RoleDBA}, Expires: time.Now().Add(-time.Hour)})
	short := addToken(ctx, t, cluster, access.Entry{Name: "short", Roles: []access.Role{access.RoleDBA}, Expires: time.Now().Add(5 * time.Second)})
	gone := addToken(ctx, t, cluster, access.Entry{Name: "gone", Roles: []access.Role{access.RoleDBA}})
	// A node that knows the last token knows all three. await polls slowly, to stay below the rate limit for wrong
	// tokens.
	await := func(what, token, detail string, status int) {
		t.Helper()
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			got := v.mustSend(ctx, http.MethodGet, "/v1/cluster", token, nil, nil)
			if got.status == status && strings.Contains(got.body, detail) {
				return
			}
			select {
			case <-ctx.Done():
				t.Fatalf("%s: status %d %s, want %d", what, got.status, got.body, status)
			case <-tick.C:
			}
		}
	}
	await("a new token", gone, "", http.StatusOK)
	await("an expired token", over, "the token over expired at", http.StatusUnauthorized)
	if got := v.mustSend(ctx, http.MethodGet, "/v1/cluster", short, nil, nil); got.status != http.StatusOK && !strings.Contains(got.body, "the token short expired at") {
		t.Errorf("a token for five seconds: status %d %s", got.status, got.body)
	}
	await("a token for five seconds, after that", short, "the token short expired at", http.StatusUnauthorized)
	if _, err := access.Revoke(ctx, filepath.Join(cluster.Dir(), "tokens"), "gone"); err != nil {
		t.Fatal(err)
	}
	revoked := time.Now()
	await("a revoked token", gone, "unknown token: ", http.StatusUnauthorized)
	t.Logf("a revoked token was refused after %v", time.Since(revoked).Round(time.Millisecond))
}

// guessTokens sends wrong tokens from an address that authorized clients also use.
func guessTokens(ctx context.Context, t *testing.T, cluster *localcluster.Cluster) {
	t.Helper()
	m := cluster.Members()[0]
	v := newNodeClient(t, cluster, m, addrGuesser, nil)
	used, other := cluster.Token(access.RoleDBA), cluster.Token(access.RoleDBA, access.RoleAssign)
	ask := func(v *nodeClient, token string) httpResponse {
		return v.mustSend(ctx, http.MethodGet, "/v1/cluster", token, nil, nil)
	}
	if got := ask(v, used); got.status != http.StatusOK {
		t.Fatalf("before: status %d %s", got.status, got.body)
	}
	compared, refused, began := 0, 0, time.Now()
	for range 100 {
		token, _, err := access.NewToken()
		if err != nil {
			t.Fatal(err)
		}
		switch got := ask(v, token); {
		case got.status == http.StatusUnauthorized:
			compared++
		case got.status == http.StatusTooManyRequests && got.problemType() == "too-many-failures" && got.header.Get("Retry-After") != "":
			refused++
		default:
			t.Fatalf("an invalid token: status %d %s", got.status, got.body)
		}
		if got := ask(v, used); got.status != http.StatusOK {
			t.Fatalf("a token that was used before the guesses: status %d %s", got.status, got.body)
		}
	}
	// The rate limit allows a burst of ten, and one more each second.
	if took := time.Since(began); compared < 10 || compared > 11+int(took/time.Second) {
		t.Errorf("%d guesses were compared and %d refused in %v, want ten, and one more each second", compared, refused, took)
	}
	if got := ask(v, other); got.status != http.StatusOK {
		t.Errorf("a valid token that is new for this address: status %d %s", got.status, got.body)
	}
	// The log must record the refusals and contain no token.
	log, err := os.ReadFile(filepath.Join(cluster.Dir(), string(m.ID), "xpd.log"))
	if err != nil {
		t.Fatal(err)
	}
	if text := string(log); !strings.Contains(text, addrGuesser) || !strings.Contains(text, `"request refused"`) {
		t.Errorf("the log of %s does not mention %s", m.ID, addrGuesser)
	}
	for _, secret := range []string{"xpd_", readNodeToken(t, cluster)} {
		if strings.Contains(string(log), secret) {
			t.Errorf("the log of %s shows a token", m.ID)
		}
	}
}

// readNodeToken returns the token with which nodes authenticate each other. Tests use it to check that the token alone
// is not sufficient.
func readNodeToken(t *testing.T, cluster *localcluster.Cluster) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(cluster.Dir(), "secret"))
	if err != nil {
		t.Fatal(err)
	}
	secret, err := pgcluster.ParseSecret(text)
	if err != nil {
		t.Fatal(err)
	}
	return secret.Password(pgcluster.PasswordNode)
}

// forgeHeaders sends forged identity headers to the leader, and to the nodes that forward changes to the leader.
func forgeHeaders(ctx context.Context, t *testing.T, cluster *localcluster.Cluster) {
	t.Helper()
	forged := http.Header{
		"X-Xpd-Forwarded-For": {"198.51.100.9"}, "X-Xpd-Forwarded-By": {"n9"}, "X-Xpd-Node-Token": {readNodeToken(t, cluster)},
		"X-Forwarded-For": {"198.51.100.9"}, "X-Real-Ip": {"198.51.100.9"}, "Forwarded": {"for=198.51.100.9"}, "X-Xpd-Operator": {"ceo"},
	}
	for _, m := range cluster.Members() {
		v := newNodeClient(t, cluster, m, addrForger, nil)
		for _, o := range []operation{{"GET", "/v1/cluster"}, {"POST", "/v1/cluster/switchover"}, {"POST", "/v1/node/orders"}, {"GET", "/v1/node/report"}} {
			if got := v.mustSend(ctx, o.method, o.path, "", forged, strings.NewReader("{}")); got.status != http.StatusUnauthorized {
				t.Errorf("%s %s at %s with forged headers: status %d %s, want 401", o.method, o.path, m.ID, got.status, got.body)
			}
		}
		if got := v.mustSend(ctx, http.MethodPost, "/v1/cluster/pause", cluster.Token(access.RoleAssign), forged, strings.NewReader(`{"seconds":60}`)); got.status != http.StatusForbidden {
			t.Errorf("a change at %s with forged headers and another role: status %d %s, want 403", m.ID, got.status, got.body)
		}
		for _, path := range []string{"/v1/cluster/pause", "/v1/cluster/resume"} {
			body := map[string]any{"reason": "asked of " + string(m.ID)}
			if strings.HasSuffix(path, "pause") {
				body["seconds"] = 60
			}
			text, err := json.Marshal(body)
			if err != nil {
				t.Fatal(err)
			}
			if got := v.mustSend(ctx, http.MethodPost, path, cluster.Token(access.RoleDBA), forged, bytes.NewReader(text)); got.status != http.StatusOK {
				t.Errorf("%s at %s: status %d %s", path, m.ID, got.status, got.body)
			}
		}
	}
	var trail struct {
		Entries []struct{ Name, Operator, From, Action, Reason string }
	}
	reader := newNodeClient(t, cluster, cluster.Members()[0], addrForger, nil)
	var got httpResponse
	of := func() (n int) { // counts the test's changes in the node's audit log
		for _, e := range trail.Entries {
			if strings.Contains(e.Reason, "asked of ") {
				n++
			}
		}
		return n
	}
	want := 2 * len(cluster.Members())
	err := testkit.Until(ctx, "the audit", func() bool {
		got = reader.mustSend(ctx, http.MethodGet, "/v1/cluster/audit", cluster.Token(access.RoleDBA), nil, nil)
		return json.Unmarshal([]byte(got.body), &trail) == nil && of() >= want
	})
	if err != nil || of() != want {
		t.Fatalf("the audit has %d of the changes, want %d: %v\n%s", of(), want, err, got.body)
	}
	for _, e := range trail.Entries {
		if strings.Contains(e.Reason, "asked of ") && (e.From != addrForger || !strings.Contains(e.Name, "dba") || e.Operator != "ceo") {
			t.Errorf("the audit log has %+v, want the address %s and the token's name", e, addrForger)
		}
	}
}
