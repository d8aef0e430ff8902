package failovertest

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The timeouts of package sitelink.
const (
	sitePollTimeout = 2 * time.Second
	maxReportSkew   = time.Second
)

// siteLink is a node's connection to the other site. The slices are indexed by the numbers of that site's nodes.
type siteLink struct {
	standbyFlag string          // The value of --standby-site.
	cutUntil    []time.Duration // No message gets to the node until this time.

	// The following fields are lost when xpd dies.
	reports    []receivedSiteReport
	started    time.Duration
	term       uint64             // The highest term in which the node has seen the other site active.
	lossBefore pgcluster.Timeline // The highest value in the reports of those terms.
}

type receivedSiteReport struct {
	report *failover.SiteReport
	sent   time.Duration // By the simulation's clock.
	at     time.Duration // By the receiver's clock.
}

func (n *node) resetSiteLink() {
	clear(n.site.reports)
	n.site.started, n.site.term, n.site.lossBefore = n.c.now, 0, 0
}

// siteDelay returns a random latency for one message between the sites.
func (c *cluster) siteDelay() time.Duration {
	if c.now < c.site.slowUntil {
		return c.randomDuration(20*time.Millisecond, sitePollTimeout)
	}
	return c.randomDuration(15*time.Millisecond, 40*time.Millisecond)
}

// publishSiteReport responds to the polls of the other site, with n's possibly stale state.
func (n *node) publishSiteReport() {
	c := n.c
	if !n.alive() || !n.isAwake() || n.replica.Site == nil {
		return
	}
	n.refreshView()
	hasLease := c.raft.leader >= 0 && c.canConnect(n, c.nodes[c.raft.leader])
	r := receivedSiteReport{report: new(failover.ReportSite(n.replica, n.index, n.view, c.policy, hasLease)), sent: c.now}
	for _, o := range c.site.peer.nodes {
		if c.now >= c.site.slowUntil || !c.chance(3) {
			c.after(c.siteDelay(), func() { o.receiveSiteReport(n, r) })
		}
	}
}

func (n *node) receiveSiteReport(from *node, r receivedSiteReport) {
	_, known := n.replica.MemberOfAnySite(from.id)
	isPolled := (known || n.replica.SystemID == "") && r.sent > max(n.site.started, n.site.reports[from.i].sent)
	if !isPolled || !n.alive() || !n.isAwake() || !n.c.canConnect(from, n) {
		return
	}
	r.at = n.clock()
	n.site.reports[from.i] = r
	if term := r.report.ActiveTerm(n.replica); term > 0 {
		n.site.term, n.site.lossBefore = max(n.site.term, term), max(n.site.lossBefore, r.report.LossBefore)
	}
	n.stopDeposedPrimary()
}

// stopDeposedPrimary stops the local primary, without waiting for Raft, if the other site was promoted.
func (n *node) stopDeposedPrimary() {
	if n.replica.IsDeposed(n.site.term) && n.pg.alive() && !n.pg.standby && n.order.Kind != pgcluster.OrderStop {
		// A stamp above the pledge would make the agent reject the leader's orders until the state changes again.
		n.acceptOrder(pgcluster.Order{Node: n.id, Kind: pgcluster.OrderStop, Stamp: n.pledged, Site: pgcluster.SiteOrder{HandOver: true}})
	}
}

// viewOtherSite chooses the best of the latest site reports, as package sitelink does.
func (n *node) viewOtherSite() failover.SiteView {
	var v failover.SiteView
	newest := n.lastSiteContact()
	for _, o := range n.site.reports {
		if o.report != nil && newest-o.at <= maxReportSkew && (v.Report == nil || cmp.Or(o.report.Compare(v.Report), cmp.Compare(o.at, v.At)) > 0) {
			v.Report, v.At = o.report, o.at
		}
	}
	v.Unchecked = v.Report == nil && n.c.now-n.site.started < sitePollTimeout
	return v
}

// lastSiteContact returns when the last site report arrived, or 0.
func (n *node) lastSiteContact() time.Duration {
	return slices.MaxFunc(n.site.reports, func(a, b receivedSiteReport) int { return cmp.Compare(a.at, b.at) }).at
}

// reportSite adds the node's knowledge about sites to r.
func (n *node) reportSite(r *pgcluster.Report) {
	if n.c.site == nil {
		return
	}
	at := n.lastSiteContact()
	r.Site = pgcluster.NodeSite{Supported: true, Standby: n.site.standbyFlag, Term: n.site.term, LossBefore: n.site.lossBefore}
	r.Site.Connected = at > 0 && n.clock()-at < failover.SiteSilence
	if n.isRelay() && n.pg.serving {
		r.Site.Relays = n.pg.slots
	}
}

// trackRelayProgress maintains View.Streamed in a standby site, as the real observer does. The report last preceded r, or is nil.
func (n *node) trackRelayProgress(last, r *pgcluster.Report) {
	if s := &n.replica; s.IsStandbySite() && (!s.Site.Source.Open || !r.Running() || last == nil || r.Position != last.Position) {
		n.view.Streamed[r.Node] = n.clock()
	}
}

// isRelay reports whether n is configured to stream from the other site.
func (n *node) isRelay() bool {
	up := n.c.nodeOf(n.pg.upstream)
	return up != nil && up.c != n.c
}

func (l *link) crossesSites() bool { return l.up.c != l.down.c }

// upstreamEpoch returns the epoch in the name of the slot through which the node of the follow order o streams.
func upstreamEpoch(o *pgcluster.Order) uint64 {
	if o.IsForRelay() {
		return o.Site.SourceEpoch
	}
	return o.Stamp.Epoch
}

// serveCascade takes the last steps of a relay's follow order. The relay serves the other nodes even without an upstream.
func (n *node) serveCascade() {
	switch p := &n.pg; {
	case !p.running():
	case p.slots != n.followed || !p.serving:
		n.createSlots(n.followed, true)
	case p.receiver != nil:
		n.finishOrder()
	case n.c.chance(20):
		n.evictFormerRelay()
	}
}

// evictFormerRelay ends the walsender of an earlier epoch's relay.
func (n *node) evictFormerRelay() {
	up := n.c.nodeOf(n.pg.upstream)
	if l := up.findSiteSender(); l != nil && l.followed < n.followed && n.c.canConnect(n, up) && !up.refusesConnections() {
		l.loseSender()
	}
}

// disconnectOtherSite ends the walsender of the standby site before a shutdown, unless that site needs the last WAL.
func (n *node) disconnectOtherSite() {
	if l := n.findSiteSender(); l != nil && !n.order.Site.HandOver {
		l.loseSender()
	}
}

// findSiteSender returns the walsender that serves the other site, or nil.
func (n *node) findSiteSender() *link {
	if i := slices.IndexFunc(n.pg.senders, (*link).crossesSites); i >= 0 {
		return n.pg.senders[i]
	}
	return nil
}
