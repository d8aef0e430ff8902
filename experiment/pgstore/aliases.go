package pgstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dblock"
)

// Aliases keeps which ids belong to one person.
type Aliases struct{ s *Store }

// AliasesOf returns those of a store.
func AliasesOf(s *Store) Aliases { return Aliases{s} }

// aliasing asks to make two ids one person's.
type aliasing struct{ from, to experiment.Unit }

// Alias makes the person with the id from and the one with the id to one, as People.Join
// does. From then on each of their ids answers with the earliest treatment that any got of a
// run: on this node at once, on the others as soon as they hear of it, and nobody is enrolled
// before. A person who had two treatments of a run is noted for reports. Again changes nothing.
//
// It returns an *experiment.InvalidError, experiment.ErrOtherPerson or
// experiment.ErrTooManyIDs.
func (a Aliases) Alias(ctx context.Context, from, to experiment.Unit) error {
	if from.Type != to.Type {
		return &experiment.InvalidError{Field: "to.type", Reason: fmt.Sprintf("must be %q, as that of the other id", from.Type)}
	}
	snap, err := a.s.definitions(ctx)
	if err != nil {
		return err
	}
	var refusal error
	if snap.Aliased() {
		refusal, err = a.s.aliases.do(ctx, aliasing{from, to}, 1)
	} else {
		refusal, err = a.first(ctx, aliasing{from, to})
	}
	if err = errors.Join(refusal, err); err != nil {
		return fmt.Errorf("join ids: %w", err)
	}
	return nil
}

// first changes the definitions too, so that every node asks for other ids from then on.
func (a Aliases) first(ctx context.Context, q aliasing) (refusal, err error) {
	err = a.s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		if err := everyNodeKnows(ctx, tx, "from", "one id of each person only"); err != nil {
			return false, err
		}
		j := newJoining([]aliasing{q})
		err = j.run(ctx, tx)
		refusal = j.refusals[0]
		return false, err
	})
	return refusal, err
}

// flush joins people in one transaction.
func (a Aliases) flush(ctx context.Context, qs []aliasing) ([]error, error) {
	var j *joining
	err := a.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		j = newJoining(qs)
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error { return j.run(ctx, tx) })
	})
	if err != nil {
		return nil, err
	}
	a.s.cache.forget(j.touched)
	return j.refusals, nil
}

// joining is one try to join people.
type joining struct {
	asked    []aliasing
	refusals []error // one for each, nil if they are one person now

	before, people experiment.People
	touched        [][16]byte // all ids of the joined people
}

func newJoining(asked []aliasing) *joining {
	return &joining{asked: asked, refusals: make([]error, len(asked)), before: experiment.People{}, people: experiment.People{}}
}

const (
	// One at a time on all nodes, so that what was read of people holds.
	lockAliasesSQL = `SELECT pg_advisory_xact_lock(` + dblock.Aliases + `)`

	readPeopleSQL = `
SELECT o.unit_key, o.person
FROM alias m
JOIN alias o ON o.person = m.person
WHERE m.unit_key = ANY ($1::uuid[])`

	writeAliasesSQL = `
INSERT INTO alias (unit_key, person, changed)
SELECT unit_key, person, pg_current_xact_id()::text::bigint
FROM unnest($1::uuid[], $2::uuid[]) AS a (unit_key, person)
ON CONFLICT (unit_key) DO UPDATE SET person = excluded.person, changed = excluded.changed`

	// A person who had two treatments of a run, or was in two live experiments of a layer, says nothing
	// sure about either.
	spoilJoinedSQL = `
INSERT INTO assignment_conflict (run_id, unit_key)
SELECT DISTINCT run_id, person
FROM (
	SELECT m.person, a.run_id,
		min(a.treatment) OVER run <> max(a.treatment) OVER run AS mixed,
		live.id IS NOT NULL AND min(live.id) OVER layer <> max(live.id) OVER layer AS twice
	FROM alias m
	CROSS JOIN LATERAL (SELECT run_id, treatment FROM assignment WHERE unit_key = m.unit_key OFFSET 0) a
	LEFT JOIN experiment live ON live.run_id = a.run_id AND live.state IN ('running', 'paused')
	WHERE m.person = ANY ($1::uuid[])
	WINDOW run AS (PARTITION BY m.person, a.run_id), layer AS (PARTITION BY m.person, live.layer_id)
) had
WHERE mixed OR twice
ORDER BY run_id, person
ON CONFLICT DO NOTHING`
)

func (j *joining) run(ctx context.Context, tx pgx.Tx) error {
	if err := j.read(ctx, tx); err != nil {
		return err
	}
	var speakers [][16]byte // of before, whom somebody may be enrolling
	for i, q := range j.asked {
		from, to := q.from.Key(), q.to.Key()
		old := j.people.Of(to)
		joined, err := j.people.Join(from, to)
		if j.refusals[i] = err; joined {
			speakers = append(speakers, from, old)
		}
	}
	if len(speakers) == 0 {
		_, err := tx.Exec(ctx, proveSQL)
		return err
	}
	return j.write(ctx, tx, speakers)
}

// read waits until nobody else joins people, and learns who has the ids.
func (j *joining) read(ctx context.Context, tx pgx.Tx) error {
	keys := make([][16]byte, 0, 2*len(j.asked))
	for _, q := range j.asked {
		keys = append(keys, q.from.Key(), q.to.Key())
	}
	var b pgx.Batch
	b.Queue(byKeySQL)
	b.Queue(shareSQL)
	b.Queue(lockAliasesSQL)
	b.Queue(readPeopleSQL, keys).Query(func(r pgx.Rows) error {
		var id, canonical [16]byte
		_, err := pgx.ForEachRow(r, []any{&id, &canonical}, func() error {
			j.people[id] = canonical
			return nil
		})
		return err
	})
	err := tx.SendBatch(ctx, &b).Close()
	maps.Copy(j.before, j.people)
	return err
}

func (j *joining) write(ctx context.Context, tx pgx.Tx, speakers [][16]byte) error {
	changed := map[experiment.UnitKey]bool{} // people, by their new canonical id
	for _, s := range speakers {
		changed[j.people.Of(s)] = true
	}
	var ids, of, people [][16]byte
	for _, id := range slices.SortedFunc(maps.Keys(j.people), func(a, b experiment.UnitKey) int { return bytes.Compare(a[:], b[:]) }) {
		person := j.people[id]
		if !changed[person] {
			continue
		}
		j.touched = append(j.touched, id)
		if id == person {
			people = append(people, id)
		}
		if id == person || j.before[id] != person {
			ids, of = append(ids, id), append(of, person)
		}
	}
	units := map[experiment.UnitKey]experiment.Unit{}
	for _, q := range j.asked {
		units[q.from.Key()], units[q.to.Key()] = q.from, q.to
	}
	u := newUnitColumns(units)
	var b pgx.Batch
	b.Queue(lockPeopleSQL, lockParts(speakers))
	b.Queue(insertUnitsSQL, u.keys, u.types, u.ids)
	b.Queue(writeAliasesSQL, ids, of)
	b.Queue(spoilJoinedSQL, people)
	return tx.SendBatch(ctx, &b).Close()
}
