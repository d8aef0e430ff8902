package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
)

// Site is an Env whose requests go to one site, with that site's status.
type Site struct {
	*Env

	Status client.Cluster
}

// HasPeerSite reports whether s, which may be nil, is the status of one of two paired sites.
func HasPeerSite(s *failover.SiteStatus) bool { return s != nil && s.Term > 0 && !s.Removed }

// WithPeerSite returns a copy of e that sends its requests to the other site of s.
func (e *Env) WithPeerSite(s *failover.SiteStatus) (*Env, error) {
	var urls []string
	for _, n := range s.PeerNodes {
		urls = append(urls, e.Conn.URL(n.HTTP))
	}
	return e.WithServers(urls)
}

// FindSites returns the site whose status is own, followed by the other site if there is one. If that site is omitted,
// FindSites tells the user. It then also returns an error, unless the omitted site is a standby site without a link, which
// reaches no primary and later catches up by itself.
func (e *Env) FindSites(ctx context.Context, own client.Cluster) ([]Site, error) {
	sites, s := []Site{{e, own}}, own.Site
	if !HasPeerSite(s) {
		return sites, nil
	}
	if !s.Reachable {
		if e.NoteOneSite(s); s.IsStandby() {
			return sites, fmt.Errorf("the active site %s is unreachable", s.Peer)
		}
		return sites, nil
	}
	peer, err := e.WithPeerSite(s)
	if err != nil {
		return sites, err
	}
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	status, err := peer.Reader.Cluster(ctx)
	if err != nil {
		e.NoteOneSite(s)
		return sites, fmt.Errorf("no node of site %s responded to pgctl: %w", s.Peer, e.Conn.Explain(err))
	}
	return append(sites, Site{peer, status}), nil
}

// FetchSites is like FindSites, but first fetches the status. It returns no sites if that fails.
func (e *Env) FetchSites(ctx context.Context) ([]Site, error) {
	readCtx, cancel := e.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	own, err := e.Reader.Cluster(readCtx)
	if err != nil {
		return nil, e.ExplainReadError(err)
	}
	return e.FindSites(ctx, own)
}

// NoteOneSite says, at most once, that the command covers only the site whose status is s. The note goes to standard error,
// so that scripts can read the result.
func (e *Env) NoteOneSite(s *failover.SiteStatus) {
	if !HasPeerSite(s) || e.hasNotedSite {
		return
	}
	e.hasNotedSite = true
	var b strings.Builder
	if s.Reachable {
		display.WriteWrapped(&b, "  ", "Note: this command covers only site %s. Site %s is at %s.", s.Name, s.Peer, clustertext.JoinPeerAddresses(s))
	} else {
		display.WriteWrapped(&b, "  ", "Note: this command covers only site %s. Site %s is unreachable.", s.Name, s.Peer)
	}
	fmt.Fprint(e.Err, b.String())
}
