package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// UpgradeStatus is where the last upgrade stands. Without one only Text is set.
type UpgradeStatus struct {
	Upgrade

	Phase   Phase              `json:"phase,omitempty"` // of its operation, or of the one that opens the cluster again
	Step    string             `json:"step,omitempty"`  // what is waited for
	WayBack *pgcluster.WayBack `json:"way_back,omitempty"`
	Fragile bool               `json:"fragile,omitempty"` // a change of primary now might end the way back
	Text    string             `json:"text"`              // all of it for people, and what they can do
}

// Busy reports whether the cluster is working on it.
func (u UpgradeStatus) Busy() bool {
	return u.Phase != "" || u.Stage == StageUpgrading || u.Stage == StageUndoing || u.Stage == StageFinishing
}

// DescribeUpgrade returns it as s and v show it.
func DescribeUpgrade(s State, v View, p Policy) UpgradeStatus {
	if s.Upgrade == nil {
		return UpgradeStatus{Text: explain.Upgrade{}.String()}
	}
	out := UpgradeStatus{Upgrade: *s.Upgrade}
	if op := s.Op; op != nil && (s.converting() || !out.Closed.IsZero()) {
		out.Phase = op.Phase
		if r, ok := v.report(op.To, p); ok && !r.Order.Done && r.Order.Step != "" && r.Order.Step != "accepted" && op.Phase != PhaseCheckpoint {
			out.Step = fmt.Sprintf("%s is %s", op.To, r.Order.Step)
		}
	} else {
		out.Step = awaitedByUpgrade(s, v, p)
	}
	switch r, ok := v.report(out.Keeper, p); {
	case s.Generation.Keeper == "":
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

// endsWayBack reports whether a promotion of id would end a way back that is about to be safe from that.
func endsWayBack(s State, v View, p Policy, id pgcluster.NodeID) bool {
	keeper, ok := v.report(s.Generation.Keeper, p)
	way := keeper.Upgrade.WayBack
	return ok && (way == nil || way.Follows) && v.Reports[id].Report.Upgrade.Synced != s.Generation.ID
}

// awaitedByUpgrade says what keeps an undoing from beginning, or an upgrade from being finished.
func awaitedByUpgrade(s State, v View, p Policy) string {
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
		return refuseBusy(new(look(s, v, p)))
	}
	return ""
}
