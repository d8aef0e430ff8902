package pgstore_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

// inSegment is a rule that matches the members of one segment.
type inSegment string

func (r inSegment) Match(f experiment.Facts) (bool, error) { return f.InSegment(string(r)) }

func compile(text string) (experiment.Rule, error) {
	if strings.Contains(text, " ") {
		return nil, errors.New("has a blank")
	}
	return inSegment(text), nil
}

func invalidField(err error) string {
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return e.Field
	}
	return fmt.Sprint(err)
}

// A new list of units takes effect as soon as it is stored, even for cached units. Enrolled units keep their
// treatments.
func TestSegments(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	o := storetest.Options(pool)
	o.Compile = compile
	s := storetest.Start(t, o)
	ctx := t.Context()
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, experiment.SlotCount)
	d.Eligible = "no segment"
	if _, err := s.CreateExperiment(ctx, d); invalidField(err) != "eligible" {
		t.Fatalf("CreateExperiment() with a wrong rule = %v, want an error at eligible", err)
	}
	d.Eligible = "staff"
	storetest.MustRun(t, s, d)
	if got := storetest.MustDecide(t, s, storetest.User(1), "button"); got.Reason != experiment.ReasonRuleFailed || got.Detail == "" {
		t.Fatalf("without the segment: %+v, want rule_failed with a detail", got)
	}
	if _, err := s.PutSegment(ctx, experiment.Segment{Key: "staff"}, 0); err != nil {
		t.Fatal(err)
	}
	if got := storetest.MustDecide(t, s, storetest.User(1), "button"); got.Reason != experiment.ReasonNotEligible {
		t.Fatalf("on no list: %+v", got)
	}
	list := func(users ...int) []experiment.UnitKey {
		var keys []experiment.UnitKey
		for _, i := range users {
			keys = append(keys, storetest.User(i).Key())
		}
		return keys
	}
	g, err := s.ListUnits(ctx, "staff", list(1, 2, 2))
	if err != nil || g.Listed != 2 {
		t.Fatalf("ListUnits() = %+v, %v, want 2 units", g, err)
	}
	if got := storetest.MustDecide(t, s, storetest.User(1), "button"); got.Reason != experiment.ReasonAssigned {
		t.Fatalf("on the list: %+v", got)
	}
	if _, err := s.ListUnits(ctx, "staff", list(3)); err != nil {
		t.Fatal(err)
	}
	for i, want := range map[int]experiment.Reason{1: experiment.ReasonAssigned, 2: experiment.ReasonNotEligible, 3: experiment.ReasonAssigned} {
		if got := storetest.MustDecide(t, s, storetest.User(i), "button"); got.Reason != want {
			t.Errorf("with another list, unit %d: %+v, want %s", i, got, want)
		}
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM segment_unit"); got != 1 {
		t.Errorf("%d units are on lists, want only the unit of the current list", got)
	}
	if _, err := s.ForgetUnit(ctx, storetest.User(3)); err != nil {
		t.Fatal(err)
	}
	if all, err := s.Segments(ctx); err != nil || all[0].Listed != 0 || storetest.Count(t, pool, "SELECT count(*) FROM segment_unit") != 0 {
		t.Errorf("an erased unit is still on the list: %+v, %v", all, err)
	}
	if _, err := s.ListUnits(ctx, "nobody", list(1)); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("ListUnits() without a segment = %v, want ErrNotFound", err)
	}
}

