package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// SitePlan is the dry run of a site switchover or of a forced promotion.
type SitePlan struct {
	From     string   `json:"from,omitempty"`     // The site that would lose the active role.
	To       string   `json:"to,omitempty"`       // The site that would become active.
	Refused  string   `json:"refused,omitempty"`  // The reason why the operation cannot start.
	Warnings []string `json:"warnings,omitempty"` // What would be lost or missing afterwards.

	// The remaining fields apply to a forced promotion.
	Reachable  bool      `json:"reachable,omitempty"`  // True if the other site is reachable, and can therefore be fenced.
	LastCommit time.Time `json:"last_commit,omitzero"` // The time of the last commit that this site has replayed.
	LostBytes  int64     `json:"lost_bytes,omitempty"` // The WAL that this site is known to lack. The real loss can be larger.

	MaxReplay time.Duration `json:"max_replay_ns,omitempty"` // With backups, the default limit for replaying the archived WAL first.
}

// PlanSiteSwitchover predicts the outcome of SwitchSite without changing anything.
func PlanSiteSwitchover(s State, v View, p Policy) SitePlan {
	if s.IsStandbySite() {
		return SitePlan{From: s.Site.Peer.Name, To: s.Site.Name, Refused: s.explainNoPrimary()}
	}
	if len(s.PeerMembers()) == 0 {
		return SitePlan{Refused: noOtherSite}
	}
	d := newEvaluator(s, v, p)
	peer, _ := d.peerReport()
	out := SitePlan{From: s.Site.Name, To: s.Site.Peer.Name, Warnings: slices.Clone(peer.Missing)}
	out.Refused = cmp.Or(refusalReason(s.requireStable()), d.siteSwitchoverBlocker())
	if out.Refused == "" && len(peer.Unfit) > 0 && !p.ForceSwitchover {
		out.Refused = fmt.Sprintf("site %s %s", out.To, explain.NotReady{Unready: peer.Unfit, Forceable: true})
		out.Warnings = without(out.Warnings, peer.Unfit)
	}
	out.Warnings = append(out.Warnings, warnAboutLostSync(out.To, s.K()+1, peer.Copies)...)
	primary := v.Reports[s.Primary.Node].Report
	if len(primary.LogicalSlots) > 0 {
		out.Warnings = append(out.Warnings, "these logical replication slots would be lost: "+words.ShortList(primary.LogicalSlots))
	}
	if len(primary.Unlogged) > 0 {
		out.Warnings = append(out.Warnings, "these unlogged tables and sequences would be emptied: "+words.ShortList(primary.Unlogged))
	}
	return out
}

// warnAboutLostSync returns a warning if commits, which are stored on before nodes, would be stored on only one node once the site
// is active. The value 0 means unknown.
func warnAboutLostSync(site string, before, after int) []string {
	if before <= 1 || after != 1 {
		return nil
	}
	return []string{fmt.Sprintf("synchronous replication and automatic failover would end, because site %s stores each commit on only one node", site)}
}

// siteSwitchoverBlocker returns the reason why the standby site cannot take over promptly, or "".
func (d *snapshot) siteSwitchoverBlocker() string {
	name := d.s.Site.Peer.Name
	r, ok := d.v.report(d.s.Primary.Node, d.p)
	sender := r.Site.Sender
	peer, reachable := d.peerReport()
	switch {
	case !ok || !r.Running() || d.s.isFenced(r.Node):
		return fmt.Sprintf("the primary %s is unreachable or not running", d.s.Primary.Node)
	case d.s.Paused != nil:
		return "the cluster is paused: run pgctl resume first"
	case d.s.Trial != nil:
		return "a trial of settings is running: confirm or revert the trial first"
	case !reachable:
		return fmt.Sprintf("site %s is unreachable", name)
	case len(peer.Blockers) > 0:
		return fmt.Sprintf("site %s cannot take over: %s", name, strings.Join(peer.Blockers, "; "))
	case sender == nil || !sender.Streaming || peer.Source.Epoch != d.s.Primary.Epoch:
		return fmt.Sprintf("site %s is not streaming from %s", name, r.Node)
	case sender.ReplayLag > d.p.MaxReplayLag:
		return fmt.Sprintf("site %s lags by %s: wait until the site has caught up", name, explain.Tenths(sender.ReplayLag))
	case !peer.hasQuorum(func(n SiteNode) bool { return n.Replayed+d.p.MaxGap >= r.Position.LSN }):
		return fmt.Sprintf("site %s needs %s within %d MiB of the primary: pgctl status in that site shows its nodes",
			name, words.CountNoun(peer.Copies, "node"), d.p.MaxGap>>20)
	}
	return ""
}

