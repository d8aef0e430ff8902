// Package pool keeps warm connections with prepared statements to every PostgreSQL server of the cluster, and runs
// functions on the open primary, which is the primary while it accepts clients.
//
// A change of primary is one atomic swap ([Pools.Retarget]) that needs no reconnect, no new prepared statements and no
// DNS lookup. Sessions on a hot standby survive its promotion and become writable, and their prepared statements keep
// working. Connections to the old primary are closed immediately, so that no caller keeps waiting for it.
//
// [Pools.Do] returns nil only if the function's writes are certain: the synchronous standbys acknowledged the commit,
// and the epoch, which increases whenever a node becomes primary, is still current. In the following cases the outcome is
// unknown, and the function runs again:
//
//   - The connection was lost during a statement, which may have been the commit.
//   - The commit returned with a warning that its wait for replication was cancelled. Its
//     rows are visible although no standby may have them, and a retry that only reads them
//     would not wait for replication. After such an ambiguous commit, a result is therefore
//     returned only once a later barrier commit is acknowledged. That is sufficient, because
//     standbys flush WAL in order.
//   - The result comes from a past epoch.
//
// The pool never cancels a statement on the server, because cancelling a commit that is waiting for a standby makes its
// rows visible without replication. pgx sends a cancel request when it abandons a connection, so the pool refuses to dial
// for cancel requests.
//
// Package failover decides which node is primary. This package is not a connection pooler for other programs.
package pool
