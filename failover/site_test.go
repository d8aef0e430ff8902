package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// siteFixture is the state and the view of the site east, whose nodes are n1 to n3. The other site is west.
type siteFixture struct {
	s    failover.State
	v    failover.View
	peer *failover.SiteReport
}

func westMembers() []pgcluster.Member {
	return []pgcluster.Member{{ID: "w1", Host: "w1", HTTPPort: 1, RaftPort: 2, PGPort: 3}, {ID: "w2", Host: "w2", HTTPPort: 1, RaftPort: 2, PGPort: 3}}
}

// activeSite returns a healthy active site in term 1, whose standby site has all WAL.
func activeSite() *siteFixture {
	f := &siteFixture{s: steadyState(), v: newView(primary(), standby("n2"), standby("n3"))}
	f.s.Site = &failover.Site{Name: "east", Role: failover.SiteActive, Term: 1, Peer: failover.PeerSite{Name: "west", Pairing: "p", Members: westMembers()}}
	f.peer = &failover.SiteReport{
		Name: "west", Role: failover.SiteStandby, Term: 1, Epoch: 1, Pairing: "p", SystemID: "7", Members: westMembers(), Copies: 2,
		Source: failover.Source{Node: "n1", Epoch: 1, Open: true},
	}
	for _, m := range westMembers() {
		f.peer.Nodes = append(f.peer.Nodes, failover.SiteNode{ID: m.ID, Position: primary().Position, Replayed: 100, Promotable: true, Sync: true})
	}
	f.v.Site = failover.SiteView{Report: f.peer, At: now}
	f.changeAll(func(r *pgcluster.Report) { r.Site.Supported = true })
	f.change("n1", func(r *pgcluster.Report) { r.Site.Sender = new(newSender(pgcluster.OtherSite, 100)) })
	return f
}

// standbySite returns a healthy standby site in term 1, whose relay n1 streams from w1.
func standbySite() *siteFixture {
	f := activeSite()
	f.peer.Role, f.peer.Source.Node, f.peer.Sender = failover.SiteActive, "w1", new(newSender(pgcluster.OtherSite, 100))
	f.s.Primary, f.s.Sync, f.s.Floor = failover.Primary{Epoch: 1, Access: failover.AccessClosed}, failover.Sync{}, pgcluster.Position{}
	f.s.Site.Role, f.s.Site.Relay, f.s.Site.Source = failover.SiteStandby, "n1", f.peer.Source
	f.v.Streamed["n1"] = now
	f.change("n1", func(r *pgcluster.Report) {
		*r = standby("n1")
		r.Receiver.Upstream, r.Order.Upstream, r.Site.Relays, r.Senders = "w1", "w1", 1, primary().Senders
	})
	return f
}

func onlySite() *siteFixture {
	f := activeSite()
	f.s.Site, f.v.Site = nil, failover.SiteView{}
	return f
}

// stoppedSite returns an active site just before the commit point of a site switchover.
func stoppedSite() *siteFixture {
	f := activeSite()
	f.s.Primary.Access, f.peer.Source.Open = failover.AccessClosed, false
	f.s.Op = &failover.Operation{ID: 2, Kind: failover.KindSiteSwitchover, Epoch: 2, Phase: failover.PhaseStop, From: "n1", InPlace: true}
	f.change("n1", stopped, pledged(2))
	return f
}

// forcedSite returns a site in which all nodes have pledged to a forced promotion in epoch 4. Epoch 2 never opened.
func forcedSite() *siteFixture {
	f := standbySite()
	loseLink(f)
	f.s.Primary.Epoch, f.s.Epochs = 3, append(f.s.Epochs, failover.Epoch{Epoch: 3, Timeline: 1})
	f.s, _ = failover.PromoteSite(f.s, f.v, policy, "")
	f.changeAll(pledged(4))
	return f
}

