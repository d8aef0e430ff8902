package migrations_test

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// A summary becomes a recorded verdict only if it describes the latest run after that run's stop.
func TestApply_runVerdicts(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	migrateTo(t, pool, 36)
	if _, err := pool.Exec(t.Context(), `
INSERT INTO layer (key, unit_type, salt, created_at) VALUES ('shop', 'user', '', now());
INSERT INTO experiment (key, layer_id, state, version, created_at, updated_at)
SELECT k.key, id, 'stopped', 4, now(), now() FROM layer, unnest('{while_running,earlier_run,running_again,after_stop}'::text[]) k (key);
INSERT INTO experiment_version (experiment_id, version, definition, state, change_id, at)
SELECT id, v.no, '{}', v.state, gen_random_uuid(), '2026-03-01'::timestamptz + v.no * interval '1 day'
FROM experiment, unnest('{running,stopped,running,stopped}'::text[]) WITH ORDINALITY v (state, no);
INSERT INTO run (experiment_id, no, salt, started_at) SELECT id, 2, '', '2026-03-04' FROM experiment;
UPDATE experiment e SET run_id = (SELECT id FROM run WHERE experiment_id = e.id);
INSERT INTO report_gist (experiment_id, at, gist)
SELECT id, now(), jsonb_build_object('version', rank() OVER (ORDER BY id), 'at', '2026-03-09T00:00:00Z', 'outcome', 'won', 'answer', key, 'units', 9)
FROM experiment`); err != nil {
		t.Fatal(err)
	}
	if err := migrations.Apply(t.Context(), pool.Config().ConnConfig); err != nil {
		t.Fatal(err)
	}
	const want = `upgrade {"at": "2026-03-09T00:00:00Z", "answer": "after_stop", "outcome": "won"}`
	var got string
	if err := pool.QueryRow(t.Context(), `SELECT string_agg(occasion || ' ' || verdict::text, ', ') FROM run_verdict`).Scan(&got); err != nil || got != want {
		t.Errorf("the recorded verdicts are %s, %v, want %s", got, err, want)
	}
}
