package pgstore_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

func withNote(ctx context.Context, n experiment.Note) context.Context {
	return experiment.WithNote(ctx, n)
}

// TestVersions_recordAuthorsAndChanges edits an experiment with enrolled units, and checks the author, reason and
// changes of each version.
func TestVersions_recordAuthorsAndChanges(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	o := storetest.Options(pool)
	o.Compile = compile
	s := storetest.Start(t, o)
	ctx := t.Context()
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, experiment.SlotCount)
	anna := withNote(ctx, experiment.Note{Author: "anna (experimenter)", Reason: "more tea"})
	if _, err := s.CreateExperiment(anna, d); err != nil {
		t.Fatal(err)
	}
	storetest.MustMove(t, s, "button", experiment.StateRunning)
	revise := func(ctx context.Context) error {
		_, err := s.ReviseExperiment(ctx, d, 0)
		return err
	}
	d.Treatments[0].Weight = 3 // No unit is enrolled yet.
	if err := revise(ctx); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		storetest.MustDecide(t, s, storetest.User(i), "button")
	}
	d.Treatments[0].Weight = 5 // A weight change is allowed with enrolled units.
	if err := revise(ctx); err != nil {
		t.Fatal(err)
	}
	d.Eligible = "staff"
	bias, ok := errors.AsType[*experiment.BiasError](revise(ctx))
	if !ok || bias.Units != 3 || !strings.HasPrefix(bias.Error(), "3 units are enrolled; ") {
		t.Fatalf("a rule for an experiment with 3 units: %v", bias)
	}
	if err := revise(withNote(ctx, experiment.Note{AcceptBias: true})); err != nil {
		t.Fatal(err)
	}
	d.Description = "harmless"
	if err := revise(withNote(ctx, experiment.Note{AcceptBias: true})); err != nil {
		t.Fatal(err)
	}

	all, err := s.Versions(ctx, "button")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, v := range all {
		line := strings.Trim(v.Author+" "+v.Reason, " ")
		for _, c := range v.Changes {
			line += "; " + c.Field + " " + string(c.Effect)
		}
		if v.AcceptedBias {
			line += "; accepted"
		}
		got = append(got, line)
	}
	want := []string{
		"anna (experimenter) more tea", "; state new_units", "; treatments.control.weight new_units",
		"; treatments.control.weight new_units", "; eligible bias; accepted", "; description nothing",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Versions() (-want +got):\n%s", diff)
	}
	if all[1].Treatments[0].Weight != 1 || all[1].Run == nil || all[0].Run != nil {
		t.Errorf("version 2 = %+v, want the definition at that version", all[1])
	}
	if units, err := s.Enrolled(ctx, all[5].Experiment); err != nil || units != 3 {
		t.Errorf("Enrolled() = %d, %v, want 3", units, err)
	}
	if _, err := s.Versions(ctx, "nope"); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("Versions() of an unknown experiment = %v, want ErrNotFound", err)
	}
}

// dumpDefinitions returns all rows of the tables that store definitions.
func dumpDefinitions(t *testing.T, pool *pgxpool.Pool) string {
	t.Helper()
	var all strings.Builder
	for _, table := range []string{
		"layer", "layer_domain", "experiment", "experiment_version", "run", "treatment", "change_note", "domain", "segment", "segment_unit", "definitions",
	} {
		var rows string
		if err := pool.QueryRow(t.Context(), "SELECT coalesce(string_agg(r::text, E'\n' ORDER BY r::text), '') FROM "+table+" r").Scan(&rows); err != nil {
			t.Fatal(err)
		}
		all.WriteString(table + "\n" + rows + "\n")
	}
	return all.String()
}

// A dry run of each kind of change returns the result and stores nothing.
func TestDryRun(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, 5000)
	storetest.MustRun(t, s, d)
	if _, err := s.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0); err != nil {
		t.Fatal(err)
	}
	before := dumpDefinitions(t, pool)
	ctx := withNote(t.Context(), experiment.Note{Author: "anna", DryRun: true})

	d.Description = "tried"
	revised, err := s.ReviseExperiment(ctx, d, 2)
	if err != nil || revised.Version != 3 || revised.Description != "tried" {
		t.Errorf("ReviseExperiment() = %+v, %v", revised, err)
	}
	again, err := s.StepExperiment(ctx, "button", experiment.Step{NewRun: true}, 0)
	if err != nil || again.Run.No != 2 {
		t.Errorf("StepExperiment() = %+v, %v", again, err)
	}
	created, err := s.CreateExperiment(ctx, storetest.EvenSplit("new", "page", 5000, 6000))
	if err != nil || created.Version != 1 {
		t.Errorf("CreateExperiment() = %+v, %v", created, err)
	}
	_, err = s.CreateExperiment(ctx, storetest.EvenSplit("new", "page", 4999, 6000))
	if _, taken := errors.AsType[*experiment.SlotsError](err); !taken {
		t.Errorf("CreateExperiment() with taken slots = %v, want a SlotsError", err)
	}
	layer, err := s.CreateLayer(ctx, experiment.Layer{Key: "cart", UnitType: "user"})
	if err != nil || layer.Key != "cart" {
		t.Errorf("CreateLayer() = %+v, %v", layer, err)
	}
	domain, err := s.PutDomain(ctx, experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 100}, 0)
	if err != nil || domain.Holdout != 100 {
		t.Errorf("PutDomain() = %+v, %v", domain, err)
	}
	segment, err := s.PutSegment(ctx, experiment.Segment{Key: "staff", Description: "us"}, 0)
	if err != nil || segment.Version != 2 {
		t.Errorf("PutSegment() = %+v, %v", segment, err)
	}
	units := []experiment.UnitKey{storetest.User(1).Key(), storetest.User(2).Key()}
	if segment, err = s.ListUnits(ctx, "staff", slices.Repeat(units, 2)); err != nil || segment.Listed != 2 {
		t.Errorf("ListUnits() = %+v, %v", segment, err)
	}
	if diff := cmp.Diff(before, dumpDefinitions(t, pool)); diff != "" {
		t.Errorf("a dry run stored something (-before +after):\n%s", diff)
	}
}

// A traced request stores nothing, and returns the decision that an application then gets.
func TestDecide_trace(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 5000))
	for i := range 30 {
		q := experiment.Question{Unit: storetest.User(i), Experiments: []string{"button"}, Trace: &experiment.Trace{}}
		why, err := s.Decide(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		if i == 29 {
			if n := storetest.Count(t, pool, "SELECT count(*) FROM assignment WHERE unit_key = $1", [16]byte(storetest.User(i).Key())); n != 0 {
				t.Errorf("%d rows were stored", n)
			}
		}
		if diff := cmp.Diff(storetest.MustDecide(t, s, storetest.User(i), "button"), why.Decisions[0], cmp.Comparer(experiment.Value.Equal)); diff != "" {
			t.Errorf("unit %d (-treatments +explained):\n%s", i, diff)
		}
	}
}
