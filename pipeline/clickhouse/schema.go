package clickhouse

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pipeline"
)

const versionsSuffix = "_versions"

// column is a ClickHouse column that xpd writes.
type column struct{ name, typ string }

// table is a ClickHouse table that xpd creates.
type table struct {
	name    string
	columns []column
	derived string // SQL for additional, computed columns
	engine  string
}

// isSortKey reports whether column i of t is an additional column of the sorting key. Such a column stores an empty
// string instead of NULL.
func isSortKey(t *pipeline.Table, i int) bool {
	return t.Name == "events" && t.Columns[i].Name == "type"
}

func isProperties(c pipeline.Column) bool { return c.Name == "properties" }

// columnsOf returns the ClickHouse columns for t, in the order in which appendRecord writes them.
func columnsOf(t *pipeline.Table) []column {
	var columns []column
	for i, c := range t.Columns {
		add := func(name, typ string) {
			if i >= pipeline.Common && !isSortKey(t, i) {
				typ = "Nullable(" + typ + ")"
			}
			columns = append(columns, column{name, typ})
		}
		switch c.Type {
		case pipeline.Text, pipeline.JSON:
			add(c.Name, "String")
		case pipeline.Integer:
			add(c.Name, "Int64")
		case pipeline.Float:
			add(c.Name, "Float64")
		case pipeline.Bool:
			add(c.Name, "UInt8")
		case pipeline.Time:
			add(c.Name, "DateTime('UTC')")
			add(c.Name+"_us", "Int64")
		}
		if isProperties(c) {
			columns = append(columns, column{"property_names", "Array(String)"}, column{"property_values", "Array(String)"}, column{"property_is_text", "Array(UInt8)"})
		}
	}
	return columns
}

// versionsTable returns the table for the row versions of t. Merges remove only exact duplicates, not older versions.
// Rows sort by the hash of their key before the key itself, because the hash is short and evenly distributed.
func versionsTable(t *pipeline.Table) table {
	order := "key_hash, key, position"
	for i, c := range t.Columns {
		if isSortKey(t, i) {
			order = c.Name + ", " + order
		}
	}
	return table{
		name: t.Name + versionsSuffix, columns: append(columnsOf(t), column{"written_us", "Int64"}), derived: ", key_hash UInt64 MATERIALIZED cityHash64(key)",
		engine: "ReplacingMergeTree PARTITION BY generation ORDER BY (" + order + ")",
	}
}

// offsetsTable returns the table that has the offset of each batch. Its column "whole" is 1 if the backfill was complete.
func offsetsTable() table {
	return table{
		name: "places", engine: "ReplacingMergeTree PARTITION BY generation ORDER BY (position, batch)",
		columns: []column{{"generation", "Int64"}, {"position", "Int64"}, {"whole", "UInt8"}, {"batch", "String"}, {"written_at", "DateTime('UTC')"}},
	}
}

// erasuresTable returns the table that has the offsets up to which the rows of deleted units were erased.
func erasuresTable() table {
	return table{
		name: "erasures", engine: "MergeTree ORDER BY (generation, position)",
		columns: []column{{"generation", "Int64"}, {"position", "Int64"}, {"begun_at", "DateTime('UTC')"}},
	}
}

func columnListSQL(columns []column) string {
	var quoted []string
	for _, c := range columns {
		quoted = append(quoted, "`"+c.name+"`")
	}
	return strings.Join(quoted, ", ")
}

// existingSchema describes the tables and views that a database already has.
type existingSchema struct {
	types map[string]map[string]string // column types, by table and column name
	views map[string]string            // CREATE statements, by view name
}

func (c *Client) readSchema(ctx context.Context) (existingSchema, error) {
	f := existingSchema{types: map[string]map[string]string{}, views: map[string]string{}}
	db := Quote(c.database)
	rows, err := c.Rows(ctx, `SELECT table, name, type FROM system.columns WHERE database = `+db)
	for _, r := range rows {
		if len(r) != 3 {
			return f, c.notClickHouseError()
		}
		if f.types[r[0]] == nil {
			f.types[r[0]] = map[string]string{}
		}
		f.types[r[0]][r[1]] = r[2]
	}
	if err == nil {
		rows, err = c.Rows(ctx, `SELECT name, create_table_query FROM system.tables WHERE engine = 'View' AND database = `+db)
	}
	if err != nil {
		return f, err
	}
	for _, r := range rows {
		f.views[r[0]] = r[len(r)-1]
	}
	return f, nil
}

