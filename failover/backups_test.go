package failover_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// night is a cluster with backups, and what its nodes say.
type night struct {
	t     *testing.T
	s     failover.State
	wall  time.Time
	nodes map[pgcluster.NodeID]*pgcluster.Report
}

func newNight(t *testing.T) *night {
	t.Helper()
	n := &night{t: t, s: steady(), wall: time.Date(2026, 12, 23, 9, 0, 0, 0, time.UTC), nodes: map[pgcluster.NodeID]*pgcluster.Report{}}
	for _, r := range []pgcluster.Report{primary(), standby("n2"), standby("n3")} {
		r.Backups, r.Config, r.DataBytes = &pgcluster.BackupReport{Tool: "2.60.0"}, 9, 1<<30
		n.nodes[r.Node] = &r
	}
	plan := pgcluster.UsualBackupPlan()
	plan.Repositories = []pgcluster.Repository{{Path: "/b"}}
	n.s.Backups = &failover.Backups{Plan: &plan, Since: n.wall}
	return n
}

func (n *night) view() failover.View {
	var all []pgcluster.Report
	for _, r := range n.nodes {
		all = append(all, *r)
	}
	v := see(all...)
	v.Wall = n.wall
	return v
}

// after lets time pass, and expects a job as "KIND NODE", or none.
func (n *night) after(d time.Duration, want string) {
	n.t.Helper()
	n.wall = n.wall.Add(d)
	n.s = failover.AdvanceBackups(n.s, n.view(), policy)
	got := ""
	if j := n.s.Backups.Job; j != nil {
		got = fmt.Sprint(j.Kind, " ", j.Node)
	}
	if got != want {
		n.t.Fatalf("at %s the job is %q, want %q", n.wall, got, want)
	}
}

func (n *night) ends(result pgcluster.JobResult) {
	n.t.Helper()
	j := n.s.Backups.Job
	n.nodes[j.Node].Backups.Job, n.nodes[j.Node].Backups.Result = j.ID, &result
	n.after(time.Minute, "")
}

// finds expects these codes of backups, and no others.
func (n *night) finds(want string) {
	n.t.Helper()
	var got []string
	for _, f := range failover.Examine(n.s, n.view(), policy, threeVote()) {
		if explain.IsAboutBackups(f.Code) {
			got = append(got, string(f.Code))
		}
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		n.t.Errorf("at %s found %v, want %s", n.wall, got, want)
	}
}

func TestAdvanceBackups_schedule(t *testing.T) {
	t.Parallel()
	n, well, bad := newNight(t), pgcluster.JobResult{}, pgcluster.JobResult{Error: "no"}
	n.nodes["n1"].Pending = []string{"archive_mode"}
	n.after(0, "")
	n.nodes["n1"].Pending = nil
	n.after(0, "full n2")
	n.ends(bad)
	n.finds("XPD-D044")
	n.after(4*time.Second, "")
	n.after(time.Second, "full n3")
	n.ends(bad)
	n.after(10*time.Second, "full n1")
	n.ends(well)
	n.after(0, "test n2")
	n.ends(well)
	n.finds("")
	n.after(4*time.Hour, "")
	n.after(time.Hour, "incremental n2")
	silent := n.nodes["n2"]
	delete(n.nodes, "n2")
	n.after(0, "")
	n.after(5*time.Second, "incremental n3")
	n.ends(well)
	n.nodes["n2"] = silent

	n.wall = n.wall.Add(30 * 24 * time.Hour) // all were off
	n.finds("XPD-D044 XPD-D046")
	n.after(0, "full n2")
	n.ends(well)
	for _, id := range []pgcluster.NodeID{"n2", "n3"} {
		n.nodes[id].Disks = []pgcluster.Disk{{Use: "data", Free: 1 << 30}}
	}
	n.after(0, "")
	n.finds("XPD-D046")
	n.nodes["n3"].Disks = nil
	n.after(0, "test n3")
	n.ends(well)

	n.nodes["n1"].Backups.Gap = pgcluster.Gap{To: n.wall}
	n.after(time.Second, "incremental n2")
	n.finds("XPD-D044")
	if since := n.s.Backups.RestorableSince(1); !since.IsZero() {
		t.Errorf("in a gap all can be restored since %s", since)
	}
	n.ends(well)
	n.finds("")
	n.s, _ = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobFull, Repository: 1})
	n.ends(bad)
	n.after(5*time.Second, "full n3")
	n.s, _ = failover.CancelBackupJob(n.s, n.view(), policy, "")
	n.after(time.Hour, "")
	n.finds("")
	for range 60 {
		n.s, _ = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobIncremental, Repository: 1})
		n.ends(bad)
	}
	if _, full := n.s.Backups.Last(1, pgcluster.JobFull); len(n.s.Backups.Runs) > 30 || full.ID == 0 {
		t.Errorf("%d runs are kept, the last full one as %+v", len(n.s.Backups.Runs), full)
	}
}

