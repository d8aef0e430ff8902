// Package raftstore replicates failover.State through Raft (hashicorp/raft) and stores it on this node's disk.
//
// Each state is saved as one log entry, with compare-and-swap semantics: the entry carries the log index of the state
// that it was derived from, and every node applies the same comparison. A decision that was based on an old state can
// therefore never overwrite a newer state, whichever node leads. Heartbeats and PostgreSQL's WAL positions never enter
// the log.
//
// The initial voters are the members that are passed to Open, which must be identical on all of them. Later, the leader
// adds and removes servers one at a time (ChangeGroup), as package failover decides. This package contains no rules
// about PostgreSQL or failover.
package raftstore