// migrate creates the missing database, tables, columns and views. It drops only views that xpd created and that lack a column.
func (c *Client) migrate(ctx context.Context, s pipeline.Sink) error {
	exists, err := c.Number(ctx, `SELECT count() FROM system.databases WHERE name = `+Quote(c.database))
	if err == nil && exists == 0 {
		err = c.Exec(ctx, "CREATE DATABASE IF NOT EXISTS `"+c.database+"`")
	}
	if err != nil {
		return err
	}
	f, err := c.readSchema(ctx)
	if err != nil {
		return err
	}
	offsets := offsetsTable()
	tables := []table{offsets, erasuresTable()}
	views := []view{{"place", offsets.name, offsets.columns, `SELECT ` + columnListSQL(offsets.columns) + ` FROM ` + c.Table(offsets.name) + `
ORDER BY generation DESC, position DESC, batch DESC LIMIT 1`}}
	for _, t := range pipeline.Tables() {
		if s.Wants(t.Name) {
			tables, views = append(tables, versionsTable(t)), append(views, c.viewOf(t))
		}
	}
	var pending []string // no statement runs unless all existing objects are compatible
	for _, t := range tables {
		statements, err := c.tableSQL(f, t)
		if err != nil {
			return err
		}
		pending = append(pending, statements...)
	}
	for _, v := range views {
		statements, err := c.viewSQL(f, v)
		if err != nil {
			return err
		}
		pending = append(pending, statements...)
	}
	for _, sql := range pending {
		if err := c.execSchemaChange(ctx, sql); err != nil {
			return fmt.Errorf("cannot create or update the tables: %w", err)
		}
	}
	return nil
}

func (c *Client) nameConflictError(name string) error {
	return fmt.Errorf("%s.%s already exists and was not created by xpd: rename that table or view, or give the sink its own database", c.database, name)
}

var lowCardinality = regexp.MustCompile(`^LowCardinality\((.*)\)$`) // has the same wire format as the inner type

// tableSQL returns the statements that create t or add its missing columns. It fails if an existing table is incompatible.
func (c *Client) tableSQL(f existingSchema, t table) ([]string, error) {
	existing := f.types[t.name]
	if existing != nil && (existing["generation"] == "" || existing["position"] == "") {
		return nil, c.nameConflictError(t.name)
	}
	var missing []string
	for _, col := range t.columns {
		switch typ := existing[col.name]; {
		case typ == "":
			missing = append(missing, "`"+col.name+"` "+col.typ)
		case lowCardinality.ReplaceAllString(typ, "$1") != col.typ:
			return nil, fmt.Errorf("the column %s of %s.%s has the type %s: change the type back to %s", col.name, c.database, t.name, typ, col.typ)
		}
	}
	switch {
	case len(missing) == 0:
		return nil, nil
	case existing != nil:
		return []string{`ALTER TABLE ` + c.Table(t.name) + ` ADD COLUMN ` + strings.Join(missing, ", ADD COLUMN ")}, nil
	}
	return []string{`CREATE TABLE IF NOT EXISTS ` + c.Table(t.name) + ` (` + strings.Join(missing, ", ") + t.derived + `) ENGINE = ` + t.engine + ` SETTINGS ` + fsyncSettings}, nil
}

// view is a ClickHouse view that xpd creates. sql is its SELECT statement, which reads baseTable.
type view struct {
	name, baseTable string
	columns         []column
	sql             string
}

// viewOf returns the view of t's current rows. The view reads the versions only once, so it shows no duplicates while a
// batch is being inserted.
func (c *Client) viewOf(t *pipeline.Table) view {
	columns := slices.DeleteFunc(columnsOf(t), func(c column) bool { return c.name == "deleted" })
	return view{t.Name, t.Name + versionsSuffix, columns, `SELECT ` + columnListSQL(columns) + ` FROM (
	SELECT deleted, ` + columnListSQL(columns) + ` FROM ` + c.Versions(t.Name) + `
	WHERE generation IN (SELECT max(generation) FROM ` + c.Table(offsetsTable().name) + `)
	ORDER BY position DESC LIMIT 1 BY key
) WHERE deleted = 0`}
}

// viewSQL returns the statements that create v, or recreate it if it lacks a column. It fails if another object has the name.
func (c *Client) viewSQL(f existingSchema, v view) ([]string, error) {
	create, existing := `CREATE VIEW IF NOT EXISTS `+c.Table(v.name)+` AS `+v.sql, f.types[v.name]
	switch {
	case existing == nil:
		return []string{create}, nil
	case !strings.Contains(f.views[v.name], v.baseTable):
		return nil, c.nameConflictError(v.name)
	case slices.ContainsFunc(v.columns, func(c column) bool { return existing[c.name] == "" }):
		return []string{`DROP TABLE IF EXISTS ` + c.Table(v.name), create}, nil
	}
	return nil, nil
}