func (f *siteFixture) change(id pgcluster.NodeID, changes ...reportChange) {
	o := f.v.Reports[id]
	for _, change := range changes {
		change(&o.Report)
	}
	f.v.Reports[id] = o
}

func (f *siteFixture) changeAll(changes ...reportChange) {
	for id := range f.v.Reports {
		f.change(id, changes...)
	}
}

func (f *siteFixture) with(change func(*siteFixture)) *siteFixture {
	change(f)
	return f
}

func loseLink(f *siteFixture) { f.v.Site.At = now - failover.SiteSilence }

func receiveHandover(f *siteFixture) {
	f.peer.Role, f.peer.Term, f.peer.Handover = failover.SiteStandby, 2, new(primary().Position)
}

// forkedAt puts a node on timeline 2, which left timeline 1 at lsn.
func forkedAt(lsn pgcluster.LSN) reportChange {
	return func(r *pgcluster.Report) {
		r.Position.Timeline, r.Lineage = 2, pgcluster.Lineage{{Parent: 1, At: lsn, Child: 2}}
	}
}

func followedEpoch2(r *pgcluster.Report) { r.Followed = 2 }

func TestStep_sites(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		site *siteFixture
		want string // The starts of lines of formatDecision, or the role, separated by "|". No line may start with an item that follows "!".
	}{
		{"healthy standby site", standbySite(), "standby|closed e1|!>"},
		{"a lost link promotes nothing", standbySite().with(loseLink), "standby|!>"},
		{"new primary", standbySite().with(func(f *siteFixture) { f.peer.Source = failover.Source{Node: "w2", Epoch: 2} }), "> n1 follow e2 w2|!> n2"},
		{"lost relay", standbySite().with(func(f *siteFixture) { delete(f.v.Reports, "n1"); f.change("n3", atLSN(101)) }), "> n3 follow e2 w1"},
		{"a former relay frees the slot", standbySite().with(func(f *siteFixture) { f.s.Site.Relay = "n2"; f.change("n2", starting) }), "> n1 recruit|!> n3"},
		{"a restart stays ahead of a new epoch", standbySite().with(func(f *siteFixture) {
			f.s, _ = failover.Restart(f.s, f.v, policy, "n2", "")
			f.peer.Source.Epoch = 2
		}), "closed e2|restart e3"},
		{"commit point", stoppedSite(), "standby|!site-switchover"},
		{"too few copies of the last WAL", stoppedSite().with(func(f *siteFixture) { f.peer.Nodes[1].Position.LSN-- }), "active|site-switchover e2 stop"},
		{"the standby site has not seen the stop", stoppedSite().with(func(f *siteFixture) { f.peer.Source.Open = true }), "active|site-switchover e2 stop"},
		{"rollback", stoppedSite().with(loseLink).with(func(f *siteFixture) { f.v.PhaseSince -= 5 * time.Second }), "active|> n1 lead e2"},
		{"takeover", standbySite().with(receiveHandover), "active|takeover e2 recruit|> n3 recruit"},
		{"stale handover", standbySite().with(receiveHandover).with(func(f *siteFixture) { f.s.Site.Term = 3 }), "standby"},
		{"handover of another pair", standbySite().with(receiveHandover).with(func(f *siteFixture) { f.peer.Pairing = "q" }), "standby"},
		{"a takeover starts no fenced node", standbySite().with(receiveHandover).with(func(f *siteFixture) {
			f.s.Absent = map[pgcluster.NodeID]failover.Absence{"n3": {Kind: failover.AbsenceFence}}
		}), "> n2 recruit|!> n3"},
		{"deposed", activeSite().with(func(f *siteFixture) { f.change("n3", func(r *pgcluster.Report) { r.Site.Term = 2 }) }), "standby|> n1 recruit"},
		{"no failover before the first poll", activeSite().with(func(f *siteFixture) {
			f.v.Site = failover.SiteView{Unchecked: true}
			f.change("n1", crashed)
		}), "n1 open|!>"},
		{"forced: most WAL", forcedSite().with(func(f *siteFixture) { f.change("n3", atLSN(101)) }), "> n3 lead"},
		{"forced: a later timeline that has diverged", forcedSite().with(func(f *siteFixture) { f.change("n1", forkedAt(50), atLSN(200)) }), "> n2 lead"},
		{"forced: deposed during a failover", forcedSite().with(func(f *siteFixture) { f.changeAll(forkedAt(90), followedEpoch2) }), "> n1 lead"},
		{"forced: an earlier choice has more WAL", forcedSite().with(func(f *siteFixture) {
			f.s.Op.Phase, f.s.Op.Tried, f.v.PhaseSince = failover.PhaseRecruit, []pgcluster.NodeID{"n3"}, now-policy.RecruitWait
			f.change("n3", forkedAt(150), atLSN(160), stopped, func(r *pgcluster.Report) { r.Role, r.Led = pgcluster.RolePrimary, 4 })
		}), "> n3 lead"},
		{"forced: a reused timeline number", forcedSite().with(func(f *siteFixture) {
			f.s.Lineage = pgcluster.Lineage{{Parent: 1, At: 100, Child: 2}}
			f.change("n1", forkedAt(100), atLSN(200), followedEpoch2)
		}), "> n2 lead"},
	} {
		s, orders := failover.Decide(tt.site.s, tt.site.v, policy)
		lines := append(formatDecision(s, orders), string(s.Site.Role))
		for item := range strings.SplitSeq(tt.want, "|") {
			start, forbidden := strings.CutPrefix(item, "!")
			if slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, start) }) == forbidden {
				t.Errorf("%s: Decide() = %q, want %q", tt.name, lines, item)
			}
		}
	}
}

