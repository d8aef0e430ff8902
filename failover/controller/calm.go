package controller

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// While all is well, nodes are asked and decisions are made at a slower pace. What changes a report
// is told at once all the same. What only grows in it, such as a silence or a stall, ends the calm
// long before it counts for a failover (TestCalm_endsInTime).
const (
	calmPoll     = 500 * time.Millisecond // in place of longPoll
	calmInterval = 250 * time.Millisecond // in place of interval
	alertPoll    = 100 * time.Millisecond // while a failover may wait for what standbys say next
	alertFor     = 3 * time.Second
	overdue      = calmPoll + 150*time.Millisecond
	unheard      = 750 * time.Millisecond // a primary with its xpd is heard more often
)

// calm reports whether nothing is under way, and all nodes are well and have said so lately.
func (o *observer) calm(s failover.State) bool {
	if s.Op != nil || s.Sync.Pending != nil || s.Primary.Access != failover.AccessOpen {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Since(o.start)
	for _, m := range s.Members {
		seen, ok := o.reports[m.ID]
		if !ok || now-seen.At > overdue || !m.Witness && !well(seen.Report) {
			return false
		}
	}
	return true
}

// fallsSilent reports whether the report of a node is overdue, but not for long yet.
func (o *observer) fallsSilent(id pgcluster.NodeID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen, ok := o.reports[id]
	age := time.Since(o.start) - seen.At
	return ok && age > overdue && age < alertFor
}

func well(r pgcluster.Report) bool {
	hears := r.Role == pgcluster.RolePrimary || r.Receiver.Streaming && r.Receiver.HeardAgo < unheard
	return hears && r.Running() && r.Order.Done && r.WriteRefused == nil && r.AnsweredAgo < unheard &&
		max(r.ConnectStalled, r.WriteStalled, r.DataStalled) == 0
}
