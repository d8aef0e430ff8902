package queries

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tuning/internal/spare"
)

// Bounds below which nobody would notice.
const (
	manyRows  = 10_000
	fewRows   = 20      // a scan that is worth an index finds at most one of so many rows
	worthSize = 1 << 20 // of a duplicate index
)

// Redundant returns the indexes of a database that another one stands in for.
func (c Catalog) Redundant(database string) []Finding {
	var all []spare.Index
	for _, i := range c.Indexes {
		all = append(all, spare.Index{
			Table: i.Schema + "." + i.Table, Name: i.Name, Method: i.Method, Predicate: i.Predicate, Keys: i.Keys, Included: i.Included, Unique: i.Unique, Needed: i.Needed,
		})
	}
	var out []Finding
	for n, i := range c.Indexes {
		other := all[n].Instead(all)
		if other < 0 || i.Size < worthSize {
			continue
		}
		out = append(out, Finding{
			Kind: Redundant, Database: database, Table: all[n].Table, Index: i.Name,
			Problem: fmt.Sprintf("%s has all that this index has, in the same order, and each write has to update both", all[other].Name),
			Do:      []string{fmt.Sprintf("DROP INDEX CONCURRENTLY %s.%s", identifier(i.Schema), identifier(i.Name))},
		})
	}
	return out
}

// Missing returns an index for each scan of a statement that reads a whole large table for a
// few rows. No plan can prove it before it is there.
func (c Catalog) Missing(s Statement, p Plan) []Finding {
	var out []Finding
	for _, scan := range p.Scans {
		t := c.table(scan.Schema, scan.Table)
		if len(scan.Indexes) > 0 || t.Rows < manyRows || scan.Rows*fewRows > t.Rows || s.Blocks < nearly*t.Pages {
			continue
		}
		columns := t.sought(scan)
		if len(columns) == 0 || c.begins(scan, columns[0].column) {
			continue
		}
		var written []string
		for _, column := range columns {
			written = append(written, identifier(column.column))
		}
		out = append(out, Finding{
			Kind: MissingIndex, Database: s.Database, Role: s.Role, Table: t.Schema + "." + t.Name, Statement: s.Text,
			Calls: s.CallsPerDay, Mean: s.Mean, Saved: s.CallsPerDay * s.Mean * (1 - scan.Rows/t.Rows), Cost: p.Cost,
			Problem: fmt.Sprintf("all %.0f rows are read for about %.0f, because no index has what the statement looks for", t.Rows, max(1, scan.Rows)),
			Do: []string{fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s.%s (%s), and see with EXPLAIN whether it is used",
				identifier(t.Schema), identifier(t.Name), strings.Join(written, ", "))},
		})
	}
	return out
}

// sought returns the columns that an index for a scan begins with: those with one value, of
// which the most different ones tell rows apart best, and then one with a range.
func (t Table) sought(s Scan) []comparison {
	const enough = 2
	var equal, ranges []comparison
	for _, sql := range s.Conditions {
		c, ok := conditions(sql)[0].comparison()
		switch {
		case !ok || c.cast || !slices.Contains(t.Distinct, c.column):
		case c.operator == "=":
			equal = append(equal, c)
		case slices.Contains([]string{"<", ">", "<=", ">="}, c.operator):
			ranges = append(ranges, c)
		}
	}
	slices.SortStableFunc(equal, func(a, b comparison) int {
		return cmp.Compare(slices.Index(t.Distinct, a.column), slices.Index(t.Distinct, b.column))
	})
	equal = equal[:min(len(equal), enough)]
	return append(equal, ranges[:min(len(ranges), enough-len(equal), 1)]...)
}

// begins reports whether a whole index begins with a column: then PostgreSQL had its reasons.
func (c Catalog) begins(s Scan, column string) bool {
	return slices.ContainsFunc(c.Indexes, func(i Index) bool {
		return i.Schema == s.Schema && i.Table == s.Table && i.Predicate == "" && i.Columns[0] == column
	})
}
