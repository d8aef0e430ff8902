package report_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// startIn starts an experiment for all users, in a layer of its own.
func (f fixture) startIn(t *testing.T, d experiment.Definition) {
	t.Helper()
	d.Layer, d.Slots = d.Key, []experiment.SlotRange{{To: experiment.SlotCount}}
	if _, err := f.CreateLayer(t.Context(), experiment.Layer{Key: d.Layer, UnitType: "user"}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.CreateExperiment(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	if _, err := f.MoveExperiment(t.Context(), d.Key, experiment.StateRunning, 0); err != nil {
		t.Fatal(err)
	}
}

// buy has so many of each ten units buy.
func buy(ids []string, at time.Time, ofTen int) (events []experiment.Event) {
	for i, id := range ids {
		if i%10 < ofTen {
			events = append(events, purchase(id, at, 1000, "EUR"))
		}
	}
	return events
}

func TestReport_checks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		before   int    // of ten green units bought before; of blue ones 2
		green    [2]int // buy afterwards, in the other experiment's treatments; of blue ones 2
		answer   string
		warning  string
		standing content.Standing
	}{
		"all is well":   {2, [2]int{4, 4}, "green beats blue", "", content.Sure},
		"unlike before": {4, [2]int{4, 4}, "Unreliable result: the groups already differed before", "The pre-experiment balance check failed: the groups differed on conversion", content.Doubtful},
		"disturbed":     {2, [2]int{2, 7}, "However, the effect depends on the units' treatment in banner (an interaction between experiments).", "The effect on conversion depends on the units' treatment in the experiment banner (2,000", content.Doubtful},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, _ := newBesideBanner(t)
			at := time.Now().Add(-time.Hour)
			for i, other := range []string{"off", "on"} {
				blue, green := units("blue"+other, 500), units("green"+other, 500)
				f.assign(t, "blue", at, blue...)
				f.assign(t, "green", at, green...)
				f.bannerFor(t, other, at, slices.Concat(blue, green))
				f.onEngine(t).report(t) // without events: the checks must be made again
				f.record(t, slices.Concat(buy(blue, at.Add(-time.Hour), 2), buy(green, at.Add(-time.Hour), tt.before), buy(blue, at, 2), buy(green, at, tt.green[i]))...)
			}
			r, err := f.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
			if err != nil {
				t.Fatal(err)
			}
			warned := strings.Join(r.Warnings, " ")
			if !strings.Contains(r.Answer, tt.answer) || !strings.HasPrefix(warned, tt.warning) || (warned == "") != (tt.warning == "") || r.Standing() != tt.standing {
				t.Errorf("answer %q (%v) with warnings %q, want %q (%v) with %q", r.Answer, r.Standing(), warned, tt.answer, tt.standing, tt.warning)
			}
			if quiet := r.Checks.Quiet(); len(quiet)+len(r.Warnings) != 2 {
				t.Errorf("quietly it says %q, want each check once", quiet)
			}
			if diff := cmp.Diff(r.Checks, f.onEngine(t).report(t).Checks); diff != "" {
				t.Errorf("checks (-PostgreSQL +DuckDB):\n%s", diff)
			}
		})
	}
}

