package sitecmd

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/failover"
)

var errNoSecondSite = errors.New("the cluster has no second site: add a standby site with pgctl site add")

// site is a command.Env whose clients know all nodes of one site, and no other node. A retry therefore survives the loss of a node,
// and never reaches the other site, where a repeated switchover would swap the roles back.
type site struct {
	*command.Env

	status client.Cluster // the status when the site was found
}

// serverStatus is the response of one --server node.
type serverStatus struct {
	url    string
	status client.Cluster
	err    error
}

// chooseServer queries all --server nodes. It returns the first confirmed status that is wanted, or else the closest match.
func chooseServer(ctx context.Context, e *command.Env, isWanted func(*failover.SiteStatus) bool) serverStatus {
	ctx, cancel := context.WithTimeout(ctx, command.RequestTimeout)
	defer cancel()
	responses := make(chan serverStatus, len(e.Conn.Servers))
	for _, url := range e.Conn.Servers {
		go func() {
			attempt, stop := context.WithCancel(ctx)
			defer stop()
			c, err := e.Conn.Client([]string{url}, &http.Client{Transport: command.NoRetryTransport{Base: e.Direct.Transport, Cancel: stop}})
			r := serverStatus{url: url, err: err}
			if err == nil {
				r.status, r.err = c.Cluster(attempt)
			}
			responses <- r
		}()
	}
	best := serverStatus{err: command.ErrNoResponse}
	for range e.Conn.Servers {
		switch r := <-responses; {
		case r.err != nil:
		case isWanted(r.status.Site) && r.status.Confirmed:
			return r
		case best.err != nil || isWanted(r.status.Site):
			best = r
		}
	}
	return best
}

// findSite returns the site of the --server nodes. If these nodes belong to both sites, isWanted chooses the site.
func findSite(ctx context.Context, e *command.Env, isWanted func(*failover.SiteStatus) bool) (site, error) {
	ctx, cancel := e.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	found := chooseServer(ctx, e, isWanted)
	for found.err != nil {
		if _, err := e.FetchCluster(ctx); err != nil { // This call waits for any node, and explains a failure.
			return site{}, err
		}
		found = chooseServer(ctx, e, isWanted)
	}
	urls := []string{found.url}
	for _, m := range found.status.Members {
		if url := e.Conn.URL(m.HTTP); m.ID != found.status.SeenBy && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	scoped, err := e.WithServers(urls)
	if err == nil && !found.status.Confirmed {
		found.status, err = scoped.FetchCluster(ctx)
	}
	return site{scoped, found.status}, err
}

// isActiveSite is also true for a cluster without a second site.
func isActiveSite(s *failover.SiteStatus) bool { return !s.IsStandby() }

// findActiveSite returns the active site of two, even if --server lists only nodes of the standby site.
func findActiveSite(ctx context.Context, e *command.Env) (site, error) {
	found, err := findSite(ctx, e, isActiveSite)
	s := found.status.Site
	switch {
	case err != nil:
		return found, err
	case s == nil:
		return found, errNoSecondSite
	case !s.IsStandby():
		return found, nil
	case !s.Reachable || s.Removed:
		return found, command.ExplainRefusal(clustertext.DescribeMissingActiveSite(s))
	}
	peer, err := e.WithPeerSite(s)
	if err != nil {
		return found, err
	}
	if found, err = findSite(ctx, peer, isActiveSite); err == nil && found.status.Site == nil {
		err = errNoSecondSite
	}
	return found, err
}

// pollSite fetches the status, but soon gives up on a site that is down, so that the caller can check the other site.
func pollSite(ctx context.Context, e *command.Env) (client.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, command.RequestTimeout)
	defer cancel()
	return e.FetchCluster(ctx)
}
