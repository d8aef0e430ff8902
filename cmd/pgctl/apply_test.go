package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// roleIsMissing is a fake primary whose plan for any cluster file adds one role.
type roleIsMissing struct{ httpapi.LocalPostgres }

func (roleIsMissing) ApplicationRules() []string { return nil }

func (roleIsMissing) ReconcileObjects(context.Context, spec.Run) spec.Plan {
	return spec.Plan{Changes: []spec.Change{{Action: spec.Add, Object: "role shop"}}}
}

func TestApply_withoutALeader(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.self, n.leader, n.declarative.Postgres = "n1", "", roleIsMissing{}
	srv := httptest.NewUnstartedServer(nil)
	n.state.Members[0].HTTPPort = int(netip.MustParseAddrPort(srv.Listener.Addr().String()).Port())
	srv.Config.Handler = n.newRouter()
	srv.Start()
	defer srv.Close()
	got := pgctl(t.Context(), srv.URL, strings.NewReader("roles: {shop: {}}"), "apply", "-f", "-", "-y")
	if got.code != exitcode.Failed || !strings.Contains(got.err, "no Raft leader is reachable") || !strings.Contains(got.err, "Nothing was changed") {
		t.Errorf("got %+v, want the missing leader as the cause, and no change", got)
	}
}

// An older primary rejects the fields of a request that it does not know.
func TestApply_olderPrimary(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.self, n.leader, n.declarative.Postgres = "n1", "n1", roleIsMissing{}
	srv := httptest.NewUnstartedServer(nil)
	n.state.Members[0].HTTPPort = int(netip.MustParseAddrPort(srv.Listener.Addr().String()).Port())
	routes := n.newRouter()
	srv.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		for _, field := range []string{"settings", "skip_unreachable", "locale"} {
			if r.URL.Path == "/v1/cluster/objects" && strings.Contains(string(body), `"`+field+`"`) {
				_ = (&problem.Problem{Kind: problem.UnknownField(), Detail: "unknown field", Field: field}).Write(w)
				return
			}
		}
		routes.ServeHTTP(w, r)
	})
	srv.Start()
	defer srv.Close()
	for file, want := range map[string]string{
		"{settings: {max_connections: 300}, roles: {shop: {}}}": "+ role shop",
		"databases: {shop: {locale: C}}":                        "too old for the field locale",
	} {
		got := pgctl(t.Context(), srv.URL, strings.NewReader(file), "apply", "-f", "-", "--dry-run", "--skip-unreachable")
		if !strings.Contains(got.out+got.err, want) {
			t.Errorf("%s: got %+v, want %q", file, got, want)
		}
	}
}
