package pgstore_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

// olderNodeEditSQL stores a new experiment version in the way of an older xpd release, which knows fewer fields.
const olderNodeEditSQL = `
WITH e AS (UPDATE experiment SET version = version + 1 RETURNING id, version, state)
INSERT INTO experiment_version (experiment_id, version, definition, state, change_id, at)
SELECT id, version, $1, state, gen_random_uuid(), now() FROM e`

// During a rolling upgrade, an edit on an older node preserves the fields that only upgraded nodes know.
func TestForm_rollingUpgrade(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, 5000)
	d.Metrics = []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Cap: new(99.5)},
		{Key: "returned", Kind: experiment.MetricConversion, Event: "returned", LowerIsBetter: true, SkipUnsigned: true},
		{Key: "minutes", Kind: experiment.MetricMean, Event: "visit", Cap: new(60.0)},
	}
	d.Owner, d.Name, d.Treatments[1].Name, d.Metrics[1].Name = "Checkout", "Green button", "Green", "Returns"
	d.Tags = []string{"pricing"}
	storetest.MustRun(t, s, d)
	editOnOlderNode := func(definition string) {
		t.Helper()
		if _, err := pool.Exec(t.Context(), olderNodeEditSQL, definition); err != nil {
			t.Fatal(err)
		}
	}
	wantMetrics := func(want ...experiment.Metric) {
		t.Helper()
		e, err := s.Experiment(t.Context(), "button")
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, e.Metrics); diff != "" {
			t.Errorf("metrics of version %d (-want +got):\n%s", e.Version, diff)
		}
		if e.Owner != d.Owner || e.Name != d.Name || e.Treatments[1].Name != "Green" || !e.HasTag("pricing") {
			t.Errorf("version %d has lost its owner, a name or a tag: %+v", e.Version, e.Definition)
		}
	}
	const begin = `{"slots": [[0, 5000]], "treatments": [{"no": 0, "key": "control", "control": true, "weight": 1}, {"no": 1, "key": "green", "weight": 2}], "metrics": [`
	editOnOlderNode(begin + `{"key": "sales", "kind": "sales", "event": "purchase"}, {"key": "returned", "kind": "conversion", "event": "returned"},
		{"key": "minutes", "kind": "mean", "event": "visit"}]}`)
	wantMetrics(d.Metrics...)
	editOnOlderNode(begin + `{"key": "returned", "kind": "conversion", "event": "returned"}, {"key": "minutes", "kind": "mean", "event": "play"}]}`)
	wantMetrics(d.Metrics[1], experiment.Metric{Key: "minutes", Kind: experiment.MetricMean, Event: "play"})
	editOnOlderNode(strings.Replace(begin, "{", `{"form": 4, "fixed_horizon": true, `, 1) + `{"key": "returned", "kind": "conversion", "event": "returned"}]}`)
	wantMetrics(experiment.Metric{Key: "returned", Name: "Returns", Kind: experiment.MetricConversion, Event: "returned", SkipUnsigned: true})

	// A field that an upgraded node removes stays removed.
	d.Metrics = []experiment.Metric{{Key: "returned", Kind: experiment.MetricConversion, Event: "returned"}}
	if _, err := s.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	editOnOlderNode(begin + `{"key": "returned", "kind": "conversion", "event": "returned"}]}`)
	wantMetrics(d.Metrics...)

	// OnHarm is preserved while the metric remains a guardrail. A shared metric that an older node changes becomes a
	// metric of the experiment.
	_, err := s.PutSharedMetric(t.Context(), experiment.SharedMetric{Metric: d.Metrics[0]}, 0)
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
	editOnOlderNode(seventh + `"guardrail": true}]}`)
	wantMetrics(guard)
	editOnOlderNode(seventh + `"lower_is_better": true}]}`)
	plain.LowerIsBetter = true
	wantMetrics(plain)
}

// An edit on a node that does not know the follow-up period keeps the period, unless the edit removes the plan.
func TestForm_followUpSurvivesOlderNodes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, 5000)
	d.PlannedUnits, d.FollowUpHours = 1000, new(2.0)
	storetest.MustRun(t, s, d)
	const rest = `"slots": [[0, 5000]], "treatments": [{"no": 0, "key": "control", "control": true, "weight": 1}, {"no": 1, "key": "green", "weight": 2}]}`
	for record, want := range map[string]*float64{`{"form": 8, "planned_units": 1000, `: d.FollowUpHours, `{"form": 8, `: nil} {
		if _, err := pool.Exec(t.Context(), olderNodeEditSQL, record+rest); err != nil {
			t.Fatal(err)
		}
		e, err := s.Experiment(t.Context(), "button")
		if diff := cmp.Diff(want, e.FollowUpHours); err != nil || diff != "" {
			t.Errorf("after %s: %v (-want +got):\n%s", record, err, diff)
		}
	}
}

// Approvals cannot be required while an older node runs, because that node would start experiments without approval.
func TestForm_approvalWaitsForAllNodes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	older, err := pgx.ConnectConfig(t.Context(), pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = older.Close(t.Context()) })
	if _, err := older.Exec(t.Context(), "LISTEN xpd_definitions /* form 3 */"); err != nil {
		t.Fatal(err)
	}
	for _, requiresApproval := range []bool{true, false} {
		_, err := s.PutDomain(t.Context(), experiment.Domain{Key: "everyone", Holdout: 100, SecondPerson: requiresApproval}, 0)
		if requiresApproval && invalidField(err) != "second_person" || !requiresApproval && err != nil {
			t.Errorf("with SecondPerson = %v: %v", requiresApproval, err)
		}
	}
}

func TestForm_audienceShippingWaitsForAllNodes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 5000))
	ship := func(treatment string) error {
		step := experiment.Step{To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: treatment, TestedAudience: true}}
		_, err := s.StepExperiment(t.Context(), "button", step, 0)
		return err
	}
	if err := ship("green"); err != nil {
		t.Fatal(err)
	}
	if n := storetest.Count(t, pool, `SELECT count(*) FROM experiment_version WHERE definition ? 'ship'`); n != 0 {
		t.Error("an older node would read the stored outcome as shipping to everyone")
	}

	older, err := pgx.ConnectConfig(t.Context(), pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = older.Close(t.Context()) })
	if _, err := older.Exec(t.Context(), "LISTEN xpd_definitions /* form 8, leases */"); err != nil {
		t.Fatal(err)
	}
	if err := ship("control"); invalidField(err) != "tested_audience" {
		t.Errorf("shipping while an older node runs: %v, want a refusal", err)
	}
	if _, err := s.StepExperiment(t.Context(), "button", experiment.Step{SwitchOff: true}, 0); err != nil {
		t.Errorf("the kill switch while an older node runs: %v", err)
	}
}
