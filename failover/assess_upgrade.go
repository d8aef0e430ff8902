package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// UpgradeStatus is the status of the latest major upgrade. If there has been no upgrade, only the text is set.
type UpgradeStatus struct {
	Upgrade

	Phase   Phase              `json:"phase,omitempty"`    // The phase of the upgrade's operation, or of the operation that lets writes resume.
	Step    string             `json:"step,omitempty"`     // The step that the upgrade is waiting for.
	WayBack *pgcluster.WayBack `json:"way_back,omitempty"` // The status of rollback replication, which keeps the old version up to date.
	Fragile bool               `json:"fragile,omitempty"`  // True if a change of the primary could now make a rollback impossible.
	Text    string             `json:"text"`               // A readable summary with the possible next actions.
}

// Busy reports whether the cluster is running, rolling back or finishing the upgrade.
func (u UpgradeStatus) Busy() bool {
	return u.Phase != "" || u.Stage == StageUpgrading || u.Stage == StageUndoing || u.Stage == StageFinishing
}

// DescribeUpgrade returns the status of the latest major upgrade. Upgrade.Keeper is the node that keeps the old version's data
// for a rollback, and State.Generation identifies the data that the last upgrade or rollback created.
func DescribeUpgrade(s State, v View, p Policy) UpgradeStatus {
	if s.Upgrade == nil {
		return UpgradeStatus{Text: explain.Upgrade{}.String()}
	}
	out := UpgradeStatus{Upgrade: *s.Upgrade}
	if op := s.Op; op != nil && (s.isConverting() || !out.Closed.IsZero()) {
		out.Phase = op.Phase
		r, ok := v.report(op.To, p)
		inProgress := ok && !r.Order.Done && r.Order.Step != "" && r.Order.Step != "accepted"
		if inProgress && op.Phase != PhaseCheckpoint {
			out.Step = fmt.Sprintf("%s is %s", op.To, r.Order.Step)
		}
	} else {
		out.Step = upgradeWaitReason(s, v, p)
	}
	switch r, ok := v.report(out.Keeper, p); {
	case s.Generation.Keeper == "":
	case out.Diverged:
		out.WayBack = &pgcluster.WayBack{Broken: divergedText, Lost: -1}
	case ok:
		out.WayBack = r.Upgrade.WayBack
	default:
		out.WayBack = &pgcluster.WayBack{Trouble: "the node with the old version is unreachable"}
	}
	out.Fragile = s.Generation.Keeper != "" && (out.WayBack == nil || out.WayBack.Broken == "") &&
		slices.ContainsFunc(s.Sync.Durable.Members, func(id pgcluster.NodeID) bool { return v.Reports[id].Report.Upgrade.Synced != s.Generation.ID })
	out.Text = explain.Upgrade{
		From: out.From, To: out.To, Stage: string(out.Stage), Phase: string(out.Phase), Step: out.Step, Committed: s.Generation.Fresh,
		Keeper: out.Keeper, WayBack: out.WayBack, Fragile: out.Fragile, Reason: out.Reason,
	}.String()
	return out
}

// breaksRollback reports whether promoting node id now would make the rollback of an upgrade impossible, because the
// node has not yet synchronized the rollback's replication slots.
func breaksRollback(s State, v View, p Policy, id pgcluster.NodeID) bool {
	keeper, ok := v.report(s.Generation.Keeper, p)
	rollback := keeper.Upgrade.WayBack
	return ok && (rollback == nil || rollback.Follows) && v.Reports[id].Report.Upgrade.Synced != s.Generation.ID
}

// upgradeWaitReason describes what a requested rollback or the finishing of an upgrade is waiting for, or returns "".
func upgradeWaitReason(s State, v View, p Policy) string {
	upgrade := s.Upgrade
	if upgrade.Stage != StageUndoing && upgrade.Stage != StageFinishing {
		return ""
	}
	for _, m := range s.dataMembers() {
		r, ok := v.report(m.ID, p)
		rollback := r.Upgrade.WayBack
		switch {
		case !ok:
			return fmt.Sprintf("%s is unreachable", m.ID)
		case upgrade.Stage == StageFinishing:
		case rollback != nil && rollback.Undo == upgrade.Undo && rollback.Trouble != "":
			return fmt.Sprintf("on %s: %s", m.ID, rollback.Trouble)
		case rollback != nil && rollback.Undo == upgrade.Undo && rollback.Follows && rollback.Behind <= uint64(p.MaxGap):
		case m.ID == upgrade.Keeper:
			return fmt.Sprintf("the old version on %s is catching up", m.ID)
		default:
			return fmt.Sprintf("%s is copying the old version's data", m.ID)
		}
	}
	if upgrade.Stage == StageUndoing {
		return refuseBusy(new(newEvaluator(s, v, p)))
	}
	return ""
}

// Limits on how long a planned pause of writes may last before it is reported as an outage.
const (
	upgradeOpeningTime = time.Minute      // Added to Upgrade.MaxPause, which limits only the phases before the upgrade is committed.
	restoreBaseTime    = 10 * time.Minute // The limit for a restore, to which the time to clone a standby is added.
	restoreCloneRate   = 10 << 20         // The assumed speed of that clone, in bytes per second.
)

// plannedPause returns the expected pause of writes during an upgrade, a rollback or a restore. It returns nil if no
// such operation blocks writes, if the pause has taken too long, or if the operation cannot finish without an operator.
func (d *assessment) plannedPause() *explain.PlannedPause {
	op := d.s.Op
	if op == nil || d.s.Primary.Access == AccessOpen || op.Phase == PhaseRecruit {
		return nil
	}
	var size uint64
	stuck := false
	for _, m := range d.s.dataMembers() {
		r, reachable := d.v.report(m.ID, d.p)
		size, stuck = max(size, r.DataBytes), stuck || reachable && r.Order.Stuck
	}
	var pause explain.PlannedPause
	switch up := d.s.Upgrade; {
	case op.Kind == KindRestore:
		cloning := time.Duration(size/restoreCloneRate) * time.Second
		pause = explain.PlannedPause{Operation: "restore", Until: op.Began.Add(restoreBaseTime + cloning)}
	case op.Kind == KindUpgrade && up != nil:
		pause = explain.PlannedPause{Operation: "major upgrade", Until: up.Closed.Add(up.MaxPause + upgradeOpeningTime)}
	case op.Kind == KindUndo && up != nil:
		pause = explain.PlannedPause{Operation: "rollback", Until: up.Closed.Add(up.MaxPause + upgradeOpeningTime)}
	default:
		return nil
	}
	unreachable := d.unreachableNodes()
	tooFewNodes := slices.Contains(unreachable, op.To) || len(d.s.dataMembers())-len(unreachable) <= op.Sync.K
	if stuck || tooFewNodes || !d.v.Wall.Before(pause.Until) {
		return nil
	}
	return &pause
}
