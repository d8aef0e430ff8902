package pgfacts_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/tuning/checks"
)

// A key column can run out of values even if it has no sequence of its own.
func TestChecks_keysWithoutSequence(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	if _, err := db.Exec(t.Context(), `
		CREATE TABLE filled (id int PRIMARY KEY, amount int);
		INSERT INTO filled SELECT 2000000000 + i, 2100000000 + i FROM generate_series(1, 300) i;
		CREATE TABLE young (id int PRIMARY KEY);
		INSERT INTO young SELECT generate_series(1, 300);
		CREATE TABLE hashed (id int PRIMARY KEY);
		INSERT INTO hashed SELECT abs(hashint4(i)) FROM generate_series(1, 3000) i;
		CREATE TABLE parted (id smallint PRIMARY KEY) PARTITION BY RANGE (id);
		CREATE TABLE part PARTITION OF parted DEFAULT;
		INSERT INTO parted SELECT generate_series(25000, 25300);
		CREATE TABLE wide (id bigserial PRIMARY KEY);
		SELECT setval('wide_id_seq', 3000000000);
		CREATE TABLE narrow (wide int REFERENCES wide, same bigint REFERENCES wide);
		CREATE TABLE counted (id serial PRIMARY KEY);
		SELECT setval('counted_id_seq', 2000000000);
		INSERT INTO counted SELECT FROM generate_series(1, 300);
		ANALYZE filled, young, hashed, part, wide, narrow, counted`); err != nil {
		t.Fatal(err)
	}
	conf := db.Config().ConnConfig
	r := newReader(conf)
	r.Only = conf.Database
	facts, err := r.Read(t.Context())
	if err != nil || len(facts.Unread) > 0 {
		t.Fatal(err, facts.Unread)
	}
	got := map[string]checks.Severity{}
	for _, f := range (checks.Cluster{Nodes: []checks.Facts{facts}}).Judge(checks.All()).Findings {
		if f.Code != "number-exhaustion" {
			continue
		}
		column, _, _ := strings.Cut(f.Problem, " ")
		if got[column] = f.Severity; len(f.SQL) > 1 != (column == "public.counted.id") {
			t.Errorf("%s: %q", f.Problem, f.SQL)
		}
		if _, err := db.Exec(t.Context(), f.SQL[0]); err != nil && column != "public.parted.id" { // The type of a partition key cannot be changed.
			t.Errorf("%s: %v", f.SQL[0], err)
		}
	}
	want := map[string]checks.Severity{
		"public.filled.id": checks.Critical, "public.parted.id": checks.Warning, "public.narrow.wide": checks.Critical, "public.counted.id": checks.Critical,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("found %v (-want +got):\n%s", slices.Sorted(maps.Keys(got)), diff)
	}
}
