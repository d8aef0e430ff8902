package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Restart restarts PostgreSQL on node id, or on all nodes in turn if id is empty, so that pending settings take effect.
// It returns a *RefusedError during another operation, or if a node cannot be restarted now.
//
// Standbys restart first, each as soon as the others can acknowledge commits without it. The primary is last: it
// switches over to a standby and restarts as it rejoins. Some settings, such as max_connections, must not be lower on a
// standby than on the primary. If such a setting decreases, the primary restarts first, without a switchover. If another
// such setting increases at the same time, the standbys restart both before and after the primary.
func Restart(s State, v View, p Policy, id pgcluster.NodeID, reason string) (State, error) {
	d := newRequest(s.clone(), v, p)
	if refusal := d.refuseRestart(id); refusal != "" {
		return s, &RefusedError{refusal}
	}
	if reason == "" {
		reason = defaultReason
	}
	op := Operation{Kind: KindRestart, From: s.Upstream(), Todo: []pgcluster.NodeID{id}, Reason: reason}
	if id == "" {
		op.Todo, op.All = d.restartOrder(), true
	}
	d.beginOperation(op, PhaseRestart)
	return d.s, nil
}

// refuseRestart returns the reason why node id, or all nodes if id is empty, cannot be restarted now, or "". Among the pending
// settings that must not be lower on a standby than on the primary, Report.Lower lists the decreases and Report.Higher the increases.
func (d *request) refuseRestart(id pgcluster.NodeID) string {
	primary := d.s.Upstream()
	r, ok := d.v.report(primary, d.p)
	m, known := d.s.Member(id)
	switch {
	case d.s.Op != nil:
		return d.s.Op.busyReason()
	case d.s.isFenced(primary):
		return fmt.Sprintf("the primary %s is fenced: run %s first", primary, d.s.Absent[primary].Ends(primary))
	case d.s.Primary.Access != AccessOpen && !d.s.IsStandbySite():
		return noOpenPrimary
	case !ok || !r.Running():
		return fmt.Sprintf("the primary %s is unreachable or not running", primary)
	case id != "" && (!known || !m.Data()):
		return fmt.Sprintf("the cluster has no node %q that runs PostgreSQL", id)
	case len(r.Unready) > 0:
		return fmt.Sprintf("%s: %s", primary, words.ShortList(r.Unready))
	case d.s.isAbsent(id):
		return fmt.Sprintf("%s is out of service: %s", id, d.s.Absent[id])
	case id != "" && id != primary && !d.isCaughtUp(r, id) && !d.v.Reports[id].Report.Delaying:
		return fmt.Sprintf("%s is not streaming from %s", id, primary)
	case id != "" && id != primary && len(r.Lower) > 0:
		return fmt.Sprintf("%s is being lowered: restart the primary %s before its standbys, or restart all nodes", words.ShortList(r.Lower), primary)
	case id == primary && len(r.Lower) > 0 && len(r.Higher) > 0:
		return fmt.Sprintf("%s is being lowered and %s raised, and the standbys must get the raised value first: restart all nodes",
			words.ShortList(r.Lower), words.ShortList(r.Higher))
	}
	for _, m := range d.s.dataMembers() {
		f, ok := d.v.report(m.ID, d.p)
		if ok && (id == "" || id == m.ID || m.ID == primary) && f.Config < d.s.Settings.Version {
			return fmt.Sprintf("%s has not written the latest settings yet", m.ID)
		}
		if ok && id == primary && m.ID != primary && len(r.Unlogged) > 0 && len(r.Higher) > 0 && len(f.Higher) > 0 {
			return fmt.Sprintf("%s stays primary to keep its unlogged tables, so the standbys must get the raised %s first: restart all nodes",
				primary, words.ShortList(r.Higher))
		}
	}
	return ""
}

// SettingsPending reports whether a reachable node has not loaded the latest settings, while no operation or trial is
// running. Restart and Try refuse requests in that condition, which normally ends within a second.
func SettingsPending(s State, v View, p Policy) bool {
	if s.Op != nil || s.Trial != nil {
		return false
	}
	return slices.ContainsFunc(s.dataMembers(), func(m pgcluster.Member) bool {
		r, reporting := v.report(m.ID, p)
		return reporting && r.Config < s.Settings.Version
	})
}

// restartOrder returns the running nodes in the order of a rolling restart.
func (d *request) restartOrder() []pgcluster.NodeID {
	primary := d.s.Upstream()
	var async, sync []pgcluster.NodeID
	for _, m := range d.s.Members {
		switch _, ok := d.v.standby(m.ID, d.p); {
		case !ok || m.ID == primary || m.Leaving || d.s.isAbsent(m.ID):
		case d.s.Sync.target().Has(m.ID):
			sync = append(sync, m.ID)
		default:
			async = append(async, m.ID)
		}
	}
	standbys, first := slices.Concat(async, sync), []pgcluster.NodeID{primary}
	switch r, _ := d.v.report(primary, d.p); {
	case len(r.Lower) == 0:
		return append(standbys, primary)
	case len(r.Higher) == 0:
		return append(first, standbys...)
	default: // A standby applies the lowered settings at its second restart. Until then, its agent holds them back.
		return slices.Concat(standbys, first, standbys)
	}
}