func TestProposeBackups_keepsWorkingPlan(t *testing.T) {
	t.Parallel()
	n := newNight(t)
	n.s.Paused = &failover.Pause{}
	plan := pgcluster.UsualBackupPlan()
	plan.Repositories = []pgcluster.Repository{{Path: "/other"}}
	for refusal, want := range map[string]string{"not mounted": "/b", "": "/other"} {
		s, err := failover.ProposeBackups(n.s, n.view(), policy, plan, "")
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []pgcluster.NodeID{"n1", "n2", "n3"} {
			if s.Backups.Plan.Repositories[0].Path != "/b" {
				t.Errorf("the plan was taken before %s had tried it", id)
			}
			n.nodes[id].Backups.Tried, n.nodes[id].Backups.Refusal = s.Backups.Proposed.ID, map[pgcluster.NodeID]string{"n3": refusal}[id]
			s = failover.AdvanceBackups(s, n.view(), policy)
		}
		if got := s.Backups.Plan.Repositories[0].Path; got != want {
			t.Errorf("after the refusal %q backups go to %s", refusal, got)
		}
	}
	n.nodes["n2"].Backups = nil
	if _, err := failover.ProposeBackups(n.s, n.view(), policy, plan, ""); !isRefused(err) {
		t.Errorf("with an older xpd: %v", err)
	}
}

func TestProposeBackups_aRepositoryComesBack(t *testing.T) {
	t.Parallel()
	n := newNight(t)
	n.s.Paused = &failover.Pause{}
	for _, paths := range [][]string{{"/other"}, {"/other", "/b"}} {
		plan := pgcluster.UsualBackupPlan()
		for _, path := range paths {
			plan.Repositories = append(plan.Repositories, pgcluster.Repository{Path: path})
		}
		n.s, _ = failover.ProposeBackups(n.s, n.view(), policy, plan, "")
		for _, r := range n.nodes {
			r.Backups.Tried = n.s.Backups.Proposed.ID
		}
		n.after(time.Hour, "")
	}
	if stayed, back := n.s.Backups.LastGap(1), n.s.Backups.LastGap(2); !stayed.To.IsZero() || back.To.Sub(back.From).Round(time.Minute) != time.Hour {
		t.Errorf("the gaps are %+v and %+v", stayed, back)
	}
}

func restoring(t *testing.T, child pgcluster.Timeline) *night {
	t.Helper()
	n := newNight(t)
	var err error
	if n.s, err = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobRestore, Repository: 1}); err != nil {
		t.Fatal(err)
	}
	n.nodes["n3"].Position.Timeline = 2 // of a promotion that failed
	n.ends(pgcluster.JobResult{Lineage: pgcluster.Lineage{{Parent: 1, At: 50, Child: child}}})
	return n
}