func TestReport_unitsShownAnotherValue(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.follow(t)
	colour := func(name string) map[string]experiment.Value {
		return map[string]experiment.Value{"colour": experiment.StringValue(name)}
	}
	ask := func(id string, keys ...string) (shown string) {
		a, err := f.Decide(t.Context(), experiment.Question{Unit: unit(id), Experiments: keys})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Expose(t.Context(), unit(id), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}, {Experiment: "sale", At: time.Now()}}); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(a.Values["colour"])
	}
	f.startIn(t, experiment.Definition{Key: "button", Treatments: []experiment.Treatment{{Key: "plain", Control: true, Weight: 1}, {Key: "green", Weight: 1, Values: colour("green")}}})
	f.startIn(t, experiment.Definition{Key: "sale", Treatments: []experiment.Treatment{{Key: "none", Control: true, Weight: 1}, {Key: "red", Weight: 1, Values: colour("red")}}})
	for _, id := range units("early", 20) {
		ask(id, "button")
		ask(id) // they were exposed before
	}
	red := int64(0)
	for _, id := range units("u", 60) {
		if strings.Contains(ask(id), "red") {
			red++
		}
	}
	for from, r := range map[string]report.Report{"PostgreSQL": f.report(t), "DuckDB": f.onEngine(t).report(t)} {
		if got := r.Treatments[0].Exposed + r.Treatments[1].Exposed; red == 0 || got != 80-red || r.LeftOut != (content.LeftOutUnits{Overridden: red}) {
			t.Errorf("from %s: %d are exposed and %+v left out; %d of 80 were shown red", from, got, r.LeftOut, red)
		}
	}
	for key, by := range map[string]report.Settings{"sale": {}, "button": {Conflicting: true}} {
		if r, err := f.ReportWith(t.Context(), key, by); err != nil || r.Treatments[0].Exposed+r.Treatments[1].Exposed != 80 {
			t.Errorf("%s with %+v: %+v, %v, want all 80", key, by, r.Treatments, err)
		}
	}
}

func TestReport_asOfIgnoresLaterImports(t *testing.T) {
	t.Parallel()
	f, at := newFixture(t), time.Now().Add(-time.Hour)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	load := func(exposed bool, treatment string, ids ...string) {
		in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: exposed}
		for _, id := range ids {
			in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: at})
		}
		if _, err := f.LoadAssignments(t.Context(), experiment.ImportPart{Import: unit(ids[0]).Key(), No: 1, Last: true}, in); err != nil {
			t.Fatal(err)
		}
	}
	load(true, "blue", "ann", "bob")
	load(false, "blue", "cid")
	before, then := f.report(t), time.Now()
	load(true, "blue", "dan", "cid")
	load(true, "green", "bob")
	f.assign(t, "green", at, "eve")
	r, err := f.ReportWith(t.Context(), "button", report.Settings{AsOf: &then})
	if err != nil || !slices.Equal(r.Treatments, before.Treatments) || r.LeftOut != before.LeftOut {
		t.Errorf("as of then: %+v, %+v, %v\nthen it was %+v", r.Treatments, r.LeftOut, err, before.Treatments)
	}
}

// Half of the units are new, and what the others did before explains 49 % of what they do.
func TestReport_baselineWithNewUnits(t *testing.T) {
	t.Parallel()
	f, at, random := newFixture(t), time.Now().Add(-time.Hour), rand.New(rand.NewPCG(7, 7))
	f.define(t, []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", BaselineDays: 14}}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	var events []experiment.Event
	for lift, treatment := range []string{"blue", "green"} {
		f.assign(t, treatment, at, units(treatment, 1000)...)
		for i, id := range units(treatment, 1000) {
			before := random.NormFloat64()
			events = append(events, valued(id, at, 100+float64(lift)+7*before+10*math.Sqrt(0.51)*random.NormFloat64()))
			if i%2 == 0 {
				events = append(events, valued(id, at.Add(-time.Hour), 100+10*before))
			}
		}
	}
	f.record(t, events...)
	for from, r := range map[string]report.Report{"PostgreSQL": f.report(t), "DuckDB": f.onEngine(t).report(t)} {
		a := r.Metrics[0].Results[1].Comparison.Adjusted
		if want := fmt.Sprintf("(%+.1f", 100*a.Lift.Estimate.Value); !strings.Contains(r.Answer, want[:len(want)-2]) || !strings.Contains(r.Answer, "after CUPED adjustment") {
			t.Errorf("from %s: %q, want %q in it: the p-value is of that", from, r.Answer, want)
		}
		if math.Abs(a.Reduction.Value-0.245) > 0.04 || a.Difference.Interval.Low > 1 || a.Difference.Interval.High < 1 {
			t.Errorf("from %s: %+v, want half of 49 %% less variance, and a difference of 1", from, a)
		}
	}
}

// bannerFor puts units into a treatment of the experiment banner.
func (f fixture) bannerFor(t *testing.T, treatment string, at time.Time, ids []string) {
	t.Helper()
	in := experiment.AssignmentImport{Experiment: "banner", UnitType: "user"}
	for _, id := range ids {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: at})
	}
	if _, err := f.ImportAssignments(t.Context(), in); err != nil {
		t.Fatal(err)
	}
}

