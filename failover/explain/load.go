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
	return "look at the disk and the processors of " + List(ids) + ", and at the network between there and the primary"
}

// checkSlowStandbys reports slow standbys that delay commits now, or would after the loss of another standby.
func (ck *checker) checkSlowStandbys(primary pgcluster.Report) {
	senders := slices.DeleteFunc(slices.Clone(primary.Senders), func(s pgcluster.Sender) bool { return !s.Streaming || s.SyncPriority == 0 })
	if primary.Node != ck.Primary || ck.K == 0 || len(senders) < ck.K {
		return
	}
	slices.SortStableFunc(senders, func(a, b pgcluster.Sender) int { return cmp.Compare(a.Slow, b.Slow) })
	commits := senders[ck.K-1].Slow
	for _, s := range senders {
		problem := "is a slow standby: it takes " + words.Elapsed(s.Slow) + " to confirm what the primary has written"
		do := MendStandby([]pgcluster.NodeID{s.Node}) + "; pgctl top shows what requests wait for"
		switch {
		case commits >= slowCommit && s.Slow >= slowCommit:
			sev := finding.SeverityWarning
			if commits >= criticalLatency {
				sev = finding.SeverityCritical
			}
			ck.add(CodeSlowStandby, sev, s.Node, problem+", and every commit waits "+words.Elapsed(commits)+" for a standby", do)
		case s.Slow >= criticalLatency:
			ck.add(CodeSlowStandby, finding.SeverityWarning, s.Node, problem+"; commits do not wait for it as long as others are faster", do)
		}
	}
}

// Holders describes the top three users of a pool's connections.
func Holders(u pgcluster.PoolUse) string {
	var parts []string
	for _, h := range u.Holders[:min(len(u.Holders), 3)] {
		parts = append(parts, fmt.Sprintf("%d by %s (for up to %s)", h.Count, h.Name, words.Brief(h.Longest)))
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
		return "have callers send fewer " + u.Holders[0].Name + " at a time, or find out why their statements take long"
	}
	return "find out why the statements that have them take long"
}

func (ck *checker) checkPool(r pgcluster.Report) {
	if r.Pool == nil {
		return
	}
	sev := finding.SeverityWarning
	problem := "its pool is exhausted: " + Exhausted(*r.Pool)
	if q := r.Requests; q != nil && (q.P95 >= criticalLatency || q.Failed > 0) {
		sev = finding.SeverityCritical
		problem += "; requests for treatments and events take " + words.Brief(q.P95)
		if q.Failed > 0 {
			problem += fmt.Sprintf(", and %d of %d fail", q.Failed, q.Count)
		}
	}
	ck.add(CodePool, sev, r.Node, problem, MendPool(*r.Pool)+": pgctl top shows them")
}
