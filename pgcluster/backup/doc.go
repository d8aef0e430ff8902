// Package backup takes and restores backups with pgBackRest (backrest.go). Package failover decides which node runs
// which job, and when. docs/internals/decisions/backups.md explains the design.
//
//	runner.go       a node's background loops, which test proposed plans and run jobs
//	archive.sh      archive_command: archives to each repository separately, and limits the WAL queue
//	verify.go       the check that a repository's WAL archive is continuous
//	damage.go       WAL files that exist but cannot be replayed
//	target.go       restore points, and where recovery to a time has to stop
//	wal.go          WAL that a failed primary did not archive, or that was discarded
//	remote.go       the tunnel through which pgBackRest on a standby reaches the primary's files
//	source.go       choosing a backup for a target, and restoring its files
//	server.go       the temporary PostgreSQL server that replays WAL into the restored files
//	restoretest.go  the restore test, which compares restored data with a standby
//	rescue.go       restores without a running cluster
//	temporary.go    a restored copy that exists only while pgctl copies data from it
//	bundle.go       the recovery bundle that those restores need
//
// A node keeps pgBackRest's configuration, including the credentials, in pg/backup. Only the PostgreSQL user can enter
// that directory.
package backup
