package pgstore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// lookupResult is the stored data of a unit, with the version of the definitions under which it was read.
type lookupResult struct {
	unitState

	version      int64
	listsVersion int64 // the version of the snapshot that determined which runs and segment lists were read
}

// lookUpSQL reads the version of the definitions and the assignments in a single statement, and so from the same snapshot.
// tables.AwaitStandbysSQL, which makes the commit wait until the standbys have the rows that were read, runs once, when the
// first row is found. Most lookups find no rows and therefore cost no commit.
//
// The statement returns the assignments in the runs $2, or in all runs if $2 is null. It filters the runs in the index, so the
// rows of archived experiments are not read from the table.
const lookUpSQL = `
SELECT d.version, a.unit_key, a.run_id, a.treatment, a.version, a.assigned_at,
	CASE WHEN a.unit_key IS NOT NULL THEN (` + tables.AwaitStandbysSQL + `) END
FROM definitions d
LEFT JOIN (
	(SELECT unit_key, run_id FROM assignment WHERE unit_key = ANY ($1::uuid[]) AND ($2::int4[] IS NULL OR run_id = ANY ($2)) OFFSET 0) found
	CROSS JOIN LATERAL (SELECT treatment, version, assigned_at FROM assignment WHERE unit_key = found.unit_key AND run_id = found.run_id OFFSET 0) details
) a ON true
WHERE d.one`

// lookUpListsSQL returns which of the segment ID lists in $2 contain the units in $1. ID lists and forced treatments change
// only with the version of the definitions, so they can be read in statements separate from lookUpSQL.
const lookUpListsSQL = `SELECT unit_key, list FROM segment_unit WHERE list = ANY ($2::int4[]) AND unit_key = ANY ($1::uuid[])`

const lookUpForcedSQL = `SELECT unit_key, experiment_id, treatment FROM forced WHERE unit_key = ANY ($1::uuid[])`

// flushLookups reads the stored data of a batch of units.
func (s *Store) flushLookups(ctx context.Context, keys []experiment.UnitKey) ([]lookupResult, error) {
	return lookUpUnits(ctx, s.db, s.snapshot.Load(), runsInUse, keys, nil)
}

// lookupScope selects the assignments that a lookup reads.
type lookupScope bool

const (
	runsInUse lookupScope = false // the assignments that can affect a decision
	allRuns   lookupScope = true  // also those of archived experiments and earlier runs
)

// lookUpUnits reads the stored data of units. queueWrites can queue statements that run first, in the same transaction.
// Both queueWrites and snap may be nil.
func lookUpUnits(
	ctx context.Context, db DB, snap *experiment.Snapshot, scope lookupScope, keys []experiment.UnitKey, queueWrites func(*pgx.Batch),
) ([]lookupResult, error) {
	var template unitLookup
	var listsVersion int64
	if snap != nil {
		template.lists, template.forced = snap.Lists()
		template.aliased = snap.Aliased()
		listsVersion = snap.Version()
		if scope == runsInUse {
			template.runs = snap.RunsInUse()
		}
	}
	var found unitLookup
	err := db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found = template
		found.byUnit = make(map[experiment.UnitKey]*experiment.Known, len(keys))
		found.identities = map[experiment.UnitKey]*foundIdentity{}
		if err := found.read(ctx, c, keys, queueWrites); err != nil {
			return err
		}
		others := found.unreadAliases(keys)
		if len(others) == 0 {
			return nil
		}
		found.aliased = false // All IDs of these identities are already known.
		return found.read(ctx, c, others, nil)
	})
	if err != nil {
		return nil, err
	}
	out := make([]lookupResult, len(keys))
	for i, k := range keys {
		out[i] = lookupResult{unitState: found.stateOf(k), version: found.version(), listsVersion: listsVersion}
	}
	return out, nil
}

// unitLookup holds the state of one attempt to look up units.
type unitLookup struct {
	runs    []int32 // the runs whose assignments are read; nil means all runs
	lists   []int32 // the segment lists to check
	forced  bool    // testers exist, so forced treatments must be read
	aliased bool    // merged IDs exist, so aliases must be read

	versions   []int64                                  // the versions of the definitions at the start and, if necessary, at the end of each round trip
	byUnit     map[experiment.UnitKey]*experiment.Known // each ID's assignments, forced treatments and list memberships
	identities map[experiment.UnitKey]*foundIdentity    // by requested ID
}

// version returns the version of the definitions, or the invalid version 0 if it changed during the lookup.
func (r *unitLookup) version() int64 {
	for _, v := range r.versions {
		if v != r.versions[0] {
			return 0
		}
	}
	return r.versions[0]
}

