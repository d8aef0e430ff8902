package recovery

import (
	"context"
	"fmt"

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

// readSequences returns the positions of all sequences in a database. An unused sequence has Called set to false.
func readSequences(ctx context.Context, conn *pgx.Conn) ([]sequenceState, error) {
	return queryStructs[sequenceState](ctx, conn,
		"SELECT format('%I.%I', schemaname, sequencename), coalesce(last_value, start_value), last_value IS NOT NULL FROM pg_sequences")
}

// columnSequence is a sequence that a column owns or takes its default from.
type columnSequence struct{ Column, Sequence string }

const columnSequencesSQL = `
SELECT quote_ident(attname), s.oid::regclass::text
FROM (
	SELECT refobjsubid, objid FROM pg_depend WHERE (classid, refclassid, refobjid) = ('pg_class'::regclass, 'pg_class'::regclass, $1::text::regclass)
	UNION SELECT adnum, refobjid FROM pg_attrdef a JOIN pg_depend ON (classid, objid, refclassid) = (a.tableoid, a.oid, 'pg_class'::regclass)
	WHERE adrelid = $1::text::regclass
) uses (number, sequence)
JOIN pg_class s ON s.oid = sequence AND relkind = 'S'
JOIN pg_attribute ON (attrelid, attnum) = ($1::text::regclass, number)`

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
