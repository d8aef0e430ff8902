// Package outbox delivers row changes from PostgreSQL to the sinks, using a transactional outbox.
//
//	unit, assignment, exposure, event, …
//	  │ a trigger, in the transaction of the change, while any sink exists
//	  ▼
//	outbox rows without a position
//	  │ numbered by the Runner, twice a second, or by a report that needs its offset. Only committed
//	  ▼ rows are numbered, so positions have no gaps that a slow transaction could fill later
//	outbox rows with positions ── a sender per sink: plans a batch, sends it, records that ──► sink
//	  │ deleted once no sink needs them                  ▲
//	  ▼                                                  │ backfill of existing rows, by block ranges
//	                                        unit, assignment, exposure, event, …
//
// A position is the sequence number of a change. If committed changes may have been lost, as after a restore, the numbering
// restarts in a new generation. An offset (pipeline.Place) is a generation and a position.
//
// All state is in tables, so it survives a failover just as the exported rows do. Nothing is sent before a commit has
// confirmed that a standby has it.
//
// A backfill needs no long-running snapshot. Like a report, each chunk is read at a known offset. The chunk is sent
// with that position once the sink has reached it. Every row version is therefore correct at its position, and a sink
// is complete from the offset of the last chunk on.
//
// Package migrations creates the tables and the trigger. docs/internals/decisions/outbox.md explains why xpd does not
// use a logical replication slot.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package outbox
