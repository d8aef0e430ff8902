package console

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// peerTime is for another node to say what it sees. One that hangs must not hold up the page.
const peerTime = time.Second

type reachPage struct {
	Nodes []pgcluster.NodeID
	Rows  []reachRow
	Wrong []failover.Finding
}

// reachRow says which others a node reaches.
type reachRow struct {
	Node  pgcluster.NodeID
	Cells []label
}

// reach tells which node reaches which, as pgctl doctor does: only each of them knows.
func (c *console) reach(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	now, err := v.api.Cluster(ctx)
	if err != nil {
		return err
	}
	sights := c.nodeViews(ctx, v, now)
	page := reachPage{}
	for _, m := range now.Members {
		page.Nodes = append(page.Nodes, m.ID)
	}
	page.Wrong = failover.Compare(page.Nodes, sights)
	for _, from := range page.Nodes {
		row := reachRow{Node: from}
		for _, to := range page.Nodes {
			row.Cells = append(row.Cells, reaches(sights, from, to))
		}
		page.Rows = append(page.Rows, row)
	}
	if v.r.Header.Get("Sec-Fetch-Dest") == "document" { // there is no script that puts it into a page
		return v.show(http.StatusOK, "reach", "Which node reaches which", page)
	}
	return v.fragment("reach", page)
}

// nodeViews asks all members at once, as the viewer, and returns what those see that answer in time.
func (c *console) nodeViews(ctx context.Context, v *visit, now client.Cluster) []failover.NodeView {
	ctx, cancel := context.WithTimeout(ctx, peerTime)
	defer cancel()
	answers := make([]failover.NodeView, len(now.Members))
	var wg sync.WaitGroup
	for i, m := range now.Members {
		api := v.api
		if m.ID != now.SeenBy {
			var err error
			if api, err = c.peer(v, m); err != nil {
				continue
			}
		}
		wg.Go(func() {
			// Another node at that address does not speak for this one.
			if s, err := api.NodeView(certs.Expect(ctx, m.ID)); err == nil && s.Node == m.ID {
				answers[i] = s
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(answers, func(s failover.NodeView) bool { return s.Node == "" })
}

// peer returns a client of another node, which judges the viewer's token itself.
func (c *console) peer(v *visit, m client.ClusterMember) (*client.Client, error) {
	scheme := "http://"
	if c.Secure {
		scheme = "https://"
	}
	way := c.Transport
	if v.who != "" {
		way = onBehalf{c, v.r}
	}
	return client.NewWith([]string{scheme + m.HTTP}, client.Options{HTTP: &http.Client{Transport: way}, Token: v.token, HedgeAfter: -1})
}

// onBehalf asks another node for a viewer who has no token that it could judge.
type onBehalf struct {
	c      *console
	viewer *http.Request
}

// RoundTrip implements [http.RoundTripper].
func (o onBehalf) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	o.c.Forward(r, o.viewer)
	return o.c.Transport.RoundTrip(r)
}

// reaches says in a word whether one node reaches another.
func reaches(sights []failover.NodeView, from, to pgcluster.NodeID) label {
	if from == to {
		return label{"", "", undefined}
	}
	i := slices.IndexFunc(sights, func(s failover.NodeView) bool { return s.Node == from })
	if i < 0 {
		return label{"", "?", "no answer"}
	}
	j := slices.IndexFunc(sights[i].Peers, func(p failover.Peer) bool { return p.Node == to })
	if j < 0 {
		return label{"", "?", "unknown"}
	}
	switch p := sights[i].Peers[j]; {
	case p.Hears() && p.Reaches():
		return label{"ok", "✓", "yes"}
	case p.Hears():
		return label{"critical", "⚠", "not its PostgreSQL"}
	case p.Reaches() && p.Lost >= 0:
		return label{"critical", "⚠", "not its xpd"}
	}
	return label{"critical", "⚠", "no"}
}
