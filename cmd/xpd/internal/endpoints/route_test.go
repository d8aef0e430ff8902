package endpoints

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// observeHealthy returns a cluster with the primary n1 and two current standbys. The WAL position grows with the time.
func observeHealthy(now time.Duration) Observation {
	o := Observation{LeaseLeft: 3 * time.Second, HasLeader: true}
	o.State.Members = []pgcluster.Member{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}
	o.State.Primary.Node, o.State.Primary.Epoch, o.State.Primary.Access = "n1", 1, failover.AccessOpen
	lsn := pgcluster.LSN(now)
	primary := pgcluster.Report{Process: pgcluster.ProcessRunning, Role: pgcluster.RolePrimary, Open: 1, Position: pgcluster.Position{LSN: lsn}}
	standby := pgcluster.Report{Process: pgcluster.ProcessRunning, Role: pgcluster.RoleStandby, Followed: 1, Replayed: lsn}
	o.View = failover.View{Now: now, PhaseSince: now, Reports: map[pgcluster.NodeID]failover.Observation{
		"n1": {Report: primary, At: now}, "n2": {Report: standby, At: now}, "n3": {Report: standby, At: now},
	}}
	return o
}

func TestRouter_primary(t *testing.T) {
	t.Parallel()
	draining := &failover.Operation{Kind: failover.KindSwitchover, Epoch: 2, Draining: true}
	closeFor := func(kind failover.Kind) func(*Observation) {
		return func(o *Observation) {
			o.State.Primary.Access, o.State.Op, o.LeaseLeft = failover.AccessClosed, &failover.Operation{Kind: kind}, 0
		}
	}
	for name, tt := range map[string]struct {
		change func(*Observation)
		want   action
	}{
		"no Raft leader, but a lease": {func(o *Observation) { o.HasLeader = false }, actionServe},
		"draining":                    {func(o *Observation) { o.State.Op = draining }, actionDrain},
		"abandoned drain":             {func(o *Observation) { o.State.Op, o.View.PhaseSince = draining, 0 }, actionServe},
		"switchover":                  {closeFor(failover.KindSwitchover), actionHold},
		"restore":                     {closeFor(failover.KindRestore), actionHold},
		"failover":                    {closeFor(failover.KindFailover), actionAbort},
		"primary still read-only":     {func(o *Observation) { o.State.Primary.Epoch = 2 }, actionHold},
		"no lease":                    {func(o *Observation) { o.LeaseLeft = 0 }, actionClose},
		"isolated during a failover":  {func(o *Observation) { closeFor(failover.KindFailover)(o); o.HasLeader = false }, actionClose},
		"removed":                     {func(o *Observation) { o.Removed = true }, actionClose},
	} {
		o := observeHealthy(time.Minute)
		tt.change(&o)
		if got := newRouter(pgcluster.EndpointPooled, "n2", time.Minute).chooseRoute(o); got.action != tt.want {
			t.Errorf("%s: got %+v, want action %d", name, got, tt.want)
		}
	}
}

func TestRouter_standby(t *testing.T) {
	t.Parallel()
	stall := func(o *Observation) {
		seen := o.View.Reports["n3"]
		seen.Report.Replayed = pgcluster.LSN(time.Second)
		o.View.Reports["n3"] = seen
	}
	losePrimary := func(o *Observation) { delete(o.View.Reports, "n1") }
	losePrimaryXpd := func(o *Observation) {
		losePrimary(o)
		o.State.Sync.Durable = pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2", "n3"}, K: 1}
		for id, seen := range o.View.Reports {
			seen.Report.Receiver.Streaming, seen.Report.Position.LSN = true, seen.Report.Replayed
			o.View.Reports[id] = seen
		}
	}
	lackLibrary := func(ids ...pgcluster.NodeID) func(*Observation) {
		return func(o *Observation) {
			for _, id := range ids {
				seen := o.View.Reports[id]
				seen.Report.Lacks = []string{"library citext"}
				o.View.Reports[id] = seen
			}
		}
	}
	r := newRouter(pgcluster.EndpointStandby, "n3", 10*time.Second)
	for _, step := range []struct {
		name   string
		second int
		change func(*Observation)
		want   pgcluster.NodeID
	}{
		{"the local standby is preferred", 1, func(*Observation) {}, "n3"},
		{"lag within the limit", 10, stall, "n3"},
		{"lag beyond the limit", 11, stall, "n2"},
		{"sessions stay on an eligible standby", 12, func(*Observation) {}, "n2"},
		{"a delayed standby is skipped", 13, func(o *Observation) { o.State.Members[1].Delay = time.Hour }, "n3"},
		{"reads continue during a failover", 22, losePrimary, "n3"},
		{"the lag is unknown", 23, losePrimary, ""},
		{"the local standby lacks a library", 24, lackLibrary("n3"), "n2"},
		{"the library was just installed", 33, func(*Observation) {}, "n2"},
		{"new sessions return to the local standby", 34, func(*Observation) {}, "n3"},
		{"all standbys lack the library", 35, lackLibrary("n2", "n3"), "n3"},
		{"the standbys stream while the primary's xpd is down", 50, losePrimaryXpd, "n3"},
		{"a standby stops replaying meanwhile", 61, func(o *Observation) { losePrimaryXpd(o); stall(o) }, "n2"},
	} {
		o := observeHealthy(time.Duration(step.second) * time.Second)
		step.change(&o)
		if got := r.chooseRoute(o).target.member.ID; got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}

// Clients must not wait for a primary that will never open again.
func TestRouter_closesAfterARelease(t *testing.T) {
	t.Parallel()
	o := Observation{HasLeader: true, LeaseLeft: time.Second}
	o.State.Primary.Node = "n1"
	o.State.Absent = map[pgcluster.NodeID]failover.Absence{"n1": {Kind: failover.AbsenceFence, Permanent: true}}
	if got := newRouter(pgcluster.EndpointPooled, "n2", time.Minute).chooseRoute(o); got.action != actionClose {
		t.Errorf("got %+v, want a closed port", got)
	}
}

func TestRouter_singleNodeNeedsNoStandbyEndpoint(t *testing.T) {
	t.Parallel()
	o := observeHealthy(time.Minute)
	o.State.Members = o.State.Members[:1]
	r := newRouter(pgcluster.EndpointStandby, o.State.Members[0].ID, 10*time.Second).chooseRoute(o)
	status := portStatus{reason: r.reason, isUnused: r.isUnused}
	if findings := status.diagnose(time.Now()); r.action != actionClose || len(findings) > 0 {
		t.Errorf("the route is %+v, with the findings %v; want a closed port and no finding", r, findings)
	}
}
