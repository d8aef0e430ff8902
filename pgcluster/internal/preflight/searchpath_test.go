package preflight

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// searchPathSchemaSQL creates the views without data, as pg_upgrade does, because PostgreSQL 17 and later cannot fill them.
const searchPathSchemaSQL = `
CREATE EXTENSION unaccent;
CREATE TABLE names (name text);
CREATE FUNCTION inlined(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)';
CREATE FUNCTION procedural(t text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN Unaccent (t); END';
CREATE FUNCTION indirect(t text) RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN public.procedural(t); END';
CREATE FUNCTION counted() RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM names); END';
CREATE FUNCTION qualified(t text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN -- Not unaccent(t), which isn't found.
	RETURN lower(public.unaccent(t)) || 'from names' || (SELECT count(*) FROM public.names);
END $$;
CREATE FUNCTION pinned(t text) RETURNS text LANGUAGE plpgsql SET search_path = public AS 'BEGIN RETURN procedural(t); END';
CREATE FUNCTION parsed(t text) RETURNS text RETURN unaccent(t);
CREATE VIEW plain AS SELECT indirect(name) FROM names;
CREATE MATERIALIZED VIEW by_sql AS SELECT inlined(name) FROM names WITH NO DATA;
CREATE MATERIALIZED VIEW by_view AS SELECT * FROM plain WITH NO DATA;
CREATE MATERIALIZED VIEW by_table AS SELECT counted() FROM names WITH NO DATA;
CREATE INDEX by_index ON names (procedural(name));
CREATE MATERIALIZED VIEW fine AS SELECT qualified(name), pinned(name), parsed(name), unaccent(name) FROM names, by_sql WITH NO DATA;

CREATE TYPE mood AS ENUM ('good');
CREATE FUNCTION typed(text) RETURNS text STABLE LANGUAGE sql AS 'SELECT $1::mood::text';
CREATE MATERIALIZED VIEW by_type AS SELECT typed(name) FROM names WITH NO DATA`

func TestSearchPaths_findsDependentViewsAndIndexes(t *testing.T) {
	t.Parallel()
	conn, err := pgtest.New(t).Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	if _, err := conn.Exec(t.Context(), searchPathSchemaSQL); err != nil {
		t.Fatal(err)
	}
	var s checker
	if err := s.checkDatabaseSearchPaths(t.Context(), conn.Conn(), "shop"); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, n := range s.Snags {
		if n.Kind == pgcluster.SnagSearchPath {
			got[n.Name] += n.Detail
		}
	}
	want := map[string]string{
		"public.by_sql":   "calls public.inlined(text), which uses unaccent without a schema",
		"public.by_view":  "calls public.procedural(text), which uses unaccent without a schema",
		"public.by_table": "calls public.counted(), which uses names without a schema",
		"public.by_index": "calls public.procedural(text), which uses unaccent without a schema",
		"public.by_type":  `cannot be refreshed: type "mood" does not exist`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("preflight findings (-want +got):\n%s", diff)
	}
}
