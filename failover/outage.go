package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Thresholds for recording a period without a Raft leader.
const (
	minOutage         = 10 * time.Second // A shorter period is a normal election.
	outageReportDelay = 3 * time.Second  // The wait after the outage, so that every node can report it.
	outageMaxAge      = time.Minute      // An older outage is already recorded or no longer relevant.
	outageDedupWindow = 5 * time.Second  // Less than the time between two outages, and more than the clock skew between leaders.
	outageKind        = "no leader"
)

// recordLeaderOutage records a long period without a Raft leader. It can do so only afterwards, because nothing can be
// committed without a leader. Each node reports when it had contact with a leader, and the outage is the period in
// which no node had contact. The other reports thus overrule a single partitioned node, and a newly started node
// contributes no start time.
func (d *draft) recordLeaderOutage() {
	var reachable []pgcluster.NodeID
	var ended time.Duration    // How long ago the first node regained contact with a leader.
	began := time.Duration(-1) // How long ago the last node lost contact, or -1 if no node reports a loss.
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		if !ok || r.LeaderFor <= 0 {
			continue
		}
		reachable = append(reachable, m.ID)
		regainedAgo := r.LeaderFor + d.v.Now - d.v.Reports[m.ID].At
		ended = max(ended, regainedAgo)
		if ago := regainedAgo + r.Leaderless; r.Leaderless > 0 && (began < 0 || ago < began) {
			began = ago
		}
	}
	lasted := (began - ended).Round(time.Second)
	if began < 0 || lasted < minOutage || ended < outageReportDelay || ended > outageMaxAge {
		return
	}
	end := d.v.Wall.Add(-ended)
	if slices.ContainsFunc(d.s.History, func(e Event) bool { return e.Kind == outageKind && e.At.After(end.Add(-outageDedupWindow)) }) {
		return
	}
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: outageKind, Took: lasted,
		Reason: fmt.Sprintf("no Raft leader for %s, until %s: no cluster change or failover was possible; reachable afterwards: %s",
			lasted, explain.Time(end), explain.List(reachable)),
	})
}
