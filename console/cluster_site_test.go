package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
)

func TestClusterPage_standbySite(t *testing.T) {
	t.Parallel()
	cluster := sampleCluster()
	cluster.Primary, cluster.Site = "", &failover.SiteStatus{
		Name: "west", Role: "standby", Term: 1, Peer: "east", Relay: "n2", Reachable: true, Streaming: true, Lag: 800 * time.Millisecond, LagBytes: 512,
	}
	base := newService(t)
	api := &service{tokens: base.tokens, store: base.store}
	api.Handle("/", base)
	api.HandleFunc("GET /v1/cluster", respondWith(cluster))
	page := newBrowser(t, api).get("/console/cluster").Body.String()
	checkPageShows(t, page, "This is a standby site.", "west (this site)", `"Active site">east`, `"Relay">n2`, "512", "0.8 s")
	if strings.Contains(page, "/console/cluster/switchover") {
		t.Error("a standby site offers a switchover")
	}
}