// A tester gets the forced treatment even in a draft, and is not enrolled. An enrolled unit that becomes a tester is
// excluded from reports.
func TestForceTreatment(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	ctx := t.Context()
	storetest.MustLayer(t, s, "page")
	if _, err := s.CreateExperiment(ctx, storetest.EvenSplit("button", "page", 0, experiment.SlotCount)); err != nil {
		t.Fatal(err)
	}
	if err := s.ForceTreatment(ctx, "button", storetest.User(1), "gren"); invalidField(err) != "treatment" {
		t.Errorf("ForceTreatment() with an unknown treatment = %v", err)
	}
	if err := s.ForceTreatment(ctx, "button", storetest.User(1), "green"); err != nil {
		t.Fatal(err)
	}
	if got := storetest.MustDecide(t, s, storetest.User(1), "button"); got.Reason != experiment.ReasonForced || got.Treatment != "green" {
		t.Fatalf("a tester of a draft: %+v", got)
	}
	storetest.MustMove(t, s, "button", experiment.StateRunning)
	before := storetest.MustDecide(t, s, storetest.User(2), "button")
	other := map[string]string{"green": "control", "control": "green"}[before.Treatment]
	if err := s.ForceTreatment(ctx, "button", storetest.User(2), other); err != nil {
		t.Fatal(err)
	}
	if got := storetest.MustDecide(t, s, storetest.User(2), "button"); got.Treatment != other {
		t.Fatalf("a unit that tries the other treatment: %+v", got)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM assignment_conflict"); got != 1 {
		t.Errorf("%d units are excluded from reports, want the one that saw both treatments", got)
	}
	if err := s.ForceTreatment(ctx, "button", storetest.User(2), ""); err != nil {
		t.Fatal(err)
	}
	if got := storetest.MustDecide(t, s, storetest.User(2), "button"); got.Treatment != before.Treatment || got.Reason != experiment.ReasonAssigned {
		t.Errorf("after the tester is removed: %+v, want %+v", got, before)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM assignment"); got != 1 {
		t.Errorf("%d rows, want only the assignment made before the unit became a tester", got)
	}

	// A preview link forces the treatment for one request, and also excludes an enrolled unit from reports.
	storetest.MustDecide(t, s, storetest.User(3), "button")
	preview, err := s.PreviewTreatment(ctx, "button", "green", time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	a, err := s.Decide(ctx, experiment.Question{Unit: storetest.User(3), Previews: []string{preview}})
	if err != nil || a.Decisions[0].Treatment != "green" || a.Decisions[0].Reason != experiment.ReasonForced {
		t.Errorf("Decide() with a preview = %+v, %v", a, err)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM assignment_conflict"); got != 2 {
		t.Errorf("%d units are excluded from reports, want the two that saw both treatments", got)
	}
}

// TestStepExperiment switches an experiment off and on, starts a second run, ships a treatment, and starts a third run.
func TestStepExperiment(t *testing.T) {
	t.Parallel()
	s := storetest.Start(t, storetest.Options(storetest.NewDB(t)))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	step := func(st experiment.Step) experiment.Experiment {
		t.Helper()
		e, err := s.StepExperiment(t.Context(), "button", st, 0)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	treatments := func() (all string) {
		for i := range 40 {
			all += storetest.MustDecide(t, s, storetest.User(i), "button").Treatment + " "
		}
		return all
	}
	first := treatments()
	step(experiment.Step{SwitchOff: true})
	if got := storetest.MustDecide(t, s, storetest.User(1), "button"); got.Reason != experiment.ReasonSwitchedOff {
		t.Errorf("switched off: %+v", got)
	}
	step(experiment.Step{SwitchOn: true})
	if again := treatments(); again != first {
		t.Errorf("after switching off and on, the units have\n%s, before\n%s", again, first)
	}
	second := step(experiment.Step{NewRun: true})
	if second.Run.No != 2 || !second.Run.StoppedAt.IsZero() {
		t.Errorf("the second run is %+v", second.Run)
	}
	if again := treatments(); again == first || len(strings.Fields(again)) != 40 {
		t.Errorf("the new run assigns\n%s, the first run assigned\n%s", again, first)
	}
	h, err := s.UnitHistory(t.Context(), storetest.User(1))
	if err != nil || len(h.Assignments) != 2 {
		t.Errorf("a unit of two runs has %+v, %v", h.Assignments, err)
	}
	stopped := step(experiment.Step{To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: "green"}})
	if stopped.Run.StoppedAt.IsZero() {
		t.Error("the run has no end time after the stop")
	}
	if got := storetest.MustDecide(t, s, storetest.User(99), "button"); got.Reason != experiment.ReasonShipped || got.Treatment != "green" {
		t.Errorf("after green was shipped a new unit gets %+v", got)
	}
	if third := step(experiment.Step{NewRun: true}); third.Run.No != 3 || !third.Run.StoppedAt.IsZero() || third.Outcome != (experiment.Outcome{}) {
		t.Errorf("the third run is %+v with outcome %+v", third.Run, third.Outcome)
	}
}

// Features that an older node would ignore are refused until every node is upgraded.
func TestTargets_olderNodes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	o := storetest.Options(pool)
	o.Compile = compile
	s := storetest.Start(t, o)
	ctx := t.Context()
	older, err := pgx.ConnectConfig(ctx, pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := older.Exec(ctx, "LISTEN xpd_definitions"); err != nil {
		t.Fatal(err)
	}
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("plain", "page", 0, 100))
	d := storetest.EvenSplit("button", "page", 5000, 6000)
	d.Eligible = "staff"
	_, err = s.CreateExperiment(ctx, d)
	if invalidField(err) != "eligible" || !strings.Contains(err.Error(), "upgrade every node first") {
		t.Errorf("a rule that one node does not support = %v", err)
	}
	if _, err := s.PutDomain(ctx, experiment.Domain{Key: "everyone", Holdout: 100}, 0); err == nil {
		t.Error("a holdout that one node does not support is accepted")
	}
	if err := older.Close(ctx); err != nil {
		t.Fatal(err)
	}
	for storetest.Count(t, pool, "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND query = 'LISTEN xpd_definitions'") > 0 {
		continue // Wait until the session has ended.
	}
	if _, err := s.CreateExperiment(ctx, d); err != nil {
		t.Errorf("once every node is upgraded: %v", err)
	}
}

