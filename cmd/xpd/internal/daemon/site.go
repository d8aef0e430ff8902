package daemon

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/sitelink"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// hostConfigInterval is the time between two reads of the files that another site must match.
const hostConfigInterval = 2 * time.Second

// sites holds a node's components for a second site.
type sites struct {
	link       *sitelink.Link
	hostConfig atomic.Pointer[[]string] // see listHostConfig
}

// initSiteLink creates the link to the other site. The Raft store must be open.
func (d *daemon) initSiteLink() {
	d.sites.hostConfig.Store(new(d.listHostConfig()))
	d.sites.link = sitelink.New(sitelink.Options{Log: d.raft, Poll: d.nodes.PollSite, Logger: d.Logger, OnReport: func(ctx context.Context) {
		d.stopDeposedPrimary(ctx)
		d.controller.Wake()
	}})
}

func (d *daemon) siteStages() []stage {
	return []stage{{"site link", d.sites.link.Run}, {"host configuration", d.watchHostConfig}, {"rewinds", d.invalidateAfterRewinds}}
}

// stopDeposedPrimary stops the local primary if the other site was promoted. It does not wait for Raft, because a primary can
// accept writes without a Raft majority.
func (d *daemon) stopDeposedPrimary(ctx context.Context) {
	s, _ := d.raft.State()
	r := d.agent.Report()
	if !s.IsDeposed(d.sites.link.Term()) || r.Role != pgcluster.RolePrimary || r.Down() || r.Order.Kind == pgcluster.OrderStop {
		return
	}
	// The order reuses the last stamp. With a higher one, the agent could reject the leader's next order.
	order := pgcluster.Order{Node: d.Node, Kind: pgcluster.OrderStop, Stamp: r.Pledged, SystemID: s.SystemID, Site: pgcluster.SiteOrder{HandOver: true}}
	d.Logger.WarnContext(ctx, "stopping the primary, because the other site was promoted", "error", d.agent.Submit(ctx, order))
}

// describeSite adds this node's knowledge about sites to its report.
func (d *daemon) describeSite(site *pgcluster.NodeSite) {
	site.Supported, site.Standby = true, d.StandbySite
	d.sites.link.Describe(site)
	if s, _ := d.raft.State(); s.Site != nil {
		site.Provides = *d.sites.hostConfig.Load()
	}
}

func (d *daemon) watchHostConfig(ctx context.Context) error {
	poll.Every(ctx, hostConfigInterval, 0, func(context.Context) {
		if s, _ := d.raft.State(); s.Site != nil {
			d.sites.hostConfig.Store(new(d.listHostConfig()))
		}
	})
	return nil
}

// listHostConfig names the configuration that this host has, and that xpd cannot copy to another site. It reveals no secret.
func (o Options) listHostConfig() []string {
	var items []string
	keys, _ := credentials.Read(o.Keys) // An unreadable file provides nothing.
	for _, name := range keys.Names() {
		items = append(items, "credential "+name)
	}
	tokens, _ := access.ReadFile(o.TokenFile)
	for _, t := range tokens {
		items = append(items, fmt.Sprintf("token file's line for %s (checksum %.6s)", t.Name, o.Secret.Password("token "+t.String())))
	}
	for _, r := range o.Notify {
		items = append(items, "notification receiver "+r.Name)
	}
	for _, origin := range o.Origins {
		items = append(items, "flag --allow-origin "+origin)
	}
	for flag, isSet := range map[string]bool{"--endpoints": o.Endpoints.Enabled, "--oidc-issuer": o.OIDC.Client != nil, "--sign-in-proxy": o.Proxy != nil} {
		if isSet {
			items = append(items, "flag "+flag)
		}
	}
	slices.Sort(items)
	return items
}

// isInOtherSite reports whether id is a node of the other site.
func (d *daemon) isInOtherSite(id pgcluster.NodeID) bool {
	s := d.membership.state.Load()
	return s != nil && slices.ContainsFunc(s.PeerMembers(), func(m pgcluster.Member) bool { return m.ID == id })
}

// forwardToActiveSite is middleware with which a standby site sends changes to the active site, and with which a replaced
// site refuses the clients of the promoted site.
func (d *daemon) forwardToActiveSite(next http.Handler) http.Handler {
	forwarder := sitelink.Forwarder{Link: d.sites.link, Local: next, Guard: d.guard, Transport: client.NodeTransport(d.clientTLS()), Secure: d.certs != nil}
	return sitelink.RejectIfSuperseded(d.membership.state.Load, forwarder)
}
