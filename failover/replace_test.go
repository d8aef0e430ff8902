package failover_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The tests in this file reproduce faults that the histories of package failovertest found.

func changeMember(s *failover.State, id pgcluster.NodeID, change func(*pgcluster.Member)) {
	s.Members = slices.Clone(s.Members)
	change(&s.Members[slices.IndexFunc(s.Members, func(m pgcluster.Member) bool { return m.ID == id })])
}

// listDisqualifications returns the changes by an operator that forbid the promotion of a node
// until the operator reverts them.
func listDisqualifications(id pgcluster.NodeID) map[string]func(*failover.State) {
	return map[string]func(*failover.State){
		"is tagged nofailover": func(s *failover.State) { changeMember(s, id, func(m *pgcluster.Member) { m.NoFailover = true }) },
		"is being removed":     func(s *failover.State) { changeMember(s, id, func(m *pgcluster.Member) { m.Leaving = true }) },
		"was removed": func(s *failover.State) {
			s.Members = slices.DeleteFunc(slices.Clone(s.Members), func(m pgcluster.Member) bool { return m.ID == id })
			s.Sync.Durable = s.Sync.Durable.Without(id)
		},
	}
}

func TestRestore_failsIfItsNodeMayNoLongerBePromoted(t *testing.T) {
	t.Parallel()
	changes := listDisqualifications("n2")
	for text, kind := range map[string]failover.AbsenceKind{"maintenance until": failover.AbsenceMaintenance, "fenced since": failover.AbsenceFence} {
		changes[text] = func(s *failover.State) { s.Absent = map[pgcluster.NodeID]failover.Absence{"n2": {Kind: kind}} }
	}
	for want, change := range changes {
		n := newBackupCluster(t)
		var err error
		if n.s, err = failover.BeginBackupJob(n.s, n.view(), policy, pgcluster.BackupJob{Kind: pgcluster.JobRestore, Repository: 1}); err != nil {
			t.Fatal(err)
		}
		change(&n.s)
		n.finishJob(pgcluster.JobResult{Lineage: pgcluster.Lineage{{Parent: 1, At: 50, Child: 2}}})
		if run, _ := n.s.Backups.Last(1, pgcluster.JobRestore); n.s.Op != nil || !strings.Contains(run.Error, want) {
			t.Errorf("%s: the job ends with error %q and operation %+v", want, run.Error, n.s.Op)
		}
	}
}

// A restarted xpd may run a finished job again, which deletes the job's copy.
func TestRestore_isAbandonedIfItsJobRunsAgain(t *testing.T) {
	t.Parallel()
	for name, result := range map[string]*pgcluster.JobResult{
		"still running":    nil,
		"failed":           {Error: "no space left on device"},
		"another timeline": {Lineage: pgcluster.Lineage{{Parent: 1, At: 50, Child: 4}}},
	} {
		n := prepareRestore(t, 3)
		n.nodes["n2"].Backups.Result = result
		for _, r := range n.nodes {
			stopped(r)
			r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderStop, Stamp: pgcluster.Stamp{Epoch: 2}, Done: true}
		}
		if s, _ := failover.Decide(n.s, n.view(), policy); s.Restored != 0 || s.Op.Kind != failover.KindFailover {
			t.Errorf("%s: the %s continues in phase %s", name, s.Op.Kind, s.Op.Phase)
		}
	}
}

func TestUndo_isAbandonedIfItCanNeverStart(t *testing.T) {
	t.Parallel()
	changes := listDisqualifications("n1")
	changes["too few nodes"] = func(s *failover.State) {
		for _, id := range []pgcluster.NodeID{"n2", "n3"} {
			changeMember(s, id, func(m *pgcluster.Member) { m.NoSync = true })
		}
	}
	for want, change := range changes {
		c := newUpgradeCluster(t, 3)
		c.beginUpgrade()
		c.runUntilSettled()
		c.beginRollback()
		change(&c.s)
		c.collectReports()
		s, _ := failover.Decide(c.s, c.v, policy)
		if s.Op != nil || s.Upgrade.Stage != failover.StageUpgraded || !strings.Contains(s.Upgrade.Reason, want) {
			t.Errorf("%s: stage %q, reason %q, operation %+v", want, s.Upgrade.Stage, s.Upgrade.Reason, s.Op)
		}
	}
}

// The old version may have applied WAL that the forced failover discarded. The old version would
// then skip the new primary's commits at the same LSNs.
func TestUndo_isRefusedAfterAFailoverWithDataLoss(t *testing.T) {
	t.Parallel()
	c := newUpgradeCluster(t, 3)
	c.beginUpgrade()
	c.runUntilSettled()
	lost := []pgcluster.NodeID{"n2", "n3"}
	for _, id := range lost {
		c.killHost(id)
	}
	c.v.Now += policy.Lease
	c.collectReports()
	c.applyRequest(failover.ForceFailover(c.s, c.v, policy, "", ""))
	c.runUntilPhase(failover.PhaseBarrier)
	for _, id := range lost {
		c.nodes[id].dead = false
	}
	c.runUntilSettled()
	if _, err := failover.UndoUpgrade(c.s, c.v, policy, 0, ""); err == nil || !strings.Contains(err.Error(), "data loss") {
		t.Errorf("got %v, want a refusal that names the data loss", err)
	}
	if status := failover.DescribeUpgrade(c.s, c.v, policy); status.WayBack == nil || !strings.Contains(status.WayBack.Broken, "data loss") {
		t.Errorf("the status does not say that the rollback is impossible: %s", status.Text)
	}
	c.applyRequest(failover.FinishUpgrade(c.s, c.v, policy, ""))
}
