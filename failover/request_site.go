package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	defaultSiteName    = "main"
	noPrimaryToReplace = "this site has no primary to replace: see pgctl site status, and pgctl site promote if the other site is lost"
	noOtherSite        = "the cluster has no second site: add a standby site with pgctl site add"
)

// AddSite pairs the cluster with a new standby site. The argument ownName names this site, and may be empty. It returns a
// *RefusedError if the cluster already has a second site, or cannot have one now.
func AddSite(s State, v View, p Policy, ownName string, peer PeerSite) (State, error) {
	if err := CheckAddSite(s, v, p); err != nil {
		return s, err
	}
	d := newRequest(s.clone(), v, p)
	if d.s.Site == nil {
		d.s.Site = &Site{Name: defaultSiteName, Role: SiteActive, Term: 1}
	}
	site := d.s.Site
	site.Name = cmp.Or(ownName, site.Name)
	if strings.EqualFold(site.Name, peer.Name) {
		return s, &RefusedError{fmt.Sprintf("both sites would have the name %s: choose another name for this site with --name", peer.Name)}
	}
	peer.Pairing = fmt.Sprintf("%d.%d", site.Term, d.nextID())
	site.Peer, site.Copied = peer, pgcluster.Stamp{}
	if refusal := d.s.refuseSharedNodes(); refusal != "" {
		return s, &RefusedError{refusal}
	}
	d.s.Settings.Version = d.highestConfigVersion() + 1
	d.recordSiteEvent("the standby site " + peer.Name + " was added")
	return d.s, nil
}

// CheckAddSite returns a *RefusedError if no standby site can be added now.
func CheckAddSite(s State, v View, p Policy) error {
	switch job := backupsOf(s).Job; {
	case s.IsStandbySite():
		return RefuseInStandbySite(s)
	case len(s.PeerMembers()) > 0:
		return &RefusedError{fmt.Sprintf("the cluster already has the standby site %s, and supports only one: run pgctl site remove first", s.Site.Peer.Name)}
	case s.Upgrade.isUnfinished():
		return &RefusedError{"a major upgrade can still be rolled back: run pgctl upgrade --finish first"}
	case job != nil && job.Kind == pgcluster.JobRestore:
		return &RefusedError{"a restore is running: add the site afterwards"}
	}
	for _, m := range s.Members {
		if r, ok := v.report(m.ID, p); !ok || !r.Site.Supported {
			return &RefusedError{fmt.Sprintf("xpd on %s is unreachable or too old for a second site: start or upgrade that xpd first", m.ID)}
		}
	}
	return s.requireStable()
}

// refuseSharedNodes returns a refusal if a name or an address of the other site is in use in this site, and otherwise "".
func (s State) refuseSharedNodes() string {
	for _, remote := range s.PeerMembers() {
		if slices.ContainsFunc(s.Gone, remote.ID.Like) {
			return fmt.Sprintf("%s is the name of a removed node: choose another name", remote.ID)
		}
		for _, m := range s.Members {
			if m.ID.Like(remote.ID) {
				return fmt.Sprintf("both sites would have a node named %s: node names must be unique across sites", m.ID)
			}
			if addr, shared := sharedAddr(m, remote); shared {
				return fmt.Sprintf("%s and %s would both use address %s", m.ID, remote.ID, addr)
			}
		}
	}
	return ""
}

// RemoveSite ends the replication to the standby site, whether or not that site is reachable. The term stays, so that a former
// active site still stops when it returns.
func RemoveSite(s State, v View, p Policy, reason string) (State, error) {
	if err := cmp.Or(RefuseInStandbySite(s), s.requireStable()); err != nil {
		return s, err
	}
	if len(s.PeerMembers()) == 0 {
		return s, &RefusedError{noOtherSite}
	}
	d := newRequest(s.clone(), v, p)
	d.s.Site.Peer, d.s.Site.Unfenced = PeerSite{}, false
	d.s.Settings.Version = d.highestConfigVersion() + 1
	d.recordSiteEvent(fmt.Sprintf("the standby site %s was removed: %s", s.Site.Peer.Name, cmp.Or(reason, defaultReason)))
	return d.s, nil
}

