// Package failovertest runs failover.Decide against a simulated cluster. The simulation is seeded, single-threaded and
// runs in virtual time, so a failing history (one simulated run) can be replayed.
//
// The model replaces everything around the decision rules of package failover, and is at least as hostile as reality:
//
//   - PostgreSQL is a list of WAL records on each node. All records have the same size,
//     so an LSN is the length of the list, and two timelines that fork at the same LSN
//     have the same number. Each walsender has its own copy of the sync rule and reloads
//     it late. As in SyncRepReleaseWaiters, the walsender alone decides when a commit is
//     acknowledged. Each standby has one slot, and so at most one walsender. Waiting
//     commits survive a crash. A standby checks only timeline numbers and LSNs. A long record
//     takes two entries of the list. A standby that has only the first entry drops that
//     entry when it restarts or is promoted.
//   - The agent, which runs a node's PostgreSQL, carries out orders (the leader's commands)
//     by the contract of pgcluster.OrderKind, one slow step at a time.
//     It can die between any two steps. Its pledge (the promise to reject older epochs)
//     and the epochs in which it was last a primary and a standby survive.
//   - Raft is an atomic register with a changing leader. A deposed leader keeps sending
//     orders for a while. Its saves appear to fail, but may still be committed.
//   - The network delays, duplicates, drops and reorders messages, and partitions links
//     in one or both directions.
//   - Clients write through the pool of any node, to the primary in that node's possibly
//     stale state. They also read: a row that a session saw counts as acknowledged once
//     a later commit of the session is acknowledged.
//
// With Options.ReplaceData, an operator also restores the cluster, upgrades it, and rolls back, finishes or cancels
// upgrades. The model then includes the WAL archive, backup jobs, the agent's upgrade steps, and the old version with
// its logical subscription. The work that needs no order follows each node's own copy of the cluster state, which may
// be stale.
//
// With Options.StandbyNodes, two such clusters form an active site and a standby site. The model then includes the relay
// and its cascade, site reports that are late, stale or lost, partitions between the sites, the loss of a site, site
// switchovers and forced promotions. WAL is never recycled, so a relay never needs the backup repository.
//
// The model tracks every acknowledged commit by identity. A failed check names the invariant of package failover (I1 to
// I14), or starts with "lost" (an acknowledged commit is missing), "diverged" (two nodes have conflicting WAL),
// "operator" (an operator's restriction was ignored) or "stuck" (the cluster did not recover).
package failovertest
