package outbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/pipeline"
)

// source maps a PostgreSQL table to one of pipeline.Tables. Its SQL fragments refer to a row r, which comes either from
// that table or from the outbox, so backfills and changes always produce the same columns.
type source struct {
	*pipeline.Table

	pgTable  string // the name of the PostgreSQL table
	key      string // expression for the record's key
	columns  string // the columns after the common columns
	joins    string // left joins only, because a deleted row has only its key
	storedAt string // expression for when the row was stored; empty if unknown
}

// sources returns the source of each of pipeline.Tables, in the same order.
func sources() []source {
	const (
		joinRun    = ` LEFT JOIN run ON run.id = r.run_id LEFT JOIN experiment x ON x.id = run.experiment_id`
		runColumns = `r.unit_key::text, r.run_id::int8, x.key, run.no::int8, `
		keyRun     = `r.unit_key || '/' || r.run_id`
		keyUnit    = `r.unit_key::text`
	)
	byName := map[string]source{
		"definitions": {
			pgTable: "experiment_version", key: `r.experiment_id || '/' || r.version`,
			columns: `r.experiment_id::int8, x.key, (SELECT max(no)::int8 FROM run WHERE experiment_id = r.experiment_id AND started_at <= r.at), r.state,
				r.version, r.definition::text, r.at, note.author, note.reason`,
			joins: ` LEFT JOIN experiment x ON x.id = r.experiment_id LEFT JOIN change_note note ON note.change_id = r.change_id`,
		},
		"targets": {
			pgTable: "target_version", key: `r.kind || '/' || r.key || '/' || r.version`,
			columns: `r.kind, r.key, r.version, r.definition::text, r.at, r.author, r.reason`,
		},
		"units":      {pgTable: "unit", key: `r.key::text`, columns: `r.key::text, r.type, r.id`},
		"sign_ins":   {pgTable: "alias", key: keyUnit, columns: `r.unit_key::text, r.person::text`},
		"exclusions": {pgTable: "exclusion", key: keyUnit, columns: `r.unit_key::text, r.reason, r.at`},
		"assignments": {
			pgTable: "assignment", key: keyRun, columns: runColumns + `r.treatment::int8, t.key, r.version, r.assigned_at, r.imported_at`,
			joins: joinRun + ` LEFT JOIN treatment t ON t.experiment_id = x.id AND t.no = r.treatment`, storedAt: `greatest(r.assigned_at, r.imported_at)`,
		},
		"exposures": {pgTable: "exposure", key: keyRun, columns: runColumns + `r.exposed_at, r.imported_at`, joins: joinRun, storedAt: `greatest(r.exposed_at, r.imported_at)`},
		"conflicts": {pgTable: "assignment_conflict", key: keyRun, columns: runColumns + `r.overridden, r.imported_at`, joins: joinRun},
		"events":    {pgTable: "event", key: `r.id::text`, storedAt: `greatest(r.received_at, r.occurred_at)`, columns: eventColumnsSQL()},
	}
	var result []source
	for _, t := range pipeline.Tables() {
		s := byName[t.Name]
		s.Table = t
		result = append(result, s)
	}
	return result
}

// eventColumnsSQL selects the fields of the event r, with the types that records have.
func eventColumnsSQL() string {
	casts := map[eventfields.Type]string{
		eventfields.UUID: "::text", eventfields.Text: "::text", eventfields.JSON: "::text", eventfields.SmallInteger: "::int8",
		eventfields.Integer: "", eventfields.Float: "", eventfields.Time: "",
	}
	return eventfields.Join(eventfields.All(), func(f eventfields.Field) string { return "r." + f.Name + casts[f.Type] })
}

// changesSQL selects the changes of generation $1 with positions in ($2, $3]. Up to position $4, it selects only
// deletions. A position is the sequence number of a change, and a generation identifies one such numbering.
func (s source) changesSQL() string {
	return `
SELECT $1::int8, o.position - o.n + r.ordinality, ` + s.key + `, o.deleted, o.at, ` + s.columns + `
FROM outbox o
CROSS JOIN LATERAL json_populate_recordset(NULL::` + s.pgTable + `, o.rows) WITH ORDINALITY r` + s.joins + `
WHERE o.position > $2 AND o.position <= $3 AND (o.deleted OR o.position > $4) AND o.source = '` + s.pgTable + `'`
}

// backfillSQL selects the table's rows with a ctid in [$3, $4), as records of generation $1, position $2 and time $5.
// If $6 is not null, it selects only the rows stored since $6.
func (s source) backfillSQL() string {
	since := `($6::timestamptz IS NULL OR true)`
	if s.storedAt != "" {
		since = `($6::timestamptz IS NULL OR ` + s.storedAt + ` >= $6)`
	}
	return `
SELECT $1::int8, $2::int8, ` + s.key + `, false, $5::timestamptz, ` + s.columns + `
FROM ` + s.pgTable + ` r` + s.joins + `
WHERE r.ctid >= $3::text::tid AND r.ctid < $4::text::tid AND ` + since
}

// read runs one of the source's queries and appends the result to records.
func (s source) read(ctx context.Context, tx pgx.Tx, records []pipeline.Record, sql string, args ...any) ([]pipeline.Record, error) {
	rows, err := tx.Query(ctx, sql, args...)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", s.Name, err)
	}
	defer rows.Close()
	for rows.Next() {
		values, err := rows.Values()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", s.Name, err)
		}
		for i, v := range values {
			if t, ok := v.(time.Time); ok {
				values[i] = t.UTC()
			}
		}
		records = append(records, pipeline.Record{Table: s.Table, Values: values})
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("read %s: %w", s.Name, err)
	}
	return records, nil
}
