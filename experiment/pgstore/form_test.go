package pgstore_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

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
	d.Owner = "Checkout"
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
		if e.Owner != d.Owner {
			t.Errorf("the owner of version %d is %q", e.Version, e.Owner)
		}
	}
	const begin = `{"slots": [[0, 5000]], "treatments": [{"no": 0, "key": "control", "control": true, "weight": 1}, {"no": 1, "key": "green", "weight": 2}], "metrics": [`
	before(begin + `{"key": "sales", "kind": "sales", "event": "purchase"}, {"key": "returned", "kind": "conversion", "event": "returned"},
		{"key": "minutes", "kind": "mean", "event": "visit"}]}`)
	metrics(d.Metrics...)
	before(begin + `{"key": "returned", "kind": "conversion", "event": "returned"}, {"key": "minutes", "kind": "mean", "event": "play"}]}`)
	metrics(d.Metrics[1], experiment.Metric{Key: "minutes", Kind: experiment.MetricMean, Event: "play"})
	before(strings.Replace(begin, "{", `{"form": 4, "fixed_horizon": true, `, 1) + `{"key": "returned", "kind": "conversion", "event": "returned"}]}`)
	metrics(experiment.Metric{Key: "returned", Kind: experiment.MetricConversion, Event: "returned", SkipUnsigned: true})

	// What a node that knows the fields leaves out is gone.
	d.Metrics = []experiment.Metric{{Key: "returned", Kind: experiment.MetricConversion, Event: "returned"}}
	if _, err := s.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	before(begin + `{"key": "returned", "kind": "conversion", "event": "returned"}]}`)
	metrics(d.Metrics...)
}
