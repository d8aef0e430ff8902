package controller

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// While the cluster is idle and healthy, the controller polls and decides less often. Nodes still report every change
// immediately. A value that merely grows, such as the time without a response or the duration of a disk stall, ends the
// idle mode long before it can cause a failover (a test checks this).
const (
	idlePoll          = 500 * time.Millisecond          // The duration of a long poll for a node's report while idle.
	idleInterval      = 250 * time.Millisecond          // Replaces decisionInterval while idle.
	alertPoll         = 100 * time.Millisecond          // The poll duration while the primary's report is overdue.
	alertWindow       = 3 * time.Second                 // alertPoll applies until the primary's last report is this old.
	overdueAfter      = idlePoll + 150*time.Millisecond // A report this old is overdue.
	maxHealthySilence = 750 * time.Millisecond          // A healthy primary with a running xpd responds more often than this.
)

// isIdle reports whether no change is in progress and every node has recently reported that it is healthy.
func (o *observer) isIdle(s failover.State) bool {
	if s.Op != nil || s.Sync.Pending != nil || s.Primary.Access != failover.AccessOpen {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Since(o.start)
	for _, m := range s.Members {
		observation, ok := o.reports[m.ID]
		if !ok || now-observation.At > overdueAfter || !m.Witness && !isHealthy(observation.Report) {
			return false
		}
	}
	return true
}

// isNewlyOverdue reports whether the report of node id is overdue, and younger than alertWindow.
func (o *observer) isNewlyOverdue(id pgcluster.NodeID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	observation, ok := o.reports[id]
	age := time.Since(o.start) - observation.At
	return ok && age > overdueAfter && age < alertWindow
}

// isHealthy reports whether a data node's report shows a responsive server with no unfinished order and no stall.
func isHealthy(r pgcluster.Report) bool {
	replicates := r.Role == pgcluster.RolePrimary || r.Receiver.Streaming && r.Receiver.HeardAgo < maxHealthySilence
	responds := r.Running() && r.AnsweredAgo < maxHealthySilence
	writable := r.WriteRefused == nil && max(r.ConnectStalled, r.WriteStalled, r.DataStalled) == 0
	return replicates && responds && r.Order.Done && writable
}
