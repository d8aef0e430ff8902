package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
)

// relation is a table, partition or view in the source database.
type relation struct {
	OID           uint32
	Name          string // qualified and quoted
	Schema, Local string // the unquoted parts of the name
	Kind          string // pg_class.relkind
	Unlogged      bool
	Populated     bool
	Parent        uint32 // the partitioned table of a partition, or 0
	Bytes         int64
	Rows          int64  // an estimate, or a negative number
	Identity      string // see identitySQL
}

const (
	kindTable            = "r"
	kindPartitioned      = "p"
	kindMaterializedView = "m"
)

// relationsSQL describes the relations in a preceding query named selected.
const relationsSQL = `
SELECT c.oid, c.oid::regclass::text, nspname::text, relname::text, relkind::text, relpersistence = 'u', relispopulated,
	coalesce((SELECT inhparent FROM pg_inherits WHERE inhrelid = c.oid AND relispartition), 0), pg_total_relation_size(c.oid), reltuples::bigint,
	` + identitySQL + `c.oid
FROM selected JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace ORDER BY c.oid`

// findTableSQL finds the relations with the name $1, with or without a schema and with or without quotes.
const findTableSQL = `
WITH selected AS (
	SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE c.oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'f') AND relpersistence <> 't' AND EXISTS (
		SELECT FROM unnest(ARRAY['', nspname || '.', '"' || replace(nspname, '"', '""') || '".']) prefix,
			unnest(ARRAY[relname::text, '"' || replace(relname, '"', '""') || '"']) name
		WHERE prefix || name = $1)
)` + relationsSQL

// descendantsSQL returns the tables $1 with their partitions and inheritance children.
const descendantsSQL = `
WITH RECURSIVE selected (oid) AS (SELECT unnest($1::oid[]) UNION SELECT inhrelid FROM pg_inherits JOIN selected ON inhparent = oid)` + relationsSQL

// findTables returns the named tables and their descendants.
func (s *source) findTables(ctx context.Context, names []string) ([]relation, error) {
	var oids []uint32
	for _, name := range names {
		found, err := queryStructs[relation](ctx, s.conn, findTableSQL, name)
		switch {
		case err != nil:
			return nil, err
		case len(found) == 0:
			return nil, fmt.Errorf("the restored data has no table %s: check the name and its case, and choose a target at which the table existed", name)
		case len(found) > 1:
			return nil, fmt.Errorf("the table name %s is ambiguous: write %s or %s", name, found[0].Name, found[1].Name)
		}
		oids = append(oids, found[0].OID)
	}
	relations, err := queryStructs[relation](ctx, s.conn, descendantsSQL, oids)
	for _, rel := range relations {
		if rel.Kind != kindTable && rel.Kind != kindPartitioned {
			return nil, fmt.Errorf("%s is a view or a foreign table, and has no rows of its own to restore: name the tables that hold the rows", rel.Name)
		}
	}
	return relations, err
}

// table is a table that a restore creates, or whose live rows a restore compares with the source's rows. A live
// partitioned table stands for its partitions, so that rows find the partition that is right today.
type table struct {
	relation

	dropped bool     // the live database does not have the table
	leaves  []uint32 // the source's tables that hold the rows
	live    string   // the live table for a FROM clause
	number  int      // makes the names of the table's temporary tables unique

	copied   []string // the columns that are copied from the source
	inserted []string // the columns that are not generated
	retyped  []string // the columns whose type has changed
	key      string   // the condition that a live row l has the key of a source row s; empty to compare whole rows

	subscriptions []string // the subscriptions that write to the live table
	change        TableChange
}

// onlyTable returns a table for a FROM clause that includes its partitions, but not its inheritance children.
func onlyTable(name, kind string) string {
	if kind == kindPartitioned {
		return name
	}
	return "ONLY " + name
}

// readLiveKind returns the kind of a relation in the live database, or "" if the relation does not exist.
func readLiveKind(ctx context.Context, live *pgx.Conn, name string) (string, error) {
	return queryValue[string](ctx, live, "SELECT coalesce((SELECT relkind::text FROM pg_class WHERE oid = to_regclass($1)), '')", name)
}

// checkPlace returns an error if the live database has the relation under another name, or no longer as a partition. A
// restore would otherwise create a second copy of its rows.
func checkPlace(ctx context.Context, live *pgx.Conn, rel relation, withParent bool) error {
	var name string
	var isPartition bool
	switch err := live.QueryRow(ctx, "SELECT oid::regclass::text, relispartition FROM pg_class WHERE oid = $1 AND "+identitySQL+"oid = $2",
		rel.OID, rel.Identity).Scan(&name, &isPartition); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil
	case err != nil:
		return err
	case withParent && !isPartition:
		return fmt.Errorf("%s is no longer a partition: attach it again first, or name each partition to restore with --table", name)
	case name == rel.Name:
		return nil
	}
	if kind, err := readLiveKind(ctx, live, rel.Name); err != nil || kind != "" { // Another table has taken its place.
		return err
	}
	return fmt.Errorf("table %s is now named %s: rename it back first, or restore the database under another name with --as", rel.Name, name)
}