func newBesideBanner(t *testing.T) (fixture, experiment.Definition) {
	t.Helper()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	f.startIn(t, experiment.Definition{Key: "banner", Treatments: []experiment.Treatment{{Key: "off", Control: true, Weight: 1}, {Key: "on", Weight: 1}}})
	banner, err := f.Experiment(t.Context(), "banner")
	if err != nil {
		t.Fatal(err)
	}
	return f, banner.Definition
}

// The effect fades while the other experiment gives one treatment more: this is not an interaction.
func TestReport_checksWithReweightedConcurrentRun(t *testing.T) {
	t.Parallel()
	f, banner := newBesideBanner(t)
	at := time.Now().Add(-time.Hour)
	for period, shares := range []map[string]int{{"off": 500, "on": 500}, {"off": 100, "on": 900}} {
		for other, n := range shares {
			blue, green := units(fmt.Sprint("blue", period, other), n), units(fmt.Sprint("green", period, other), n)
			f.assign(t, "blue", at, blue...)
			f.assign(t, "green", at, green...)
			f.bannerFor(t, other, at, slices.Concat(blue, green))
			f.record(t, slices.Concat(buy(blue, at, 1), buy(green, at, 9-8*period))...)
		}
		banner.Treatments[1].Weight = 9
		if _, err := f.ReviseExperiment(t.Context(), banner, 0); err != nil {
			t.Fatal(err)
		}
	}
	if got := f.report(t).Checks.Overlaps; len(got) != 1 || got[0].Units != 4000 || got[0].P.Value != 1 {
		t.Errorf("overlaps = %+v, want no sign among 4,000", got)
	}
}

func TestReport_checksUseMergedIdentities(t *testing.T) {
	t.Parallel()
	f, _ := newBesideBanner(t)
	f.follow(t)
	f.assign(t, "blue", time.Now(), "ann", "bob")
	f.bannerFor(t, "on", time.Now(), []string{"visitor", "guest"})
	if err := errors.Join(f.Alias(t.Context(), unit("visitor"), unit("ann")), f.Alias(t.Context(), unit("bob"), unit("guest"))); err != nil {
		t.Fatal(err)
	}
	if got := f.report(t).Checks.Overlaps; len(got) != 1 || got[0].Units != 2 {
		t.Errorf("overlaps = %+v, want both people", got)
	}
}

func TestReport_checksOutliveTheirEvents(t *testing.T) {
	t.Parallel()
	f, _ := newBesideBanner(t)
	at := time.Date(2026, 2, 3, 0, 0, 0, 0, time.UTC)
	for i, treatment := range []string{"blue", "green"} {
		ids := units(treatment, 1000)
		f.assign(t, treatment, at, ids...)
		f.record(t, slices.Concat(buy(ids, at.AddDate(0, 0, -6), 2+2*i), buy(ids, at, 2+2*i))...)
	}
	if _, err := (report.Archive{DB: pgtest.DB{Pool: f.pool}, Experiments: f.Store, Now: time.Now}).Prepare(t.Context(), []string{"2026-01"}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.pool.Exec(t.Context(), `DELETE FROM event WHERE occurred_at < '2026-02-01'; UPDATE moved_month SET events = 600`); err != nil {
		t.Fatal(err)
	}
	for from, r := range map[string]report.Report{"PostgreSQL": f.report(t), "DuckDB": f.onEngine(t).report(t)} {
		if !strings.HasPrefix(r.Answer, "Unreliable result") || !strings.HasPrefix(r.Metrics[0].Answer, content.Untrusted.Label()) {
			t.Errorf("from %s: %s %s", from, r.Answer, r.Metrics[0].Answer)
		}
	}
}
