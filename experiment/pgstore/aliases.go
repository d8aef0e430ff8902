package pgstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// aliasRequest is a request to merge two IDs into one identity.
type aliasRequest struct {
	from, to experiment.Unit
	at       time.Time // when the user signed in
}

// Alias merges the identities of from and to, by the rules of experiment.People.Join. An identity is the set of IDs that belong
// to one user. In each run, all IDs of the merged identity then get the treatment that was assigned first. This node
// applies the merge immediately. Other nodes apply the merge when they learn of it, and cannot enroll the identity
// before then. An identity that had two treatments in a run is recorded as a conflict for reports. Alias is idempotent.
//
// It returns an *experiment.InvalidError, experiment.ErrOtherPerson or experiment.ErrTooManyIDs.
func (s *Store) Alias(ctx context.Context, from, to experiment.Unit) error {
	return s.AliasAt(ctx, from, to, s.now())
}

// AliasAt is Alias for a sign-in at the given time. It does not merge the IDs if either ID was erased after that time.
// If that ID is to, AliasAt erases from too, as the erasure would have done after the merge.
func (s *Store) AliasAt(ctx context.Context, from, to experiment.Unit, at time.Time) error {
	if from.Type != to.Type {
		return &experiment.InvalidError{Field: "to.type", Reason: fmt.Sprintf("must be %q, because only IDs of the same unit type can be merged", from.Type)}
	}
	snap, err := s.definitionsUnlessBlocked(ctx)
	if err != nil {
		return err
	}
	q := aliasRequest{from, to, at}
	var rejection error
	if snap.Aliased() {
		rejection, err = s.aliases.submit(ctx, q, 1)
	} else {
		rejection, err = s.storeFirstAlias(ctx, q)
	}
	switch {
	case err != nil:
	case rejection == nil:
		err = s.applyWaitingExposures(ctx, from)
	case errors.Is(rejection, errAccountErased):
		err = s.completeErasure(ctx, q)
	default:
		s.metrics.mergeConflicts.Inc()
		err = rejection
	}
	if err != nil {
		return fmt.Errorf("merge IDs: %w", err)
	}
	return nil
}

// storeFirstAlias stores a merge while no aliases exist. It also increments the version of the definitions, so that every
// node starts to look up aliases. rejection is the reason why the IDs cannot be merged, and err is any other failure.
func (s *Store) storeFirstAlias(ctx context.Context, q aliasRequest) (rejection, err error) {
	err = s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		if err := requireForm3(ctx, tx, "from", "merged IDs"); err != nil {
			return false, err
		}
		j := newAliasBatch([]aliasRequest{q}, s.timestamp())
		err = j.run(ctx, tx)
		rejection = j.rejections[0]
		return false, err
	})
	return rejection, err
}

// flushAliases merges a batch of identities in one transaction, and drops their IDs from this node's cache. It returns one
// error per request, which is nil if the request's IDs are now merged.
func (s *Store) flushAliases(ctx context.Context, requests []aliasRequest) ([]error, error) {
	var j *aliasBatch
	err := pgtx.Write(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		j = newAliasBatch(requests, s.timestamp())
		return j.run(ctx, tx)
	})
	if err != nil {
		return nil, err
	}
	s.cache.invalidate(j.changedIDs)
	return j.rejections, nil
}

// aliasBatch holds the state of one attempt to merge a batch of identities.
type aliasBatch struct {
	requests   []aliasRequest
	now        time.Time
	rejections []error // one per request; nil if the IDs are now merged
	erased     []int   // the positions of the IDs that were erased after their request's time, with two positions per request

	// Both maps (experiment.People) map each ID to its canonical ID, which represents the identity and is stored as alias.person.
	before, after experiment.People // before and after the merges of this batch
	changedIDs    [][16]byte        // all IDs of the merged identities
}

func newAliasBatch(requests []aliasRequest, now time.Time) *aliasBatch {
	return &aliasBatch{requests: requests, now: now, rejections: make([]error, len(requests)), before: experiment.People{}, after: experiment.People{}}
}

