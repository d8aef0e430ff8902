package agent

import (
	"context"

	"github.com/xpd-platform/xpd/pgcluster"
)

// orders holds the current order, which is the node's desired state as last sent by the cluster's controller.
type orders struct {
	state     *stateFile
	publisher *publisher
	wake      chan struct{} // wakes the reconcile loop

	// The following fields are guarded by publisher.mu, so that the order and its status change together.
	order          pgcluster.Order
	accepted       uint64             // counts accepted orders, so that a result is not attributed to a later order
	interrupt      context.CancelFunc // cancels the current attempt
	holdAfterCrash bool               // the server crashed after the order was done, so the agent waits for another order
}

func (q *orders) wakeUp() {
	select {
	case q.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// isOrderedPrimary reports whether the node runs as primary, and its current order is a lead order, which makes it the primary.
func (q *orders) isOrderedPrimary() bool {
	q.publisher.mu.Lock()
	o, role := q.order, q.publisher.report.Role
	q.publisher.mu.Unlock()
	st := q.state.get()
	leadsEpoch := o.Kind == pgcluster.OrderLead && st.Led == o.Stamp.Epoch
	rolesExist := st.Adopted == nil || st.Adopted.Roles // an adopted server lacks xpd's roles at first
	return role == pgcluster.RolePrimary && leadsEpoch && rolesExist
}

// isOrderedStandby reports whether the node is a streaming standby under a follow, restart or rest order. A rest order
// tells the agent to leave the node as it is. It is included because the slots must keep advancing during host
// maintenance, or WAL would fill the disk.
func (q *orders) isOrderedStandby() bool {
	q.publisher.mu.Lock()
	defer q.publisher.mu.Unlock()
	kind := q.order.Kind
	follows := kind == pgcluster.OrderFollow || kind == pgcluster.OrderRestart || kind == pgcluster.OrderRest
	return follows && q.publisher.report.Running() && q.publisher.report.Role == pgcluster.RoleStandby && q.publisher.report.Receiver.Streaming
}