// entryFor returns the entry of a unit in byUnit, and creates the entry if necessary.
func (r *unitLookup) entryFor(unit [16]byte) *experiment.Known {
	k := r.byUnit[unit]
	if k == nil {
		k = &experiment.Known{}
		r.byUnit[unit] = k
	}
	return k
}

// stateOf returns the data found for a unit, combined with that of its aliases.
func (r *unitLookup) stateOf(key experiment.UnitKey) unitState {
	if p := r.identities[key]; p != nil {
		return p.mergedState(r.byUnit)
	}
	if k := r.byUnit[key]; k != nil {
		return unitState{known: *k}
	}
	return unitState{}
}

// unreadAliases returns the IDs of the found identities that are not in keys.
func (r *unitLookup) unreadAliases(keys []experiment.UnitKey) []experiment.UnitKey {
	if len(r.identities) == 0 {
		return nil
	}
	read := make(map[experiment.UnitKey]bool, len(keys))
	for _, k := range keys {
		read[k] = true
	}
	var out []experiment.UnitKey
	for _, p := range r.identities {
		for _, id := range p.ids {
			if !read[id] {
				read[id] = true
				out = append(out, id)
			}
		}
	}
	return out
}

// read looks up keys in one round trip, after the statements of queueWrites, which may be nil.
func (r *unitLookup) read(ctx context.Context, c *pgx.Conn, keys []experiment.UnitKey, queueWrites func(*pgx.Batch)) error {
	var b pgx.Batch
	var version, after int64
	b.Queue(tables.GenericPlanSQL)
	if queueWrites != nil {
		queueWrites(&b)
	}
	if r.aliased { // Read aliases before assignments. A later merge is detected when rows are written.
		queueIdentities(&b, keys, r.identities)
	}
	queueAssignments(&b, keys, r.runs, &version, r.entryFor)
	if r.lists != nil {
		queueLists(&b, keys, r.lists, r.entryFor)
	}
	if r.forced {
		queueForced(&b, keys, r.entryFor)
	}
	if r.lists != nil || r.forced {
		b.Queue(versionSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&after) })
	}
	if queueWrites != nil {
		b.Queue(uncachedDoneSQL)
	}
	if err := c.SendBatch(ctx, &b).Close(); err != nil {
		return err
	}
	r.versions = append(r.versions, version)
	if r.lists != nil || r.forced {
		r.versions = append(r.versions, after)
	}
	return nil
}

// queueAssignments queues a query that sets *version to the version of the definitions, and adds each unit's assignments to
// the entry that entryFor returns for the unit.
func queueAssignments(b *pgx.Batch, keys []experiment.UnitKey, runs []int32, version *int64, entryFor func([16]byte) *experiment.Known) {
	b.Queue(lookUpSQL, tables.UUIDs(keys), runs).Query(func(r pgx.Rows) error {
		// If no unit has a row, all columns except the version are null.
		var unit *[16]byte
		var run *int32
		var treatment *int16
		var assignedVersion *int64
		var assignedAt *time.Time
		_, err := pgx.ForEachRow(r, []any{version, &unit, &run, &treatment, &assignedVersion, &assignedAt, nil}, func() error {
			if unit != nil {
				k := entryFor(*unit)
				k.Assignments = append(k.Assignments, experiment.Assignment{
					RunID: *run, Treatment: *treatment, Version: *assignedVersion, At: *assignedAt,
				})
			}
			return nil
		})
		return err
	})
}

// queueLists queues a query that records in each unit's entry which of the given segment ID lists contain the unit.
func queueLists(b *pgx.Batch, keys []experiment.UnitKey, lists []int32, entryFor func([16]byte) *experiment.Known) {
	b.Queue(lookUpListsSQL, tables.UUIDs(keys), lists).Query(func(r pgx.Rows) error {
		var unit [16]byte
		var list int32
		_, err := pgx.ForEachRow(r, []any{&unit, &list}, func() error {
			k := entryFor(unit)
			k.Lists = append(k.Lists, list)
			return nil
		})
		return err
	})
}

// queueForced queues a query that adds the forced treatments of testers to their entries.
func queueForced(b *pgx.Batch, keys []experiment.UnitKey, entryFor func([16]byte) *experiment.Known) {
	b.Queue(lookUpForcedSQL, tables.UUIDs(keys)).Query(func(r pgx.Rows) error {
		var unit [16]byte
		var f experiment.Forced
		_, err := pgx.ForEachRow(r, []any{&unit, &f.Experiment, &f.Treatment}, func() error {
			k := entryFor(unit)
			k.Forced = append(k.Forced, f)
			return nil
		})
		return err
	})
}
