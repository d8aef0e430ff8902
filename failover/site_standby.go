package failover

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// beginStandbySite makes a new cluster a standby site if any node was started for that, and reports whether it did.
func (d *decision) beginStandbySite() bool {
	for _, m := range d.s.Members {
		if r, ok := d.v.report(m.ID, d.p); ok && r.Site.Standby != "" {
			d.s.Site, d.s.Primary.Access = &Site{Name: r.Site.Standby, Role: SiteStandby}, AccessClosed
			return true
		}
	}
	return false
}

// joinActiveSite pairs a new standby site with the active site that has added it.
func (d *decision) joinActiveSite() {
	site, peer := d.s.Site, d.v.Site.Report
	if site.Term != 0 || peer == nil || peer.Role != SiteActive || peer.PeerName != site.Name {
		return
	}
	d.s.SystemID, site.Term, site.Peer = peer.SystemID, peer.Term, PeerSite{Name: peer.Name, Pairing: peer.Pairing, Members: peer.Members}
	site.Copied = peer.stamp()
	d.s.Settings.Version = d.highestConfigVersion() + 1
	d.recordSiteEvent("this site is now the standby site of " + peer.Name)
}

// followSource records the primary of the active site, whose report is peer.
func (d *decision) followSource(peer SiteReport) {
	site := d.s.Site
	site.Term, site.LossBefore, site.Handover = peer.Term, max(site.LossBefore, peer.LossBefore), nil
	switch source := peer.Source; {
	case source.Node == "" || source.Epoch < site.Source.Epoch:
		site.Source.Open = false
	case source.Epoch == site.Source.Epoch:
		site.Source.Open = source.Open
	default:
		site.Source, d.s.Lineage = source, peer.Lineage
		d.beginStandbyEpoch()
		d.recordSiteEvent(fmt.Sprintf("following the primary %s of site %s", source.Node, peer.Name))
	}
}

// beginStandbyEpoch starts a new epoch of a standby site. The epoch counts as opened, because all WAL that nodes receive in
// it comes from a primary that has accepted clients.
func (d *decision) beginStandbyEpoch() {
	epoch := d.epoch()
	for _, o := range d.v.Reports {
		epoch = max(epoch, o.Report.Pledged.Epoch)
	}
	d.s.Primary = Primary{Epoch: epoch + 1, Access: AccessClosed}
	d.recordEpoch(d.s.Site.Relay)
	if op := d.s.Op; op != nil { // A rolling restart continues.
		op.Epoch = d.s.Primary.Epoch + 1
	}
}

// reconcileStandbySite makes the relay stream from the active site, and the other nodes from the relay.
func (d *decision) reconcileStandbySite() {
	d.detectLostSource()
	if d.s.Site.Source.Node != "" {
		d.chooseRelay()
	}
	relay, ok := d.v.standby(d.s.Site.Relay, d.p)
	serves := ok && relay.Site.Relays == d.s.Primary.Epoch
	for _, m := range d.s.dataMembers() {
		if r, ok := d.v.report(m.ID, d.p); ok && d.s.SystemID != "" && (d.s.Paused == nil || !r.Down()) {
			d.orderInStandbySite(r, serves)
		}
	}
	if serves {
		d.finishReclones(relay)
		d.endSingleNode(relay)
	}
	if d.s.Op != nil {
		d.restartStandbySite()
	} else {
		d.dropLeavingMember()
	}
}

// detectLostSource stops sending writes to an active site that is unreachable or has removed this site.
func (d *decision) detectLostSource() {
	site, peer := d.s.Site, d.v.Site.Report
	if _, ok := d.peerReport(); ok || site.Term == 0 {
		return
	}
	isCurrent := peer.ActiveTerm(d.s) >= site.Term && !peer.stamp().Before(site.Copied)
	if isCurrent && peer.Pairing != site.Peer.Pairing && !site.Removed {
		site.Removed = true
		d.recordSiteEvent("site " + site.Peer.Name + " has removed this site")
	}
	if site.Removed || d.v.Now-max(d.v.Site.At, d.v.Since) >= SiteSilence {
		site.Source.Open = false
	}
}

// orderInStandbySite gives r's node its order. The argument relayServes is true if nodes can stream from the relay.
func (d *decision) orderInStandbySite(r pgcluster.Report, relayServes bool) {
	site := d.s.Site
	switch {
	case r.Role == pgcluster.RolePrimary && !r.Down():
		d.order(pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderRecruit}) // This stops the primary.
	case r.Node == site.Relay:
		d.follow(r, pgcluster.Report{Node: site.Source.Node, Lineage: d.s.Lineage})
	case relayServes:
		d.follow(r, pgcluster.Report{Node: site.Relay, Lineage: d.s.Lineage})
	case d.orderAbsent(r) || r.Role != pgcluster.RoleStandby:
	case r.Receiver.Streaming && r.Receiver.Upstream == site.Source.Node:
		// A former relay frees the site's slot. After a rewind, the new relay cannot start to serve without that slot.
		d.order(pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderRecruit})
	case max(r.Recruited, r.Followed) < site.Since, r.Down() && (r.Order.Kind == "" || r.Process == pgcluster.ProcessCrashed):
		// The node detaches from the site's former primary, or starts so that it can serve reads and become the relay.
		d.order(pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderRecruit})
	}
}

