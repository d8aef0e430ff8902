package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SiteRole says whether a site may accept writes.
//
//openapi:schema {"enum": ["active", "standby"]}
type SiteRole string

// Roles of a site.
const (
	SiteActive  SiteRole = "active"
	SiteStandby SiteRole = "standby"
)

// Timeouts and limits of the rules for sites.
const (
	// SiteSilence is the time without a report after which the other site counts as unreachable.
	SiteSilence = 3 * time.Second

	relayWait    = 10 * time.Second // A relay that receives nothing from a reachable site for this long is replaced.
	handoverWait = 5 * time.Second  // A site switchover is rolled back after pausing writes for this long.
	fenceWait    = 4 * time.Second  // How long a forced promotion waits for a reachable site to stop its primary.
	timelineGap  = 100              // The timeline numbers that a forced promotion leaves to the other site.
)

// Site is a cluster's state as one of two sites; see docs/internals/decisions/standby-site.md. In a standby site,
// State.Primary has an epoch but no node, and State.Lineage is the lineage of the active site.
type Site struct {
	Name       string             `json:"name"`
	Role       SiteRole           `json:"role"`
	Term       uint64             `json:"term"`                  // The term of the active site. It is 0 until a new standby site is added.
	LossBefore pgcluster.Timeline `json:"loss_before,omitempty"` // A forced promotion may have lost commits of the timelines before this one.
	Peer       PeerSite           `json:"peer,omitzero"`
	Copied     pgcluster.Stamp    `json:"copied,omitzero"` // The other site's state from which members or configuration were last copied.

	// The following fields apply to a standby site.
	Since    uint64              `json:"since,omitempty"`    // The first epoch as a standby site.
	Relay    pgcluster.NodeID    `json:"relay,omitempty"`    // The node that streams from the active site.
	Source   Source              `json:"source,omitzero"`    // The primary of the active site.
	Handover *pgcluster.Position `json:"handover,omitempty"` // The end of this site's WAL, until the other site has taken over.
	Removed  bool                `json:"removed,omitempty"`  // True if the active site has removed this site.

	// The following fields apply to an active site.
	MinTimeline pgcluster.Timeline `json:"min_timeline,omitempty"` // The lowest timeline for the running forced promotion, or 0.
	Unfenced    bool               `json:"unfenced,omitempty"`     // True while the other site may still accept writes.
}

// PeerSite identifies the other site.
type PeerSite struct {
	Name    string             `json:"name"`
	Pairing string             `json:"pairing"` // Distinguishes this pair of sites from earlier pairs with the same names.
	Members []pgcluster.Member `json:"members"`
}

// Source is the primary of an active site.
//
//openapi:inline
type Source struct {
	Node  pgcluster.NodeID `json:"node,omitempty"`
	Epoch uint64           `json:"epoch,omitempty"` // The active site's epoch.
	Open  bool             `json:"open,omitempty"`  // True if the primary accepts writes.
}

// IsStandbySite reports whether the cluster is a standby site, which has no primary of its own.
func (s State) IsStandbySite() bool { return s.Site != nil && s.Site.Role == SiteStandby }

// PeerMembers returns the nodes of the other site, if there is one.
func (s State) PeerMembers() []pgcluster.Member {
	if s.Site == nil {
		return nil
	}
	return s.Site.Peer.Members
}

// MemberOfAnySite is like Member, but also finds the nodes of the other site.
func (s State) MemberOfAnySite(id pgcluster.NodeID) (pgcluster.Member, bool) {
	if m, ok := s.Member(id); ok {
		return m, true
	}
	return State{Members: s.PeerMembers()}.Member(id)
}

// Writer returns the primary to which this site sends writes, and whether that primary accepts them. For a standby site,
// the primary is in the other site. The writer changes only together with State.Primary.Epoch.
func (s State) Writer() (id pgcluster.NodeID, open bool) {
	if s.IsStandbySite() {
		return s.Site.Source.Node, s.Site.Source.Open
	}
	return s.Primary.Node, s.Primary.Access == AccessOpen
}

// Upstream returns the member from which the other members stream: the primary or, in a standby site, the relay.
func (s State) Upstream() pgcluster.NodeID {
	if s.IsStandbySite() || s.isTakingOver() {
		return s.Site.Relay
	}
	return s.Primary.Node
}

// IsDeposed reports whether this site is active, although the other site has been seen active in the later term peerTerm.
func (s State) IsDeposed(peerTerm uint64) bool {
	return s.Site != nil && s.Site.Role == SiteActive && peerTerm > s.Site.Term
}

// isTakingOver reports whether the site has become active and has yet to open its first primary.
func (s State) isTakingOver() bool {
	return s.Site != nil && s.Site.Role == SiteActive && s.Primary.Node == ""
}

