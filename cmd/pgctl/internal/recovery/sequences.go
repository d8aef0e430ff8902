package recovery

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
)

// sequenceState is the position of a sequence.
type sequenceState struct {
	Name   string // qualified and quoted
	Value  int64
	Called bool // Value has already been issued
}

// advanceSequences moves each sequence forward to the given position. A sequence that is further ahead stays there, so no
// value is issued twice.
func advanceSequences(ctx context.Context, conn *pgx.Conn, positions []sequenceState) error {
	for _, s := range positions {
		_, err := conn.Exec(ctx, `
SELECT setval(seqrelid, $2::bigint, $3::boolean) FROM `+s.Name+`, pg_sequence
WHERE seqrelid = $1::text::regclass AND $2 BETWEEN seqmin AND seqmax
	AND CASE WHEN $2 = last_value THEN $3 AND NOT is_called ELSE ($2 > last_value) = (seqincrement > 0) END`, s.Name, s.Value, s.Called)
		if err != nil {
			return fmt.Errorf("advance sequence %s: %w", s.Name, err)
		}
	}
	return nil
}

// namedObject is an object's identity, as identitySQL defines it, with its qualified and quoted name.
type namedObject struct{ Identity, Name string }

const sequenceNamesSQL = `SELECT ` + identitySQL + `oid, oid::regclass::text FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' ORDER BY 2`

// sequence is the state of a sequence, with its identity and its limits.
type sequence struct {
	sequenceState

	Identity string
	Min, Max int64
}

// readSequences returns all sequences of a database. An unused sequence has Called set to false.
func readSequences(ctx context.Context, conn *pgx.Conn) ([]sequence, error) {
	return queryStructs[sequence](ctx, conn, `
SELECT oid::regclass::text, coalesce(value, seqstart), value IS NOT NULL, `+identitySQL+`oid, seqmin, seqmax
FROM (SELECT c.oid, s.*, pg_sequence_last_value(c.oid) AS value FROM pg_sequence s JOIN pg_class c ON c.oid = seqrelid WHERE relpersistence <> 't') s
ORDER BY 1`)
}

// advanceStagedSequences moves the sequences of the staging database forward to those of the live database. The source's
// identities find the sequences that were renamed since. It returns the sequences that have no usable live position.
func (r *Restorer) advanceStagedSequences(ctx context.Context, sources []namedObject, live []sequence) (behind []string, err error) {
	staged, err := r.connectToPrimary(ctx, stagingDatabase)
	if err != nil {
		return nil, err
	}
	defer staged.Close(ctx)
	restored, err := readSequences(ctx, staged)
	if err != nil {
		return nil, err
	}
	earlierNames, successors := map[string]string{}, map[string][]sequence{}
	for _, s := range sources {
		earlierNames[s.Identity] = s.Name
	}
	for _, s := range live {
		for _, name := range slices.Compact([]string{s.Name, earlierNames[s.Identity]}) {
			successors[name] = append(successors[name], s)
		}
	}
	var positions []sequenceState
	for _, s := range restored {
		exceeds := func(l sequence) bool { return l.Called && (l.Value < s.Min || l.Value > s.Max) }
		if len(successors[s.Name]) == 0 || slices.ContainsFunc(successors[s.Name], exceeds) {
			behind = append(behind, s.Name)
		}
		for _, l := range successors[s.Name] {
			if l.Name = s.Name; l.Called && l.sequenceState != s.sequenceState {
				positions = append(positions, l.sequenceState)
			}
		}
	}
	return behind, pgx.BeginFunc(ctx, staged, func(pgx.Tx) error { return advanceSequences(ctx, staged, positions) })
}

// columnSequence is a sequence that a column owns or takes its default from.
type columnSequence struct{ Column, Sequence string }

// columnSequencesSQL covers the table $1 and its parents, because a partition takes its identity column's values from there.
const columnSequencesSQL = `
WITH family (oid) AS (SELECT $1::text::regclass::oid UNION SELECT relid FROM pg_partition_ancestors($1::text::regclass))
SELECT DISTINCT quote_ident(attname), s.oid::regclass::text
FROM (
	SELECT refobjid, refobjsubid, objid FROM pg_depend WHERE (classid, refclassid) = ('pg_class'::regclass, 'pg_class'::regclass) AND refobjid IN (TABLE family)
	UNION SELECT adrelid, adnum, refobjid FROM pg_attrdef a JOIN pg_depend ON (classid, objid, refclassid) = (a.tableoid, a.oid, 'pg_class'::regclass)
	WHERE adrelid IN (TABLE family)
) uses (rel, number, sequence)
JOIN pg_class s ON s.oid = sequence AND relkind = 'S'
JOIN pg_attribute ON (attrelid, attnum) = (rel, number)`

// planSequences returns the positions that the live sequences of a table must at least have. It matches sequences by
// column, because a table that was created again may have a sequence with another name.
func planSequences(ctx context.Context, from *source, live *pgx.Conn, t *table) ([]sequenceState, error) {
	sources, err := queryStructs[columnSequence](ctx, from.conn, columnSequencesSQL, t.Name)
	targets := sources
	if err == nil && !t.dropped {
		targets, err = queryStructs[columnSequence](ctx, live, columnSequencesSQL, t.Name)
	}
	if err != nil {
		return nil, err
	}
	var positions []sequenceState
	for _, s := range sources {
		for _, target := range targets {
			if target.Column != s.Column {
				continue
			}
			state := sequenceState{Name: target.Sequence}
			if err := from.conn.QueryRow(ctx, "SELECT last_value, is_called FROM "+s.Sequence).Scan(&state.Value, &state.Called); err != nil {
				return nil, err
			}
			positions = append(positions, state)
		}
	}
	return positions, nil
}
