package pgexplain_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// A rewrite that is classified as equivalent returns the same rows for every column value. Any other rewrite returns
// different rows.
func TestMeaning(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	spellings := []string{
		"v", "NOT v", "v IS TRUE", "v IS NOT TRUE", "v IS FALSE", "v IS NOT FALSE", "v IS NULL", "v IS NOT NULL", "v IS UNKNOWN",
		"v = true", "v = false", "v <> true", "v <> false", "COALESCE(v, false)", "COALESCE(v, true)", "NOT COALESCE(v, false)", "NOT (v IS TRUE)", "(v = true) IS NOT TRUE",
	}
	rewritten := map[queries.Meaning]int{queries.Same: 0, queries.NullsDiffer: 0, queries.OneValue: 0}
	for _, values := range []string{"(true), (false), (NULL)", "(true), (false)"} {
		table := queries.Table{Schema: "s", Name: "t"}
		if !strings.Contains(values, "NULL") {
			table.NotNull = []string{"v"}
		}
		queryRows := func(statement string) []string {
			rows, err := db.Query(t.Context(), statement)
			if err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
			found, err := pgx.CollectRows(rows, pgx.RowTo[string])
			if err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
			return found
		}
		for _, predicate := range spellings {
			c := queries.Catalog{Indexes: []queries.Index{{Schema: "s", Table: "t", Name: "i", Predicate: "(" + predicate + ")"}}, Tables: []queries.Table{table}}
			for _, asked := range spellings {
				statement := "SELECT coalesce(v::text, 'NULL') FROM (VALUES " + values + ") AS t (v) WHERE " + asked
				for _, miss := range c.Misses(queries.Plan{Scans: []queries.Scan{{Schema: "s", Table: "t", Alias: "t", Conditions: []string{"(" + asked + ")"}}}}) {
					texts := miss.Rewrites(statement)
					if len(texts) == 0 {
						t.Errorf("%s for an index WHERE %s: no rewrite", asked, predicate)
						continue
					}
					last := texts[len(texts)-1] // The last rewrite changes the WHERE clause.
					before, after := queryRows(statement), queryRows(last)
					meaning := miss.Changes[0].Means
					rewritten[meaning]++
					if slices.Equal(before, after) != (meaning == queries.Same) {
						t.Errorf("%s finds %v, %s finds %v: the meaning is said to be %q", statement, before, last, after, meaning)
					}
				}
			}
		}
	}
	if rewritten[queries.Same] < 100 || rewritten[queries.NullsDiffer] < 20 {
		t.Errorf("only %v were tried", rewritten)
	}
}
