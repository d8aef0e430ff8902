package pgstore_test

import (
	"fmt"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

// copyExperimentsSQL makes 1,000 copies of the experiments e0 to e4, each in its own layer and with its own parameter.
const copyExperimentsSQL = `
CREATE TABLE copy AS
SELECT 1000 + i AS id, 'copy' || i AS key, e.id AS model, e.key AS was
FROM generate_series(1, 1000) i JOIN experiment e ON e.key = 'e' || i % 5;
INSERT INTO layer (id, key, unit_type, salt, created_at) OVERRIDING SYSTEM VALUE SELECT id, key, 'user', sha256(key::bytea), now() FROM copy;
INSERT INTO experiment (id, key, layer_id, state, version, created_at, updated_at) OVERRIDING SYSTEM VALUE
SELECT c.id, c.key, c.id, state, version, created_at, updated_at FROM copy c JOIN experiment e ON e.id = model;
INSERT INTO run (id, experiment_id, no, salt, started_at) OVERRIDING SYSTEM VALUE
SELECT c.id, c.id, no, salt, started_at FROM copy c JOIN run ON experiment_id = model;
UPDATE experiment SET run_id = id WHERE id IN (SELECT id FROM run WHERE id > 1000);
INSERT INTO experiment_version
SELECT id, version, replace(definition::text, '"' || was || '"', '"' || key || '"')::jsonb, state, gen_random_uuid(), at
FROM copy JOIN experiment_version ON experiment_id = model;
ANALYZE`

// BenchmarkPendingApprovals lists 1,005 experiments that all need approval: a fifth are drafts, a fifth run, and the others have stopped.
func BenchmarkPendingApprovals(b *testing.B) {
	pool := storetest.NewDB(b)
	s := storetest.Start(b, storetest.Options(pool))
	for i := range 5 {
		key := fmt.Sprint("e", i)
		storetest.MustLayer(b, s, key)
		d := storetest.EvenSplit(key, key, 0, 5000)
		d.Treatments[1].Values = map[string]experiment.Value{key: experiment.IntValue(1)}
		d.Metrics = []experiment.Metric{{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"}, {Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}}
		if _, err := s.CreateExperiment(b.Context(), d); err != nil {
			b.Fatal(err)
		}
		for _, state := range []experiment.State{experiment.StateRunning, experiment.StateStopped}[:min(i, 2)] {
			storetest.MustMove(b, s, key, state)
		}
	}
	if _, err := s.PutDomain(b.Context(), experiment.Domain{Key: "everyone", SecondPerson: true}, 0); err != nil {
		b.Fatal(err)
	}
	if _, err := pool.Exec(b.Context(), copyExperimentsSQL); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if pending, err := s.PendingApprovals(b.Context()); err != nil || len(pending) != 201 {
			b.Fatalf("%d pending approvals, %v", len(pending), err)
		}
	}
}
