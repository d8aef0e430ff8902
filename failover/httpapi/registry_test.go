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

// gate is the leader n1 of two nodes. The tokens of its file are their own names.
type gate struct {
	t       *testing.T
	o       httpapi.Options
	file    string
	state   atomic.Pointer[failover.State]
	reports map[pgcluster.NodeID]failover.Observation
}

func (g *gate) write(lines ...string) {
	g.t.Helper()
	var text strings.Builder
	for _, line := range append(lines, "root admin,dba,experimenter,assign,ingest", "lead admin,owner:search") {
		fmt.Fprintf(&text, "%s sha256:%x\n", line, sha256.Sum256([]byte(strings.Fields(line)[0])))
	}
	if err := os.WriteFile(g.file, []byte(text.String()), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

func newGate(t *testing.T) *gate {
	t.Helper()
	upgraded := failover.Observation{Report: pgcluster.Report{Roster: true}}
	g := &gate{t: t, file: filepath.Join(t.TempDir(), "tokens"), reports: map[pgcluster.NodeID]failover.Observation{"n1": upgraded, "n2": upgraded}}
	g.write("shop assign")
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
		Self: "n1", Guard: guard(access.Options{Tokens: tokens, SignIn: proxy, SigningSecret: []byte("secret")}), Logger: logger,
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

func (g *gate) want(status int, token, request, body, text string) string {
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

func (g *gate) add(by, name, roles string) string {
	g.t.Helper()
	var made pgcluster.NewToken
	if err := json.Unmarshal([]byte(g.want(201, by, "POST /v1/access/tokens", fmt.Sprintf(`{"name":%q,"roles":[%s]}`, name, roles), "xpd_")), &made); err != nil {
		g.t.Fatal(err)
	}
	return made.Token
}

func TestRegistry_tokens(t *testing.T) {
	t.Parallel()
	const add, revoke, audit = "POST /v1/access/tokens", "DELETE /v1/access/tokens/", "GET /v1/cluster/audit"
	g := newGate(t)
	dba := g.add("root", "dan", `"dba"`)
	g.want(200, dba, audit, "", "make the token dan with the roles dba")
	if kept := fmt.Sprintf("%+v", g.state.Load().Roster); strings.Contains(kept, dba) {
		t.Errorf("the token itself is kept: %s", kept)
	}
	g.want(403, dba, add, `{"name":"more","roles":["dba"]}`, "admin")
	g.want(201, "root", add, `{"name":"shop-2","roles":["assign","ingest"]}`, `"signing_key":"shop-2:`)
	g.want(409, "root", add, `{"name":"Dan","roles":["dba"]}`, "already")
	g.want(409, "root", add, `{"name":"shop","roles":["dba"]}`, "the token file")
	for _, bad := range []string{`"name":"a b","roles":["dba"]`, `"name":"a","roles":["node"]`, `"name":"a","roles":["owner"]`, `"name":"a"`, `"name":"a","roles":["dba"],"expires":"2001-01-01T00:00:00Z"`} {
		g.want(422, "root", add, "{"+bad+"}", "")
	}

	g.add("lead", "sam", `"owner:Search","viewer"`)
	for _, more := range []string{"experimenter", "owner:checkout", "dba", "metrics", "page"} {
		g.want(403, "lead", add, fmt.Sprintf(`{"name":"me","roles":["viewer",%q]}`, more), "cannot grant")
	}
	g.want(403, "lead", revoke+"dan", "", "cannot revoke")
	g.want(403, "lead", revoke+"root", "", "cannot revoke")

	g.want(200, "root", revoke+"dan", "", "")
	g.want(401, dba, audit, "", "revoked")
	g.want(404, "root", revoke+"dan", "", "")
	g.want(200, "root", revoke+"lead", "", "")
	g.want(401, "lead", "GET /v1/access", "", "revoked")
	g.want(200, "root", "GET /v1/access", "", `"on_host":true,"revoked":true`)
	g.want(409, "root", revoke+"root", "", "the last token with the role admin")
	g.add("root", "heir", `"admin"`)
	g.want(409, "root", revoke+"root", "", "the last token with the role dba")
	g.add("root", "dan", `"dba"`)
	g.want(200, "root", revoke+"root", "", "")
}

func TestRegistry_consoleUsers(t *testing.T) {
	t.Parallel()
	const ann = " /v1/access/people/Ann%2Fb@shop.example"
	g := newGate(t)
	roles := func(want string) {
		t.Helper()
		if got := fmt.Sprint(g.o.Guard.Tokens.UserRoles(g.o.Guard.SignIn, "ann/b@shop.example")); got != want {
			t.Errorf("roles = %s, want %s", got, want)
		}
	}
	roles("[viewer]")
	g.want(200, "root", "PUT"+ann, `{"roles":["owner:Team A, north"]}`, "")
	roles("[owner:Team%20A%2C%20north]")
	g.want(403, "lead", "PUT"+ann, `{"roles":[]}`, "cannot revoke")
	g.want(403, "lead", "DELETE"+ann, "", "cannot revoke")
	g.want(422, "root", "PUT"+ann, `{}`, "")
	g.want(200, "root", "PUT"+ann, `{"roles":[]}`, "")
	roles("[]")
	g.want(403, g.add("root", "clerk", `"admin"`), "DELETE"+ann, "", "cannot grant the role viewer")
	g.want(200, "lead", "DELETE"+ann, "", "")
	roles("[viewer]")
	g.want(409, "root", "PUT /v1/access/people/eva@shop.example", `{"roles":[]}`, "--sign-in-role")
}

func TestRegistry_waitsForOlderNodes(t *testing.T) {
	t.Parallel()
	const add, body = "POST /v1/access/tokens", `{"name":"more","roles":["dba"]}`
	g := newGate(t)
	delete(g.reports, "n2")
	g.want(409, "root", add, body, "xpd on n2 has not reported whether")
	g.reports["n2"] = failover.Observation{}
	g.want(409, "root", add, body, "upgrade all nodes")
	g.want(409, "root", "DELETE /v1/access/tokens/shop", "", "upgrade all nodes")
	g.reports["n2"] = g.reports["n1"]
	g.add("root", "dan", `"dba"`)
	delete(g.reports, "n2")
	g.add("root", "dora", `"dba"`)
	g.reports["n2"] = failover.Observation{}
	g.want(409, "root", add, body, "upgrade all nodes")
	g.want(200, "root", "DELETE /v1/access/tokens/dan", "", "")
}

// A name in both counts as the file has it, and is out once the file has it no more.
func TestRegistry_tokenFileTakesPrecedence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const audit = "GET /v1/cluster/audit"
		g := newGate(t)
		kept := g.add("root", "dan", `"dba"`)
		run := func(f func(context.Context) error) {
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			defer cancel()
			if err := f(ctx); err != nil {
				t.Fatal(err)
			}
		}
		g.write("dan viewer")
		run(g.o.Guard.Tokens.Run)
		g.want(403, "dan", audit, "", "viewer")
		g.write()
		run(g.o.Guard.Tokens.Run)
		g.want(401, "dan", audit, "", "")
		g.want(401, kept, audit, "", "")
		run(func(ctx context.Context) error { return httpapi.DropReplaced(ctx, g.o) })
		g.want(200, "root", audit, "", "replaced by a token of the same name in the token file")
		if left := g.state.Load().Roster.Tokens; len(left) > 0 {
			t.Errorf("after a restart it would count again: %+v", left)
		}
	})
}
