// Package pgconf manages the configuration of one node's PostgreSQL. It renders the configuration files, validates
// user-chosen settings, imports the configuration of an adopted server, and detects outside changes to settings that
// the agent owns.
//
// [pgcluster.Settings] describes each setting. The package does not run the node's server or execute orders, which are
// the failover controller's commands to a node. The settings that orders change are passed in as [Ordered].
package pgconf
