package failover_test

import (
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The primary n1 is lost while n3 is being recloned, so n3 is the only possible standby of the new primary n2.
func TestReclone_endsWhileANewPrimaryWaitsForTheNode(t *testing.T) {
	t.Parallel()
	for name, canceled := range map[string]bool{"completed": false, "canceled": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := failoverState(failover.PhaseBarrier, func(op *failover.Operation) { op.To, op.Sync = "n2", anyOneOf("n1") })
			s.Sync.Durable, s.Ops = anyOneOf("n2"), 5
			s.Absent = map[pgcluster.NodeID]failover.Absence{"n3": {Kind: failover.AbsenceReclone, ID: 5, Cancelled: canceled}}
			v := newView(promotedPrimary(), standby("n3", repointed, func(r *pgcluster.Report) { r.Cloned = 5 }))
			for range 2 {
				s, _ = failover.Decide(s, v, policy)
			}
			if len(s.Absent) != 0 || s.Op == nil || !s.Op.Sync.Equal(anyOneOf("n3")) {
				t.Errorf("want n3 as the synchronous standby, got absences %v and operation %+v", s.Absent, s.Op)
			}
		})
	}
}

// A restore clones every other node anyway, and needs one of them as a synchronous standby.
func TestReclone_endsWhenARestoreIsCommitted(t *testing.T) {
	t.Parallel()
	s := failoverState(failover.PhaseClose, func(op *failover.Operation) { op.Kind, op.To, op.Copy = failover.KindRestore, "n2", 4 })
	s.Absent = map[pgcluster.NodeID]failover.Absence{"n3": {Kind: failover.AbsenceReclone, ID: 5}}
	stoppedForRestore := func(r *pgcluster.Report) {
		r.Process = pgcluster.ProcessStopped
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderStop, Stamp: pgcluster.Stamp{Epoch: 2}, Done: true}
		r.Backups = &pgcluster.BackupReport{Job: 4, Result: &pgcluster.JobResult{}}
	}
	s, _ = failover.Decide(s, newView(primary(stoppedForRestore), standby("n2", stoppedForRestore), standby("n3", stoppedForRestore)), policy)
	if s.Restored != 2 || len(s.Absent) != 0 {
		t.Errorf("want a committed restore without absences, got the restore's epoch %d and absences %v", s.Restored, s.Absent)
	}
}

// A new primary can take a node into its sync set although the node's reclone has not finished.
func TestReclone_isCancelledIfTheNodeCannotLeaveTheSyncSet(t *testing.T) {
	t.Parallel()
	for _, isOnlyStandby := range []bool{false, true} {
		s := steadyStateWith(withSyncSet(1, "n2"), withAbsence("n2", failover.Absence{Kind: failover.AbsenceReclone}))
		s.Members[2].Witness = isOnlyStandby
		if s, _ = failover.Decide(s, newView(primarySyncedToN2(), standby("n2")), policy); s.Absent["n2"].Cancelled != isOnlyStandby {
			t.Errorf("only standby %t: absence = %v", isOnlyStandby, s.Absent["n2"])
		}
	}
}
