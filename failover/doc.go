// Package failover decides which node is the primary of a PostgreSQL cluster, which standbys must confirm a commit, and
// how the primary role moves.
//
// The package is a pure state machine. Decide takes the State from Raft and a View of the nodes, and returns the next
// State and the resulting orders. It does no I/O, starts no goroutine and reads no clock, so tests and a simulator can
// drive every path. The driver (failover/controller) saves a changed state before it sends the orders that depend on
// that state.
//
// # Terms
//
//   - The epoch is a fencing token that increases whenever a node becomes primary.
//   - A primary is open if it accepts clients, and closed otherwise. An epoch has opened once its primary was open.
//   - The agent is the part of each node's xpd that manages PostgreSQL. It sends reports and carries out orders.
//   - The sync set is the set of standbys whose confirmations count toward a commit, and k of them must confirm. The
//     set and k together are the sync rule.
//   - A pledge is a node's durable promise to reject orders and WAL from older epochs. To recruit a node is to ask it
//     for a pledge.
//   - The barrier is a small commit that the standbys of a new primary must acknowledge before the primary opens.
//   - The floor is the lowest WAL position that a standby must have reached to be promoted. The floor is the end of a
//     complete WAL record, because a standby can drop a partial record.
//   - The lineage is the record of the timelines and epochs that wrote a node's WAL.
//   - A stamp is the sequence number of an order: its epoch, Raft term and Raft index.
//
// # Files
//
//	step.go        Decide, and the phases that most operations share
//	layers.go      the types that divide the rules into layers
//	evidence.go    failure detection; cooldown.go delays repeated failovers
//	choose.go      the choice of the node to promote
//	replay.go      the replay of archived WAL before a forced promotion
//	fitness.go     the check of whether a node is fit to be primary
//	syncset.go     the choice of the synchronous standbys
//	rejoin.go      how the other nodes follow the primary
//	trial*.go      AdvanceTrial: trials of settings, which run outside Decide
//	backups.go     AdvanceBackups: the backup schedule; restore.go installs restored data
//	site*.go       the standby site, the site switchover and the forced promotion of a site
//	request_*.go   operator requests and their validation
//	assess*.go     the facts for the status and the findings
//	plan*.go       dry runs of a failover or a switchover
//
// Package failover/explain turns the facts and the plans into text.
//
// # Safety
//
// Safety does not depend on clocks. With synchronous_standby_names = ANY k (S) and n = |S|, a failover recruits n-k+1
// members of S. Each recruit durably pledges to the next epoch and permanently stops streaming from the old primary. At
// least one recruit has every acknowledged commit, and the old primary has too few standbys left to acknowledge another
// commit. A pledge by the stopped old primary can replace all of these pledges.
//
// The simulated histories in failovertest check each of the following invariants wherever it could break. They check I3
// whenever the state, the applied rule, or the set of processes that apply the rule changes.
//
//	I1  The epoch only grows. An agent rejects orders older than its durable stamp.
//	I2  A primary accepts clients only if the state names it as the primary of an open epoch.
//	I3  Let (S, k) be the rule that an open primary applies, to new commits and in each
//	    walsender, and let a failover recruit q members of R. Then k + q > |S ∪ R|,
//	    and one of the sets contains the other.
//	I4  A member of S never streams from an epoch below its pledge.
//	I5  PostgreSQL applies k = 0 only while Raft records k = 0. Then q > |R|, so only the
//	    primary itself can be promoted, or a node that has all of its WAL after the
//	    primary has stopped and pledged.
//	I6  A candidate is at or above the floor, and on the floor's lineage.
//	I7  Neither initdb nor a clone overwrites the data of a primary, and initdb never
//	    runs once the system ID is recorded.
//	I8  Every commit that was acknowledged to a client is in the WAL of every later
//	    primary, at the same position.
//	I9  An upgrade or its rollback keeps every acknowledged commit, whether or not it completes.
//	I10 A restore discards exactly the commits after its target, or changes nothing.
//	I11 The old primary accepts no writes once a restore, upgrade or rollback is committed.
//	I12 Once the faults stop, every restore, upgrade and rollback ends.
//	I13 Without a forced promotion, two sites never both accept writes, and I8 holds across sites.
//	I14 Two primaries that accepted clients, in either site, never give one timeline number to different WAL.
//
// # Phases of the operations
//
//	bootstrap   init ──────────────────────► barrier ─► open
//	failover    recruit ─────► promote ────► barrier ─► open
//	switchover  checkpoint ─► repoint ─► stop ─► promote ─► barrier ─► open
//	adopt       adopt ────────────────────► barrier ─► open
//	restore     close ─► restore ─► adopt ─► barrier ─► open
//	restart     restart (each standby), then like a switchover; or
//	            checkpoint ─► stop ─► recruit ─► promote ─► barrier ─► open ─► restart
//
// A failed promotion returns to recruit with the next epoch. A switchover that fails after standbys were repointed also
// moves to recruit, with the old primary as the preferred candidate. No commit is acknowledged to clients between the
// phase that closes the primary and open, so every step can be repeated safely.
//
// # Changing the sync set
//
// A change that makes a failover recruit more nodes (adding a member, lowering k) goes to Raft first and to PostgreSQL
// second. A change that lets a failover recruit fewer nodes (removing a member, raising k) goes to PostgreSQL first.
// Raft records such a change (Sync.Pending becomes Sync.Durable) once the old rule can acknowledge no more commits and
// all earlier commits satisfy the new rule (Sync.Mark).
//
// A removed member's walsender shows that it no longer counts. PostgreSQL does not show which k a walsender applies, so
// each walsender must first make progress after the rule was loaded (Sync.Past). As a result, the set that a failover
// recruits from always contains the applied set, and the recorded k never exceeds the applied k. Only one change runs
// at a time.
//
// State.K gives the desired k. canBeSync and countByZone determine the members. In ModeAvailable, k is lowered as
// standbys are lost. An operation never raises k.
//
// The same rule can be ordered again after a different rule. Rules are therefore numbered (Sync.Seq), and agents report
// the number back. A report about the earlier use, or about names that a walsender has not loaded, then cannot be
// mistaken for the later use.
//
// # Absent nodes
//
// An operator can exclude a node (State.Absent) for maintenance, to fence it, or to reclone its data. The node first
// leaves the sync set, and is treated like any other node until then. An absent node is never chosen for promotion.
// Each reclone has a number, and the agent makes one copy per number, so a delayed order cannot delete data; see
// docs/internals/decisions/node-maintenance.md.
//
// # WAL lineage
//
// Timeline numbers can repeat: two promotions from the same point create the same number, and PostgreSQL streams
// between the two timelines without noticing. Nodes therefore report the epoch that last wrote to their WAL (Led,
// Followed). A node with WAL from an epoch that never opened is not a candidate later. It is recloned, unless the
// primary descends from the same WAL (Base). A node that may have joined such an epoch since its last report must
// pledge before it is ordered to follow the primary.
package failover
