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

	Phase   Phase              `json:"phase,omitempty"` // The phase of the upgrade's operation, or of the operation that reopens the cluster.
	Step    string             `json:"step,omitempty"`  // The step that the upgrade is waiting for.
	WayBack *pgcluster.WayBack `json:"way_back,omitempty"`
	Fragile bool               `json:"fragile,omitempty"` // True if a change of the primary could now make a rollback impossible.
	Text    string             `json:"text"`              // A readable summary with the possible next actions.
}

// Busy reports whether the cluster is running, rolling back or finishing the upgrade.
func (u UpgradeStatus) Busy() bool {
	return u.Phase != "" || u.Stage == StageUpgrading || u.Stage == StageUndoing || u.Stage == StageFinishing
}

// DescribeUpgrade returns the status of the latest major upgrade.
func DescribeUpgrade(s State, v View, p Policy) UpgradeStatus {
	if s.Upgrade == nil {
		return UpgradeStatus{Text: explain.Upgrade{}.String()}
	}
	out := UpgradeStatus{Upgrade: *s.Upgrade}
	if op := s.Op; op != nil && (s.isConverting() || !out.Closed.IsZero()) {
		out.Phase = op.Phase
		if r, ok := v.report(op.To, p); ok && !r.Order.Done && r.Order.Step != "" && r.Order.Step != "accepted" && op.Phase != PhaseCheckpoint {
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
		out.WayBack = &pgcluster.WayBack{Trouble: "its node is silent"}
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
	way := keeper.Upgrade.WayBack
	return ok && (way == nil || way.Follows) && v.Reports[id].Report.Upgrade.Synced != s.Generation.ID
}

// upgradeWaitReason describes what a requested rollback or the finishing of an upgrade is waiting for, or returns "".
func upgradeWaitReason(s State, v View, p Policy) string {
	up := s.Upgrade
	if up.Stage != StageUndoing && up.Stage != StageFinishing {
		return ""
	}
	for _, m := range s.dataMembers() {
		r, ok := v.report(m.ID, p)
		way := r.Upgrade.WayBack
		switch {
		case !ok:
			return fmt.Sprintf("%s is silent", m.ID)
		case up.Stage == StageFinishing:
		case way != nil && way.Undo == up.Undo && way.Trouble != "":
			return fmt.Sprintf("on %s: %s", m.ID, way.Trouble)
		case way != nil && way.Undo == up.Undo && way.Follows && way.Behind <= uint64(p.MaxGap):
		case m.ID == up.Keeper:
			return fmt.Sprintf("the old version on %s catches up", m.ID)
		default:
			return fmt.Sprintf("%s copies the old version", m.ID)
		}
	}
	if up.Stage == StageUndoing {
		return refuseBusy(new(newEvaluator(s, v, p)))
	}
	return ""
}

// The time that a planned pause may take before it counts as an outage.
const (
	upgradeOpeningTime = time.Minute      // beyond MaxPause, which bounds only the phases before the commit
	restoreBaseTime    = 10 * time.Minute // plus the time to clone a standby
	restoreCloneRate   = 10 << 20         // bytes per second
)

// plannedPause returns the pause of an upgrade, a rollback or a restore. It returns nil if there is
// none, if the pause takes too long, or if the operation cannot finish without an operator.
func (d *assessment) plannedPause() *explain.PlannedPause {
	op := d.s.Op
	if op == nil || d.s.Primary.Access == AccessOpen || op.Phase == PhaseRecruit {
		return nil
	}
	var size uint64
	stuck := false
	for _, m := range d.s.dataMembers() {
		r, heard := d.v.report(m.ID, d.p)
		size, stuck = max(size, r.DataBytes), stuck || heard && r.Order.Stuck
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
	silent := d.silentNodes()
	lacksNodes := slices.Contains(silent, op.To) || len(d.s.dataMembers())-len(silent) <= op.Sync.K
	if stuck || lacksNodes || !d.v.Wall.Before(pause.Until) {
		return nil
	}
	return &pause
}
