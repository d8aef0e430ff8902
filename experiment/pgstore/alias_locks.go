package pgstore

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// An identity is the set of IDs that belong to one user. While two identities are being merged, neither may be enrolled,
// because the assignment would ignore the other identity's rows. Enrollment therefore takes the identity's lock in shared
// mode, and a merge takes both locks exclusively. The locks are striped, because PostgreSQL cannot hold one lock per
// identity. The advisory lock key is the pair of an arbitrary namespace, 7300128, and the stripe.
const (
	shareIdentitiesSQL = `SELECT pg_advisory_xact_lock_shared(7300128, part) FROM unnest($1::int4[]) AS p (part)`
	lockIdentitiesSQL  = `SELECT pg_advisory_xact_lock(7300128, part) FROM unnest($1::int4[]) AS p (part)`

	// changedIdentitiesSQL returns the keys in $1 whose alias version differs from the version in $2. The alias version, in the
	// column alias.changed, is the ID of the last transaction that changed the identity, or 0 for an ID that was never merged.
	changedIdentitiesSQL = `
SELECT u.key
FROM unnest($1::uuid[], $2::int8[]) AS u (key, changed)
WHERE u.changed <> coalesce((SELECT p.changed FROM alias p WHERE p.unit_key = u.key), 0)`

	// insertIfUnchangedSQL is insertAssignmentsSQL without the units that changedIdentitiesSQL returns.
	insertIfUnchangedSQL = `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at, attributes)
SELECT unit_key, run_id, treatment, version, assigned_at, nullif(attributes, '')::jsonb
FROM unnest($1::uuid[], $2::int4[], $3::int2[], $4::int8[], $5::timestamptz[], $6::text[], $7::int8[])
	AS a (unit_key, run_id, treatment, version, assigned_at, attributes, changed)
WHERE a.changed = coalesce((SELECT p.changed FROM alias p WHERE p.unit_key = a.unit_key), 0)
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`
)

// lockStripes returns the lock stripes of the identities, sorted to avoid deadlocks. The first 10 bits of a key select one of 1,024 stripes.
func lockStripes(keys [][16]byte) []int32 {
	stripes := make([]int32, len(keys))
	for i, k := range keys {
		stripes[i] = int32(k[0])<<2 | int32(k[1])>>6
	}
	slices.Sort(stripes)
	return slices.Compact(stripes)
}

// queueAliasCheck queues statements that block merges of the identities until the transaction ends. The statements record
// in merged the identities that have changed since their assignments were computed.
func (e *enrollBatch) queueAliasCheck(b *pgx.Batch, keys [][16]byte, merged map[experiment.UnitKey]bool) {
	b.Queue(shareIdentitiesSQL, lockStripes(keys))
	b.Queue(changedIdentitiesSQL, keys, e.aliasVersionsOf(keys)).Query(func(r pgx.Rows) error {
		var key [16]byte
		_, err := pgx.ForEachRow(r, []any{&key}, func() error {
			merged[key] = true
			return nil
		})
		return err
	})
}

func (e *enrollBatch) aliasVersionsOf(keys [][16]byte) []int64 {
	out := make([]int64, len(keys))
	for i, k := range keys {
		out[i] = e.aliasVersions[k]
	}
	return out
}