// chooseRelay appoints the first relay, and replaces a relay that has failed.
func (d *decision) chooseRelay() {
	current := d.s.Site.Relay
	failure, isGone := d.relayFailure()
	if failure == "" || (d.s.Paused != nil && current != "") {
		return
	}
	next, found := d.bestOtherRelay(isGone)
	if !found {
		return
	}
	d.s.Site.Relay = next
	d.beginStandbyEpoch()
	d.recordSiteEvent(fmt.Sprintf("%s is now the relay, because %s", d.s.Site.Relay, failure))
}

// bestOtherRelay returns the best successor of the relay. It considers nodes that are not usable standbys only if anyNode is true.
func (d *snapshot) bestOtherRelay(anyNode bool) (id pgcluster.NodeID, found bool) {
	var candidates []pgcluster.Report
	for _, m := range d.s.dataMembers() {
		if r, ok := d.v.report(m.ID, d.p); ok && m.ID != d.s.Site.Relay && d.mayRelay(m) && (anyNode || d.isUsableStandby(r)) {
			candidates = append(candidates, r)
		}
	}
	if len(candidates) == 0 {
		return "", false
	}
	return slices.MaxFunc(candidates, d.compareRelays).Node, true
}

func (d *snapshot) mayRelay(m pgcluster.Member) bool {
	return m.Delay == 0 && !m.Leaving && !d.s.isAbsent(m.ID) && (!d.s.SingleNode || d.s.Site.Relay == "")
}

// isUsableStandby reports whether r's node is a responsive standby that needs no clone.
func (d *snapshot) isUsableStandby(r pgcluster.Report) bool {
	return isPositionedStandby(r) && r.AnsweredAgo < d.p.Heard && !d.hasUnopenedWAL(r) && !predatesRestore(d.s, r)
}

// relayFailure returns the reason to replace the relay, or "". The result isGone is true if even a node without data is better.
func (d *snapshot) relayFailure() (reason string, isGone bool) {
	id := d.s.Site.Relay
	m, member := d.s.Member(id)
	r, ok := d.v.report(id, d.p)
	isStalled := d.s.Site.Source.Open && d.v.Now-max(d.v.Streamed[id], d.v.Since) >= relayWait && r.Order.Stamp.Epoch == d.epoch()
	switch {
	case !member:
		return "the site had no relay", true
	case !d.mayRelay(m):
		return fmt.Sprintf("%s is out of service", id), true
	case d.v.timeSinceReport(id) >= d.p.Silence:
		return fmt.Sprintf("%s is unreachable", id), true
	case ok && (r.AnsweredAgo >= d.p.Hung && r.Running() || r.Process == pgcluster.ProcessCrashed && r.Followed == d.epoch()):
		return fmt.Sprintf("PostgreSQL on %s has failed", id), false
	case ok && isStalled && (r.Running() || r.Order.Stuck): // Otherwise the relay is busy with a rewind or a clone.
		return fmt.Sprintf("%s has received no WAL for %s", id, relayWait), r.Order.Stuck
	}
	return "", false
}

// compareRelays is positive if a would be the better relay. Equal nodes take turns, in case only some reach the primary.
func (d *snapshot) compareRelays(a, b pgcluster.Report) int {
	lastTurn := func(id pgcluster.NodeID) (epoch uint64) {
		for _, e := range d.s.Epochs {
			if e.Node == id {
				epoch = e.Epoch
			}
		}
		return epoch
	}
	return cmp.Or(
		compareBools(a.Site.Connected, b.Site.Connected),
		compareBools(d.isUsableStandby(a), d.isUsableStandby(b)),
		compareBools(d.s.Lineage.Holds(a.Position), d.s.Lineage.Holds(b.Position)),
		a.Position.Compare(b.Position),
		cmp.Compare(lastTurn(b.Node), lastTurn(a.Node)),
	)
}

// restartStandbySite restarts the nodes of a restart operation one at a time. No commit depends on these nodes.
func (d *decision) restartStandbySite() {
	op := d.s.Op
	r, running := d.v.standby(op.To, d.p)
	switch {
	case op.To == "" && len(op.Todo) > 0:
		op.To = op.Todo[0]
		op.enterPhase(PhaseRestart, d.v)
	case op.To == "":
		d.finishRestart(op.Steps[len(op.Steps)-1].Node)
	case running && r.Restarted == op.ID:
		op.To, op.Todo = "", op.Todo[1:]
	case d.v.Now-d.v.PhaseSince >= d.p.RestartWait:
		d.abort(d.restartTimeoutReason())
	default:
		d.orderRestart()
	}
}
