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
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// aliasRequest is a request to merge two IDs into one identity.
type aliasRequest struct{ from, to experiment.Unit }

// Alias merges the identities of from and to, as People.Join does. For each run, all their IDs then get the treatment
// that was assigned first. This node applies the merge immediately. Other nodes apply it when they learn of it, and
// cannot enroll the identity before then. An identity that had two treatments in a run is recorded as a conflict for
// reports. Alias is idempotent.
//
// It returns an *experiment.InvalidError, experiment.ErrOtherPerson or experiment.ErrTooManyIDs.
func (s *Store) Alias(ctx context.Context, from, to experiment.Unit) error {
	if from.Type != to.Type {
		return &experiment.InvalidError{Field: "to.type", Reason: fmt.Sprintf("must be %q, as that of the other id", from.Type)}
	}
	snap, err := s.Definitions(ctx)
	if err != nil {
		return err
	}
	var refusal error
	if snap.Aliased() {
		refusal, err = s.aliases.submit(ctx, aliasRequest{from, to}, 1)
	} else {
		refusal, err = s.storeFirstAlias(ctx, aliasRequest{from, to})
	}
	if err = errors.Join(refusal, err); err != nil {
		return fmt.Errorf("join ids: %w", err)
	}
	return nil
}

// storeFirstAlias also increments the version of the definitions, so that every node starts to look up aliases.
func (s *Store) storeFirstAlias(ctx context.Context, q aliasRequest) (refusal, err error) {
	err = s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		if err := requireForm3(ctx, tx, "from", "one id of each person only"); err != nil {
			return false, err
		}
		j := newAliasBatch([]aliasRequest{q})
		err = j.run(ctx, tx)
		refusal = j.refusals[0]
		return false, err
	})
	return refusal, err
}

// flushAliases merges a batch of identities in one transaction.
func (s *Store) flushAliases(ctx context.Context, qs []aliasRequest) ([]error, error) {
	var j *aliasBatch
	err := pgtx.Write(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		j = newAliasBatch(qs)
		return j.run(ctx, tx)
	})
	if err != nil {
		return nil, err
	}
	s.cache.invalidate(j.touched)
	return j.refusals, nil
}

// aliasBatch holds the state of one attempt to merge a batch of identities.
type aliasBatch struct {
	requests []aliasRequest
	refusals []error // one per request; nil if the IDs are now merged

	before, people experiment.People
	touched        [][16]byte // all IDs of the merged identities
}

func newAliasBatch(asked []aliasRequest) *aliasBatch {
	return &aliasBatch{requests: asked, refusals: make([]error, len(asked)), before: experiment.People{}, people: experiment.People{}}
}

const (
	// Merges are serialized across all nodes, so that the aliases that a merge has read stay valid.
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

	// An identity that had two treatments in a run, or was in two live experiments of a layer, is excluded from the
	// reports of those runs.
	insertAliasConflictsSQL = `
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

func (j *aliasBatch) run(ctx context.Context, tx pgx.Tx) error {
	if err := j.read(ctx, tx); err != nil {
		return err
	}
	var canonicalIDs [][16]byte // the previous canonical IDs, which other transactions may be enrolling
	for i, q := range j.requests {
		from, to := q.from.Key(), q.to.Key()
		old := j.people.Of(to)
		joined, err := j.people.Join(from, to)
		if j.refusals[i] = err; joined {
			canonicalIDs = append(canonicalIDs, from, old)
		}
	}
	if len(canonicalIDs) == 0 {
		_, err := tx.Exec(ctx, tables.AwaitStandbysSQL)
		return err
	}
	return j.write(ctx, tx, canonicalIDs)
}

// read takes the alias lock and loads the current identities of the requested IDs.
func (j *aliasBatch) read(ctx context.Context, tx pgx.Tx) error {
	keys := make([][16]byte, 0, 2*len(j.requests))
	for _, q := range j.requests {
		keys = append(keys, q.from.Key(), q.to.Key())
	}
	var b pgx.Batch
	b.Queue(tables.ByKeySQL)
	b.Queue(tables.ShareDefinitionsSQL)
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

func (j *aliasBatch) write(ctx context.Context, tx pgx.Tx, canonicalIDs [][16]byte) error {
	changed := map[experiment.UnitKey]bool{} // the changed identities, by new canonical ID
	for _, s := range canonicalIDs {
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
	for _, q := range j.requests {
		units[q.from.Key()], units[q.to.Key()] = q.from, q.to
	}
	u := tables.NewUnits(units)
	var b pgx.Batch
	b.Queue(lockPeopleSQL, lockStripes(canonicalIDs))
	b.Queue(tables.InsertUnitsSQL, u.Keys, u.Types, u.IDs)
	b.Queue(writeAliasesSQL, ids, of)
	b.Queue(insertAliasConflictsSQL, people)
	return tx.SendBatch(ctx, &b).Close()
}
