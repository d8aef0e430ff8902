// Package pgcluster defines the types that describe a PostgreSQL cluster: nodes, WAL positions, timelines, synchronous
// replication sets, node reports, and orders, which are the Raft leader's commands to the nodes.
//
// The package does no I/O, starts no goroutines and reads no clock. Package pgcluster/agent runs a PostgreSQL server,
// pgcluster/pool connects to the servers, and package failover makes the decisions.
package pgcluster
