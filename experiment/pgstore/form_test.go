package pgstore_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// asBeforeSQL stores one more version as nodes of an earlier xpd do, which know fewer fields.
const asBeforeSQL = `
WITH e AS (UPDATE experiment SET version = version + 1 RETURNING id, version, state)
INSERT INTO experiment_version (experiment_id, version, definition, state, change_id, at)
SELECT id, version, $1, state, gen_random_uuid(), now() FROM e`

// TestForm_upgradeNodeByNode: a change on a node that is not upgraded yet takes nothing away
// that one of the others stored.
func TestForm_upgradeNodeByNode(t *testing.T) {
	t.Parallel()
	pool := newDB(t)
	s := start(t, options(pool))
	mustLayer(t, s, "page")
	d := half("button", "page", 0, 5000)
	d.Metrics = []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Cap: new(99.5)},
		{Key: "returned", Kind: experiment.MetricConversion, Event: "returned", LowerIsBetter: true, SkipUnsigned: true},
		{Key: "minutes", Kind: experiment.MetricMean, Event: "visit", Cap: new(60.0)},
	}
	d.Owner, d.Name, d.Treatments[1].Name, d.Metrics[1].Name = "Checkout", "Green button", "Green", "Returns"
	mustRun(t, s, d)
	before := func(definition string) {
		t.Helper()
		if _, err := pool.Exec(t.Context(), asBeforeSQL, definition); err != nil {
			t.Fatal(err)
		}
	}
	metrics := func(want ...experiment.Metric) {
		t.Helper()
		e, err := s.Experiment(t.Context(), "button")
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, e.Metrics); diff != "" {
			t.Errorf("metrics of version %d (-want +got):\n%s", e.Version, diff)
		}
		if e.Owner != d.Owner || e.Name != d.Name || e.Treatments[1].Name != "Green" {
			t.Errorf("version %d has lost its owner or a name: %+v", e.Version, e.Definition)
		}
	}
	const begin = `{"slots": [[0, 5000]], "treatments": [{"no": 0, "key": "control", "control": true, "weight": 1}, {"no": 1, "key": "green", "weight": 2}], "metrics": [`
	before(begin + `{"key": "sales", "kind": "sales", "event": "purchase"}, {"key": "returned", "kind": "conversion", "event": "returned"},
		{"key": "minutes", "kind": "mean", "event": "visit"}]}`)
	metrics(d.Metrics...)
	before(begin + `{"key": "returned", "kind": "conversion", "event": "returned"}, {"key": "minutes", "kind": "mean", "event": "play"}]}`)
	metrics(d.Metrics[1], experiment.Metric{Key: "minutes", Kind: experiment.MetricMean, Event: "play"})
	before(strings.Replace(begin, "{", `{"form": 4, "fixed_horizon": true, `, 1) + `{"key": "returned", "kind": "conversion", "event": "returned"}]}`)
	metrics(experiment.Metric{Key: "returned", Name: "Returns", Kind: experiment.MetricConversion, Event: "returned", SkipUnsigned: true})

	// What a node that knows the fields leaves out is gone.
	d.Metrics = []experiment.Metric{{Key: "returned", Kind: experiment.MetricConversion, Event: "returned"}}
	if _, err := s.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	before(begin + `{"key": "returned", "kind": "conversion", "event": "returned"}]}`)
	metrics(d.Metrics...)

	// What a guardrail does stays while it is one; a shared metric that was changed is the experiment's own.
	_, err := s.Targets().PutSharedMetric(t.Context(), experiment.SharedMetric{Metric: d.Metrics[0]}, 0)
	if err != nil {
		t.Fatal(err)
	}
	plain := d.Metrics[0]
	guard := plain
	guard.Shared, guard.SharedVersion, guard.Guardrail, guard.OnHarm = true, 1, true, experiment.OnHarmPause
	d.Metrics = []experiment.Metric{guard}
	if _, err := s.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	seventh := strings.Replace(begin, "{", `{"form": 7, "owner": "Checkout", `, 1) + `{"key": "returned", "kind": "conversion", "event": "returned", `
	before(seventh + `"guardrail": true}]}`)
	metrics(guard)
	before(seventh + `"lower_is_better": true}]}`)
	plain.LowerIsBetter = true
	metrics(plain)
}

// A node of the release before would start experiments without the second person.
func TestForm_secondPersonWaitsForAllNodes(t *testing.T) {
	t.Parallel()
	pool := newDB(t)
	s := start(t, options(pool))
	older, err := pgx.ConnectConfig(t.Context(), pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = older.Close(t.Context()) })
	if _, err := older.Exec(t.Context(), "LISTEN xpd_definitions /* form 3 */"); err != nil {
		t.Fatal(err)
	}
	for _, asks := range []bool{true, false} {
		_, err := s.Targets().PutDomain(t.Context(), experiment.Domain{Key: "everyone", Holdout: 100, SecondPerson: asks}, 0)
		if asks && invalidField(err) != "second_person" || !asks && err != nil {
			t.Errorf("with a second person %v: %v", asks, err)
		}
	}
}
