package queries

import "slices"

// Catalog lists the tables and indexes of a database.
type Catalog struct {
	Indexes []Index
	Tables  []Table
}

// Table describes a table that has indexes or may need one.
type Table struct {
	Schema, Name string
	Rows, Pages  float64  // the planner's estimates
	NotNull      []string // the NOT NULL columns
	Distinct     []string // the indexable columns, by descending number of distinct values

	// Relabeled maps a column to the binary-compatible type in which PostgreSQL compares it, such as text for varchar.
	// Such a cast does not prevent the use of an index on the column.
	Relabeled map[string]string
}

// Index describes an index of a table.
type Index struct {
	Schema, Table, Name string

	Definition string   // the part of CREATE INDEX after ON, without the predicate
	Predicate  string   // the WHERE clause of a partial index
	Method     string   // such as btree
	Keys       []string // columns or expressions, each with operator class, collation and order
	Columns    []string // the column name of each key; "" for an expression
	Included   int      // number of INCLUDE columns

	Unique bool
	Needed bool  // required by a constraint, the replica identity or CLUSTER
	Size   int64 // bytes
}

// findTable returns the named table, or a Table that has only its name if the catalog lacks the table.
func (c Catalog) findTable(schema, name string) Table {
	i := slices.IndexFunc(c.Tables, func(t Table) bool { return t.Schema == schema && t.Name == name })
	if i < 0 {
		return Table{Schema: schema, Name: name}
	}
	return c.Tables[i]
}

// possibleValues returns the values that a boolean column can hold.
func (t Table) possibleValues(column string) []truth {
	if slices.Contains(t.NotNull, column) {
		return []truth{sqlTrue, sqlFalse}
	}
	return []truth{sqlTrue, sqlFalse, sqlNull}
}