// PlanSitePromotion predicts the outcome of PromoteSite without changing anything.
func PlanSitePromotion(s State, v View, p Policy) SitePlan {
	if len(s.PeerMembers()) == 0 {
		return SitePlan{Refused: noOtherSite}
	}
	d := newAssessment(s, v, p)
	out := SitePlan{From: s.Site.Peer.Name, To: s.Site.Name}
	var candidates []pgcluster.Report
	for _, m := range s.dataMembers() {
		if r, ok := v.report(m.ID, p); ok && d.mayLeadTakeover(r) {
			candidates = append(candidates, r)
		}
	}
	isStuck := s.isTakingOver() && !s.isForcingTakeover() && s.Op.Phase == PhaseRecruit && v.Now-v.PhaseSince >= p.PromoteWait
	switch {
	case s.isForcingTakeover() && s.Op.Replay != nil:
		out.Warnings = []string{"the promotion is already running, so only the limit of its WAL replay would change"}
	case !s.IsStandbySite() && !isStuck:
		out.Refused = fmt.Sprintf("%s is already the active site", s.Site.Name)
	case s.Site.Removed:
		out.Refused = fmt.Sprintf("site %s has removed this site, and would not stop accepting writes: create this site again with empty directories", out.From)
	case len(candidates) == 0:
		out.Refused = "no reachable node of this site has data and may be promoted: a node cannot be promoted during its rewind or clone, so start " +
			"the site's other nodes, bring the other site back, or restore from a backup"
	default:
		d.estimateSiteLoss(&out, slices.MaxFunc(candidates, d.compareForTakeover))
		out.Warnings = slices.Concat(out.Warnings, d.takeoverBlockers(), d.describeSiteFlaws(flawMinor, false), d.warnAboutSubscriptions())
		if d.canReplayArchive() {
			out.MaxReplay = p.MaxReplay
		}
		if peer := v.Site.Report; peer != nil {
			out.Warnings = append(out.Warnings, warnAboutLostSync(out.To, peer.Copies, s.K()+1)...)
		}
	}
	return out
}

// estimateSiteLoss adds to plan what the promotion of the node with the report best may lose.
func (d *assessment) estimateSiteLoss(plan *SitePlan, best pgcluster.Report) {
	_, plan.Reachable = d.peerReport()
	plan.LastCommit = best.Site.LastCommit
	if peer := d.v.Site.Report; peer != nil && best.Position.LSN != 0 {
		furthest, _ := peer.Furthest()
		plan.LostBytes = bytesBetween(best.Position.LSN, furthest.Position.LSN)
	}
	plan.Warnings = explain.SiteLoss{
		Site: plan.From, Reachable: plan.Reachable, Has: best.Position, LastCommit: plan.LastCommit, Now: d.v.Wall, Bytes: plan.LostBytes,
	}.Warnings()
	if !plan.Reachable && d.relayReachesPrimary() {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("site %s is not lost: its primary still sends WAL to this site", plan.From))
	}
}

// bytesBetween returns the amount of WAL from one position to a later position, or 0.
func bytesBetween(from, to pgcluster.LSN) int64 { return int64(min(max(from, to)-from, 1<<62)) }
