package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// beginRestore blocks writes and starts the operation that installs the copy that job has restored, or returns the reason why
// that is impossible. The argument restored is the copy's timeline history. The copy's timeline must be higher than any node's
// timeline, so that State.Floor (the lowest position to promote) prevents the promotion of the old data.
func beginRestore(d *draft, job pgcluster.BackupJob, restored pgcluster.Lineage) (refusal string) {
	why := explainIneligible(d.s, job.Node)
	if why == "" && d.s.isAbsent(job.Node) {
		why = fmt.Sprintf("is out of service (%s)", d.s.Absent[job.Node])
	}
	if why != "" {
		return fmt.Sprintf("%s has the restored copy and cannot become primary, because it %s: nothing was changed, so run the restore again", job.Node, why)
	}
	if primary := d.s.Primary.Node; d.s.isFenced(primary) {
		return fmt.Sprintf("the primary %s was fenced during the restore, and nothing was changed: run pgctl switchover or %s, then restore again",
			primary, d.s.Absent[primary].Ends(primary))
	}
	highest := d.s.Lineage.Current()
	for _, o := range d.v.Reports {
		highest = max(highest, o.Report.Position.Timeline)
	}
	if restored.Current() <= highest {
		return fmt.Sprintf("the restored copy is on timeline %d, but the cluster has since reached timeline %d: nothing was changed, so run the restore again",
			restored.Current(), highest)
	}
	d.s.Primary.Access = AccessClosed
	d.beginOperation(Operation{
		Kind: KindRestore, From: d.s.Primary.Node, To: job.Node, Copy: job.ID, Lineage: restored,
		Reason: fmt.Sprintf("to %s: %s", job.Target, job.Reason),
	}, PhaseClose)
	return ""
}

// closeAll runs the close phase of a restore, which stops PostgreSQL on every node. Until all have stopped, the restore can be
// aborted without losing data. closeAll then commits the restore: it records the abandoned timeline and State.Restored, and
// enters the restore phase.
func closeAll(d *decision) {
	op := d.s.Op
	for _, id := range []pgcluster.NodeID{op.From, op.To} {
		if why := restoreAbortReason(d, id); why != "" {
			op.Copy, op.Lineage = 0, nil
			d.recruitInstead("the restore was aborted: "+why, true)
			return
		}
	}
	closed := true
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok: // An unreachable node may serve cached data until its lease expires.
			closed = closed && m.ID != op.From && m.ID != op.To && d.v.Now-d.v.PhaseSince >= d.p.Lease
		case r.Role == pgcluster.RoleNone || d.s.Absent[m.ID].Kind == AbsenceMaintenance:
		case r.Order.Kind != pgcluster.OrderStop || r.Order.Stamp.Epoch != op.Epoch || !r.Order.Done || !r.Down():
			closed = false
			d.order(pgcluster.Order{Node: m.ID, Kind: pgcluster.OrderStop})
		}
	}
	if !closed {
		return
	}
	b := backupsOf(d.s)
	b.Abandoned = append(b.Abandoned, pgcluster.Abandoned{At: d.v.Wall.UTC(), Timeline: d.s.Lineage.Current()})
	b.Abandoned = b.Abandoned[max(0, len(b.Abandoned)-maxGaps):]
	d.s.Backups, d.s.Restored = &b, op.Epoch
	d.endReclonesForRestore()
	op.enterPhase(PhaseRestore, d.v)
	replaceData(d)
}

// restoreAbortReason returns the reason to abort the restore because of node id, or "". The node is either the old
// primary or the holder of the copy.
func restoreAbortReason(d *decision, id pgcluster.NodeID) string {
	r, ok := d.v.report(id, d.p)
	switch op := d.s.Op; {
	case d.v.timeSinceReport(id) >= d.p.Silence:
		return fmt.Sprintf("%s became unreachable", id)
	case ok && id == op.To && !reportsCopy(r, op):
		return fmt.Sprintf("xpd on %s was restarted", id)
	case d.v.Now-d.v.PhaseSince >= d.p.RestartWait:
		return fmt.Sprintf("PostgreSQL did not stop on all nodes within %s", d.p.RestartWait)
	}
	return ""
}

// reportsCopy reports whether r still shows the restored copy that op is about to install. A restarted
// xpd may delete the copy, or run the job again and overwrite the copy.
func reportsCopy(r pgcluster.Report, op *Operation) bool {
	b := r.Backups
	return b != nil && b.Job == op.Copy && b.Result != nil && slices.Equal(b.Result.Lineage, op.Lineage) && b.Result.Error == ""
}

// explainIneligible returns the reason why a node that has the only copy of some data cannot become primary, or "". An
// operator may change the members between the request and the start of an operation.
func explainIneligible(s State, id pgcluster.NodeID) string {
	switch m, member := s.Member(id); {
	case !member:
		return "was removed"
	case m.Leaving:
		return "is being removed"
	case m.NoFailover:
		return "is tagged nofailover"
	}
	return ""
}

// replaceData orders the chosen node to replace its data with the restored copy. The operation then starts that node as
// primary, as it does when a new cluster adopts an existing data directory.
func replaceData(d *decision) {
	op := d.s.Op
	r, ok := d.v.report(op.To, d.p)
	if ok && r.Order.Kind == pgcluster.OrderRestore && r.Order.Stamp.Epoch == op.Epoch && r.Order.Done {
		op.enterPhase(PhaseAdopt, d.v)
		d.adopt()
		return
	}
	d.order(pgcluster.Order{Node: op.To, Kind: pgcluster.OrderRestore, Clone: op.Copy, Lineage: op.Lineage})
}

// predatesRestore reports whether a node has no WAL from after the last restore.
func predatesRestore(s State, r pgcluster.Report) bool { return lastEpoch(r) < s.Restored }

// inheritSettings gives a new cluster that starts on restored data the settings of the cluster that made the backup. A node
// reports those settings in Report.Backups.Heritage. The result is true if the bootstrap must wait for that node to apply them.
func inheritSettings(d *draft) bool {
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		if !ok || r.Backups == nil || r.Backups.Heritage == nil {
			continue
		}
		if d.s.Backups != nil {
			return r.Config < d.s.Settings.Version
		}
		h := r.Backups.Heritage
		d.s.Backups = &Backups{Plan: h.Plan, Gaps: slices.Clone(h.Gaps), Abandoned: slices.Clone(h.Abandoned), Damaged: slices.Clone(h.Damaged)}
		if h.Plan != nil {
			d.s.Backups.Since = d.v.Wall.UTC()
		}
		d.s.Settings = Settings{Mode: Mode(h.Mode), K: min(h.K, max(0, d.s.countSyncCapable()-1)), Postgres: h.Settings, Version: d.highestConfigVersion() + 1}
		d.s.HBA = h.HBA
		d.record(Event{At: d.v.Wall, Kind: "settings", Node: m.ID, Reason: "restored from the backup of " + h.Members})
		return true
	}
	return false
}
