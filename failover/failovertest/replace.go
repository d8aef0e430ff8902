package failovertest

import (
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// firstMajor is the PostgreSQL version that every cluster starts with.
const firstMajor = 15

// replacements is the part of a history (a simulated run) that only restores and major upgrades use. Both replace the cluster's
// data, and each upgrade or rollback starts a new generation of that data.
type replacements struct {
	archive   map[pgcluster.Timeline]*postgres // The WAL archive of the current generation.
	firstLSN  pgcluster.LSN                    // The earliest restore target in the archive.
	target    []*record                        // The WAL that the last restore must bring back.
	discarded []*record                        // Acknowledged commits that restores discarded.
	closed    uint64                           // The last epoch whose data a restore, upgrade or rollback replaced.
	last      failover.Kind                    // The kind of the last replacement.
	lenient   bool                             // If true, no fault targets an upgrade, so that more histories reach a rollback.
}

// enableReplacements adds backups and an operator who restores and upgrades. Upgrades are refused
// unless all nodes are healthy, so most of these histories have fewer random faults. Faults that
// are aimed at the phases of an operation make up for that.
func (c *cluster) enableReplacements() {
	c.replacing = &replacements{archive: map[pgcluster.Timeline]*postgres{}, firstLSN: 1, lenient: c.chance(2)}
	c.result.Milestones = map[string]int{}
	c.faultTime, c.healTime = replacementFaultTime, replacementHealTime
	c.faultGap = []time.Duration{5 * time.Second, 15 * time.Second, 15 * time.Second, 40 * time.Second}[c.rng.IntN(4)]
	if !c.chance(3) {
		plan := pgcluster.UsualBackupPlan()
		plan.Repositories, plan.TestEvery = []pgcluster.Repository{{Path: "/backups"}}, 0
		c.raft.state.Backups = &failover.Backups{Plan: &plan, Since: time.Unix(0, 0).Add(-time.Hour)}
	}
	for _, n := range c.nodes {
		c.every(200*time.Millisecond, 500*time.Millisecond, n.runBackgroundWork)
	}
	c.every(300*time.Millisecond, 1500*time.Millisecond, c.requestReplacement)
}

// runBackgroundWork runs the loops of xpd that follow the node's copy of the cluster state instead of the leader's commands.
func (n *node) runBackgroundWork() {
	if !n.isAwake() {
		return
	}
	n.archiveWAL()
	n.syncRollbackSlot()
	if n.alive() && n.knowsMember(n) {
		n.applyChanges()
		n.reconcileRollback()
		n.reconcileJob()
	}
}

// requestReplacement submits a random operator request, mostly about a restore, an upgrade or a rollback. The cluster refuses
// many of the requests.
func (c *cluster) requestReplacement() {
	if c.faultsEnded {
		return
	}
	up := c.raft.state.Upgrade
	canRollBack := up != nil && up.Stage == failover.StageUpgraded
	switch choice := c.rng.IntN(24); {
	case choice < 3:
		c.requestRestore()
	case choice == 3:
		c.requestCancellation()
	case choice < 7:
		c.submitRandomRequest()
	case choice == 7:
		c.submitRequest("the end of the upgrade", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.FinishUpgrade(s, v, c.policy, "operator request")
		})
	case choice < 14 && canRollBack, choice == 8:
		pause := c.chooseMaxPause()
		c.submitRequest("rollback", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.UndoUpgrade(s, v, c.policy, pause, "operator request")
		})
	case choice < 18:
		pause := c.chooseMaxPause()
		c.submitRequest("upgrade", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.BeginUpgrade(s, v, c.policy, max(firstMajor, s.Generation.Major)+2, pause, "operator request")
		})
	}
}

// chooseMaxPause returns a limit for the write pause, or 0 for the default.
func (c *cluster) chooseMaxPause() time.Duration {
	if c.chance(4) {
		return 0
	}
	return c.randomDuration(time.Second, 8*time.Second)
}

