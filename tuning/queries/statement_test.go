package queries

import "testing"

func TestPlanned(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"/* app */ SELECT 1":                             "SELECT 1",
		"(select 1) union all select 2":                  "(select 1) union all select 2",
		"PREPARE p (int) AS SELECT 'as' AS x":            "SELECT 'as' AS x",
		"declare c cursor with hold for select * from t": "select * from t",
		"COMMIT": "", "EXPLAIN ANALYZE SELECT 1": "", "analyze t": "", "prepare transaction 'x'": "", "": "", "-- nothing": "",
	} {
		if got := Planned(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// pg_stat_statements replaces constants with parameters even where the SQL grammar allows no parameter.
func TestPreparable(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"select * from t where at > now() - interval $1":                                             "select * from t where at > now() - CAST($1 AS interval)",
		"select extract($1 from at), $2 from t":                                                      "select date_part($1,  at), $2 from t",
		"select timestamp with time zone $1, date $2, 'date $3', x":                                  "select CAST($1 AS timestamptz), CAST($2 AS date), 'date $3', x",
		"select \"date\" from t where \"Ü\" = $1 and b = $tag$ date $2 $tag$ and c = E'\\' date $3'": "select \"date\" from t where \"Ü\" = $1 and b = $tag$ date $2 $tag$ and c = E'\\' date $3'",

		"select at at time zone $1 from t":      "select at at time zone $1 from t",
		"select timestamp $1 at time zone $2":   "select CAST($1 AS timestamp) at time zone $2",
		"select timestamp without time zone $1": "select CAST($1 AS timestamp)",
		"select time with time zone $1":         "select CAST($1 AS timetz)",
	} {
		if got := (Statement{Text: text}).Preparable(); got != want {
			t.Errorf("%q:\ngot  %q\nwant %q", text, got, want)
		}
	}
}

// Statement texts are untrusted, because any database user can write them, and PostgreSQL can truncate them anywhere.
func FuzzRewrites(f *testing.F) {
	f.Add("select * from t where a is true and $1", "a")
	f.Add("(E'\\", "\"x\".")
	f.Fuzz(func(_ *testing.T, statement, condition string) {
		s := Statement{Text: Planned(statement)}
		_ = s.Preparable()
		c := Catalog{Indexes: []Index{{Table: "t", Name: "i", Predicate: "a"}, {Table: "t", Name: "j", Predicate: condition}}}
		for _, m := range c.Misses(Plan{Scans: []Scan{{Table: "t", Conditions: []string{"(t.a IS TRUE)", condition}}}}) {
			_ = m.Rewrites(s.Text)
		}
	})
}
