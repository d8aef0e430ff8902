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

// backupCluster holds the state, the wall clock and the node reports of a cluster with a backup plan.
type backupCluster struct {
	t     *testing.T
	s     failover.State
	wall  time.Time
	nodes map[pgcluster.NodeID]*pgcluster.Report
}

func newBackupCluster(t *testing.T) *backupCluster {
	t.Helper()
	n := &backupCluster{t: t, s: steadyState(), wall: time.Date(2026, 12, 23, 9, 0, 0, 0, time.UTC), nodes: map[pgcluster.NodeID]*pgcluster.Report{}}
	for _, r := range []pgcluster.Report{primary(), standby("n2"), standby("n3")} {
		r.Backups, r.Config, r.DataBytes = &pgcluster.BackupReport{Tool: "2.60.0"}, 9, 1<<30
		n.nodes[r.Node] = &r
	}
	plan := pgcluster.UsualBackupPlan()
	plan.Repositories = []pgcluster.Repository{{Path: "/b"}}
	n.s.Backups = &failover.Backups{Plan: &plan, Since: n.wall}
	return n
}

func (n *backupCluster) view() failover.View {
	var all []pgcluster.Report
	for _, r := range n.nodes {
		all = append(all, *r)
	}
	v := newView(all...)
	v.Wall = n.wall
	return v
}

// advanceAndExpectJob advances the clock by d and runs AdvanceBackups. The current job must then be want, in the form
// "KIND NODE". An empty want means no job.
func (n *backupCluster) advanceAndExpectJob(d time.Duration, want string) {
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

// finishJob reports the result of the current job, and expects the job to be cleared a minute later.
func (n *backupCluster) finishJob(result pgcluster.JobResult) {
	n.t.Helper()
	j := n.s.Backups.Job
	n.nodes[j.Node].Backups.Job, n.nodes[j.Node].Backups.Result = j.ID, &result
	n.advanceAndExpectJob(time.Minute, "")
}

// expectFindings checks that the backup findings have exactly the codes in want, sorted and separated by spaces.
func (n *backupCluster) expectFindings(want string) {
	n.t.Helper()
	var got []string
	for _, f := range failover.Examine(n.s, n.view(), policy, threeVoterGroup()) {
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
	n, success, failure := newBackupCluster(t), pgcluster.JobResult{}, pgcluster.JobResult{Error: "no"}
	n.nodes["n1"].Pending = []string{"archive_mode"}
	n.advanceAndExpectJob(0, "")
	n.nodes["n1"].Pending = nil
	n.advanceAndExpectJob(0, "full n2")
	n.finishJob(failure)
	n.expectFindings("XPD-D044")
	n.advanceAndExpectJob(4*time.Second, "")
	n.advanceAndExpectJob(time.Second, "full n3")
	n.finishJob(failure)
	n.advanceAndExpectJob(10*time.Second, "full n1")
	n.finishJob(success)
	n.advanceAndExpectJob(0, "test n2")
	n.finishJob(success)
	n.expectFindings("")
	n.advanceAndExpectJob(4*time.Hour, "")
	n.advanceAndExpectJob(time.Hour, "incremental n2")
	silent := n.nodes["n2"]
	delete(n.nodes, "n2")
	n.advanceAndExpectJob(0, "")
	n.advanceAndExpectJob(5*time.Second, "incremental n3")
	n.finishJob(success)
	n.nodes["n2"] = silent

	n.wall = n.wall.Add(30 * 24 * time.Hour) // All nodes were powered off for a month.
	n.expectFindings("XPD-D044 XPD-D046")
	n.advanceAndExpectJob(0, "full n2")
	n.finishJob(success)
	for _, id := range []pgcluster.NodeID{"n2", "n3"} {
		n.nodes[id].Disks = []pgcluster.Disk{{Use: "data", Free: 1 << 30}}
	}
	n.advanceAndExpectJob(0, "")
	n.expectFindings("XPD-D046")
	n.nodes["n3"].Disks = nil
	n.advanceAndExpectJob(0, "test n3")
	n.finishJob(success)

	n.nodes["n1"].Backups.Gap = pgcluster.Gap{To: n.wall}
	n.advanceAndExpectJob(time.Second, "incremental n2")
	n.expectFindings("XPD-D044")
	if since := n.s.Backups.RestorableSince(1); !since.IsZero() {
		t.Errorf("during a WAL gap, RestorableSince() = %s", since)
	}
	n.finishJob(success)
	n.expectFindings("")
	n.s, _ = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobFull, Repository: 1})
	n.finishJob(failure)
	n.advanceAndExpectJob(5*time.Second, "full n3")
	n.s, _ = failover.CancelBackupJob(n.s, n.view(), policy, "")
	n.advanceAndExpectJob(time.Hour, "")
	n.expectFindings("")
	for range 60 {
		n.s, _ = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobIncremental, Repository: 1})
		n.finishJob(failure)
	}
	if _, full := n.s.Backups.Last(1, pgcluster.JobFull); len(n.s.Backups.Runs) > 30 || full.ID == 0 {
		t.Errorf("%d runs are kept, the last full one as %+v", len(n.s.Backups.Runs), full)
	}
}

