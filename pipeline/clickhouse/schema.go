package clickhouse

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pipeline"
)

const (
	versionsSuffix = "_versions"
	shardColumn    = "shard" // in a cluster's table of offsets, the number of the server in the address, from 1
)

// column is a ClickHouse column that xpd writes.
type column struct{ name, typ string }

// table is a ClickHouse table that xpd creates.
type table struct {
	name    string
	columns []column
	derived string // SQL for additional, computed columns
	engine  string

	shardingKey string // the expression that selects a row's shard, or "" if xpd writes to each server directly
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
	order, shardingKey := "key_hash, key, position", "cityHash64(key)"
	for i, c := range t.Columns {
		if isSortKey(t, i) {
			order = c.Name + ", " + order
		}
		if c.Name == "unit_key" {
			shardingKey = "cityHash64(ifNull(unit_key, key))" // the record of a deleted event has no unit key
		}
	}
	return table{
		name: t.Name + versionsSuffix, columns: append(columnsOf(t), column{"written_us", "Int64"}), derived: ", key_hash UInt64 MATERIALIZED cityHash64(key)",
		engine: "ReplacingMergeTree PARTITION BY generation ORDER BY (" + order + ")", shardingKey: shardingKey,
	}
}

// offsetsTable returns the table that has the offset of each batch. Its column "whole" is 1 if the backfill was complete.
func offsetsTable() table {
	return table{
		name: "places", engine: "ReplacingMergeTree PARTITION BY generation ORDER BY (position, batch)",
		columns: []column{{"generation", "Int64"}, {"position", "Int64"}, {"whole", "UInt8"}, {"batch", "String"}, {"written_at", "DateTime('UTC')"}},
	}
}

// shardOffsetsTable returns offsetsTable with, in a cluster, the column that identifies the server. Every server stores
// every offset, so a shard that has lost data can be recognized by its missing offsets.
func (c *Client) shardOffsetsTable() table {
	t := offsetsTable()
	if c.IsCluster() {
		t.columns = append(t.columns, column{shardColumn, "Int64"})
	}
	return t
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

	engines map[string]string // engines with their arguments, by table name
}

func (c *Client) readSchema(ctx context.Context) (existingSchema, error) {
	f := existingSchema{types: map[string]map[string]string{}, views: map[string]string{}, engines: map[string]string{}}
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
		rows, err = c.Rows(ctx, `SELECT name, engine, engine_full, create_table_query FROM system.tables WHERE database = `+db)
	}
	if err != nil {
		return f, err
	}
	for _, r := range rows {
		if len(r) != 4 {
			return f, c.notClickHouseError()
		}
		if f.engines[r[0]] = r[2]; r[1] == "View" {
			f.views[r[0]] = r[3]
		}
	}
	return f, nil
}

// migrate creates the missing database, tables, columns and views on every server. It drops only views that xpd created and
// that lack a column. No statement runs unless all existing objects on all servers are compatible.
func (c *Client) migrate(ctx context.Context, s pipeline.Sink) (err error) {
	servers := c.servers()
	pending := make([][]string, len(servers))
	for i, server := range servers {
		if pending[i], err = server.planMigration(ctx, s); err != nil {
			return err
		}
	}
	for i, server := range servers {
		for _, sql := range pending[i] {
			if err := server.execSchemaChange(ctx, sql); err != nil {
				return fmt.Errorf("cannot create or update the tables: %w", err)
			}
		}
	}
	return nil
}

// planMigration returns the statements that bring the schema of c's server up to date.
func (c *Client) planMigration(ctx context.Context, s pipeline.Sink) (pending []string, err error) {
	if err := c.checkCluster(ctx); err != nil {
		return nil, err
	}
	exists, err := c.Number(ctx, `SELECT count() FROM system.databases WHERE name = `+Quote(c.database))
	if err != nil {
		return nil, err
	}
	if exists == 0 {
		pending = append(pending, "CREATE DATABASE IF NOT EXISTS `"+c.database+"`")
	}
	f, err := c.readSchema(ctx)
	if err == nil {
		err = c.checkLayout(f)
	}
	if err != nil {
		return nil, err
	}
	tables, views := c.schemaOf(s)
	for _, t := range tables {
		statements, err := c.tableSQL(f, t)
		if err != nil {
			return nil, err
		}
		pending = append(pending, statements...)
	}
	for _, v := range views {
		statements, err := c.viewSQL(f, v)
		if err != nil {
			return nil, err
		}
		pending = append(pending, statements...)
	}
	return pending, nil
}

// schemaOf returns the tables and views that each server of the sink s needs.
func (c *Client) schemaOf(s pipeline.Sink) ([]table, []view) {
	offsets := offsetsTable()
	tables := append(c.shardTables(c.shardOffsetsTable()), erasuresTable())
	views := []view{{"place", offsets.name, offsets.columns, `SELECT ` + columnListSQL(offsets.columns) + ` FROM ` + c.Table(offsets.name) + `
ORDER BY generation DESC, position DESC, batch DESC LIMIT 1`}}
	for _, t := range pipeline.Tables() {
		if s.Wants(t.Name) {
			tables, views = append(tables, c.shardTables(versionsTable(t))...), append(views, c.viewOf(t))
		}
	}
	return tables, views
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
	create := `CREATE TABLE IF NOT EXISTS ` + c.Table(t.name) + ` (` + strings.Join(missing, ", ") + t.derived + `) ENGINE = ` + t.engine
	if !strings.HasPrefix(t.engine, "Distributed") {
		create += ` SETTINGS ` + fsyncSettings
	}
	return []string{create}, nil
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
	WHERE generation ` + c.Global() + `IN (SELECT max(generation) FROM ` + c.Table(offsetsTable().name) + `)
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
