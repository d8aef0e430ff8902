package queries

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tuning/internal/redundant"
)

// Thresholds below which a finding is not worth reporting.
const (
	minTableRows   = 10_000
	minSelectivity = 20      // an index is worthwhile if the scan returns at most one in this many rows
	minIndexSize   = 1 << 20 // for a redundant index, in bytes
)

// Redundant returns a finding for each index of a database that another index covers.
func (c Catalog) Redundant(database string) []Finding {
	var candidates []redundant.Index
	for _, i := range c.Indexes {
		candidates = append(candidates, redundant.Index{
			Table: i.Schema + "." + i.Table, Name: i.Name, Method: i.Method, Predicate: i.Predicate, Keys: i.Keys, Included: i.Included, Unique: i.Unique, Needed: i.Needed,
		})
	}
	var out []Finding
	for n, i := range c.Indexes {
		other := candidates[n].FindCovering(candidates)
		if other < 0 || i.Size < minIndexSize {
			continue
		}
		out = append(out, Finding{
			Kind: Redundant, Database: database, Table: candidates[n].Table, Index: i.Name,
			Problem: fmt.Sprintf("this index is redundant: the index %s starts with the same columns, and every write has to update both indexes", candidates[other].Name),
			Do:      []string{fmt.Sprintf("DROP INDEX CONCURRENTLY %s.%s", quoteIdentifier(i.Schema), quoteIdentifier(i.Name))},
		})
	}
	return out
}

// Missing suggests an index for each sequential scan that reads a large table to return few rows. These suggestions are
// not verified by a plan, because the index does not exist yet.
func (c Catalog) Missing(s Statement, p Plan) []Finding {
	var out []Finding
	for _, scan := range p.Scans {
		t := c.findTable(scan.Schema, scan.Table)
		if len(scan.Indexes) > 0 || t.Rows < minTableRows || scan.Rows*minSelectivity > t.Rows || s.Blocks < fullScanShare*t.Pages {
			continue
		}
		keys := t.chooseIndexKeys(scan)
		if len(keys) == 0 || c.hasIndexStartingWith(scan, keys[0]) {
			continue
		}
		reason, remedies := adviseIndex(t, keys)
		out = append(out, Finding{
			Kind: MissingIndex, Database: s.Database, Role: s.Role, Table: t.Schema + "." + t.Name, Statement: s.Text,
			Calls: s.CallsPerDay, Mean: s.Mean, Saved: s.CallsPerDay * s.Mean * (1 - scan.Rows/t.Rows), Cost: p.Cost,
			Problem: fmt.Sprintf("the statement reads all %.0f rows to return about %.0f, because %s", t.Rows, max(1, scan.Rows), reason), Do: remedies,
		})
	}
	return out
}

// adviseIndex returns why no index serves the keys, and the possible fixes.
func adviseIndex(t Table, keys []indexKey) (reason string, remedies []string) {
	var keyTexts []string
	for _, k := range keys {
		keyTexts = append(keyTexts, k.sql())
	}
	create := fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s.%s (%s), and check with EXPLAIN that the statement uses the index",
		quoteIdentifier(t.Schema), quoteIdentifier(t.Name), strings.Join(keyTexts, ", "))
	if slices.ContainsFunc(tokenize(strings.Join(keyTexts, " ")), token.isParameter) {
		create += "; replace the parameters with the statement's constants"
	}
	first := keys[0]
	if first.expression == "" {
		return "no index matches the statement's conditions", []string{create}
	}
	column := quoteIdentifier(first.column)
	return fmt.Sprintf("the statement filters on the expression %s, which an index on the plain column %s cannot serve", first.expression, column), []string{
		create,
		fmt.Sprintf("or compare the plain column %s with a value of the same type; this is the only fix if PostgreSQL rejects the expression as not immutable", column),
	}
}

// hasIndexStartingWith reports whether a non-partial index starts with the key. If so, the planner has rejected that
// index deliberately.
func (c Catalog) hasIndexStartingWith(s Scan, k indexKey) bool {
	return slices.ContainsFunc(c.Indexes, func(i Index) bool {
		if i.Schema != s.Schema || i.Table != s.Table || i.Predicate != "" {
			return false
		}
		if k.expression == "" {
			return i.Columns[0] == k.column
		}
		return i.Columns[0] == "" && strings.Contains(joinTokens(tokenize(i.Keys[0])), joinTokens(stripParens(tokenize(k.expression))))
	})
}
