package agent

import (
	"context"

	"github.com/xpd-platform/xpd/pgcluster"
)

// orders holds the current order.
type orders struct {
	state     *stateFile
	publisher *publisher
	wake      chan struct{} // an order was accepted

	// Guarded by publisher.mu, so that the order and the report on it change together.
	order     pgcluster.Order
	accepted  uint64             // counts orders, so that a result is not given to another
	interrupt context.CancelFunc // ends the attempt under way
	held      bool               // the server died after the order was done: wait for the next
}

func (q *orders) wakeUp() {
	select {
	case q.wake <- struct{}{}:
	default: // it is awake already
	}
}

// leadsByOrder reports whether the node is the primary that it was last ordered to be.
func (q *orders) leadsByOrder() bool {
	q.publisher.mu.Lock()
	o, role := q.order, q.publisher.report.Role
	q.publisher.mu.Unlock()
	st := q.state.get()
	return role == pgcluster.RolePrimary && o.Kind == pgcluster.OrderLead && st.Led == o.Stamp.Epoch && (st.Adopted == nil || st.Adopted.Roles)
}

// retains reports whether the node is a standby that was ordered to be one, or left alone
// as one: while people work on its host it must not fill the disk.
func (q *orders) retains() bool {
	q.publisher.mu.Lock()
	defer q.publisher.mu.Unlock()
	kind := q.order.Kind
	follows := kind == pgcluster.OrderFollow || kind == pgcluster.OrderRestart || kind == pgcluster.OrderRest
	return follows && q.publisher.report.Running() && q.publisher.report.Role == pgcluster.RoleStandby && q.publisher.report.Receiver.Streaming
}
