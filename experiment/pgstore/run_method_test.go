package pgstore_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// trafficSQL stores 100,000 units, of which 80,000 are users. The time of each unit's event is spread evenly over the 56 days before $1. Only
// the sampled units, which have the lowest keys, are stored.
const trafficSQL = `
WITH stored AS (
	INSERT INTO unit (key, type, id)
	SELECT (lpad(to_hex(i * 4294967296 / 100000), 8, '0') || repeat('0', 24))::uuid, CASE i % 5 WHEN 0 THEN 'company' ELSE 'user' END, i
	FROM generate_series(1, 1100) i RETURNING key, id::int)
INSERT INTO event (id, unit_key, type, occurred_at, received_at) SELECT key, key, 'visit', $1::timestamptz - (id % 56 + 0.5) * interval '1 day', $1 FROM stored`

func TestRunMethod_tunesTheSizeToEarlierTraffic(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	testkit.Must(a.pool.Exec(t.Context(), trafficSQL, minute(100)))(t)
	inDays := func(days int) *time.Time { return new(minute(100).AddDate(0, 0, days)) }
	for key, c := range map[string]struct {
		change func(*experiment.Definition)
		want   int64 // a fifth of the users that the two treatments would get
	}{
		"default":   {func(*experiment.Definition) {}, 8000},
		"longer":    {func(d *experiment.Definition) { d.End = inDays(56) }, 16_000},
		"half":      {func(d *experiment.Definition) { d.End, d.Slots[0].To = inDays(56), 5000 }, 8000},
		"limited":   {func(d *experiment.Definition) { d.MaxUnits = 6000 }, 6000},
		"too-short": {func(d *experiment.Definition) { d.Start, d.End = inDays(50), inDays(56) }, 5000},
	} {
		d := storetest.EvenSplit(key, key, 0, experiment.SlotCount)
		c.change(&d)
		storetest.MustLayer(t, a.Store, key)
		if m := storetest.MustRun(t, a.Store, d).Run.Method; !m.IsAdjusted || m.TunedUnits < c.want*97/100 || m.TunedUnits > c.want*103/100 {
			t.Errorf("the experiment %s has the method %+v, want it adjusted and tuned to about %d units", key, m, c.want)
		}
	}
}

func TestRunMethod_changesOnlyWithANewRun(t *testing.T) {
	t.Parallel()
	a, ctx := newArrivals(t), t.Context()
	wantMethod := func(want experiment.RunMethod) {
		t.Helper()
		if diff := cmp.Diff(want, testkit.Must(a.Experiment(ctx, "button"))(t).Run.Method); diff != "" {
			t.Errorf("the method (-want +got):\n%s", diff)
		}
	}
	startNewRun := func() {
		a.minutes.Add(1)
		testkit.Must(a.StepExperiment(ctx, "button", experiment.Step{NewRun: true}, 0))(t)
	}
	first := experiment.RunMethod{IsAdjusted: true, TunedUnits: 5000}
	testkit.Must(a.pool.Exec(ctx, trafficSQL, minute(100)))(t)
	testkit.Must(a.pool.Exec(ctx, `UPDATE event_retention SET months = 2`))(t)
	d := onlyControl("button")
	d.End = new(minute(100).AddDate(0, 0, 56))
	testkit.Must(a.ReviseExperiment(ctx, d, 0))(t)
	storetest.MustMove(t, a.Store, "button", experiment.StatePaused)
	storetest.MustMove(t, a.Store, "button", experiment.StateRunning)
	wantMethod(first)
	d.SkipVarianceReduction = true
	if _, err := a.ReviseExperiment(ctx, d, 0); invalidField(err) != "skip_variance_reduction" {
		t.Errorf("turning the adjustment off during the run: %v, want a refusal", err)
	}

	startNewRun() // The run ends in January, when retention deletes October.
	second := testkit.Must(a.Experiment(ctx, "button"))(t).Run.Method
	if second.TunedUnits < 15_000 || !second.HistorySince.Equal(time.Date(2026, time.November, 1, 0, 0, 0, 0, time.UTC)) {
		t.Errorf("the second run has the method %+v", second)
	}
	if got := experiment.EarlierRuns(testkit.Must(a.Versions(ctx, "button"))(t))[0].Run.Method; got != first {
		t.Errorf("the first run now has the method %+v", got)
	}
	storetest.MustMove(t, a.Store, "button", experiment.StateStopped)
	testkit.Must(a.ReviseExperiment(ctx, d, 0))(t)
	wantMethod(second)
	startNewRun()
	wantMethod(experiment.RunMethod{TunedUnits: second.TunedUnits})
}

