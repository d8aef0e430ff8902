package main

import (
	"context"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// roleIsMissing is a primary on which every file adds a role.
type roleIsMissing struct{ httpapi.LocalPostgres }

func (roleIsMissing) ApplicationRules() []string { return nil }

func (roleIsMissing) ReconcileObjects(context.Context, spec.Run) spec.Plan {
	return spec.Plan{Changes: []spec.Change{{Action: spec.Add, Object: "role shop"}}}
}

func TestApply_withoutALeader(t *testing.T) {
	t.Parallel()
	n := healthy(t)
	n.self, n.leader, n.declarative.Postgres = "n1", "", roleIsMissing{}
	srv := httptest.NewUnstartedServer(nil)
	n.state.Members[0].HTTPPort = int(netip.MustParseAddrPort(srv.Listener.Addr().String()).Port())
	srv.Config.Handler = n.routes()
	srv.Start()
	defer srv.Close()
	got := pgctl(t.Context(), srv.URL, strings.NewReader("roles: {shop: {}}"), "apply", "-f", "-", "-y")
	if got.code != exitFailed || !strings.Contains(got.err, "no Raft leader is reachable") || !strings.Contains(got.err, "Nothing was changed") {
		t.Errorf("got %+v, want the missing leader as the cause, and no change", got)
	}
}
