package cluster

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// peerTimeout limits the wait for another node's view, so that a hung node does not block the page.
const peerTimeout = time.Second

// reachPage shows which node can reach which. It compares the nodes' views: each node's own report of its connections.
type reachPage struct {
	Nodes []pgcluster.NodeID
	Rows  []reachRow
	Wrong []failover.Finding // the problems that a comparison of the nodes' views reveals
}

// reachRow shows which other nodes a node can reach.
type reachRow struct {
	Node  pgcluster.NodeID
	Cells []display.Label // one cell for each of reachPage.Nodes
}

// serveReachability shows which node can reach which, as pgctl doctor does. It asks every node, because each node knows
// only its own connections.
func serveReachability(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	cluster, err := v.API.Cluster(ctx)
	if err != nil {
		return err
	}
	views := nodeViews(ctx, v, cluster)
	page := reachPage{}
	for _, m := range cluster.Members {
		page.Nodes = append(page.Nodes, m.ID)
	}
	page.Wrong = failover.Compare(page.Nodes, views)
	for _, from := range page.Nodes {
		row := reachRow{Node: from}
		for _, to := range page.Nodes {
			row.Cells = append(row.Cells, reachabilityLabel(views, from, to))
		}
		page.Rows = append(page.Rows, row)
	}
	if v.Request.Header.Get("Sec-Fetch-Dest") == "document" { // opened directly, not fetched by the script
		return v.Show(http.StatusOK, "reach", "Node connectivity", page)
	}
	return v.Fragment("reach", page)
}

// nodeViews queries all members concurrently on behalf of the viewer, and returns the views that arrive in time.
func nodeViews(ctx context.Context, v *web.Visit, cluster client.Cluster) []failover.NodeView {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	views := make([]failover.NodeView, len(cluster.Members))
	var wg sync.WaitGroup
	for i, m := range cluster.Members {
		api := v.API
		if m.ID != cluster.SeenBy {
			var err error
			if api, err = peerClient(v, m); err != nil {
				continue
			}
		}
		wg.Go(func() {
			// Ignore a response from a different node at that address.
			if s, err := api.NodeView(certs.Expect(ctx, m.ID)); err == nil && s.Node == m.ID {
				views[i] = s
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(views, func(s failover.NodeView) bool { return s.Node == "" })
}

// peerClient returns a client for another node, which checks the viewer's credentials itself.
func peerClient(v *web.Visit, m client.ClusterMember) (*client.Client, error) {
	scheme := "http://"
	if v.Server.Secure {
		scheme = "https://"
	}
	transport := v.Server.Transport
	if v.SSOUser != "" {
		transport = forwardingTransport{v.Server, v.Request}
	}
	return client.NewWith([]string{scheme + m.HTTP}, client.Options{HTTP: &http.Client{Transport: transport}, Token: v.Token, HedgeAfter: -1})
}

// forwardingTransport sends requests to another node on behalf of a viewer who signed in through the proxy and has no
// token.
type forwardingTransport struct {
	c      *web.Server
	viewer *http.Request
}

// RoundTrip implements [http.RoundTripper].
func (o forwardingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	o.c.Forward(r, o.viewer)
	return o.c.Transport.RoundTrip(r)
}

// reachabilityLabel returns the label that says whether the node from can reach the node to.
func reachabilityLabel(views []failover.NodeView, from, to pgcluster.NodeID) display.Label {
	if from == to {
		return display.Label{Class: "", Sign: "", Text: display.Undefined}
	}
	i := slices.IndexFunc(views, func(s failover.NodeView) bool { return s.Node == from })
	if i < 0 {
		return display.Label{Class: "", Sign: "?", Text: "no response"}
	}
	j := slices.IndexFunc(views[i].Peers, func(p failover.Peer) bool { return p.Node == to })
	if j < 0 {
		return display.Label{Class: "", Sign: "?", Text: "unknown"}
	}
	switch p := views[i].Peers[j]; { // Hears refers to the peer's xpd process, and Reaches to its PostgreSQL server
	case p.Hears() && p.Reaches():
		return display.Label{Class: "ok", Sign: "✓", Text: "yes"}
	case p.Hears():
		return display.Label{Class: "critical", Sign: "⚠", Text: "PostgreSQL unreachable"}
	case p.Reaches() && p.Lost >= 0:
		return display.Label{Class: "critical", Sign: "⚠", Text: "xpd unreachable"}
	}
	return display.Label{Class: "critical", Sign: "⚠", Text: "no"}
}