func TestStep_takeoverCancelsTheRecloneOfANeededNode(t *testing.T) {
	t.Parallel()
	f := standbySite().with(receiveHandover)
	f.s.Members[2].Witness, f.s.Absent = true, map[pgcluster.NodeID]failover.Absence{"n2": {Kind: failover.AbsenceReclone, ID: 5}}
	if s, _ := failover.Decide(f.s, f.v, policy); !s.Absent["n2"].Cancelled {
		t.Errorf("absence = %v, want a cancelled reclone", s.Absent["n2"])
	}
}

func TestStep_takeoverUsesANodeWithACancelledRecloneAsALastResort(t *testing.T) {
	t.Parallel()
	for _, cancelled := range []bool{false, true} {
		f := forcedSite()
		f.s.Op.Phase, f.v.PhaseSince = failover.PhaseRecruit, now-policy.PromoteWait
		f.s.Absent = map[pgcluster.NodeID]failover.Absence{"n3": {Kind: failover.AbsenceReclone, ID: 5, Cancelled: cancelled}}
		f.change("n1", withoutData)
		f.change("n2", withoutData)
		for range 2 {
			f.s, _ = failover.Decide(f.s, f.v, policy)
		}
		if (f.s.Op.To == "n3") != cancelled {
			t.Errorf("cancelled %t: operation = %+v", cancelled, f.s.Op)
		}
	}
}

func TestStep_standbySiteCopiesOnlyNewerSettings(t *testing.T) {
	t.Parallel()
	f := standbySite()
	for _, step := range []struct {
		index      uint64
		sent, want string
	}{{5, "5MB", "5MB"}, {4, "4MB", "5MB"}, {6, "6MB", "6MB"}} {
		f.peer.Index, f.peer.Shared = step.index, &failover.SharedConfig{Postgres: map[string]string{"work_mem": step.sent}}
		if f.s, _ = failover.Decide(f.s, f.v, policy); f.s.Settings.Postgres["work_mem"] != step.want {
			t.Errorf("settings after the report with index %d = %v, want work_mem = %s", step.index, f.s.Settings.Postgres, step.want)
		}
	}
}
