// Package agent runs the PostgreSQL server of a node. It creates the data directory, owns the server process, executes
// the controller's orders and reports the server's state.
//
// The agent makes no decisions. Each [pgcluster.Order] says which node is primary, which upstream a standby follows and
// when clients may write. The agent rejects an order whose stamp is below the stamp that it has stored durably. An
// order describes a desired state, and the agent retries until that state is reached or a newer order arrives. The
// exception is a crashed server, which stays down until an order arrives, because restarting a primary without the
// cluster's consent risks split brain.
//
// # Terms
//
//   - The epoch is a fencing token that increases whenever a node becomes primary.
//   - A stamp determines which of two orders is newer. It consists of the epoch, the Raft term and the Raft index.
//   - A pledge is a node's durable promise to reject orders and WAL from older epochs. A recruit order asks for it.
//   - The rule is the value of synchronous_standby_names.
//   - The barrier is a small commit that a new primary must get acknowledged by its standbys before it admits clients.
//   - A primary is open once ordinary clients can write.
//   - A standby is detached if it has no upstream.
//   - A lineage is a timeline history. Diverged WAL is WAL that a node has, but that the current primary never received.
//   - A generation is the cluster's data between two major upgrades or rollbacks.
//
// # Components
//
// [Agent] accepts orders and passes each to one component: leader, joiner (follow, rewind, clone) or recruiter. The
// adopter takes over data that xpd did not create. These components use server, which starts and stops PostgreSQL, and
// observer, which probes it. Independently of orders, monitor, maintainer, slotManager, replayUnblocker and storage run
// background loops. A component's fields list all of its dependencies, and components.go wires them together. Code that
// depends on PostgreSQL's internals is in pgcluster/internal: wal, slots, archive, datadir, pgconf and postmaster.
//
// # Files
//
// The last line of <Dir>/agent.json is the agent's durable state: its pledge, the last epoch in which the node was
// primary, and its settings. <Dir>/pg belongs to the operating system user that runs PostgreSQL:
//
//	data/      PGDATA
//	conf/      postgresql.conf, pg_hba.conf, pg_ident.conf, upstream.pgpass, environment.json,
//	           and ca.crt and node.pem, which are copied from [Options].TLS, and subscriptions-held/;
//	           outside PGDATA, so that pg_rewind and pg_basebackup leave them alone
//	run/       the local socket; any user who can enter this directory is trusted
//	old/       the socket of the isolated server from which lost writes are saved
//	log/       postgres.log
//	diverged/  diverged WAL from the last five rewinds
//
// The directories data.init, data.clone and data.old are temporary. The next attempt removes the first two, and
// data.old is removed once its replacement streams. While the file rewind.in-progress exists, data/ is inconsistent, so
// the agent treats it as missing and replaces it with a clone. If PGDATA is elsewhere ([Options].DataDir), the
// temporary directories are next to it. If PGDATA is a mount point, they are inside it, with names such as
// pgsql_tmp.clone. A tablespace is cloned into a subdirectory of the path that it has on the upstream.
//
// # Replication slots
//
// A primary has one physical slot for each other member, named after the epoch ([pgcluster.SlotName]). A standby
// streams through the slot of the epoch in its follow order. As a result, no standby can stream under an order from
// another epoch, even if its xpd is down, and no standby counts twice. Standbys cannot log in until the slots are set
// up. Other roles with the replication privilege can, but such a session is terminated within a second if it uses a
// node's name. A standby keeps slots for the next epoch. These slots retain the WAL that other members lack, and
// already exist when the standby is promoted.
//
// # Settings
//
// Settings come from these sources, in increasing priority: the agent's defaults, an adopted server's configuration,
// [Options].Settings, and the cluster ([Agent.Configure]). PostgreSQL's own parser validates each setting before it is
// written, and rejected settings are omitted and reported. A valid value can still prevent the server from starting. A
// trial start without data (in try/) then identifies the setting, and the next start omits it. If the trial finds
// nothing, the next start uses the last settings that worked.
//
// The agent owns the settings in [pgcluster.OwnedSettings], and reverts ALTER SYSTEM on them: within about a tenth of a
// second for synchronous_standby_names, and within two seconds for the others. It also reverts ALTER ROLE on its own
// roles. Both are logged as errors and reported. If the agent has certificates ([Options].TLS), it also owns ssl and
// the related file settings.
//
// # Adoption
//
// A foreign data directory is one that xpd did not create. The agent reports it and its server
// ([pgcluster.ProcessForeign]), but leaves both alone until the first lead or follow order. The agent then stops the
// server, removes the agent-owned settings from postgresql.auto.conf, and saves the rest of the configuration in
// agent.json. If anything else later starts a server on the data, the agent stops that server, because it would ignore
// epochs.
//
// A node without data can copy the foreign primary in advance ([Options].AdoptFrom). [Agent.Release] is the reverse of adoption.
//
// # Why a node that has pledged acknowledges no more commits
//
// A standby logs in to its upstream with a password that libpq reads from upstream.pgpass on every attempt. Recruiting
// first removes that file and then terminates the walreceiver. A walreceiver that is not yet visible at that moment has
// not connected yet, and will find no password. So once no walreceiver is visible, the node has stopped streaming,
// whether or not PostgreSQL has reloaded its settings.
//
// A primary has pledged once it can no longer write: it has exited, it has written its shutdown checkpoint, or all of
// its processes are frozen and about to be killed.
//
// # Why commits are synchronous immediately after a promotion
//
// Backends skip the wait for standbys while a flag in shared memory says that no synchronous standbys are defined. The
// checkpointer updates that flag some time after a reload. A standby therefore always has a rule that cannot be met
// ("ANY 1 (_nobody)"), so that the flag is correct long before any promotion. A standby that is promoted manually thus
// acknowledges no commits.
package agent