// isForcingTakeover reports whether the site takes over without all WAL of the other site.
func (s State) isForcingTakeover() bool { return s.isTakingOver() && s.Site.MinTimeline != 0 }

// SiteView is one node's observation of the other site.
type SiteView struct {
	Report    *SiteReport   // The best of the latest reports, or nil if none has arrived.
	At        time.Duration // When that report arrived.
	Error     string        // The reason why the last request failed.
	Unchecked bool          // True until the first attempt to reach the other site has ended.
}

// peerReport returns the recent report of the site with which this site is paired, or false if there is none.
func (d *snapshot) peerReport() (SiteReport, bool) {
	r := d.v.Site.Report
	if r == nil || d.s.Site == nil || d.v.Now-d.v.Site.At >= SiteSilence {
		return SiteReport{}, false
	}
	return *r, r.Pairing != "" && r.Pairing == d.s.Site.Peer.Pairing && r.SystemID == d.s.SystemID
}

// reconcileSites applies what this site has learned about the other site, and reports whether the ordinary rules of a
// cluster with a primary must be skipped.
func (d *decision) reconcileSites() bool {
	if d.s.Site == nil {
		return false
	}
	d.joinActiveSite()
	if term, lossBefore := d.latestPeerTerm(); d.s.IsDeposed(term) {
		d.becomeStandbySite(term)
		d.s.Site.LossBefore = max(d.s.Site.LossBefore, lossBefore)
		d.recordSiteEvent("site " + d.s.Site.Peer.Name + " was promoted, so this site stops accepting writes and becomes the standby site")
	}
	if peer, ok := d.peerReport(); ok {
		d.learnFromPeer(peer)
	}
	if d.s.IsStandbySite() {
		d.reconcileStandbySite()
		return true
	}
	return d.v.Site.Unchecked && len(d.s.PeerMembers()) > 0
}

// latestPeerTerm returns the highest term in which any member has seen the other site active, and that site's LossBefore.
func (d *snapshot) latestPeerTerm() (term uint64, lossBefore pgcluster.Timeline) {
	if term = d.v.Site.Report.ActiveTerm(d.s); term > 0 {
		lossBefore = d.v.Site.Report.LossBefore
	}
	for _, o := range d.v.Reports {
		term, lossBefore = max(term, o.Report.Site.Term), max(lossBefore, o.Report.Site.LossBefore)
	}
	return term, lossBefore
}

// learnFromPeer applies a report of the other site. A report can come from a node with an outdated state.
func (d *decision) learnFromPeer(peer SiteReport) {
	site := d.s.Site
	if peer.Term < site.Term || peer.stamp().Before(site.Copied) {
		return
	}
	if !slices.Equal(site.Peer.Members, peer.Members) {
		site.Peer.Members, site.Copied = peer.Members, peer.stamp()
		d.s.Settings.Version = d.highestConfigVersion() + 1
	}
	if site.Role == SiteStandby {
		d.addForks(peer.Forks...)
	}
	switch {
	case site.Role == SiteActive:
		if site.Unfenced && peer.Role == SiteStandby && !peer.RunsPrimary {
			site.Unfenced = false
			d.recordSiteEvent("site " + peer.Name + " has stopped accepting writes")
		}
	case peer.Role == SiteActive:
		d.copySharedConfig(peer)
		d.followSource(peer)
	case peer.Handover != nil && peer.Term > site.Term:
		d.copySharedConfig(peer)
		d.s.Lineage, d.s.Floor, site.LossBefore = peer.Lineage, *peer.Handover, peer.LossBefore
		d.beginTakeover(peer.Term, PhaseRecruit, "site switchover from "+peer.Name)
	}
}

// becomeStandbySite makes an active site the standby site of term, and abandons the running operation.
func (d *decision) becomeStandbySite(term uint64) {
	old := d.s.Site
	d.s.Site = &Site{Name: old.Name, Role: SiteStandby, Term: term, LossBefore: old.LossBefore, Peer: old.Peer, Copied: old.Copied}
	d.beginStandbyEpoch()
	d.s.Site.Since = d.s.Primary.Epoch
	d.s.Op, d.s.Trial, d.s.LogicalSlots, d.s.Forks = nil, nil, sharedLogicalSlots(d.s), d.s.listOpenedForks()
	d.s.Sync, d.s.Floor, d.s.Backups = Sync{Seq: d.s.Sync.Seq + 1}, pgcluster.Position{}, sharedBackups(d.s)
}

func (d *draft) recordSiteEvent(reason string) {
	d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "site", Node: d.s.Upstream(), Reason: reason})
}

// compareProgress orders WAL positions that may have diverged. A later timeline comes from a later primary.
func compareProgress(a, b pgcluster.Position) int {
	return cmp.Or(cmp.Compare(a.Timeline, b.Timeline), cmp.Compare(a.LSN, b.LSN))
}
