// Package controller drives the state machine of package failover. It observes the nodes, calls failover.Decide,
// failover.AdvanceTrial and failover.AdvanceBackups, saves the new state in Raft, and only then sends the resulting
// orders. An order is a command to the agent that manages a node's PostgreSQL.
//
// Every node observes continuously, so that a new leader has evidence immediately. A node decides and sends orders only
// after it has won leadership and passed a Raft barrier, and only until the term changes. Each order carries the epoch,
// the term and the index of the state. Nodes reject orders that are older than one they have seen, so an order that is
// still in flight when leadership is lost does no harm.
//
// The controller also keeps Raft leadership off the primary's host, so that one host failure does not require both an
// election and a failover.
package controller
