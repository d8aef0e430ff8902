package tables

import "github.com/xpd-platform/xpd/internal/dblock"

// Data that was created before its unit's erasure is discarded if it arrives later. The SQL function erased_at(unit_key) returns
// the time of a unit's latest erasure, or -infinity. A row with the time t is stored only if t >= erased_at(unit_key).
const (
	// LatestErasureSQL is the time of the latest erasure of any unit. Nearly all rows are newer, and need no call of erased_at.
	LatestErasureSQL = `(SELECT latest FROM erasure_state WHERE one)`

	// ShareErasuresSQL waits for a running erasure, and blocks erasures until the transaction ends. A transaction must run this
	// statement before it checks for erasures, unless it holds the definitions lock, which has the same effect.
	ShareErasuresSQL = `SELECT pg_advisory_xact_lock_shared(` + dblock.Erasures + `)`

	// FindErasedSQL takes unit keys and times, and returns an array with the zero-based indexes of the times that precede
	// their unit's erasure.
	FindErasedSQL = `
SELECT ARRAY(
	SELECT i - 1 FROM unnest($1::uuid[], $2::timestamptz[]) WITH ORDINALITY AS u (key, at, i)
	WHERE at < ` + LatestErasureSQL + ` AND at < erased_at(key)
)`
)
