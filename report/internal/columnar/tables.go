package columnar

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// format is the version of the copy's tables. A copy with another version, or with another number of event fields, is rebuilt.
const format = 5

type column struct {
	name string
	typ  engine.Type
}

// table describes a copied table. The copy has all fields of events, and of other tables the columns that reports read.
type table struct {
	name       string
	source     byte // the value of change_log.source
	keyColumns int  // the number of leading columns that change_log has: a UUID, and optionally the run's ID
	columns    []column
	sharesKeys bool // several rows can have the same key
}

// PurchaseTable repeats the purchases of the table event. Purchases are few, and reports read all of their columns and history.
const PurchaseTable = "purchase"

// targets returns the tables of the copy that have rows of t.
func (t table) targets() []string {
	if t.name == "event" {
		return []string{t.name, PurchaseTable}
	}
	return []string{t.name}
}

// insert adds rows to the copy. The engine uses only idle CPU time, so a throttled step pauses meanwhile.
func (t table) insert(ctx context.Context, s *engine.Session, rows engine.Rows) error {
	for _, target := range t.targets() {
		if target == PurchaseTable {
			rows = rows.Filter(slices.Index(t.columns, column{"type", engine.Text}), experiment.EventPurchase, ordertable.MovedType)
		}
		if err := throttle.YieldDuring(ctx, func() error { return s.Insert(ctx, target, rows) }); err != nil {
			return err
		}
	}
	return nil
}

func tables() []table {
	unit, run, imported := column{"unit_key", engine.UUID}, column{"run_id", engine.Integer}, column{"imported_at", engine.Time}
	return []table{
		{name: "event", source: 'e', keyColumns: 1, columns: listEventColumns()},
		{name: "assignment", source: 'a', keyColumns: 2, columns: []column{
			unit, run, {"treatment", engine.Integer}, {"version", engine.Integer}, {"assigned_at", engine.Time}, imported, {"attributes", engine.Properties},
		}},
		{name: "exposure", source: 'x', keyColumns: 2, columns: []column{unit, run, {"exposed_at", engine.Time}, imported, {"reported_key", engine.UUID}}},
		{name: "assignment_conflict", source: 'c', keyColumns: 2, columns: []column{unit, run, imported}},
		{name: "alias", source: 'm', keyColumns: 1, columns: []column{unit, {"person", engine.UUID}}},
		{name: "exclusion", source: 'o', keyColumns: 1, columns: []column{unit}},
		{name: "unit_attribute", source: 't', keyColumns: 1, sharesKeys: true, columns: []column{unit, {"since", engine.Time}, {"attributes", engine.Properties}}},
	}
}

func listEventColumns() (columns []column) {
	types := map[eventfields.Type]engine.Type{
		eventfields.UUID: engine.UUID, eventfields.Text: engine.Text, eventfields.Time: engine.Time, eventfields.JSON: engine.Properties,
		eventfields.SmallInteger: engine.Integer, eventfields.Integer: engine.Integer, eventfields.Float: engine.Number,
	}
	for _, f := range eventfields.All() {
		columns = append(columns, column{f.Name, types[f.Type]})
	}
	return columns
}

// joinColumns repeats the text that pattern returns for each column, with @ replaced by the column's name.
func joinColumns(columns []column, separator string, pattern func(engine.Type) string) string {
	texts := make([]string, len(columns))
	for i, c := range columns {
		texts[i] = strings.ReplaceAll(pattern(c.typ), "@", c.name)
	}
	return strings.Join(texts, separator)
}

// definitionsSQL returns the column definitions of a DuckDB table.
func definitionsSQL(columns []column) string {
	definitions := map[engine.Type]string{
		engine.UUID: "@ UUID", engine.Integer: "@ BIGINT", engine.Time: "@ BIGINT", engine.Text: "@ VARCHAR", engine.Properties: "@ VARCHAR",
		engine.Number: "@ DOUBLE, @_digits BIGINT, @_scale SMALLINT",
	}
	return `(` + joinColumns(columns, ", ", func(t engine.Type) string { return definitions[t] }) + `)`
}

func namesSQL(columns []column) string {
	return joinColumns(columns, ", ", func(engine.Type) string { return "@" })
}

// matchKeySQL returns the condition that the rows t and k have the same key.
func (t table) matchKeySQL() string {
	return joinColumns(t.columns[:t.keyColumns], " AND ", func(engine.Type) string { return "t.@ = k.@" })
}

func typesOf(columns []column) []engine.Type {
	types := make([]engine.Type, len(columns))
	for i, c := range columns {
		types[i] = c.typ
	}
	return types
}

// rowKey is a UUID followed by a run's ID, which is zero in tables without that column.
type rowKey [20]byte

// keySize returns the length of the table's keys in change_log.
func (t table) keySize() int { return 16 + 4*(t.keyColumns-1) }

// ReadRows runs a PostgreSQL query whose columns have the given types, and returns its rows for the engine. The query is
// planned again each time, because a plan for an empty table would be slow later.
func ReadRows(ctx context.Context, tx pgx.Tx, types []engine.Type, sql string, args ...any) (engine.Rows, error) {
	out := engine.Rows{Types: types}
	rows, err := tx.Query(ctx, sql, append([]any{pgx.QueryExecModeCacheDescribe, pgx.QueryResultFormats{pgx.BinaryFormatCode}}, args...)...)
	if err != nil {
		return out, err
	}
	defer rows.Close()
	for rows.Next() {
		out.Append(rows.RawValues()...)
	}
	return out, rows.Err()
}

// readByKey reads rows from PostgreSQL. OFFSET forces index lookups, and keeps the order of the keys, which compresses well.
func (t table) readByKey(ctx context.Context, tx pgx.Tx, keys []rowKey) (engine.Rows, error) {
	ids, runs := make([][16]byte, len(keys)), make([]int64, len(keys))
	for i, key := range keys {
		ids[i], runs[i] = [16]byte(key[:16]), int64(binary.BigEndian.Uint32(key[16:]))
	}
	return ReadRows(ctx, tx, typesOf(t.columns), `
SELECT found.* FROM unnest($1::uuid[], $2::integer[]) k (`+t.columns[0].name+`, run_id),
	LATERAL (SELECT `+namesSQL(t.columns)+` FROM `+t.name+` t WHERE `+t.matchKeySQL()+` OFFSET 0) found`, ids, runs)
}

// deleteByKey deletes rows from the copy.
func (t table) deleteByKey(ctx context.Context, s *engine.Session, keys []rowKey) error {
	if len(keys) == 0 {
		return nil
	}
	columns, name := t.columns[:t.keyColumns], "changed_"+t.name
	rows := engine.Rows{Types: typesOf(columns)}
	for _, key := range keys {
		rows.Append([][]byte{key[:16], key[16:]}[:t.keyColumns]...)
	}
	if err := s.Exec(ctx, `CREATE TEMP TABLE `+name+definitionsSQL(columns)); err != nil {
		return err
	}
	if err := s.Insert(ctx, name, rows); err != nil {
		return err
	}
	for _, target := range t.targets() {
		if err := s.Exec(ctx, `DELETE FROM `+target+` t USING `+name+` k WHERE `+t.matchKeySQL()); err != nil {
			return err
		}
	}
	return nil
}