// groupTables decides which relations to create and which to compare.
func groupTables(ctx context.Context, live *pgx.Conn, relations []relation) ([]*table, error) {
	byOID := map[uint32]*table{}
	for i, rel := range relations {
		withParent := slices.ContainsFunc(relations, func(parent relation) bool { return parent.OID == rel.Parent })
		if err := checkPlace(ctx, live, rel, withParent); err != nil {
			return nil, err
		}
		kind, err := readLiveKind(ctx, live, rel.Name)
		if err != nil {
			return nil, err
		}
		if kind != "" && kind != kindTable && kind != kindPartitioned {
			return nil, fmt.Errorf("%s is no longer a table in the live database: rename or drop that object first", rel.Name)
		}
		byOID[rel.OID] = &table{relation: rel, dropped: kind == "", live: onlyTable(rel.Name, kind), number: i + 1}
	}
	var tables []*table
	for _, rel := range relations {
		t := byOID[rel.OID]
		for !t.dropped && byOID[t.Parent] != nil && !byOID[t.Parent].dropped {
			t = byOID[t.Parent]
		}
		if rel.Kind == kindTable {
			t.leaves = append(t.leaves, rel.OID)
		}
		if rel.Unlogged && !t.dropped {
			return nil, fmt.Errorf("%s is an unlogged table, and backups and standbys do not have its rows", rel.Name)
		}
		if t.OID == rel.OID {
			t.change = TableChange{Table: t.Name, Created: t.dropped}
			tables = append(tables, t)
		} else {
			t.Bytes += rel.Bytes
		}
	}
	return tables, nil
}

// column is a column of a table.
type column struct {
	Name      string // quoted
	Type      string
	Generated bool
	UserCode  bool // the generation expression calls a user-defined function
}

const columnsSQL = `SELECT quote_ident(attname), format_type(atttypid, atttypmod), attgenerated <> '', ` + callsUserCodeSQL + ` FROM pg_attribute
WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum`

// planColumns matches the source's columns with the live columns by name, and returns warnings.
func (t *table) planColumns(ctx context.Context, from *source, live *pgx.Conn, missingRows bool) (warnings []string, err error) {
	then, err := queryStructs[column](ctx, from.conn, columnsSQL, t.Name)
	now := slices.Clone(then)
	if err == nil && !t.dropped {
		now, err = queryStructs[column](ctx, live, columnsSQL, t.Name)
	}
	if err != nil {
		return nil, err
	}
	for _, c := range then {
		i := slices.IndexFunc(now, func(l column) bool { return l.Name == c.Name })
		if i < 0 && !c.Generated {
			return nil, fmt.Errorf("column %s of table %s no longer exists, so the rows cannot be restored unchanged: "+
				"run ALTER TABLE %[2]s ADD COLUMN %[1]s %[3]s first", c.Name, t.Name, c.Type)
		}
		if i >= 0 {
			t.addColumn(c, now[i])
			now = slices.Delete(now, i, i+1)
		}
		if c.UserCode {
			warnings = append(warnings, generatedWarning+t.Name+"."+c.Name)
		}
		if c.Type == "oid" || strings.HasSuffix(c.Type, ".lo") {
			warnings = append(warnings, fmt.Sprintf("large objects that column %s of %s refers to are not restored", c.Name, t.Name))
		}
	}
	var added []string
	for _, c := range now {
		if !c.Generated {
			added = append(added, c.Name)
		}
	}
	switch {
	case len(added) == 0:
		return warnings, nil
	case missingRows:
		return append(warnings, fmt.Sprintf("restored rows of %s get the default values of the newer columns %s", t.Name, words.ShortList(added))), nil
	}
	return nil, fmt.Errorf("table %s has newer columns (%s), whose values a restore of the whole table would lose: "+
		"use --missing-rows, or restore the database under another name with --as and update the rows with SQL", t.Name, words.ShortList(added))
}

func (t *table) addColumn(then, now column) {
	if !now.Generated || !t.dropped { // A key can contain a generated column.
		t.copied = append(t.copied, now.Name)
	}
	if !now.Generated {
		t.inserted = append(t.inserted, now.Name)
	}
	if then.Type != now.Type {
		t.retyped = append(t.retyped, now.Name)
	}
}

// keySQL returns the condition that the rows l and s of the table $1 have the same primary key, or else the same unique key
// of columns that cannot be null. The key must consist of the columns $2. The condition uses the operators of the key's index.
const keySQL = `
SELECT coalesce((
	SELECT string_agg(format('l.%1$I OPERATOR(%2$s.%3$s) s.%1$I', attname, oprnamespace::regnamespace, oprname), ' AND ')
	FROM pg_index i, unnest(indkey::int2[], indclass::oid[]) k (number, class)
	JOIN pg_opclass c ON c.oid = class
	JOIN pg_amop ON (amopfamily, amoplefttype, amoprighttype, amopstrategy) = (opcfamily, opcintype, opcintype, 3)
	JOIN pg_operator o ON o.oid = amopopr
	JOIN pg_attribute ON (attrelid, attnum) = ($1::text::regclass, number) AND attnotnull AND quote_ident(attname) = ANY ($2)
	WHERE indrelid = $1::text::regclass AND indisunique AND indisvalid AND indpred IS NULL AND opcmethod = (SELECT oid FROM pg_am WHERE amname = 'btree')
	GROUP BY indexrelid, indisprimary, indnkeyatts HAVING count(*) = indnkeyatts
	ORDER BY indisprimary DESC, indexrelid LIMIT 1), '')`

// planKey finds the key by which missing rows are recognized.
func (t *table) planKey(ctx context.Context, live *pgx.Conn, allowKeyless bool) (err error) {
	if t.key, err = queryValue[string](ctx, live, keySQL, t.Name, t.copied); err != nil || t.key != "" || allowKeyless {
		return err
	}
	return fmt.Errorf("table %s has no primary key or unique NOT NULL columns, so an updated row cannot be told from a deleted row: "+
		"if no rows were updated since the target, add --without-key to compare whole rows", t.Name)
}
