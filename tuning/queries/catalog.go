package queries

import "slices"

// Catalog is what a database has for its tables.
type Catalog struct {
	Indexes []Index
	Tables  []Table
}

// Table is one that has indexes or could do with one.
type Table struct {
	Schema, Name string
	Rows, Pages  float64
	NotNull      []string // columns
	Distinct     []string // columns that an index could have, those with the most different values first

	// Relabeled is the type that PostgreSQL compares a column as, where that is not its own and
	// changes nothing: text for varchar. An index on the column serves all the same.
	Relabeled map[string]string
}

// Index is one of a table.
type Index struct {
	Schema, Table, Name string

	Definition string   // CREATE INDEX …, without its predicate
	Predicate  string   // of a partial one: which rows are in it
	Method     string   // such as btree
	Keys       []string // columns or expressions, each with how it is compared and sorted
	Columns    []string // names of Keys, "" for an expression
	Included   int      // columns that are only kept in it

	Unique bool
	Needed bool // by a constraint, the identity of rows, or CLUSTER
	Size   int64
}

func (c Catalog) table(schema, name string) Table {
	i := slices.IndexFunc(c.Tables, func(t Table) bool { return t.Schema == schema && t.Name == name })
	if i < 0 {
		return Table{Schema: schema, Name: name}
	}
	return c.Tables[i]
}

// values are what a boolean column may hold.
func (t Table) values(column string) []truth {
	if slices.Contains(t.NotNull, column) {
		return []truth{yes, no}
	}
	return []truth{yes, no, null}
}
