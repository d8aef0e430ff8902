package tables

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/dblock"
)

const (
	// ShareDefinitionsSQL takes the definitions lock in shared mode. That advisory lock guards the layers, domains, segments
	// and experiments: enrollment shares the lock, and a change takes it exclusively.
	ShareDefinitionsSQL = `SELECT pg_advisory_xact_lock_shared(` + dblock.Definitions + `)`

	// LockChangesSQL takes a second advisory lock, and must precede a request for the exclusive definitions lock. A part of an
	// import shares the definitions lock for a long time, and a waiting exclusive request would block all new assignments until
	// the part ends. The part therefore holds the second lock too, so that changes wait for that lock instead.
	LockChangesSQL = `SELECT pg_advisory_xact_lock(` + dblock.Changes + `)`

	// CheckDefinitionsSQL shares the definitions lock, and fails with CodeStale unless $1 is the current version.
	CheckDefinitionsSQL = `SELECT check_definitions($1)`

	// CodeStale is the SQLSTATE code of a failed CheckDefinitionsSQL.
	CodeStale = "XP001"
)

// ChangeFunc runs in a transaction that holds the exclusive definitions lock, and can run again after a
// failover. It returns done if the definitions need no new version, for example because an earlier attempt
// has committed.
type ChangeFunc = func(ctx context.Context, tx pgx.Tx) (done bool, err error)

// Change is one change of the definitions.
type Change struct {
	Apply         ChangeFunc
	Gate          *Gate  // required if Apply edits a flag, an experiment, a tester, a segment or a domain
	ImportInto    string // the experiment into which Apply imports assignments, if any
	WaitForLeases bool   // wait for SDK leases until the context ends, instead of a few seconds
}
