package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// mayLoseCommits reports whether the primary that the running operation starts may lack acknowledged commits.
func (s State) mayLoseCommits() bool {
	op := s.Op
	if op == nil {
		return false
	}
	adoptsRestoredData := op.Kind == KindAdopt && s.Backups != nil // See inheritSettings.
	return op.Forced != nil || s.isForcingTakeover() || op.Kind == KindRestore || adoptsRestoredData
}

// warnAboutSubscriptions returns the warning for the plan of a promotion that may lose commits.
func (d *snapshot) warnAboutSubscriptions() []string {
	var names []string
	for _, m := range d.s.dataMembers() {
		names = append(names, d.v.Reports[m.ID].Report.Subscriptions...)
	}
	if slices.Sort(names); len(names) == 0 {
		return nil
	}
	return []string{"these subscriptions would be disabled, because their publishers do not send lost rows again: " + words.ShortList(slices.Compact(names))}
}

// canReplayArchive reports whether some reachable node could replay the WAL in the backup repositories.
func (d *snapshot) canReplayArchive() bool {
	return slices.ContainsFunc(d.s.dataMembers(), func(m pgcluster.Member) bool {
		r, _ := d.v.report(m.ID, d.p)
		return r.ReplaysArchive
	})
}