func TestRestore(t *testing.T) {
	t.Parallel()
	if n := restoring(t, 2); n.s.Op != nil || n.s.Primary.Access != failover.AccessOpen {
		t.Errorf("a copy on a timeline that a node has begins %+v", n.s.Op)
	}
	n := restoring(t, 3)
	delete(n.nodes, "n1")
	if s, _ := failover.Decide(n.s, n.view(), policy); s.Op.Kind != failover.KindFailover || s.Restored != 0 {
		t.Errorf("with a silent primary it goes on as %+v", s.Op)
	}

	n = restoring(t, 3)
	n.nodes["n2"].Backups.Job = 0
	if s, _ := failover.Decide(n.s, n.view(), policy); s.Op.Kind != failover.KindFailover {
		t.Errorf("with a node that does not know of its copy it goes on as %+v", s.Op)
	}

	n = restoring(t, 3)
	delete(n.nodes, "n3")
	for id, r := range n.nodes {
		if s, orders := failover.Decide(n.s, n.view(), policy); s.Restored != 0 || len(orders) == 0 {
			t.Fatalf("while %s runs: %+v", id, s.Op)
		}
		stopped(r)
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderStop, Stamp: pgcluster.Stamp{Epoch: 2}, Done: true}
	}
	v := n.view()
	if s, _ := failover.Decide(n.s, v, policy); s.Restored != 0 {
		t.Fatal("the lease of a silent node is not waited for")
	}
	v.PhaseSince -= policy.Lease
	s, orders := failover.Decide(n.s, v, policy)
	if s.Restored != 2 || len(orders) != 1 || orders[0].Kind != pgcluster.OrderRestore || orders[0].Node != "n2" {
		t.Fatalf("all are stopped: %+v, %+v", s.Op, orders)
	}
}

// An abandoned restore restarts the old primary, and a fenced primary must stay stopped.
func TestRestore_doesNotCloseAClusterWithAFencedPrimary(t *testing.T) {
	t.Parallel()
	n := newNight(t)
	var err error
	if n.s, err = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobRestore, Repository: 1}); err != nil {
		t.Fatal(err)
	}
	if n.s, err = failover.Fence(n.s, n.view(), policy, "n1", ""); err != nil {
		t.Fatal(err)
	}
	n.ends(pgcluster.JobResult{Lineage: pgcluster.Lineage{{Parent: 1, At: 50, Child: 2}}})
	if n.s.Op != nil || n.s.Backups.Job != nil {
		t.Errorf("operation %+v and job %+v, want the restore to end without an operation", n.s.Op, n.s.Backups.Job)
	}
}

// A node that was away has more WAL than the restored data, and none of it counts.
func TestRestore_nodesWithOldData(t *testing.T) {
	t.Parallel()
	s := with(steady(), func(s *failover.State) {
		s.Restored, s.Primary, s.Sync.Durable = 2, failover.Primary{Node: "n2", Epoch: 2, Access: failover.AccessOpen}, anyOne("n3")
		s.Lineage, s.Floor = pgcluster.Lineage{{Parent: 1, At: 100, Child: 2}}, pgcluster.Position{Timeline: 2, LSN: 110}
		s.Epochs = append(s.Epochs, failover.Epoch{Epoch: 2, Node: "n2", Timeline: 2})
	})
	v := see(promoted(), standby("n1", at(900)))
	v.PhaseSince = 0
	_, orders := failover.Decide(s, v, policy)
	if !slices.ContainsFunc(orders, func(o pgcluster.Order) bool { return o.Node == "n1" && o.Reclone && o.Superseded }) {
		t.Errorf("it is not copied anew: %+v", orders)
	}
	s.Primary.Access, s.Op = failover.AccessClosed, &failover.Operation{Kind: failover.KindFailover, Epoch: 3, Phase: failover.PhaseRecruit, From: "n2"}
	restored := standby("n3", pledged(3), onTimeline2(2), at(120))
	if next, _ := failover.Decide(s, see(standby("n1", at(900), pledged(3)), restored), policy); next.Op.To != "n3" {
		t.Errorf("a failover takes %q", next.Op.To)
	}
}