// SwitchSite starts to swap the roles of the two sites. It returns a *RefusedError unless this site is active and the other
// site can take over promptly. The warnings of PlanSiteSwitchover do not prevent the switchover.
func SwitchSite(s State, v View, p Policy, reason string) (State, error) {
	if plan := PlanSiteSwitchover(s, v, p); plan.Refused != "" {
		return s, &RefusedError{plan.Refused}
	}
	d := newRequest(s.clone(), v, p)
	d.beginOperation(Operation{Kind: KindSiteSwitchover, From: s.Primary.Node, InPlace: true, Reason: cmp.Or(reason, defaultReason)}, PhaseCheckpoint)
	return d.s, nil
}

// PromoteSite makes a standby site active without the consent of the other site, whose latest commits may be lost. It also
// completes a takeover for which no node has all WAL. It returns a *RefusedError if no node can be promoted.
//
// The nodes first replay archived WAL for up to Policy.MaxReplay. Meanwhile, a repeated request changes that limit.
func PromoteSite(s State, v View, p Policy, reason string) (State, error) {
	plan := PlanSitePromotion(s, v, p)
	if plan.Refused != "" {
		return s, &RefusedError{plan.Refused}
	}
	d := newRequest(s.clone(), v, p)
	if s.isForcingTakeover() {
		d.limitReplay()
		return d.s, nil
	}
	timeline := d.firstUnusedTimeline()
	reason = fmt.Sprintf("forced promotion of site %s: %s", s.Site.Name, cmp.Or(reason, defaultReason))
	if s.IsStandbySite() {
		d.beginTakeover(s.Site.Term+1, PhaseFence, reason)
		d.s.Site.Unfenced = true
	}
	d.s.Site.MinTimeline, d.s.Site.LossBefore = timeline, timeline
	d.s.Op.Replay = &Replay{Limit: p.MaxReplay}
	d.record(Event{At: v.Wall, Epoch: d.s.Op.Epoch, Kind: "data loss accepted", Reason: reason, Evidence: plan.Warnings})
	return d.s, nil
}

// firstUnusedTimeline returns the timeline for a forced promotion, which must be above all timelines of the other site. The
// lineage lacks the timeline of a forced promotion that this site has not followed, but LossBefore has that timeline.
func (d *snapshot) firstUnusedTimeline() pgcluster.Timeline {
	_, reserved := d.latestPeerTerm()
	highest := max(d.highestOwnTimeline(), d.s.Site.LossBefore, reserved, newestArchivedTimeline(d.s, d.v))
	const step = timelineGap + 1
	if d.s.IsStandbySite() && d.s.Site.Source.Node == "" { // The other site's takeover may have taken one step unnoticed.
		return highest + 2*step
	}
	return highest + step
}

// RefuseInStandbySite returns a *RefusedError in a standby site, for a request that only the active site can serve.
func RefuseInStandbySite(s State) error {
	if !s.IsStandbySite() {
		return nil
	}
	return &RefusedError{s.explainNoPrimary()}
}

// explainNoPrimary returns the refusal for a request that needs an open primary in this site.
func (s State) explainNoPrimary() string {
	if !s.IsStandbySite() {
		return noOpenPrimary
	}
	text := fmt.Sprintf("%s is a standby site: send this request to the active site", s.Site.Name)
	if peers := s.PeerMembers(); len(peers) > 0 {
		text += fmt.Sprintf(" %s, for example to %s", s.Site.Peer.Name, peers[0].HTTPAddr())
	}
	return text
}

// refuseWithSecondSite returns the refusal for an action that a second site could not follow, or "" without such a site.
func (s State) refuseWithSecondSite(action string) string {
	switch {
	case s.IsStandbySite():
		return s.explainNoPrimary()
	case len(s.PeerMembers()) > 0:
		return fmt.Sprintf("the standby site %s cannot follow %s: run pgctl site remove first, and afterwards create the site again with empty directories",
			s.Site.Peer.Name, action)
	}
	return ""
}

// CheckSiteChange returns a *RefusedError if an operator's change from s to next conflicts with the other site.
func CheckSiteChange(s, next State) error {
	if refusal := next.refuseSharedNodes(); refusal != "" && s.refuseSharedNodes() == "" {
		return &RefusedError{refusal}
	}
	b := backupsOf(next)
	if next.IsStandbySite() && (!sharedConfigOf(s).equal(sharedConfigOf(next)) || b.Job != nil || b.Proposed != nil || next.Trial != nil) {
		return RefuseInStandbySite(s)
	}
	return nil
}