// The root domain exists from the start. Invalid domains are refused, and units get the values of their domain.
func TestDomains(t *testing.T) {
	t.Parallel()
	s := storetest.Start(t, storetest.Options(storetest.NewDB(t)))
	ctx := t.Context()
	put := func(d experiment.Domain, version int64) (experiment.Domain, error) {
		return s.PutDomain(ctx, d, version)
	}
	web := experiment.Domain{
		Key: "web", Parent: experiment.EveryoneDomain, Slots: []experiment.SlotRange{{From: 0, To: experiment.SlotCount}},
		Values: map[string]experiment.Value{"theme": experiment.StringValue("dark")},
	}
	created, err := put(web, 0)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := put(web, 0); err != nil || again.Version != created.Version {
		t.Errorf("a repeated PutDomain() = version %d, %v, want %d", again.Version, err, created.Version)
	}
	app := web
	app.Key = "app"
	if _, err := put(app, 0); invalidField(err) != "slots" {
		t.Errorf("a domain on a sibling's slots = %v", err)
	}
	web.Parent = "web"
	if _, err := put(web, 0); invalidField(err) != "parent" {
		t.Errorf("a domain that is its own parent = %v", err)
	}
	web.Parent, web.Holdout = experiment.EveryoneDomain, 300
	if _, err := put(web, created.Version+1); !errors.Is(err, experiment.ErrConflict) {
		t.Errorf("a wrong version = %v, want ErrConflict", err)
	}
	if changed, err := put(web, created.Version); err != nil || changed.Holdout != 300 || string(changed.Salt) != string(created.Salt) {
		t.Errorf("PutDomain() = %+v, %v", changed, err)
	}
	if _, err := s.CreateLayer(ctx, experiment.Layer{Key: "page", UnitType: "user", Domain: "wap"}); invalidField(err) != "domain" {
		t.Errorf("a layer in an unknown domain = %v", err)
	}
	if l, err := s.CreateLayer(ctx, experiment.Layer{Key: "page", UnitType: "user", Domain: "web"}); err != nil || l.Domain != "web" {
		t.Errorf("CreateLayer() = %+v, %v", l, err)
	}
	a, err := s.Decide(ctx, experiment.Question{Unit: storetest.User(1)})
	if err != nil || a.Values["theme"] != experiment.StringValue("dark") {
		t.Errorf("Decide() = %+v, %v, want the values of the domain", a, err)
	}
}
