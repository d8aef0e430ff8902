package httpapi_test

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
)

// everything returns a definition with a value in each field that an experimenter can set.
func everything() client.Definition {
	return client.Definition{
		Key: "button", Name: "Grüner Knopf", Layer: "checkout", Description: "Does green sell?", Owner: "Checkout team", Tags: []string{"Q1 2027", "größe"},
		Slots: []client.Slots{{From: 1, To: 5000}},
		Treatments: []client.Arm{
			{Key: "blue", Name: "As it is", Control: true, Weight: 3, Values: map[string]experiment.Value{"columns": experiment.IntValue(4)}},
			{Key: "green", Emptied: true, Values: map[string]experiment.Value{"columns": experiment.IntValue(3)}}, // A withdrawn treatment causes a warning.
		},
		Factors: []experiment.Factor{{Name: "columns", Levels: []experiment.Value{experiment.IntValue(3), experiment.IntValue(4)}}},
		Start:   new(clock().Add(-time.Hour)), End: new(clock().Add(time.Hour)),
		Ramp:     []experiment.RampStep{{At: clock(), Slots: 100}},
		Eligible: "premium", Requires: []experiment.Requirement{{Experiment: "same", Treatments: []string{"b"}}},
		Metrics: []client.Metric{
			{Key: "sales", Name: "Sales", OnHarm: experiment.OnHarmSwitchOff, Kind: experiment.MetricSales, Event: "purchase", LowerIsBetter: true, SkipUnsigned: true, Guardrail: true, Margin: 0.02, Cap: new(5000.5)},
			{
				Key: "minutes", Kind: experiment.MetricMean, Event: "visit", Observed: true, CapQuantile: 0.99, BaselineDays: 14,
				Where: &experiment.Conditions{"device": experiment.StringValue("mobile")}, Window: &experiment.Window{FromHours: 24, ToHours: 48},
				Filter: `plan in ["pro", "team"]`, Property: "minutes",
			},
			{Key: "order_value", Shared: true, SharedVersion: 1, Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", PerFilter: "true"},
			{Key: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"view"}, StepFilters: &experiment.Steps{"price > 50"}},
			{Key: "slowest", Kind: experiment.MetricQuantile, Event: "load", Quantile: 0.95},
		},
		FixedHorizon: true, ExpectedUnits: 1000, SignificanceLevel: 0.1, SkipVarianceReduction: true, KeepAttributes: []string{"country"},
	}
}

