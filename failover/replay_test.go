package failover_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func hasArchive(r *pgcluster.Report) { r.ReplaysArchive, r.HoldsSubscriptions = true, true }

// recruitStatus sets the status of a node's recruit order.
func recruitStatus(replay, done bool) reportChange {
	return func(r *pgcluster.Report) {
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderRecruit, Stamp: pgcluster.Stamp{Epoch: r.Recruited}, Replay: replay, Done: done}
	}
}

// expectOrders runs Decide, and compares the recruit and lead orders with want.
func (f *siteFixture) expectOrders(t *testing.T, when, want string) {
	t.Helper()
	var orders []pgcluster.Order
	f.s, orders = failover.Decide(f.s, f.v, policy)
	var got []string
	for _, o := range orders {
		switch {
		case o.Replay:
			got = append(got, fmt.Sprint(o.Node, " replay"))
		case o.Lossy:
			got = append(got, fmt.Sprint(o.Node, " lossy lead"))
		case o.Kind != pgcluster.OrderFollow:
			got = append(got, fmt.Sprint(o.Node, " ", o.Kind))
		}
	}
	if strings.Join(got, ", ") != want {
		t.Errorf("%s: orders = %q, want %q", when, got, want)
	}
}

func (f *siteFixture) lastEvent() string { return f.s.History[len(f.s.History)-1].Reason }

// replayingSite returns a site in a forced promotion whose three nodes replay archived WAL.
func replayingSite(t *testing.T) *siteFixture {
	t.Helper()
	f := forcedSite()
	f.v.Wall = examinedAt
	f.changeAll(hasArchive, recruitStatus(false, true))
	f.expectOrders(t, "after the pledges", "n1 replay, n2 replay, n3 replay")
	f.changeAll(recruitStatus(true, false))
	return f
}

func TestReplay_promotesTheNodeWithTheMostWALAfterwards(t *testing.T) {
	t.Parallel()
	f := replayingSite(t)
	if got := formatFindings(f.s, f.v); !strings.Contains(got, "replayed from the backup repository, until") || !strings.Contains(got, "site promote --max-replay 0") {
		t.Errorf("the findings during the replay are\n%s", got)
	}
	f.change("n1", recruitStatus(true, true), func(r *pgcluster.Report) { r.Order.ReplayProblem = "no route" })
	f.change("n2", recruitStatus(true, true), atLSN(300))
	f.change("n3", stopped)
	f.expectOrders(t, "while a node restarts", "n3 replay")
	f.change("n3", func(r *pgcluster.Report) {
		*r = standby("n3", pledged(4), hasArchive, recruitStatus(true, true), atLSN(400))
	})
	f.expectOrders(t, "at the end", "n3 lossy lead")
	if got := f.lastEvent(); !strings.Contains(got, "from 0/64 to 0/190") || !strings.Contains(got, "on n1: no route") || f.s.Floor.LSN > 400 {
		t.Errorf("event = %q, floor = %s", got, f.s.Floor)
	}
}

func TestReplay_endsAtItsLimit(t *testing.T) {
	t.Parallel()
	skip := policy
	skip.MaxReplay = 0
	for name, end := range map[string]func(*siteFixture){
		"2m": func(f *siteFixture) { f.v.Wall = f.v.Wall.Add(policy.MaxReplay) },
		"0s": func(f *siteFixture) { f.s, _ = failover.PromoteSite(f.s, f.v, skip, "") },
	} {
		f := replayingSite(t)
		end(f)
		f.expectOrders(t, name, "n1 recruit, n2 recruit, n3 recruit")
		f.changeAll(recruitStatus(false, true))
		f.change("n3", recruitStatus(false, false))
		f.expectOrders(t, name+", while a node replays its backlog", "n3 recruit")
		f.v.Wall = f.v.Wall.Add(policy.PromoteWait)
		if f.expectOrders(t, name+", when that node hangs", "n3 recruit, n1 lossy lead"); !strings.Contains(f.lastEvent(), "limit of "+name) {
			t.Errorf("event = %q", f.lastEvent())
		}
	}
}

func TestReplay_choosesItsNodes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(*siteFixture)
		want   string
	}{
		"older release": {func(f *siteFixture) {
			f.changeAll(func(r *pgcluster.Report) { r.ReplaysArchive, r.HoldsSubscriptions = false, false })
		}, "n1 lead"},
		"no backups":       {func(f *siteFixture) { f.changeAll(func(r *pgcluster.Report) { r.ReplaysArchive = false }) }, "n1 lossy lead"},
		"skipped":          {func(f *siteFixture) { f.s.Op.Replay = &failover.Replay{} }, "n1 lossy lead"},
		"another timeline": {func(f *siteFixture) { f.change("n1", forkedAt(50)) }, "n2 replay, n3 replay"},
		"nofailover":       {func(f *siteFixture) { f.s.Members[1].NoFailover = true }, "n1 replay, n3 replay"},
	} {
		f := forcedSite()
		f.v.Wall = examinedAt
		f.changeAll(hasArchive)
		f.with(tt.change).expectOrders(t, name, tt.want)
	}
}

func TestReplay_inAFailover(t *testing.T) {
	t.Parallel()
	f := &siteFixture{s: failoverState(failover.PhaseRecruit), v: newView(standby("n2", pledged(2), hasArchive), standby("n3", pledged(2), hasArchive))}
	f.expectOrders(t, "an ordinary failover", "n2 lead")

	forced := func() *siteFixture {
		f := &siteFixture{s: failoverState(failover.PhaseRecruit), v: withPhaseAge(newView(standby("n2", pledged(2), hasArchive)), time.Minute)}
		f.v.Wall = examinedAt
		f.s, _ = failover.ForceFailover(f.s, f.v, policy, "", "")
		f.change("n2", pledged(f.s.Op.Epoch))
		f.expectOrders(t, "a forced failover", "n2 replay")
		f.change("n2", recruitStatus(true, false))
		return f
	}
	f = forced()
	f.change("n2", recruitStatus(true, true), atLSN(300))
	if f.expectOrders(t, "after the replay", "n2 lossy lead"); f.s.Op.Forced.Loss.Has.LSN != 300 {
		t.Errorf("loss = %s, want one that begins after the replayed WAL", f.s.Op.Forced.Loss)
	}
	f = forced()
	f.v.Reports["n3"] = failover.Observation{Report: standby("n3", pledged(f.s.Op.Epoch), hasArchive, recruitStatus(false, true), atLSN(200)), At: now}
	f.expectOrders(t, "after the quorum has returned", "n2 recruit, n3 lead")
}

func TestPlans_announceTheReplayAndTheSubscriptions(t *testing.T) {
	t.Parallel()
	subscribes := func(r *pgcluster.Report) { r.Subscriptions = []string{"orders (database shop)"} }
	f := standbySite()
	f.changeAll(hasArchive, subscribes)
	if plan := failover.PlanSitePromotion(f.s, f.v, policy); plan.MaxReplay != policy.MaxReplay || !strings.HasSuffix(plan.Warnings[len(plan.Warnings)-1], ": orders (database shop)") {
		t.Errorf("site promotion = %+v", plan)
	}
	plan := failover.PlanFailover(failoverState(failover.PhaseRecruit), newView(standby("n2", pledged(2), hasArchive, subscribes)), policy, "").Forced
	if plan.To != "n2" || plan.MaxReplay != policy.MaxReplay || plan.Warning == "" {
		t.Errorf("forced failover = %+v", plan)
	}
}
