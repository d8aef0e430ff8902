package failover

import (
	"cmp"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// An upgrade or a rollback is aborted if it pauses writes for longer than a maximum. These are the default and the
// limits of that maximum.
const (
	UsualMaxPause   = 30 * time.Second // The default.
	minUpgradePause = time.Second
	maxUpgradePause = time.Hour
)

// BeginUpgrade starts an upgrade to another major version of PostgreSQL. It returns a *RefusedError unless all nodes are
// healthy, and there are enough nodes for one (Upgrade.Keeper) to keep the old version while the others acknowledge writes.
// A single node converts its own data instead, and keeps nothing for a rollback.
// The argument maxPause limits the pause of writes, and 0 selects UsualMaxPause.
func BeginUpgrade(s State, v View, p Policy, major int, maxPause time.Duration, reason string) (State, error) {
	d := newRequest(s.clone(), v, p)
	r, _ := v.report(s.Primary.Node, p)
	from, _ := pgcluster.ParseVersion(r.Version) // refuseUpgrade rejects an unknown version.
	// Just after a change of version, the primary may not report its version yet.
	from.Major = cmp.Or(from.Major, s.Generation.Major)
	if why := cmp.Or(refuseMaxPause(maxPause), refuseUpgrade(&d.evaluator, from.Major, major)); why != "" {
		return s, &RefusedError{why}
	}
	to, refusals := d.switchoverTarget(r, "", flawMinor)
	if s.SingleNode {
		to = r.Node
	}
	if to == "" {
		return s, &RefusedError{formatRefusals(refusals)}
	}
	var others []pgcluster.NodeID
	for _, m := range s.dataMembers() {
		if m.ID != r.Node && m.ID != to && m.Delay == 0 && d.isCaughtUp(r, m.ID) {
			others = append(others, m.ID)
		}
	}
	u := upgrader{&d.decision}
	if !u.hasEnoughStandbys(others) {
		k := u.syncRuleFor(nil).K
		return s, &RefusedError{fmt.Sprintf("the upgrade needs %d streaming standbys that can be synchronous, because the primary keeps the old version, "+
			"one standby becomes the new primary, and its commits wait for %d more: add a temporary node with pgctl node add", k+1, k)}
	}
	d.beginOperation(Operation{
		Kind: KindUpgrade, From: r.Node, To: to, Todo: others,
		Reason: fmt.Sprintf("from PostgreSQL %d to %d: %s", from.Major, major, cmp.Or(reason, defaultReason)),
	}, PhasePrepare)
	d.s.Upgrade = &Upgrade{ID: d.s.Op.ID, From: from.Major, To: major, Keeper: r.Node, MaxPause: cmp.Or(maxPause, UsualMaxPause)}
	u.setStage(StageUpgrading)
	if s.SingleNode {
		d.s.Upgrade.Keeper = ""
		return d.s, nil
	}
	if level := s.Settings.Postgres[walLevel]; level != "logical" { // Rollback replication needs the new version to start with wal_level = logical.
		d.s.Upgrade.Level = &level
		u.setWALLevel("logical")
	}
	return d.s, nil
}

// refuseMaxPause returns the reason why d is invalid as the maximum pause of writes, or "". Zero selects the default.
func refuseMaxPause(d time.Duration) string {
	if d != 0 && (d < minUpgradePause || d > maxUpgradePause) {
		return fmt.Sprintf("the maximum pause %s is out of range: use %s to %s", d, minUpgradePause, maxUpgradePause)
	}
	return ""
}

// refuseBusy returns the reason why the cluster is not ready for an upgrade or a rollback, or "".
func refuseBusy(d *evaluator) string {
	s := d.s
	r, ok := d.v.report(s.Primary.Node, d.p)
	switch {
	case s.Op != nil:
		return s.Op.busyReason()
	case s.Primary.Access != AccessOpen || !ok || !r.Running():
		return noOpenPrimary
	case s.Paused != nil:
		return "the cluster is paused: run pgctl resume first"
	case s.Trial != nil:
		return "a settings trial is running: wait until the trial ends"
	case s.Backups != nil && s.Backups.Job != nil && s.Backups.Job.Kind == pgcluster.JobRestore:
		return "a restore is running: wait until it ends, or run pgctl backup cancel"
	case s.SingleNode && !s.hasOnlyPrimary():
		return "in single-node mode, only a node without standbys can be upgraded: remove the standby, or add a third node"
	case s.Sync.Pending != nil || (s.Sync.Durable.K == 0 && !s.SingleNode) || countStreaming(r, s.Sync.Durable) < len(s.Sync.Durable.Members):
		return "a synchronous standby is not streaming, the sync set is changing, or commits wait for no standby: see pgctl status"
	case len(r.Unready) > 0:
		return fmt.Sprintf("%s: %s", r.Node, words.ShortList(r.Unready))
	case len(r.LogicalSlots) > 0:
		return fmt.Sprintf("logical slots do not survive a change of the major version, so their consumers would miss changes: "+
			"let the consumers catch up, then drop %s", words.ShortList(r.LogicalSlots))
	}
	return ""
}

// refuseUpgrade returns the reason why an upgrade between two major versions cannot start, or "". The argument from is
// 0 if the running version is unknown.
func refuseUpgrade(d *evaluator, from, to int) string {
	if refusal := d.s.refuseWithSecondSite("a major upgrade"); refusal != "" {
		return refusal
	}
	s := d.s
	if s.Upgrade.isUnfinished() && s.Op == nil {
		return fmt.Sprintf("the upgrade to PostgreSQL %d is not finished: see pgctl upgrade", s.Upgrade.To)
	}
	if why := refuseBusy(d); why != "" {
		return why
	}
	next, err := pgcluster.ParseVersion(fmt.Sprint(to))
	switch {
	case from == 0:
		return fmt.Sprintf("%s has not reported its PostgreSQL version yet: try again", s.Primary.Node)
	case to <= from || err != nil:
		return fmt.Sprintf("the cluster runs PostgreSQL %d: specify a newer major version", from)
	case !next.SyncsSlots:
		return fmt.Sprintf("with PostgreSQL %d, rollback replication would not survive a failover: xpd supports %s", to, pgcluster.TriedVersions())
	case s.Backups != nil && s.Backups.Job != nil:
		return fmt.Sprintf("a backup job (%s) is running: wait until it ends, or run pgctl backup cancel", s.Backups.Job.Kind)
	}
	for _, m := range s.Members {
		r, ok := d.v.report(m.ID, d.p)
		switch a, absent := s.Absent[m.ID]; {
		case !ok:
			return fmt.Sprintf("%s is unreachable: bring the node back, or run pgctl node remove %[1]s", m.ID)
		case !r.Upgrades:
			return fmt.Sprintf("xpd on %s is too old to support major upgrades of PostgreSQL: update xpd on all nodes first", m.ID)
		case absent:
			return fmt.Sprintf("%s is out of service (%s): run %s first", m.ID, a, a.Ends(m.ID))
		case m.Leaving:
			return fmt.Sprintf("%s is being removed", m.ID)
		}
	}
	return ""
}

// refuseStage returns a refusal unless the old version is being kept for a rollback, in which case it returns "".
func refuseStage(s State, v View, p Policy) string {
	if s.Upgrade != nil && s.Upgrade.Stage == StageUpgraded {
		return ""
	}
	return "no old version is available for a rollback; " + DescribeUpgrade(s, v, p).Text
}

// FinishUpgrade starts to delete the old version's data. It returns a *RefusedError unless that data is being kept and
// the new version acknowledges writes.
func FinishUpgrade(s State, v View, p Policy, reason string) (State, error) {
	d := newRequest(s.clone(), v, p)
	status := newAssessment(s, v, p)
	switch why, blocker := refuseStage(s, v, p), status.writeBlocker(); {
	case why != "":
		return s, &RefusedError{why}
	case s.Op != nil:
		return s, &RefusedError{s.Op.busyReason()}
	case blocker != nil:
		return s, &RefusedError{fmt.Sprintf("cannot delete the old version's data while writes are %s, because a rollback may need that data", explain.Writes(blocker))}
	}
	upgrader{&d.decision}.setStage(StageFinishing)
	d.s.Generation.Keeper, d.s.Upgrade.Reason = "", ""
	d.record(Event{
		At: v.Wall, Epoch: s.Primary.Epoch, Kind: "upgrade finished", Node: s.Upgrade.Keeper,
		Reason: fmt.Sprintf("deleting the data of PostgreSQL %d: %s", s.Upgrade.From, cmp.Or(reason, defaultReason)),
	})
	return d.s, nil
}

// UndoUpgrade starts to prepare a rollback to the old version that keeps all writes since the upgrade. The rollback is
// aborted if the node that keeps the old version finds that writes would be lost.
func UndoUpgrade(s State, v View, p Policy, maxPause time.Duration, reason string) (State, error) {
	d := newRequest(s.clone(), v, p)
	if why := cmp.Or(refuseMaxPause(maxPause), refuseStage(s, v, p), refuseBusy(&d.evaluator)); why != "" {
		return s, &RefusedError{why}
	}
	up := d.s.Upgrade
	_, member := s.Member(up.Keeper)
	switch _, ok := v.report(up.Keeper, p); {
	case up.Diverged:
		return s, &RefusedError{"the upgrade cannot be rolled back: " + divergedText + ". Run pgctl upgrade --finish"}
	case !member:
		return s, &RefusedError{fmt.Sprintf("%s had the old version and was removed, so a rollback is impossible: run pgctl upgrade --finish", up.Keeper)}
	case !ok:
		return s, &RefusedError{fmt.Sprintf("%s keeps the old version for the rollback, but is unreachable: start xpd on that node or fix its network",
			up.Keeper)}
	case s.notPromotable(up.Keeper):
		return s, &RefusedError{fmt.Sprintf("%s has the old version and would become primary, but is out of service or tagged nofailover", up.Keeper)}
	}
	up.Undo, up.MaxPause, up.Reason = d.nextID(), cmp.Or(maxPause, UsualMaxPause), ""
	upgrader{&d.decision}.setStage(StageUndoing)
	d.record(Event{
		At: v.Wall, Epoch: s.Primary.Epoch, Kind: "undo asked", Node: up.Keeper,
		Reason: fmt.Sprintf("rollback to PostgreSQL %d: %s", up.From, cmp.Or(reason, defaultReason)),
	})
	return d.s, nil
}

// CancelUpgrade aborts the running upgrade or rollback. It returns a *RefusedError if there is none, or if it has
// passed its point of no return.
func CancelUpgrade(s State, v View, p Policy, reason string) (State, error) {
	switch up := s.Upgrade; {
	case s.Generation.Fresh:
		return s, &RefusedError{fmt.Sprintf("it is too late to cancel: the cluster has switched to PostgreSQL %d and is about to accept writes", s.Generation.Major)}
	case up == nil || (up.Stage != StageUpgrading && up.Stage != StageUndoing):
		return s, &RefusedError{"no upgrade or rollback is running; " + DescribeUpgrade(s, v, p).Text}
	}
	d := newRequest(s.clone(), v, p)
	upgrader{&d.decision}.abort("cancelled: " + cmp.Or(reason, defaultReason))
	return d.s, nil
}
