// Package dblock defines the IDs of all PostgreSQL advisory locks that xpd takes. Two features that used the same ID by
// accident would block each other, and could deadlock if they took other locks in a different order.
package dblock

// Lock IDs as SQL literals, in the order in which a transaction must take the locks. The locks of merged identities,
// which have two keys (7300128 and a partition), come after Aliases.
const (
	Imports     = "7300128432" // serializes the transactions that each store one part of a bulk import
	Edits       = "7300128441" // shared lock, with which a single change asks a set of changes to give way
	Changes     = "7300128433" // taken before the exclusive lock on Definitions, and by each part of a bulk import of assignments
	Definitions = "7300128431" // shared lock for assignments, exclusive lock for changes of definitions and migrations
	Aliases     = "7300128434" // serializes identity merges
	Orders      = "7300128440" // serializes the transactions that store the versions of orders from triggers and queries
	Erasures    = "7300128438" // shared lock for writes of events and exposures, exclusive lock for the erasure of a unit
	Early       = "7300128439" // exclusive lock for keeping exposures without an assignment, shared lock for applying them
	Aggregates  = "7300128435" // serializes the conversion of incremental aggregates with their updates by earlier releases
	Sinks       = "7300128436" // serializes adding and removing sinks
	ChangeLog   = "7300128437" // serializes registering a columnar copy and pruning the table change_log
	Inputs      = "7300129"    // the first of two keys; orders the changes of one kind in the table input_change
)