func TestAnalysisFields_waitForAllNodes(t *testing.T) {
	t.Parallel()
	pool, ctx := storetest.NewDB(t), t.Context()
	o := storetest.Options(pool)
	o.Compile = targeting.Rules()
	s := storetest.Start(t, o)
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, 5000)
	d.KeepAttributes, d.SkipVarianceReduction = []string{"country"}, true
	d.Metrics = []experiment.Metric{
		{Key: "weight", Kind: experiment.MetricMean, Event: "view", Property: "weight", Filter: "price > 1", Per: "session", PerFilter: "true"},
		{Key: "funnel", Kind: experiment.MetricFunnel, Event: "view", Steps: &experiment.Steps{"session"}, StepFilters: &experiment.Steps{"paid"}},
	}
	running := storetest.MustRun(t, s, d)
	wantRefusal := func(field string, m experiment.Metric, keep ...string) {
		t.Helper()
		m.Key, m.Event = "views", "view"
		other := storetest.EvenSplit("banner", "page", 5000, 6000)
		other.Metrics, other.KeepAttributes = []experiment.Metric{m}, keep
		if _, err := s.CreateExperiment(ctx, other); invalidField(err) != "metrics[0]."+field && invalidField(err) != field {
			t.Errorf("CreateExperiment() = %v, want a refusal of %s", err, field)
		}
		if _, err := s.PutSharedMetric(ctx, experiment.SharedMetric{Metric: m}, 0); keep == nil && invalidField(err) != field {
			t.Errorf("PutSharedMetric() = %v, want a refusal of %s", err, field)
		}
	}
	wantRefusal("filter", experiment.Metric{Kind: experiment.MetricCount, Filter: "price >"})
	wantRefusal("per_filter", experiment.Metric{Kind: experiment.MetricCount, Per: "session", PerFilter: `page.startsWith("/")`})

	older := testkit.Must(pgx.ConnectConfig(ctx, pool.Config().ConnConfig))(t)
	t.Cleanup(func() { _ = older.Close(ctx) })
	testkit.Must(older.Exec(ctx, `
UPDATE experiment_version SET definition = definition - 'keep_attributes' - 'skip_variance_reduction' || '{"form": 11, "metrics": [
	{"key": "weight", "kind": "mean", "event": "view", "per": "session"}, {"key": "funnel", "kind": "funnel", "event": "view", "steps": ["session"]}]}'
WHERE state = 'running'`))(t)
	testkit.Must(older.Exec(ctx, `LISTEN xpd_definitions /* format 5 */`))(t)
	switchedOff := testkit.Must(s.StepExperiment(ctx, "button", experiment.Step{SwitchOff: true}, 0))(t)
	if diff := cmp.Diff(running.Definition, switchedOff.Definition, cmp.Comparer(experiment.Value.Equal)); diff != "" {
		t.Errorf("the definition after an older node's change (-want +got):\n%s", diff)
	}
	wantRefusal("filter", experiment.Metric{Kind: experiment.MetricCount, Filter: "price > 1"})
	wantRefusal("property", experiment.Metric{Kind: experiment.MetricDistinct, Property: "page"})
	wantRefusal("kind", experiment.Metric{Kind: experiment.MetricActiveDays})
	wantRefusal("keep_attributes", experiment.Metric{Kind: experiment.MetricCount}, "country")
	if m := storetest.MustRun(t, s, storetest.EvenSplit("banner", "page", 5000, 6000)).Run.Method; m != (experiment.RunMethod{}) {
		t.Errorf("a run that starts beside an older node has the method %+v, want the method of that node", m)
	}
}
