package queries

import (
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
		keys := t.sought(scan)
		if len(keys) == 0 || c.begins(scan, keys[0]) {
			continue
		}
		why, do := advise(t, keys)
		out = append(out, Finding{
			Kind: MissingIndex, Database: s.Database, Role: s.Role, Table: t.Schema + "." + t.Name, Statement: s.Text,
			Calls: s.CallsPerDay, Mean: s.Mean, Saved: s.CallsPerDay * s.Mean * (1 - scan.Rows/t.Rows), Cost: p.Cost,
			Problem: fmt.Sprintf("all %.0f rows are read for about %.0f, because %s", t.Rows, max(1, scan.Rows), why), Do: do,
		})
	}
	return out
}

// advise says why no index has the keys, and what mends that.
func advise(t Table, keys []key) (why string, do []string) {
	var written []string
	for _, k := range keys {
		written = append(written, k.sql())
	}
	create := fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s.%s (%s), and see with EXPLAIN whether it is used",
		identifier(t.Schema), identifier(t.Name), strings.Join(written, ", "))
	if slices.ContainsFunc(tokens(strings.Join(written, " ")), token.parameter) {
		create += "; write the statement's constants in the place of parameters"
	}
	first := keys[0]
	if first.expression == "" {
		return "no index has what the statement looks for", []string{create}
	}
	column := identifier(first.column)
	return fmt.Sprintf("the statement looks for %s, which an index on %s alone does not have", first.expression, column), []string{
		create, fmt.Sprintf("or compare %s as it is, with a value of its own type: the only way where PostgreSQL refuses the index as not immutable", column),
	}
}

// begins reports whether a whole index begins with a key: then PostgreSQL had its reasons.
func (c Catalog) begins(s Scan, k key) bool {
	return slices.ContainsFunc(c.Indexes, func(i Index) bool {
		if i.Schema != s.Schema || i.Table != s.Table || i.Predicate != "" {
			return false
		}
		if k.expression == "" {
			return i.Columns[0] == k.column
		}
		return i.Columns[0] == "" && strings.Contains(words(tokens(i.Keys[0])), words(bare(tokens(k.expression))))
	})
}
