package failover

import (
	"fmt"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// SiteStatus is the state of the replication between two sites, as seen from one of them.
type SiteStatus = explain.SiteStatus

// DescribeSite returns the status of the two sites, or nil if the cluster has no second site.
func DescribeSite(s State, v View, p Policy) *SiteStatus {
	if !s.IsStandbySite() && len(s.PeerMembers()) == 0 {
		return nil
	}
	d := newAssessment(s, v, p)
	site, own := s.Site, d.describeOwnSite()
	peer, reachable := d.peerReport()
	out := &SiteStatus{
		Name: site.Name, Role: string(site.Role), Term: site.Term, Peer: site.Peer.Name, Reachable: reachable, Silent: v.Now - max(v.Site.At, v.Since),
		Primary: own.Source.Node, Open: own.Source.Open, HandedOver: site.Handover != nil, Removed: site.Removed, Unfenced: site.Unfenced,
	}
	for _, m := range site.Peer.Members {
		out.PeerNodes = append(out.PeerNodes, explain.SiteAddress{ID: m.ID, HTTP: m.HTTPAddr()})
	}
	if last := v.Site.Report; !reachable {
		out.Error, peer = v.Site.Error, SiteReport{}
		out.Removed = out.Removed || (site.Unfenced && last.ActiveTerm(s) > 0 && out.Silent < SiteSilence)
		if last != nil && last.Pairing == site.Peer.Pairing {
			peer.Nodes = last.Nodes
		}
	}
	active, standby := &own, &peer
	if s.IsStandbySite() {
		active, standby = standby, active
	}
	out.Relay, out.Blockers, out.Missing = standby.Relay, standby.Blockers, standby.Missing
	d.measureSiteLag(out, active, standby)
	out.Streaming = out.Streaming || (!reachable && d.relayReachesPrimary())
	return out
}

// measureSiteLag sets the lag in out. Without a stream, the lag is the age of the last replayed commit. That age is also
// meaningful in an idle cluster, because the primary's agent commits test writes.
func (d *assessment) measureSiteLag(out *SiteStatus, active, standby *SiteReport) {
	out.Lag, out.LagBytes = -1, -1
	end, knowsEnd := active.Furthest()
	has, knowsStandby := standby.Furthest()
	out.Streaming = active.Sender != nil && active.Sender.Streaming
	switch {
	case out.Streaming:
		out.Lag, has.Position.LSN, knowsStandby = active.Sender.ReplayLag, max(has.Position.LSN, active.Sender.Flushed), true
	case !has.LastCommit.IsZero():
		out.Lag = max(0, d.v.Wall.Sub(has.LastCommit))
	}
	if knowsEnd && knowsStandby && (out.Reachable || !d.s.IsStandbySite()) {
		out.LagBytes = bytesBetween(has.Position.LSN, end.Position.LSN)
	}
}

// takeoverBlockers returns the reasons why this standby site would not accept writes promptly after a takeover.
func (d *assessment) takeoverBlockers() []string {
	var out []string
	if d.s.Op != nil {
		out = append(out, d.s.Op.busyReason())
	}
	if d.s.Paused != nil {
		out = append(out, "automatic failover is paused there: run pgctl resume in site "+d.s.Site.Name)
	}
	own := SiteReport{Nodes: d.listSiteNodes(), Copies: d.s.K() + 1}
	if !own.hasQuorum(func(n SiteNode) bool { return d.findFlaws(n.ID).worst() < flawFatal }) {
		out = append(out, fmt.Sprintf("writes need %s with the current data, and too few are ready", words.CountNoun(own.Copies, "node")))
	}
	return out
}

// describeSiteFlaws lists the flaws of this standby site's reachable nodes, from the level lowest to the level below flawFatal.
// If onlyNeeded is true, it omits the nodes that can be neither the primary nor a synchronous standby.
func (d *assessment) describeSiteFlaws(lowest flawLevel, onlyNeeded bool) []string {
	nodesByProblem := map[string][]pgcluster.NodeID{}
	for _, m := range d.s.dataMembers() {
		isNeeded := !d.s.notPromotable(m.ID) || d.s.mayJoinSyncSet(m.ID)
		if _, ok := d.v.report(m.ID, d.p); ok && (isNeeded || !onlyNeeded) {
			for _, problem := range d.findFlaws(m.ID).describe(lowest, flawDisabling) {
				nodesByProblem[problem] = append(nodesByProblem[problem], m.ID)
			}
		}
	}
	var out []string
	for _, problem := range slices.Sorted(maps.Keys(nodesByProblem)) {
		out = append(out, fmt.Sprintf("on %s, %s", explain.List(nodesByProblem[problem]), problem))
	}
	return out
}

// newestArchivedTimeline returns the highest timeline that any node has found in a backup repository, or 0.
func newestArchivedTimeline(s State, v View) (newest pgcluster.Timeline) {
	for _, o := range v.Reports {
		if b := o.Report.Backups; b != nil && b.System == s.SystemID {
			for _, repository := range b.Repositories {
				newest = max(newest, repository.Timeline)
			}
		}
	}
	return newest
}

// relayReachesPrimary reports whether the relay of this standby site has recently received a message from the primary.
func (d *snapshot) relayReachesPrimary() bool {
	r, ok := d.v.standby(d.s.Site.Relay, d.p)
	return ok && d.s.IsStandbySite() && r.Receiver.Streaming && r.Receiver.HeardAgo < d.p.Heard
}
