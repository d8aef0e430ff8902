package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	slowCommit      = 200 * time.Millisecond // Longer than any network round trip within a region.
	criticalLatency = time.Second            // End users notice this latency or give up.
)

// MendStandby returns the remedy for standbys that are slow to confirm commits.
func MendStandby(ids []pgcluster.NodeID) string {
	return "check the disk and CPU load of " + List(ids) + ", and the network connection to the primary"
}

// checkSlowStandbys reports slow standbys that delay commits now, or would after the loss of another standby.
func (ck *checker) checkSlowStandbys(primary pgcluster.Report) {
	senders := slices.DeleteFunc(slices.Clone(primary.Senders), func(s pgcluster.Sender) bool { return !s.Streaming || s.SyncPriority == 0 })
	if primary.Node != ck.Primary || ck.K == 0 || len(senders) < ck.K {
		return
	}
	// A sender's field Slow is the time that its standby takes to confirm WAL.
	slices.SortStableFunc(senders, func(a, b pgcluster.Sender) int { return cmp.Compare(a.Slow, b.Slow) })
	commitLatency := senders[ck.K-1].Slow // A commit waits for the K fastest standbys.
	for _, s := range senders {
		problem := "the standby is slow: it takes " + words.Elapsed(s.Slow) + " to confirm the primary's WAL"
		remedy := MendStandby([]pgcluster.NodeID{s.Node}) + "; run pgctl top to see where requests spend their time"
		switch {
		case commitLatency >= slowCommit && s.Slow >= slowCommit:
			sev := finding.SeverityWarning
			if commitLatency >= criticalLatency {
				sev = finding.SeverityCritical
			}
			ck.add(CodeSlowStandby, sev, s.Node, problem+", and every commit waits "+words.Elapsed(commitLatency)+" for a standby", remedy)
		case s.Slow >= criticalLatency:
			ck.add(CodeSlowStandby, finding.SeverityWarning, s.Node, problem+"; commits do not wait for this standby while other standbys are faster", remedy)
		}
	}
}

// Holders describes the three tasks or HTTP routes that hold the most connections of a pool.
func Holders(u pgcluster.PoolUse) string {
	var parts []string
	for _, h := range u.Holders[:min(len(u.Holders), 3)] {
		parts = append(parts, fmt.Sprintf("%d by %s (for up to %s)", h.Count, h.Name, words.PreciseDuration(h.Longest)))
	}
	return strings.Join(parts, ", ")
}

// Exhausted describes an exhausted pool and the users of its connections.
func Exhausted(u pgcluster.PoolUse) string {
	return strings.TrimSuffix(fmt.Sprintf("all %d connections to the primary are in use, %s", u.Size, Holders(u)), ", ")
}

// MendPool returns the remedy for an exhausted pool.
func MendPool(u pgcluster.PoolUse) string {
	if len(u.Holders) > 0 && strings.Contains(u.Holders[0].Name, " /") { // The holder is an HTTP route: a method and a path.
		return "make clients send fewer concurrent " + u.Holders[0].Name + " requests, or find out why their statements are slow"
	}
	return "find out why the statements that hold the connections are slow"
}

// checkPool reports an exhausted connection pool. The report has a Pool only while the pool is exhausted.
func (ck *checker) checkPool(r pgcluster.Report) {
	if r.Pool == nil {
		return
	}
	sev := finding.SeverityWarning
	problem := "the node's connection pool is exhausted: " + Exhausted(*r.Pool)
	if q := r.Requests; q != nil && (q.P95 >= criticalLatency || q.Failed > 0) {
		sev = finding.SeverityCritical
		problem += "; the p95 latency of assignment and event requests is " + words.PreciseDuration(q.P95)
		if q.Failed > 0 {
			problem += fmt.Sprintf(", and %d of %d requests failed", q.Failed, q.Count)
		}
	}
	ck.add(CodePool, sev, r.Node, problem, MendPool(*r.Pool)+"; pgctl top shows the statements")
}
