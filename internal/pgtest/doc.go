// Package pgtest provides real PostgreSQL servers for tests: a database per test, a streaming replication cluster on
// request, and the binaries, ports, directories and unprivileged user that a test needs to run its own servers.
//
// Nothing outlives the test process, even after a crash, so tests need no TestMain. Each directory has a watcher
// process that stops the remaining processes in the directory and removes it.
//
// If PostgreSQL is not installed, the test is skipped, or fails if CI=true. The servers use trust authentication on
// loopback and do not fsync, so they cannot be used to test power failures.
package pgtest
