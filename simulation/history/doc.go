// Package history checks the consistency of the operations that a cluster's clients observed.
//
// WriteOnce checks that the observations of each write-once value are linearizable, with the final table contents as
// the last read. Ledger bypasses the service and writes directly to the PostgreSQL servers of all nodes at once, like a
// client that ignores failovers. It checks that no acknowledged commit is lost, that only one node acknowledged commits
// on each timeline, and that the WAL order matches the order that clients observed.
//
// Only tests import this package.
package history
