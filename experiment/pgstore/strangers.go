package pgstore

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dblock"
)

// A stranger is a unit that this node does not remember. If it is new it needs a commit to be
// enrolled, and if it is known one to prove what was found. So both take one transaction and one
// round trip: it stores what was decided on the guess that nothing is known of the unit, provided
// that this is so, and then looks the unit up. Only what the look-up finds is answered from.

// While the definitions are being changed nobody is enrolled on a guess, and who is known does not wait.
const tryShareSQL = `SELECT set_config('xpd.shares', pg_try_advisory_xact_lock_shared(` + dblock.Definitions + `)::text, true)`

// unknownSQL is true of a key for which a look-up finds nothing but, perhaps, assignments, while
// version $1 with the lists $2 is in force and stays so. OFFSET has each key looked up by
// itself, however small a table was when the plan was made.
const unknownSQL = `current_setting('xpd.shares', true) = 'true' AND (SELECT version FROM definitions WHERE one) = $1
	AND NOT EXISTS (SELECT FROM alias WHERE unit_key = key OFFSET 0)
	AND NOT EXISTS (SELECT FROM forced WHERE unit_key = key OFFSET 0)
	AND NOT EXISTS (SELECT FROM segment_unit WHERE list = ANY ($2::int4[]) AND unit_key = key OFFSET 0)`

const insertStrangersSQL = `
INSERT INTO unit (key, type, id)
SELECT key, type, id FROM unnest($3::uuid[], $4::text[], $5::text[]) AS stranger (key, type, id)
WHERE ` + unknownSQL + `
ON CONFLICT DO NOTHING`

const insertGuessesSQL = `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at)
SELECT key, run, treatment, version, at
FROM unnest($3::uuid[], $4::int4[], $5::int2[], $6::int8[], $7::timestamptz[]) AS guess (key, run, treatment, version, at)
WHERE ` + unknownSQL + `
	AND NOT EXISTS (SELECT FROM assignment WHERE unit_key = key OFFSET 0)
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`

// guessedSQL comes last, and so is what PostgreSQL shows while the commit waits: pgctl top must not
// take that for the time of a look-up.
const guessedSQL = `SELECT 'strangers are stored'`

// known is knownOf, but that a stranger who turns out to be new has been enrolled by then. guess
// returns what to store for a unit of which nothing is known.
func (d deciding) known(
	ctx context.Context, key experiment.UnitKey, at period, afresh bool, guess func() []experiment.Assignment,
) (k kept, current bool, err error) {
	s := d.s
	if afresh || d.q.Trace != nil || len(d.q.Previews) > 0 || s.cache.has(key, at) { // who previews is left out before it is enrolled
		return s.knownOf(ctx, key, at, afresh)
	}
	fresh := guess()
	if len(fresh) == 0 { // which may need no commit at all
		return s.knownOf(ctx, key, at, false)
	}
	s.metrics.cacheMisses.Inc()
	since := s.cache.forgets.Load()
	found, err := s.strangers.do(ctx, enrolment{unit: d.q.Unit, key: key, version: at.version, fresh: fresh}, 1)
	if err != nil || found.version != at.version || found.lists != at.version {
		return kept{}, false, err
	}
	s.cache.put(key, at, found.kept, since)
	return found.kept, true, nil
}

type strangers struct{ s *Store }

func (st strangers) flush(ctx context.Context, es []enrolment) ([]lookedUp, error) {
	snap := st.s.snapshot.Load()
	keys := make([]experiment.UnitKey, len(es))
	for i, e := range es {
		keys[i] = e.key
	}
	all := newEnrolling(es, snap.Version())
	units, rows := newUnitColumns(all.units), newAssignmentColumns(all.wanted)
	lists, _ := snap.Lists()
	var inserted []experiment.Assignment
	found, err := lookUpAfter(ctx, st.s.db, snap, keys, func(b *pgx.Batch) {
		inserted = nil
		b.Queue(tryShareSQL)
		if snap.Aliased() {
			b.Queue(sharePeopleSQL, lockParts(units.keys))
		}
		b.Queue(insertStrangersSQL, all.version, lists, units.keys, units.types, units.ids)
		b.Queue(insertGuessesSQL, all.version, lists, rows.units, rows.runs, rows.treatments, rows.versions, rows.ats).Query(func(r pgx.Rows) error {
			var k rowKey
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run}, func() error {
				inserted = append(inserted, all.wanted[k])
				return nil
			})
			return err
		})
	})
	if _, refused := errors.AsType[*pgconn.PgError](err); refused { // a disk that is full of data, say: who is known is still answered
		return lookUpAfter(ctx, st.s.db, snap, keys, nil)
	}
	if err == nil {
		st.s.metrics.experiments.enrolled(inserted...)
	}
	return found, err
}