// aaDefinition returns an A/A test. It covers the fields that the definition from everything leaves empty.
func aaDefinition() client.Definition {
	return client.Definition{
		Key: "same", Layer: "page", AA: true, Slots: []client.Slots{{From: 0, To: 100}},
		Treatments: []client.Arm{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
		MaxUnits:   1000, PlannedUnits: 800, FollowUpHours: new(0.5), Bucketing: &experiment.Bucketing{Method: "growthbook_v2", Seed: "same", Coverage: new(0.5)},
	}
}

// TestWire_everyField round-trips every field of a definition through the client, the API and PostgreSQL. The test
// fails until a new field is added to the test definitions, so no field is lost unnoticed.
func TestWire_everyField(t *testing.T) {
	t.Parallel()
	pool := pgtest.NewMigrated(t, migrations.Apply)
	testkit.Must(pool.Exec(t.Context(), `UPDATE event_retention SET months = 1`))(t) // A run's history then has a limit.
	store := newPGStoreOn(t, pool, clock)
	a := newAPI(t, func(o *httpapi.Options) { o.Layers, o.Experiments, o.Past = store, store, store })
	ctx, want := t.Context(), everything()
	if empty := emptyFields("Definition", reflect.ValueOf(want), reflect.ValueOf(aaDefinition())); len(empty) > 0 {
		t.Fatalf("everything() does not set %q", empty)
	}
	if _, err := store.PutDomain(ctx, experiment.Domain{Key: "web", Parent: "everyone"}, 0); err != nil {
		t.Fatal(err)
	}
	shared := experiment.SharedMetric{Metric: want.Metrics[2].Bare()}
	if _, err := store.PutSharedMetric(ctx, shared, 0); err != nil {
		t.Fatal(err)
	}
	a.mustSend(t, 201, "POST", "/v1/layers", `{"key":"checkout","unit_type":"user","domain":"web"}`)
	layer, err := a.client.Layer(ctx, want.Layer)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.client.CreateLayer(ctx, "page", "user"); err != nil {
		t.Fatal(err)
	}
	aa, err := a.client.CreateExperiment(ctx, aaDefinition())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(aaDefinition(), aa.Definition); diff != "" {
		t.Errorf("an A/A test (-sent +returned):\n%s", diff)
	}
	aa = testkit.Must(a.client.MoveExperiment(ctx, aa.Key, client.Start, 0))(t)
	created, err := a.client.CreateExperiment(ctx, want)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []client.Step{client.Start, client.SwitchOff} {
		if _, err := a.client.MoveExperiment(ctx, want.Key, s, 0); err != nil {
			t.Fatal(err)
		}
	}
	tried, err := a.client.MoveExperiment(experiment.WithNote(ctx, experiment.Note{DryRun: true}), want.Key, client.Stop, 0)
	if err != nil {
		t.Fatal(err)
	}
	if tried.Units == nil || *tried.Units != 0 {
		t.Errorf("a dry run reports %v units, want 0", tried.Units)
	}
	tried.Units = new(int64(1)) // A nonzero value satisfies emptyFields.
	kept, err := a.client.StopExperiment(ctx, want.Key, experiment.Outcome{Keep: true}, 0)
	if err != nil {
		t.Fatal(err)
	}
	widened, err := a.client.StopExperiment(ctx, want.Key, experiment.Outcome{Ship: "blue"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.client.StopExperiment(ctx, want.Key, experiment.Outcome{Ship: "blue", TestedAudience: true}, 0); err != nil {
		t.Fatal(err)
	}
	stopped, err := a.client.Experiment(ctx, want.Key)
	if err != nil {
		t.Fatal(err)
	}
	values := cmp.Comparer(func(a, b experiment.Value) bool { return a.Equal(b) })
	for name, got := range map[string]client.Experiment{"created": created, "stopped": stopped} {
		if diff := cmp.Diff(want, got.Definition, values); diff != "" {
			t.Errorf("%s (-sent +returned):\n%s", name, diff)
		}
	}
	if empty := emptyFields("", reflect.ValueOf(layer)); len(empty) > 0 {
		t.Errorf("a layer is returned without %q", empty)
	}
	if empty := emptyFields("", reflect.ValueOf(created), reflect.ValueOf(kept), reflect.ValueOf(widened), reflect.ValueOf(stopped), reflect.ValueOf(aa), reflect.ValueOf(tried)); len(empty) > 0 {
		t.Errorf("an experiment is returned without %q", empty)
	}
	stored, err := store.Experiment(ctx, want.Key)
	if err != nil {
		t.Fatal(err)
	}
	want.Treatments[1].No = 1
	if diff := cmp.Diff(want, stored.Definition, values); diff != "" {
		t.Errorf("stored (-sent +stored):\n%s", diff)
	}
}

func newPGStore(t *testing.T, now func() time.Time) *pgstore.Store {
	t.Helper()
	return newPGStoreOn(t, pgtest.NewMigrated(t, migrations.Apply), now)
}

func newPGStoreOn(t *testing.T, pool *pgxpool.Pool, now func() time.Time) *pgstore.Store {
	t.Helper()
	store, err := pgstore.New(pgstore.Options{
		DB: pgtest.DB{Pool: pool}, Now: now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		Compile:    func(string) (experiment.Rule, error) { return nil, nil }, //nolint:nilnil // these tests evaluate no rules
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, pool.Config().ConnConfig) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// emptyFields returns the paths of the JSON fields that are zero in all values, which must have the same type. A field
// of a slice element counts as set if any element sets it.
func emptyFields(path string, values ...reflect.Value) []string {
	if len(values) == 0 {
		return []string{path}
	}
	var inner []reflect.Value
	switch typ := values[0].Type(); {
	case typ.Kind() == reflect.Pointer:
		for _, v := range values {
			if !v.IsNil() {
				inner = append(inner, v.Elem())
			}
		}
		return emptyFields(path, inner...)
	case typ.Kind() == reflect.Slice:
		for _, v := range values {
			for i := range v.Len() {
				inner = append(inner, v.Index(i))
			}
		}
		return emptyFields(path, inner...)
	case typ.Kind() == reflect.Struct && typ != reflect.TypeFor[time.Time]() && typ != reflect.TypeFor[experiment.Bucketing](): // The fields of Bucketing depend on its method.
		var empty []string
		for i := range typ.NumField() {
			f := typ.Field(i)
			if f.Tag.Get("json") == "-" || !f.IsExported() || f.Name == "Impact" { // The tests of impacts need flags, and are in the package api.
				continue
			}
			if f.Name == "LayerUnitType" || f.Name == "LayerDomain" { // Only requests have these fields.
				continue
			}
			fields := make([]reflect.Value, len(values))
			for j, v := range values {
				fields[j] = v.Field(i)
			}
			empty = append(empty, emptyFields(path+"."+f.Name, fields...)...)
		}
		return empty
	}
	if slices.ContainsFunc(values, func(v reflect.Value) bool { return !v.IsZero() }) {
		return nil
	}
	return []string{path}
}