const (
	// Merges are serialized across all nodes, so that the aliases that a merge has read stay valid.
	lockAliasesSQL = `SELECT pg_advisory_xact_lock(` + dblock.Aliases + `)`

	readIdentitiesSQL = `
SELECT o.unit_key, o.person
FROM alias m
JOIN alias o ON o.person = m.person
WHERE m.unit_key = ANY ($1::uuid[])`

	writeAliasesSQL = `
INSERT INTO alias (unit_key, person, changed, merged_at)
SELECT unit_key, person, pg_current_xact_id()::text::bigint, CASE WHEN unit_key <> person THEN $3::timestamptz END
FROM unnest($1::uuid[], $2::uuid[]) AS a (unit_key, person)
ON CONFLICT (unit_key) DO UPDATE SET person = excluded.person, changed = excluded.changed, merged_at = excluded.merged_at`

	// insertAliasConflictsSQL excludes an identity from the reports of a run if the identity had two treatments in the
	// run ("mixed"), was also in another running or paused experiment of the layer ("twice"), or includes a tester of the running or
	// paused experiment. An assignment from after the stop says nothing about the run.
	insertAliasConflictsSQL = `
INSERT INTO assignment_conflict (run_id, unit_key)
SELECT DISTINCT run_id, person
FROM (
	SELECT m.person, a.run_id,
		min(a.treatment) OVER run <> max(a.treatment) OVER run AS mixed,
		live.id IS NOT NULL AND min(live.id) OVER layer <> max(live.id) OVER layer AS twice,
		live.id IS NOT NULL AND EXISTS (
			SELECT FROM alias o JOIN forced f ON f.unit_key = o.unit_key WHERE o.person = m.person AND f.experiment_id = live.id
		) AS is_tester
	FROM alias m
	CROSS JOIN LATERAL (SELECT run_id, treatment, assigned_at FROM assignment WHERE unit_key = m.unit_key OFFSET 0) a
	LEFT JOIN experiment live ON live.run_id = a.run_id AND live.state IN ('running', 'paused')
	WHERE m.person = ANY ($1::uuid[]) AND (live.id IS NOT NULL OR NOT EXISTS (
		SELECT FROM run r JOIN experiment_version v USING (experiment_id)
		WHERE r.id = a.run_id AND v.state = 'stopped' AND v.at >= r.started_at AND v.at < a.assigned_at))
	WINDOW run AS (PARTITION BY m.person, a.run_id), layer AS (PARTITION BY m.person, live.layer_id)
) had
WHERE mixed OR twice OR is_tester
ORDER BY run_id, person
ON CONFLICT DO NOTHING`
)

// run merges the identities of all requests in tx, and sets j.rejections.
func (j *aliasBatch) run(ctx context.Context, tx pgx.Tx) error {
	if err := j.read(ctx, tx); err != nil {
		return err
	}
	var canonicalIDs [][16]byte // the previous canonical IDs, which other transactions may be enrolling
	for i, q := range j.requests {
		from, to := q.from.Key(), q.to.Key()
		if j.precedesErasure(i) {
			if _, isMerged := j.after[from]; !isMerged && !slices.Contains(j.erased, 2*i) {
				j.rejections[i] = errAccountErased
			}
			continue
		}
		old := j.after.Of(to)
		merged, err := j.after.Join(from, to)
		if j.rejections[i] = err; merged {
			canonicalIDs = append(canonicalIDs, from, old)
		}
	}
	if len(canonicalIDs) == 0 {
		_, err := tx.Exec(ctx, tables.AwaitStandbysSQL)
		return err
	}
	return j.write(ctx, tx, canonicalIDs)
}

func (j *aliasBatch) precedesErasure(request int) bool {
	return slices.ContainsFunc(j.erased, func(position int) bool { return position/2 == request })
}

// read takes the alias lock and loads the current identities and the erasures of the requested IDs.
func (j *aliasBatch) read(ctx context.Context, tx pgx.Tx) error {
	keys, times := make([][16]byte, 0, 2*len(j.requests)), make([]time.Time, 0, 2*len(j.requests))
	for _, q := range j.requests {
		keys, times = append(keys, q.from.Key(), q.to.Key()), append(times, q.at, q.at)
	}
	var b pgx.Batch
	b.Queue(tables.ByKeySQL)
	b.Queue(tables.ShareDefinitionsSQL)
	b.Queue(lockAliasesSQL)
	b.Queue(tables.FindErasedSQL, keys, times).QueryRow(func(r pgx.Row) error { return r.Scan(&j.erased) })
	b.Queue(readIdentitiesSQL, keys).Query(func(r pgx.Rows) error {
		var id, canonical [16]byte
		_, err := pgx.ForEachRow(r, []any{&id, &canonical}, func() error {
			j.after[id] = canonical
			return nil
		})
		return err
	})
	err := tx.SendBatch(ctx, &b).Close()
	maps.Copy(j.before, j.after)
	return err
}

// write locks the identities with the given previous canonical IDs, and stores the changed aliases and any conflicts.
func (j *aliasBatch) write(ctx context.Context, tx pgx.Tx, canonicalIDs [][16]byte) error {
	changed := map[experiment.UnitKey]bool{} // the changed identities, by new canonical ID
	for _, s := range canonicalIDs {
		changed[j.after.Of(s)] = true
	}
	var ids, canonicalOfIDs, identities [][16]byte
	for _, id := range slices.SortedFunc(maps.Keys(j.after), func(a, b experiment.UnitKey) int { return bytes.Compare(a[:], b[:]) }) {
		canonical := j.after[id]
		if !changed[canonical] {
			continue
		}
		j.changedIDs = append(j.changedIDs, id)
		if id == canonical {
			identities = append(identities, id)
		}
		if id == canonical || j.before[id] != canonical {
			ids, canonicalOfIDs = append(ids, id), append(canonicalOfIDs, canonical)
		}
	}
	units := map[experiment.UnitKey]experiment.Unit{}
	for i, q := range j.requests {
		if !j.precedesErasure(i) {
			units[q.from.Key()], units[q.to.Key()] = q.from, q.to
		}
	}
	u := tables.NewUnits(units)
	var b pgx.Batch
	b.Queue(lockIdentitiesSQL, lockStripes(canonicalIDs))
	b.Queue(tables.InsertUnitsSQL, u.Keys, u.Types, u.IDs)
	b.Queue(writeAliasesSQL, ids, canonicalOfIDs, j.now)
	b.Queue(insertAliasConflictsSQL, identities)
	return tx.SendBatch(ctx, &b).Close()
}
