package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// request makes the operator's request with the given name.
func (f *siteFixture) request(name string) (failover.State, error) {
	s, v := f.s, f.v
	switch name {
	case "add":
		return failover.AddSite(s, v, policy, "east", failover.PeerSite{Name: f.peer.Name, Members: f.peer.Members})
	case "remove":
		return failover.RemoveSite(s, v, policy, "")
	case "switch":
		return failover.SwitchSite(s, v, policy, "")
	case "promote":
		return failover.PromoteSite(s, v, policy, "")
	case "restore":
		return failover.BeginBackupJob(s, v, policy, pgcluster.BackupJob{Kind: pgcluster.JobRestore, Repository: 1})
	case "upgrade":
		return failover.BeginUpgrade(s, v, policy, 19, 0, "")
	case "release":
		return failover.Release(s, v, policy, "n1", "")
	case "configure":
		return failover.Configure(s, v, policy, failover.ModeAvailable, 0, nil)
	case "end backups":
		return failover.EndBackups(s, v, policy, "")
	case "local switchover":
		return failover.Switchover(s, v, policy, "", "")
	case "forced failover":
		return failover.ForceFailover(s, v, policy, "", "")
	case "restart":
		return failover.Restart(s, v, policy, "", "")
	case "reclone":
		return failover.Reclone(s, v, policy, "n1", true, "")
	default:
		id := pgcluster.NodeID(strings.TrimPrefix(name, "add node "))
		return failover.AddMember(s, v, policy, pgcluster.Member{ID: id, Host: "new", HTTPPort: 1, RaftPort: 2, PGPort: 3})
	}
}

func TestSiteRequests(t *testing.T) {
	t.Parallel()
	const redirect = "send this request to the active site west"
	backups := func(f *siteFixture) {
		c := newBackupCluster(t)
		f.s.Backups, f.v.Reports = c.s.Backups, c.view().Reports
	}
	takingOver := func(f *siteFixture) { receiveHandover(f); f.s, _ = failover.Decide(f.s, f.v, policy) }
	for i, tt := range []struct {
		request string
		site    *siteFixture
		refusal string // Empty if the request is accepted.
	}{
		{"add", onlySite(), ""},
		{"add", activeSite(), "supports only one"},
		{"add", standbySite(), redirect},
		{"add", onlySite().with(func(f *siteFixture) { f.peer.Name = "East" }), "both sites would have the name"},
		{"add", onlySite().with(func(f *siteFixture) { f.peer.Members[0].ID = "N2" }), "unique across sites"},
		{"add", onlySite().with(func(f *siteFixture) { f.s.Gone = []pgcluster.NodeID{"w1"} }), "removed node"},
		{"add", onlySite().with(func(f *siteFixture) { f.s.Members[0].Host, f.s.Members[0].PGPort = "w1", 3 }), "both use address"},
		{"add", onlySite().with(func(f *siteFixture) { delete(f.v.Reports, "n3") }), "n3 is unreachable or too old"},
		{"remove", activeSite().with(loseLink), ""},
		{"remove", onlySite(), "no second site"},
		{"remove", standbySite(), redirect},
		{"remove", stoppedSite(), "switchover"},
		{"switch", activeSite(), ""},
		{"switch", onlySite(), "no second site"},
		{"switch", standbySite(), redirect},
		{"switch", activeSite().with(loseLink), "west is unreachable"},
		{"switch", activeSite().with(func(f *siteFixture) { f.s.Paused = &failover.Pause{} }), "paused"},
		{"switch", activeSite().with(func(f *siteFixture) { f.peer.Blockers = []string{"busy"} }), "cannot take over: busy"},
		{"switch", activeSite().with(func(f *siteFixture) { f.peer.Source.Epoch = 0 }), "not streaming"},
		{"switch", activeSite().with(func(f *siteFixture) { f.v.Reports["n1"].Report.Site.Sender.ReplayLag = time.Minute }), "lags by"},
		{"switch", activeSite().with(func(f *siteFixture) { f.peer.Nodes[1].Sync = false }), "needs 2 nodes"},
		{"promote", standbySite(), ""},
		{"promote", onlySite(), "no second site"},
		{"promote", activeSite(), "already the active site"},
		{"promote", standbySite().with(takingOver), "already the active site"},
		{"promote", standbySite().with(takingOver).with(func(f *siteFixture) { f.v.PhaseSince -= policy.PromoteWait }), ""},
		{"promote", standbySite().with(func(f *siteFixture) { f.s.Site.Removed = true }), "has removed this site"},
		{"promote", standbySite().with(func(f *siteFixture) { f.changeAll(withoutData) }), "no reachable node"},
		{"restore", activeSite().with(backups), "cannot follow a restore"},
		{"restore", standbySite().with(backups), redirect},
		{"upgrade", activeSite(), "cannot follow a major upgrade"},
		{"upgrade", standbySite(), redirect},
		{"release", activeSite(), "cannot follow a release"},
		{"release", standbySite(), redirect},
		{"configure", activeSite(), ""},
		{"configure", standbySite(), redirect},
		{"end backups", standbySite().with(backups), redirect},
		{"local switchover", standbySite(), redirect},
		{"forced failover", standbySite(), "no primary to replace"},
		{"restart", standbySite(), ""},
		{"reclone", standbySite(), ""},
		{"reclone", standbySite().with(func(f *siteFixture) { f.s.Site.Source.Open = false }), "may need the data of n1"},
		{"add node n4", standbySite(), ""},
		{"add node w1", activeSite(), "unique across sites"},
	} {
		next, err := tt.site.request(tt.request)
		if err == nil {
			err = failover.CheckSiteChange(tt.site.s, next)
		}
		if (err == nil) != (tt.refusal == "") || err != nil && (!isRefused(err) || !strings.Contains(err.Error(), tt.refusal)) {
			t.Errorf("case %d, %s: error = %v, want the refusal %q", i, tt.request, err, tt.refusal)
		}
	}
}

