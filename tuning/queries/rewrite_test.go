package queries

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMisses(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		predicate, condition string
		notNull              bool
		statement            string
		means                Meaning
		want                 []string
	}{
		"is true":               {"active", "(o.active IS TRUE)", false, "select active is true from t o where o.active is true", Same, []string{"select active from t o where o.active is true", "select active is true from t o where o.active"}},
		"is not false":          {"active", "(o.active IS NOT FALSE)", false, "select 1 from t where active is not false", NullsDiffer, []string{"select 1 from t where active"}},
		"is not false, no null": {"(active = true)", "(o.active IS NOT FALSE)", true, "select 1 from t where active is not false", Same, []string{"select 1 from t where active"}},
		"is false":              {"(NOT active)", "(o.active IS FALSE)", false, "select 1 from t where t.active /* on */ IS false or x", Same, []string{"select 1 from t where NOT t.active or x"}},
		"other index":           {"(active IS NOT TRUE)", "(NOT o.active)", false, `select 1 from t where not "active"`, Same, []string{`select 1 from t where (NOT "active" AND "active" IS NOT TRUE)`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Catalog{Indexes: []Index{{Schema: "s", Table: "t", Name: "i", Predicate: tt.predicate}}, Tables: []Table{{Schema: "s", Name: "t"}}}
			if tt.notNull {
				c.Tables[0].NotNull = []string{"active"}
			}
			misses := c.Misses(Plan{Scans: []Scan{{Schema: "s", Table: "t", Alias: "o", Conditions: []string{tt.condition}}}})
			if len(misses) != 1 {
				t.Fatalf("%d misses", len(misses))
			}
			if got := misses[0].Changes[0].Means; got != tt.means {
				t.Errorf("means %q, want %q", got, tt.means)
			}
			if diff := cmp.Diff(tt.want, misses[0].Rewrites(tt.statement)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// An index on a column does not help a condition that casts the column, unless the cast is binary-compatible.
func TestMissing_casts(t *testing.T) {
	t.Parallel()
	c := Catalog{
		Tables:  []Table{{Schema: "s", Name: "t", Rows: 1e6, Pages: 1000, Distinct: []string{"a", "b"}, Relabeled: map[string]string{"b": "text"}}},
		Indexes: []Index{{Schema: "s", Table: "t", Keys: []string{"upper((b)::text) 3126 100 0"}, Columns: []string{""}}},
	}
	for condition, want := range map[string]string{
		"(t.a = $1)": "(a)", "((t.a)::text = $1)": "(((a)::text))", "((t.b)::text = 'x'::text)": "(b)", "((t.b)::integer = 7)": "(((b)::integer))",
		"(t.c = 7)": "", "(upper((t.b)::text) = $1)": "", "(t.a = (SubPlan 1))": "", "($1 = ANY (t.a))": "",
	} {
		p := Plan{Scans: []Scan{{Schema: "s", Table: "t", Alias: "t", Rows: 10, Conditions: []string{condition}}}}
		got := c.Missing(Statement{Blocks: 1000}, p)
		if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0].Do[0], "s.t "+want+",")) {
			t.Errorf("%s: %+v, want an index on %q", condition, got, want)
		}
	}
}
