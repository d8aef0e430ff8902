package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

const westNode = "w1=127.0.0.1:11:12:13"

// quietLink is a SiteLink whose state never changes.
type quietLink struct{}

func (quietLink) Introduce([]pgcluster.Member)   {}
func (quietLink) Changed(uint64) <-chan struct{} { return nil }

// newSiteCluster returns a healthy cluster with the given site, which may be nil.
func newSiteCluster(t *testing.T, site *failover.Site) *cluster {
	t.Helper()
	c := newCluster(t)
	c.state.Site = site
	if c.state.IsStandbySite() {
		c.state.Primary, c.state.Sync = failover.Primary{Epoch: 4, Access: failover.AccessClosed}, failover.Sync{}
	}
	c.editView = func(v *failover.View) { *v = c.healthyView() }
	return c
}

func newEastSite(role failover.SiteRole) *failover.Site {
	return &failover.Site{Name: "east", Role: role, Term: 1, Peer: failover.PeerSite{
		Name: "west", Pairing: "1.1", Members: []pgcluster.Member{{ID: "w1", Host: "127.0.0.1", HTTPPort: 11, RaftPort: 12, PGPort: 13}},
	}}
}

func checkErrorContains(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want %q", err, want)
	}
}

func TestAddSite_refusals(t *testing.T) {
	t.Parallel()
	for want, identity := range map[string]pgcluster.Identity{
		"127.0.0.1:11: " + wire.StartSiteAdvice: {},
		"yet: " + wire.StartSiteAdvice:          {Node: "w1"},
		"is w2, not w1":                         {Node: "w2"},
		"already belongs to a cluster":          {Node: "w1", Cluster: "other"},
		"loopback addresses":                    {Node: "w1", NewSite: "west", SiteMembers: "w1=192.0.2.1"},
	} {
		c := newSiteCluster(t, nil)
		c.newcomer = identity
		checkErrorContains(t, errorOf(c.client(t, "n1").AddSite(t.Context(), wire.AddSiteRequest{Member: westNode})), want)
	}
}

func TestSiteRoutes_activeSite(t *testing.T) {
	t.Parallel()
	c := newSiteCluster(t, nil)
	c.newcomer = pgcluster.Identity{Node: "w1", NewSite: "west", SiteMembers: westNode}
	api, ctx := c.client(t, "n1"), t.Context()
	checkErrorContains(t, errorOf(api.AddSite(ctx, wire.AddSiteRequest{Member: westNode, Name: "two words"})), "name")
	if got, err := api.AddSite(ctx, wire.AddSiteRequest{Member: westNode, Name: "east"}); err != nil || got.Site.Name != "east" || got.Site.Peer != "west" {
		t.Fatalf("AddSite() = %+v, %v", got.Site, err)
	}
	checkErrorContains(t, errorOf(api.AddSite(ctx, wire.AddSiteRequest{Member: westNode})), "supports only one")
	if plan, err := api.PlanSiteSwitchover(ctx); err != nil || plan.To != "west" || plan.Refused == "" {
		t.Errorf("PlanSiteSwitchover() = %+v, %v", plan, err)
	}
	checkErrorContains(t, errorOf(api.SwitchSite(ctx, "")), "west is unreachable")
	checkErrorContains(t, errorOf(api.PromoteSite(ctx, "east", "")), "already the active site")
	if got, err := api.RemoveSite(ctx, ""); err != nil || got.Site != nil {
		t.Errorf("RemoveSite() = %+v, %v", got.Site, err)
	}
}

func TestSiteRoutes_standbySite(t *testing.T) {
	t.Parallel()
	api, ctx := newSiteCluster(t, newEastSite(failover.SiteStandby)).client(t, "n1"), t.Context()
	checkErrorContains(t, errorOf(api.SwitchSite(ctx, "")), "east is a standby site")
	checkErrorContains(t, errorOf(api.RemoveSite(ctx, "")), "east is a standby site")
	checkErrorContains(t, errorOf(api.PromoteSite(ctx, "west", "")), "this is site east")
	if s, err := api.ClusterSettings(ctx); err != nil || s.KInForce != s.KWanted {
		t.Errorf("ClusterSettings() = %+v, %v; pgctl would wait for k forever", s, err)
	}
	if plan, err := api.PlanSitePromotion(ctx); err != nil || plan.Refused != "" || len(plan.Warnings) == 0 {
		t.Errorf("PlanSitePromotion() = %+v, %v", plan, err)
	}
	if got, err := api.PromoteSite(ctx, "east", ""); err != nil || got.Operation.Kind != failover.KindTakeover || !got.Site.Unfenced {
		t.Errorf("PromoteSite() = %+v, %v", got, err)
	}
}

func TestPollSite(t *testing.T) {
	t.Parallel()
	c := newSiteCluster(t, newEastSite(failover.SiteActive))
	for after, wantShared := range map[uint64]bool{0: true, 9: false} {
		got, err := client.NewNodeClient(c.members, nodeToken, nil).PollSite(t.Context(), c.members[0], wire.SitePoll{After: after, WaitMS: 1})
		if err != nil || got.Name != "east" || (got.Shared != nil) != wantShared {
			t.Errorf("PollSite() after index %d = %+v, %v", after, got, err)
		}
	}
	if got := postJSON(t, c.servers["n1"].URL+"/v1/node/site", "", "{}"); got.StatusCode != http.StatusUnauthorized {
		t.Errorf("without the nodes' token: status %d", got.StatusCode)
	}
}

func TestSiteMetrics(t *testing.T) {
	t.Parallel()
	streaming := &failover.SiteReport{
		Pairing: "1.1", Sender: &pgcluster.Sender{Streaming: true, Flushed: 100, ReplayLag: 2 * time.Second}, Nodes: []failover.SiteNode{{Position: pgcluster.Position{LSN: 400}}},
	}
	for name, tt := range map[string]struct {
		site *failover.Site
		peer *failover.SiteReport
		want map[string]float64
	}{
		"one site":    {nil, nil, map[string]float64{"standby": 0}},
		"unreachable": {newEastSite(failover.SiteActive), nil, map[string]float64{"standby": 0, "peer_reachable": 0, "streaming": 0}},
		"streaming":   {newEastSite(failover.SiteStandby), streaming, map[string]float64{"standby": 1, "peer_reachable": 1, "streaming": 1, "lag_seconds": 2, "lag_bytes": 300}},
	} {
		var view failover.View
		view.Site.Report = tt.peer
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(httpapi.SiteMetrics(httpapi.Options{
			State: func() (failover.State, uint64) { return failover.State{Site: tt.site}, 1 }, View: func() failover.View { return view }, Policy: failover.DefaultPolicy(),
		}))
		families, err := registry.Gather()
		got := map[string]float64{}
		for _, f := range families {
			got[strings.TrimPrefix(f.GetName(), "xpd_site_")] = f.GetMetric()[0].GetGauge().GetValue()
		}
		if diff := cmp.Diff(tt.want, got); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}

func (quietLink) ReportRival(string) {}
