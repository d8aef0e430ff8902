package main

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/tunecmd"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// readQueries returns one slow query, which n1 runs twice as often as n2. n3 has no statement statistics.
func (n *node) readQueries(context.Context) (queries.Report, error) {
	r := queries.Report{Node: n.self, Statements: 12, Findings: []queries.Finding{}, Notes: []string{}}
	if n.self == "n3" {
		r.Notes = append(r.Notes, "PostgreSQL does not count its statements here: ALTER EXTENSION pg_stat_statements UPDATE, on the primary")
		return r, nil
	}
	f := queries.Finding{
		Kind: queries.Spelling, Database: "shop", Role: "shop", Table: "public.orders", Index: "orders_active",
		Statement: "SELECT *\nFROM orders -- \x1b[2J<all>\nWHERE active IS TRUE AND customer = $1", Rewritten: "SELECT *\nFROM orders -- \x1b[2J<all>\nWHERE active AND customer = $1",
		Meaning: queries.Same, Calls: 40000, Mean: 12.5, Saved: 499000, Cost: 6582, NewCost: 2.5,
		Problem: "the index has only rows WHERE active, and PostgreSQL does not see that orders.active IS TRUE asks for those",
		Do:      []string{"write active, which means the same", "CREATE INDEX CONCURRENTLY ON public.orders USING btree (customer) WHERE (active IS TRUE)"},
	}
	if n.self == "n2" {
		f.Calls, f.Saved = 20000, 250000
	}
	r.Findings = append(r.Findings, f)
	return r, nil
}

func TestTuneQueries(t *testing.T) {
	t.Parallel()
	for name, down := range map[string][]pgcluster.NodeID{"all": nil, "one_is_down": {"n1"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := pgctl(t.Context(), serveCluster(t, func(map[pgcluster.NodeID]*node) {}, down...), nil, "tune", "queries")
			checkGolden(t, "tune_queries_"+name+".txt", got.transcript("tune", "queries"))
		})
	}
}

// The JSON output contains the statements unmodified.
func TestTuneQueries_json(t *testing.T) {
	t.Parallel()
	got := pgctl(t.Context(), serveCluster(t, func(map[pgcluster.NodeID]*node) {}), nil, "tune", "queries", "--json")
	var a tunecmd.QueryAdvice
	if err := json.Unmarshal([]byte(got.out), &a); err != nil {
		t.Fatal(err)
	}
	n := &node{self: "n1"}
	want, _ := n.readQueries(t.Context())
	if len(a.Findings) != 1 || a.Findings[0].Statement != want.Findings[0].Statement || a.Findings[0].Calls != 60000 || len(a.Findings[0].Nodes) != 2 {
		t.Errorf("got %s", got.out)
	}
}
