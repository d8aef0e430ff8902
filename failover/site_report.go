package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SiteReport is what a node tells the other site: its site's committed state, and its own observations.
type SiteReport struct {
	Name       string              `json:"name"`
	Role       SiteRole            `json:"role"`
	Term       uint64              `json:"term"`
	LossBefore pgcluster.Timeline  `json:"loss_before,omitempty"` // A forced promotion may have lost commits of the timelines before this one.
	Epoch      uint64              `json:"epoch"`                 // The site's own epoch.
	Index      uint64              `json:"index"`                 // The Raft index of the state.
	Pairing    string              `json:"pairing,omitempty"`     // Identifies the pair of sites.
	PeerName   string              `json:"peer_name,omitempty"`   // The name of the site with which this site is paired.
	SystemID   string              `json:"system_id,omitempty"`
	Members    []pgcluster.Member  `json:"members"`
	Lineage    pgcluster.Lineage   `json:"lineage,omitempty"`
	Source     Source              `json:"source"`             // The primary of the active site.
	Relay      pgcluster.NodeID    `json:"relay,omitempty"`    // The node of a standby site that streams from the active site.
	Handover   *pgcluster.Position `json:"handover,omitempty"` // The end of the WAL of a site that has given up the active role.
	Shared     *SharedConfig       `json:"shared,omitempty"`   // Omitted if the caller already has the state with this index.

	Forks []pgcluster.Fork `json:"forks,omitempty"` // The promotions that may have lost acknowledged commits.

	RunsPrimary bool       `json:"runs_primary,omitempty"` // True if a primary of this site may still acknowledge commits.
	Nodes       []SiteNode `json:"nodes,omitempty"`        // The reachable nodes that have the cluster's current WAL.
	Copies      int        `json:"copies"`                 // The number of nodes that must store a commit while this site is active.
	Blockers    []string   `json:"blockers,omitempty"`     // The reasons why a standby site cannot take over in a switchover.
	Missing     []string   `json:"missing,omitempty"`      // What a standby site would lack after a takeover.
	Unfit       []string   `json:"unfit,omitempty"`        // The items of "missing" because of which a switchover must be forced.

	// The remaining fields describe the primary of an active site.
	Sender   *pgcluster.Sender `json:"sender,omitempty"`   // The walsender that serves the standby site.
	Provides []string          `json:"provides,omitempty"` // The host's configuration that xpd cannot copy.
	Lacks    []string          `json:"lacks,omitempty"`    // The locales and libraries that are missing on that host too.

	LacksLegacyZones bool `json:"lacks_legacy_zones,omitempty"` // True if that host has no time zones such as US/Eastern.
}

// SiteNode is the WAL position of one node of a site.
//
//openapi:inline
type SiteNode struct {
	ID         pgcluster.NodeID   `json:"id"`
	Position   pgcluster.Position `json:"position"`
	Replayed   pgcluster.LSN      `json:"replayed"`
	LastCommit time.Time          `json:"last_commit,omitzero"` // The time of the last replayed commit.
	Promotable bool               `json:"promotable,omitempty"`
	Sync       bool               `json:"sync,omitempty"` // True if the node can be a synchronous standby.
}

// ReportSite returns a node's report for the other site. The state s has the Raft index index, and s.Site must not be nil.
func ReportSite(s State, index uint64, v View, p Policy, hasLease bool) SiteReport {
	d := newAssessment(s, v, p)
	out := d.describeOwnSite()
	out.Index, out.Shared, out.Forks = index, new(sharedConfigOf(s)), s.listOpenedForks()
	if !hasLease && !s.IsStandbySite() { // This node may not know that its site has a new primary.
		out.Source.Open = false
	}
	return out
}

