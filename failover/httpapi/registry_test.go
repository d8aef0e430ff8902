package httpapi_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// registryFixture is the leader n1 of two nodes. In its token file, each token equals its name.
type registryFixture struct {
	t       *testing.T
	o       httpapi.Options
	file    string
	state   atomic.Pointer[failover.State]
	reports map[pgcluster.NodeID]failover.Observation
}

// writeTokenFile writes the given "NAME ROLES" lines and the tokens root and lead to the token file.
func (g *registryFixture) writeTokenFile(lines ...string) {
	g.t.Helper()
	var text strings.Builder
	for _, line := range append(lines, "root admin,dba,experimenter,assign,ingest", "lead admin,owner:search") {
		fmt.Fprintf(&text, "%s sha256:%x\n", line, sha256.Sum256([]byte(strings.Fields(line)[0])))
	}
	if err := os.WriteFile(g.file, []byte(text.String()), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

func newRegistryFixture(t *testing.T) *registryFixture {
	t.Helper()
	upgraded := failover.Observation{Report: pgcluster.Report{Roster: true}}
	g := &registryFixture{t: t, file: filepath.Join(t.TempDir(), "tokens"), reports: map[pgcluster.NodeID]failover.Observation{"n1": upgraded, "n2": upgraded}}
	g.writeTokenFile("shop assign")
	g.state.Store(&failover.State{Members: []pgcluster.Member{{ID: "n1"}, {ID: "n2"}}})
	logger := slog.New(slog.DiscardHandler)
	tokens, err := access.Open(g.file, logger)
	if err != nil {
		t.Fatal(err)
	}
	tokens.UseRegistry(func() *pgcluster.Roster { return g.state.Load().Roster })
	proxy, err := access.ParseProxy([]string{"10.0.0.9"}, "X-User", []string{"viewer", "Eva@shop.example=dba"})
	if err != nil {
		t.Fatal(err)
	}
	g.o = httpapi.Options{
		Self: "n1", Guard: newGuard(access.Options{Tokens: tokens, SignIn: proxy, SigningSecret: []byte("secret")}), Logger: logger,
		State:  func() (failover.State, uint64) { return *g.state.Load(), 1 },
		View:   func() failover.View { return failover.View{Reports: g.reports} },
		Leader: func() pgcluster.NodeID { return "n1" },
		Change: func(_ context.Context, f func(failover.State, failover.View) (failover.State, error)) (failover.State, error) {
			next, err := f(*g.state.Load(), failover.View{Reports: g.reports})
			if err == nil {
				g.state.Store(&next)
			}
			return next, err
		},
	}
	return g
}

// expectResponse sends a request, given as "METHOD PATH", and returns the response body. The response must have the
// status, contain text and reveal no token hash.
func (g *registryFixture) expectResponse(status int, token, request, body, text string) string {
	g.t.Helper()
	routes := chi.NewRouter()
	routes.Group(httpapi.Table(g.o).Mount)
	method, path, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequestWithContext(g.t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	if routes.ServeHTTP(w, r); w.Code != status || !strings.Contains(w.Body.String(), text) || strings.Contains(w.Body.String(), "sha256") {
		g.t.Fatalf("%s %s = %d %s, want %d %q and no hash", request, body, w.Code, w.Body, status, text)
	}
	return w.Body.String()
}

// createToken creates a token on behalf of the token by, and returns the new secret.
func (g *registryFixture) createToken(by, name, roles string) string {
	g.t.Helper()
	var made pgcluster.NewToken
	if err := json.Unmarshal([]byte(g.expectResponse(201, by, "POST /v1/access/tokens", fmt.Sprintf(`{"name":%q,"roles":[%s]}`, name, roles), "xpd_")), &made); err != nil {
		g.t.Fatal(err)
	}
	return made.Token
}

func TestRegistry_tokens(t *testing.T) {
	t.Parallel()
	const add, revoke, audit = "POST /v1/access/tokens", "DELETE /v1/access/tokens/", "GET /v1/cluster/audit"
	g := newRegistryFixture(t)
	dba := g.createToken("root", "dan", `"dba"`)
	g.expectResponse(200, dba, audit, "", "make the token dan with the roles dba")
	if kept := fmt.Sprintf("%+v", g.state.Load().Roster); strings.Contains(kept, dba) {
		t.Errorf("the token itself is kept: %s", kept)
	}
	g.expectResponse(403, dba, add, `{"name":"more","roles":["dba"]}`, "admin")
	g.expectResponse(201, "root", add, `{"name":"shop-2","roles":["assign","ingest"]}`, `"signing_key":"shop-2:`)
	g.expectResponse(409, "root", add, `{"name":"Dan","roles":["dba"]}`, "already")
	g.expectResponse(409, "root", add, `{"name":"shop","roles":["dba"]}`, "the token file")
	for _, bad := range []string{`"name":"a b","roles":["dba"]`, `"name":"a","roles":["node"]`, `"name":"a","roles":["owner"]`, `"name":"a"`, `"name":"a","roles":["dba"],"expires":"2001-01-01T00:00:00Z"`} {
		g.expectResponse(422, "root", add, "{"+bad+"}", "")
	}

	g.createToken("lead", "sam", `"owner:Search","viewer"`)
	for _, more := range []string{"experimenter", "owner:checkout", "dba", "metrics", "page"} {
		g.expectResponse(403, "lead", add, fmt.Sprintf(`{"name":"me","roles":["viewer",%q]}`, more), "cannot grant")
	}
	g.expectResponse(403, "lead", revoke+"dan", "", "cannot revoke")
	g.expectResponse(403, "lead", revoke+"root", "", "cannot revoke")

	g.expectResponse(200, "root", revoke+"dan", "", "")
	g.expectResponse(401, dba, audit, "", "revoked")
	g.expectResponse(404, "root", revoke+"dan", "", "")
	g.expectResponse(200, "root", revoke+"lead", "", "")
	g.expectResponse(401, "lead", "GET /v1/access", "", "revoked")
	g.expectResponse(200, "root", "GET /v1/access", "", `"on_host":true,"revoked":true`)
	g.expectResponse(409, "root", revoke+"root", "", "the last token with the role admin")
	g.createToken("root", "heir", `"admin"`)
	g.expectResponse(409, "root", revoke+"root", "", "the last token with the role dba")
	g.createToken("root", "dan", `"dba"`)
	g.expectResponse(200, "root", revoke+"root", "", "")
}

func TestRegistry_consoleUsers(t *testing.T) {
	t.Parallel()
	const ann = " /v1/access/people/Ann%2Fb@shop.example"
	g := newRegistryFixture(t)
	roles := func(want string) {
		t.Helper()
		if got := fmt.Sprint(g.o.Guard.Tokens.UserRoles(g.o.Guard.SignIn, "ann/b@shop.example")); got != want {
			t.Errorf("roles = %s, want %s", got, want)
		}
	}
	roles("[viewer]")
	g.expectResponse(200, "root", "PUT"+ann, `{"roles":["owner:Team A, north"]}`, "")
	roles("[owner:Team%20A%2C%20north]")
	g.expectResponse(403, "lead", "PUT"+ann, `{"roles":[]}`, "cannot revoke")
	g.expectResponse(403, "lead", "DELETE"+ann, "", "cannot revoke")
	g.expectResponse(422, "root", "PUT"+ann, `{}`, "")
	g.expectResponse(200, "root", "PUT"+ann, `{"roles":[]}`, "")
	roles("[]")
	g.expectResponse(403, g.createToken("root", "clerk", `"admin"`), "DELETE"+ann, "", "cannot grant the role viewer")
	g.expectResponse(200, "lead", "DELETE"+ann, "", "")
	roles("[viewer]")
	g.expectResponse(409, "root", "PUT /v1/access/people/eva@shop.example", `{"roles":[]}`, "--sign-in-role")
}

func TestRegistry_waitsForOlderNodes(t *testing.T) {
	t.Parallel()
	const add, body = "POST /v1/access/tokens", `{"name":"more","roles":["dba"]}`
	g := newRegistryFixture(t)
	delete(g.reports, "n2")
	g.expectResponse(409, "root", add, body, "xpd on n2 has not reported whether")
	g.reports["n2"] = failover.Observation{}
	g.expectResponse(409, "root", add, body, "upgrade all nodes")
	g.expectResponse(409, "root", "DELETE /v1/access/tokens/shop", "", "upgrade all nodes")
	g.reports["n2"] = g.reports["n1"]
	g.createToken("root", "dan", `"dba"`)
	delete(g.reports, "n2")
	g.createToken("root", "dora", `"dba"`)
	g.reports["n2"] = failover.Observation{}
	g.expectResponse(409, "root", add, body, "upgrade all nodes")
	g.expectResponse(200, "root", "DELETE /v1/access/tokens/dan", "", "")
}

// The token file overrides a registry token with the same name. The registry token stays invalid after the name is
// removed from the file.
func TestRegistry_tokenFileTakesPrecedence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const audit = "GET /v1/cluster/audit"
		g := newRegistryFixture(t)
		kept := g.createToken("root", "dan", `"dba"`)
		run := func(f func(context.Context) error) {
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			defer cancel()
			if err := f(ctx); err != nil {
				t.Fatal(err)
			}
		}
		g.writeTokenFile("dan viewer")
		run(g.o.Guard.Tokens.Run)
		g.expectResponse(403, "dan", audit, "", "viewer")
		g.writeTokenFile()
		run(g.o.Guard.Tokens.Run)
		g.expectResponse(401, "dan", audit, "", "")
		g.expectResponse(401, kept, audit, "", "")
		run(func(ctx context.Context) error { return httpapi.DropReplaced(ctx, g.o) })
		g.expectResponse(200, "root", audit, "", "replaced by a token of the same name in the token file")
		if left := g.state.Load().Roster.Tokens; len(left) > 0 {
			t.Errorf("the replaced token would be valid again after a restart: %+v", left)
		}
	})
}
