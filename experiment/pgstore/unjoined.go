package pgstore

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// While a person gets another id, nobody may be enrolled for either: one would be drawn
// without regard to the other. So enrolling shares the lock of the person, and joining
// people locks both exclusively. There are few locks, and many people to each, as a
// server has not room for one each.
const (
	sharePeopleSQL = `SELECT pg_advisory_xact_lock_shared(7300128, part) FROM unnest($1::int4[]) AS p (part)`
	lockPeopleSQL  = `SELECT pg_advisory_xact_lock(7300128, part) FROM unnest($1::int4[]) AS p (part)`

	joinedSQL = `
SELECT u.key
FROM unnest($1::uuid[], $2::int8[]) AS u (key, changed)
WHERE u.changed <> coalesce((SELECT p.changed FROM alias p WHERE p.unit_key = u.key), 0)`

	// insertUnjoinedSQL is insertAssignmentsSQL for all but those of joinedSQL.
	insertUnjoinedSQL = `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at)
SELECT unit_key, run_id, treatment, version, assigned_at
FROM unnest($1::uuid[], $2::int4[], $3::int2[], $4::int8[], $5::timestamptz[], $6::int8[])
	AS a (unit_key, run_id, treatment, version, assigned_at, changed)
WHERE a.changed = coalesce((SELECT p.changed FROM alias p WHERE p.unit_key = a.unit_key), 0)
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`
)

// lockParts returns the locks of people, in the order in which everybody takes them.
func lockParts(keys [][16]byte) []int32 {
	parts := make([]int32, len(keys))
	for i, k := range keys {
		parts[i] = int32(k[0])<<2 | int32(k[1])>>6
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// queueIDs has the people keep their ids until the transaction ends, and notes in joined who
// has others than it was decided by.
func (e enrolling) queueIDs(b *pgx.Batch, keys [][16]byte, joined map[experiment.UnitKey]bool) {
	b.Queue(sharePeopleSQL, lockParts(keys))
	b.Queue(joinedSQL, keys, e.idsOf(keys)).Query(func(r pgx.Rows) error {
		var key [16]byte
		_, err := pgx.ForEachRow(r, []any{&key}, func() error {
			joined[key] = true
			return nil
		})
		return err
	})
}

func (e enrolling) idsOf(keys [][16]byte) []int64 {
	out := make([]int64, len(keys))
	for i, k := range keys {
		out[i] = e.ids[k]
	}
	return out
}