func TestPromoteSite_skipsTheTimelinesOfTheOtherSite(t *testing.T) {
	t.Parallel()
	deposed := func(f *siteFixture) { f.s.Site.Source = failover.Source{} }
	for _, tt := range []struct {
		name string
		site *siteFixture
		want pgcluster.Timeline
	}{
		{"following", standbySite(), 102},
		{"after a forced promotion that is not in the lineage", standbySite().with(func(f *siteFixture) { f.s.Site.LossBefore = 203 }), 304},
		{"the other site is being promoted", standbySite().with(deposed).with(func(f *siteFixture) { f.peer.LossBefore = 203 }), 405},
	} {
		s, err := tt.site.request("promote")
		if site := s.Site; err != nil || site.MinTimeline != tt.want || site.LossBefore != tt.want || site.Term != 2 || !site.Unfenced {
			t.Errorf("%s: PromoteSite() = %+v, %v, want timeline %d in term 2, unfenced", tt.name, site, err, tt.want)
		}
	}
}

// The site is promoted again before it has followed the other site, and after its nodes have forgotten the other site's reports.
func TestPromoteSite_skipsTheTimelineOfThePromotionThatDeposedTheSite(t *testing.T) {
	t.Parallel()
	f := activeSite()
	f.v.Site = failover.SiteView{}
	f.change("n3", func(r *pgcluster.Report) { r.Site.Term, r.Site.LossBefore = 2, 304 })
	f.s, _ = failover.Decide(f.s, f.v, policy)
	f.change("n3", func(r *pgcluster.Report) { r.Site = pgcluster.NodeSite{} })
	if s, err := f.request("promote"); err != nil || s.Site.MinTimeline <= 404 {
		t.Errorf("PromoteSite() = %+v, %v, want a timeline above 404", s.Site, err)
	}
}

func TestStep_fenceRaisesLossBeforeWithTheTimeline(t *testing.T) {
	t.Parallel()
	f := standbySite()
	s, _ := f.request("promote")
	f.peer.Lineage = pgcluster.Lineage{{Parent: 1, At: 100, Child: 150}}
	if s, _ = failover.Decide(s, f.v, policy); s.Site.MinTimeline != 251 || s.Site.LossBefore != 251 {
		t.Errorf("site = %+v, want 251 as MinTimeline and LossBefore", s.Site)
	}
}

func TestSitePlans(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		plan    func(failover.State, failover.View, failover.Policy) failover.SitePlan
		site    *siteFixture
		warning string
	}{
		{failover.PlanSiteSwitchover, activeSite().with(func(f *siteFixture) { f.peer.Missing = []string{"credential s3"} }), "credential s3"},
		{failover.PlanSiteSwitchover, activeSite().with(func(f *siteFixture) {
			f.change("n1", func(r *pgcluster.Report) { r.LogicalSlots = []string{"cdc"} })
		}), "would be lost: cdc"},
		{failover.PlanSitePromotion, standbySite(), "first stops its primary"},
		{failover.PlanSitePromotion, standbySite().with(loseLink), "cannot be fenced"},
		{failover.PlanSitePromotion, standbySite().with(func(f *siteFixture) { f.peer.Nodes[0].Position.LSN += 40 }), "at least 40 bytes"},
	} {
		if plan := tt.plan(tt.site.s, tt.site.v, policy); plan.Refused != "" || !strings.Contains(strings.Join(plan.Warnings, "\n"), tt.warning) {
			t.Errorf("plan = %+v, want the warning %q", plan, tt.warning)
		}
	}
}

func TestSiteStatusAndFindings(t *testing.T) {
	t.Parallel()
	siteCodes := []finding.Code{explain.CodeSiteUnreachable, explain.CodeSiteLag, explain.CodeSiteUnready, explain.CodeSiteUnfenced}
	for _, tt := range []struct {
		name     string
		site     *siteFixture
		lagBytes int64
		code     finding.Code
	}{
		{"healthy active site", activeSite(), 0, ""},
		{"healthy standby site", standbySite(), 0, ""},
		{"active site without its link", activeSite().with(loseLink), 0, explain.CodeSiteUnreachable},
		{"standby site without its link", standbySite().with(loseLink), -1, explain.CodeSiteUnreachable},
		{"no stream", standbySite().with(func(f *siteFixture) { f.peer.Sender, f.peer.Nodes[0].Position.LSN = nil, 140 }), 40, explain.CodeSiteLag},
		{"replay lag", standbySite().with(func(f *siteFixture) { f.peer.Sender.ReplayLag = time.Minute }), 0, explain.CodeSiteLag},
		{"missing credential", standbySite().with(func(f *siteFixture) { f.peer.Provides = []string{"credential s3"} }), 0, explain.CodeSiteUnready},
		{"unfenced", activeSite().with(func(f *siteFixture) { f.s.Site.Unfenced = true }), 0, explain.CodeSiteUnfenced},
	} {
		status := failover.Explain(tt.site.s, tt.site.v, policy)
		if status.Site.LagBytes != tt.lagBytes || tt.code == "" && status.Level != failover.LevelOK {
			t.Errorf("%s: level = %s, site = %+v, want a lag of %d bytes", tt.name, status.Level, status.Site, tt.lagBytes)
		}
		var got finding.Code
		for _, f := range failover.Examine(tt.site.s, tt.site.v, policy, threeVoterGroup()) {
			if slices.Contains(siteCodes, f.Code) {
				got += f.Code
			}
		}
		if got != tt.code {
			t.Errorf("%s: findings about sites = %q, want %q", tt.name, got, tt.code)
		}
	}
}