func (d *assessment) describeOwnSite() SiteReport {
	s, site := d.s, d.s.Site
	out := SiteReport{
		Name: site.Name, Role: site.Role, Term: site.Term, LossBefore: site.LossBefore, Epoch: s.Primary.Epoch, Pairing: site.Peer.Pairing,
		PeerName: site.Peer.Name, SystemID: s.SystemID, Members: s.Members, Lineage: s.Lineage, Source: site.Source, Relay: site.Relay,
		Handover: site.Handover, RunsPrimary: d.mayRunPrimary(), Nodes: d.listSiteNodes(), Copies: s.K() + 1,
	}
	if s.IsStandbySite() {
		out.Blockers, out.Missing = d.takeoverBlockers(), d.describeSiteFlaws(flawMinor, false)
		out.Unfit = d.describeSiteFlaws(flawDisabling, true) // A takeover promotes the first node that has all WAL, so all must be fit.
		return out
	}
	r, ok := d.v.report(s.Primary.Node, d.p)
	out.Source = Source{Node: s.Primary.Node, Epoch: s.Primary.Epoch, Open: s.Primary.Access == AccessOpen && (!ok || r.Open == s.Primary.Epoch)}
	out.Sender, out.Provides, out.Lacks, out.LacksLegacyZones = r.Site.Sender, r.Site.Provides, r.Lacks, r.LacksLegacyZones
	return out
}

// mayRunPrimary reports whether a primary of this site may still acknowledge commits. In a standby site, that requires
// enough nodes for a commit that have not detached since the site lost the active role.
func (d *snapshot) mayRunPrimary() bool {
	if !d.s.IsStandbySite() {
		return true
	}
	attached := 0
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		if ok && r.Role == pgcluster.RolePrimary && !r.Down() {
			return true
		}
		if !ok || (!r.Down() && max(r.Recruited, r.Followed) < d.s.Site.Since) {
			attached++
		}
	}
	return attached > d.s.minK()
}

// listSiteNodes returns the running nodes that take part in the current epoch, and whose WAL is on the cluster's lineage.
func (d *snapshot) listSiteNodes() []SiteNode {
	var nodes []SiteNode
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		if ok && r.Running() && r.PositionKnown && lastEpoch(r) == d.s.Primary.Epoch && d.s.Lineage.Holds(r.Position) {
			nodes = append(nodes, SiteNode{
				ID: m.ID, Position: r.Position, Replayed: r.Replayed, LastCommit: r.Site.LastCommit,
				Promotable: !d.s.notPromotable(m.ID), Sync: d.s.mayJoinSyncSet(m.ID),
			})
		}
	}
	return nodes
}

func (r *SiteReport) stamp() pgcluster.Stamp { return pgcluster.Stamp{Epoch: r.Epoch, Index: r.Index} }

// ActiveTerm returns the term in which the reporting site is active with the data of the cluster s, or 0. The receiver may be nil.
func (r *SiteReport) ActiveTerm(s State) uint64 {
	if r == nil || r.Role != SiteActive || r.SystemID != s.SystemID || len(s.PeerMembers()) == 0 {
		return 0
	}
	return r.Term
}

// Compare orders the reports of different nodes of one site. The result is positive if r has the newer state or, with the
// same state, knows more.
func (r *SiteReport) Compare(o *SiteReport) int {
	return cmp.Or(cmp.Compare(r.Term, o.Term), cmp.Compare(r.Epoch, o.Epoch), cmp.Compare(r.Index, o.Index),
		compareBools(r.Source.Open, o.Source.Open), cmp.Compare(len(r.Nodes), len(o.Nodes)))
}

// Furthest returns the site's node with the most WAL, or false if no position is known.
func (r *SiteReport) Furthest() (SiteNode, bool) {
	if len(r.Nodes) == 0 {
		return SiteNode{}, false
	}
	return slices.MaxFunc(r.Nodes, func(a, b SiteNode) int {
		return cmp.Or(compareProgress(a.Position, b.Position), a.LastCommit.Compare(b.LastCommit))
	}), true
}

// hasQuorum reports whether the nodes that satisfy match could provide a primary and its synchronous standbys.
func (r *SiteReport) hasQuorum(match func(SiteNode) bool) bool {
	count, promotable := 0, false
	for _, n := range r.Nodes {
		if n.Sync && match(n) {
			count++
			promotable = promotable || n.Promotable
		}
	}
	return promotable && count >= r.Copies
}