// requestRestore requests a restore to a random point in the archive, including points on abandoned timelines.
func (c *cluster) requestRestore() {
	timelines := slices.Sorted(maps.Keys(c.replacing.archive))
	if len(timelines) == 0 {
		return
	}
	timeline, first := timelines[c.rng.IntN(len(timelines))], c.replacing.firstLSN
	last := first + pgcluster.LSN(c.rng.Uint64N(uint64(c.replacing.archive[timeline].end()-first)+1))
	job := pgcluster.BackupJob{
		Kind: pgcluster.JobRestore, Repository: 1, Reason: "operator request",
		Target: pgcluster.RestoreTarget{Timeline: timeline, Before: last + 1},
	}
	generation := c.raft.state.Generation.ID
	c.submitRequest("restore to "+job.Target.String(), func(s failover.State, v failover.View) (failover.State, error) {
		if s.Generation.ID != generation {
			return s, &failover.RefusedError{Reason: "the target belongs to another generation"}
		}
		return failover.BeginBackupJob(s, v, c.policy, job)
	})
}

// requestCancellation cancels the backup job if there is one, and otherwise the upgrade or rollback.
func (c *cluster) requestCancellation() {
	c.submitRequest("cancellation", func(s failover.State, v failover.View) (failover.State, error) {
		if s.Backups != nil && s.Backups.Job != nil {
			return failover.CancelBackupJob(s, v, c.policy, "operator request")
		}
		return failover.CancelUpgrade(s, v, c.policy, "operator request")
	})
}

// scheduleReplacementFault sometimes injects a fault of any kind, or a cancellation, shortly after a restore, an upgrade
// or a rollback has entered a phase.
func (c *cluster) scheduleReplacementFault(prev, next failover.State) {
	if prev.Generation.Fresh && !next.Generation.Fresh && c.chance(8) {
		c.after(c.randomDuration(time.Second, 4*time.Second), c.forceFailoverToStaleStandby)
	}
	op := next.Op
	enteredPhase := op != nil && replacesData(op.Kind) && (prev.Op == nil || prev.Op.Phase != op.Phase)
	if !enteredPhase || c.sparesOperation(next) || !c.chance(8) {
		return
	}
	victim := []*node{c.nodeOf(op.From), c.nodeOf(op.To), c.randomNode()}[c.rng.IntN(3)]
	c.after(c.randomDuration(0, 300*time.Millisecond), func() {
		switch {
		case c.faultsEnded:
		case c.chance(5):
			c.requestCancellation()
		default:
			c.injectFault(victim)
		}
	})
}

// forceFailoverToStaleStandby disconnects a standby, and then takes down the nodes that have the later
// commits. The old version of an upgrade may have applied those commits already.
func (c *cluster) forceFailoverToStaleStandby() {
	members := c.raft.state.Sync.Durable.Members
	if c.faultsEnded || len(members) == 0 {
		return
	}
	stale := c.nodeOf(members[len(members)-1])
	stale.killReceiver()
	c.cutOneWay(stale, c.nodeOf(c.raft.state.Primary.Node), 2*time.Second)
	c.after(c.randomDuration(500*time.Millisecond, 1500*time.Millisecond), c.breakQuorum)
	for wait := 3 * time.Second; wait < 8*time.Second; wait += time.Second {
		c.after(wait, c.requestForcedFailover)
	}
}

// sparesOperation reports whether no fault is aimed at the current operation. Random faults still occur.
func (c *cluster) sparesOperation(s failover.State) bool {
	return c.replacing != nil && c.replacing.lenient && s.Op != nil && s.Op.Kind == failover.KindUpgrade
}

func replacesData(k failover.Kind) bool {
	return k == failover.KindRestore || k == failover.KindUpgrade || k == failover.KindUndo
}

// forgetFormerMembers drops the reports of nodes that are not members, as the real observer does.
func (n *node) forgetFormerMembers() {
	for _, o := range n.c.nodes {
		if _, member := n.replica.Member(o.id); !member {
			delete(n.view.Reports, o.id)
		}
	}
}

// reportReplacements adds the state of backups and upgrades to a report.
func (n *node) reportReplacements(r *pgcluster.Report) {
	if n.c.replacing == nil {
		return
	}
	if n.backups == nil {
		n.backups = &pgcluster.BackupReport{}
	}
	r.Backups, r.Upgrades, r.Upgrade = n.backups, true, n.upgrade
	r.Upgrade.Last = max(n.files.generation.ID, n.files.prepared)
	r.FailoverSlots = n.pg.rollbackSlot != 0
	r.Order.Upgrade = n.order.Upgrade
	if n.attempt.failure != "" {
		r.Order.Error = n.attempt.failure
	}
	if !n.pg.running() {
		return
	}
	r.Version = n.pg.version()
	if !n.pg.standby {
		r.LogicalSlotsIn = n.led
	}
}