func TestProposeBackups_keepsWorkingPlan(t *testing.T) {
	t.Parallel()
	n := newBackupCluster(t)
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
				t.Errorf("the plan was applied before %s had tested it", id)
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
	n := newBackupCluster(t)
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
		n.advanceAndExpectJob(time.Hour, "")
	}
	if stayed, back := n.s.Backups.LastGap(1), n.s.Backups.LastGap(2); !stayed.To.IsZero() || back.To.Sub(back.From).Round(time.Minute) != time.Hour {
		t.Errorf("the gaps are %+v and %+v", stayed, back)
	}
}

// prepareRestore returns a cluster whose restore job has just produced a copy on the timeline child.
func prepareRestore(t *testing.T, child pgcluster.Timeline) *backupCluster {
	t.Helper()
	n := newBackupCluster(t)
	var err error
	if n.s, err = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobRestore, Repository: 1}); err != nil {
		t.Fatal(err)
	}
	n.nodes["n3"].Position.Timeline = 2 // A failed promotion left this timeline.
	n.finishJob(pgcluster.JobResult{Lineage: pgcluster.Lineage{{Parent: 1, At: 50, Child: child}}})
	return n
}

func TestRestore(t *testing.T) {
	t.Parallel()
	if n := prepareRestore(t, 2); n.s.Op != nil || n.s.Primary.Access != failover.AccessOpen {
		t.Errorf("a copy on a timeline that is already in use starts the operation %+v", n.s.Op)
	}
	n := prepareRestore(t, 3)
	delete(n.nodes, "n1")
	if s, _ := failover.Decide(n.s, n.view(), policy); s.Op.Kind != failover.KindFailover || s.Restored != 0 {
		t.Errorf("with an unreachable primary, the operation is %+v", s.Op)
	}

	n = prepareRestore(t, 3)
	n.nodes["n2"].Backups.Job = 0
	if s, _ := failover.Decide(n.s, n.view(), policy); s.Op.Kind != failover.KindFailover {
		t.Errorf("with a node that does not report its copy, the operation is %+v", s.Op)
	}

	n = prepareRestore(t, 3)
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
		t.Fatal("the restore does not wait for the lease of an unreachable node")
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
	n := newBackupCluster(t)
	var err error
	if n.s, err = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobRestore, Repository: 1}); err != nil {
		t.Fatal(err)
	}
	if n.s, err = failover.Fence(n.s, n.view(), policy, "n1", ""); err != nil {
		t.Fatal(err)
	}
	n.finishJob(pgcluster.JobResult{Lineage: pgcluster.Lineage{{Parent: 1, At: 50, Child: 2}}})
	if n.s.Op != nil || n.s.Backups.Job != nil {
		t.Errorf("operation %+v and job %+v, want the restore to end without an operation", n.s.Op, n.s.Backups.Job)
	}
}

// A node that missed a restore has more WAL than the restored data. That WAL must not count.
func TestRestore_nodesWithOldData(t *testing.T) {
	t.Parallel()
	s := changeState(steadyState(), func(s *failover.State) {
		s.Restored, s.Primary, s.Sync.Durable = 2, failover.Primary{Node: "n2", Epoch: 2, Access: failover.AccessOpen}, anyOneOf("n3")
		s.Lineage, s.Floor = pgcluster.Lineage{{Parent: 1, At: 100, Child: 2}}, pgcluster.Position{Timeline: 2, LSN: 110}
		s.Epochs = append(s.Epochs, failover.Epoch{Epoch: 2, Node: "n2", Timeline: 2})
	})
	v := newView(promotedPrimary(), standby("n1", atLSN(900)))
	v.PhaseSince = 0
	_, orders := failover.Decide(s, v, policy)
	if !slices.ContainsFunc(orders, func(o pgcluster.Order) bool { return o.Node == "n1" && o.Reclone && o.Superseded }) {
		t.Errorf("n1 is not recloned: %+v", orders)
	}
	s.Primary.Access, s.Op = failover.AccessClosed, &failover.Operation{Kind: failover.KindFailover, Epoch: 3, Phase: failover.PhaseRecruit, From: "n2"}
	restored := standby("n3", pledged(3), onTimeline2(2), atLSN(120))
	if next, _ := failover.Decide(s, newView(standby("n1", atLSN(900), pledged(3)), restored), policy); next.Op.To != "n3" {
		t.Errorf("a failover promotes %q", next.Op.To)
	}
}
