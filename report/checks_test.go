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

// startInOwnLayer starts an experiment for all users, in a layer of its own.
func (f fixture) startInOwnLayer(t *testing.T, d experiment.Definition) {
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

// buildPurchases returns a purchase for ofTen of every ten units.
func buildPurchases(ids []string, at time.Time, ofTen int) (events []experiment.Event) {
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
		before   int    // buyers per ten green units before the exposure; blue has 2
		green    [2]int // buyers per ten green units after the exposure, for each treatment of banner; blue has 2
		answer   string
		warning  string
		standing content.Standing
	}{
		"both checks pass":                    {2, [2]int{4, 4}, "green beats blue", "", content.Sure},
		"pre-experiment imbalance":            {4, [2]int{4, 4}, "Unreliable result: the groups already differed before", "The pre-experiment balance check failed: the groups differed on conversion", content.Doubtful},
		"interaction with another experiment": {2, [2]int{2, 7}, "However, the effect depends on the units' treatment in banner (an interaction between experiments).", "The effect on conversion depends on the units' treatment in the experiment banner (2,000", content.Doubtful},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, _ := newFixtureWithBanner(t)
			at := time.Now().Add(-time.Hour)
			for i, other := range []string{"off", "on"} {
				blue, green := units("blue"+other, 500), units("green"+other, 500)
				f.importExposures(t, "blue", at, blue...)
				f.importExposures(t, "green", at, green...)
				f.assignToBanner(t, other, at, slices.Concat(blue, green))
				f.withEngine(t).readReport(t) // This report has no events, so later reports must recompute the checks.
				f.importEvents(t, slices.Concat(buildPurchases(blue, at.Add(-time.Hour), 2), buildPurchases(green, at.Add(-time.Hour), tt.before), buildPurchases(blue, at, 2), buildPurchases(green, at, tt.green[i]))...)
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
				t.Errorf("the checks without a warning are %q, want each check reported once", quiet)
			}
			if diff := cmp.Diff(r.Checks, f.withEngine(t).readReport(t).Checks); diff != "" {
				t.Errorf("checks (-PostgreSQL +DuckDB):\n%s", diff)
			}
		})
	}
}

func TestReport_unitsShownAnotherValue(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.runStore(t)
	colour := func(name string) map[string]experiment.Value {
		return map[string]experiment.Value{"colour": experiment.StringValue(name)}
	}
	decideAndExpose := func(id string, keys ...string) (shown string) {
		a, err := f.Decide(t.Context(), experiment.Question{Unit: unit(id), Experiments: keys})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Expose(t.Context(), unit(id), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}, {Experiment: "sale", At: time.Now()}}); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(a.Values["colour"])
	}
	f.startInOwnLayer(t, experiment.Definition{Key: "button", Treatments: []experiment.Treatment{{Key: "plain", Control: true, Weight: 1}, {Key: "green", Weight: 1, Values: colour("green")}}})
	f.startInOwnLayer(t, experiment.Definition{Key: "sale", Treatments: []experiment.Treatment{{Key: "none", Control: true, Weight: 1}, {Key: "red", Weight: 1, Values: colour("red")}}})
	for _, id := range units("early", 20) {
		decideAndExpose(id, "button")
		decideAndExpose(id) // The unit is already exposed, so an override must not exclude it.
	}
	red := int64(0)
	for _, id := range units("u", 60) {
		if strings.Contains(decideAndExpose(id), "red") {
			red++
		}
	}
	for from, r := range map[string]report.Report{"PostgreSQL": f.readReport(t), "DuckDB": f.withEngine(t).readReport(t)} {
		r.LeftOut.IsUneven = false // The salts are random, so the exclusions are sometimes uneven by chance.
		if got := r.Treatments[0].Exposed + r.Treatments[1].Exposed; red == 0 || got != 80-red || r.LeftOut != (content.LeftOutUnits{Overridden: red}) {
			t.Errorf("%s: %d units are exposed and %+v are excluded; %d of 80 were shown red", from, got, r.LeftOut, red)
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
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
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
	before, then := f.readReport(t), time.Now()
	load(true, "blue", "dan", "cid")
	load(true, "green", "bob")
	f.importExposures(t, "green", at, "eve")
	r, err := f.ReportWith(t.Context(), "button", report.Settings{AsOf: &then})
	if err != nil || !slices.Equal(r.Treatments, before.Treatments) || r.LeftOut != before.LeftOut {
		t.Errorf("report as of the earlier time = %+v, %+v, %v\nwant the earlier treatments %+v", r.Treatments, r.LeftOut, err, before.Treatments)
	}
}

// Half of the units are new. For the other half, pre-exposure values explain 49 % of the variance.
func TestReport_baselineWithNewUnits(t *testing.T) {
	t.Parallel()
	f, at, random := newFixture(t), time.Now().Add(-time.Hour), rand.New(rand.NewPCG(7, 7))
	f.createDraft(t, []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", BaselineDays: 14}}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	var events []experiment.Event
	for lift, treatment := range []string{"blue", "green"} {
		f.importExposures(t, treatment, at, units(treatment, 1000)...)
		for i, id := range units(treatment, 1000) {
			before := random.NormFloat64()
			events = append(events, newRoundsEvent(id, at, 100+float64(lift)+7*before+10*math.Sqrt(0.51)*random.NormFloat64()))
			if i%2 == 0 {
				events = append(events, newRoundsEvent(id, at.Add(-time.Hour), 100+10*before))
			}
		}
	}
	f.importEvents(t, events...)
	for from, r := range map[string]report.Report{"PostgreSQL": f.readReport(t), "DuckDB": f.withEngine(t).readReport(t)} {
		a := r.Metrics[0].Results[1].Comparison.Adjusted
		if want := fmt.Sprintf("(%+.1f", 100*a.Lift.Estimate.Value); !strings.Contains(r.Answer, want[:len(want)-2]) || !strings.Contains(r.Answer, "after CUPED adjustment") {
			t.Errorf("%s: answer = %q, want the adjusted lift %q, to which the p-value belongs", from, r.Answer, want)
		}
		if math.Abs(a.Reduction.Value-0.245) > 0.04 || a.Difference.Interval.Low > 1 || a.Difference.Interval.High < 1 {
			t.Errorf("%s: %+v, want a variance reduction of 24.5 %% and a difference of 1", from, a)
		}
	}
}

// assignToBanner assigns units to a treatment of the experiment banner.
func (f fixture) assignToBanner(t *testing.T, treatment string, at time.Time, ids []string) {
	t.Helper()
	in := experiment.AssignmentImport{Experiment: "banner", UnitType: "user"}
	for _, id := range ids {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: at})
	}
	if _, err := f.ImportAssignments(t.Context(), in); err != nil {
		t.Fatal(err)
	}
}

// newFixtureWithBanner starts the experiments button and banner, and also returns the definition of banner.
func newFixtureWithBanner(t *testing.T) (fixture, experiment.Definition) {
	t.Helper()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	f.startInOwnLayer(t, experiment.Definition{Key: "banner", Treatments: []experiment.Treatment{{Key: "off", Control: true, Weight: 1}, {Key: "on", Weight: 1}}})
	banner, err := f.Experiment(t.Context(), "banner")
	if err != nil {
		t.Fatal(err)
	}
	return f, banner.Definition
}

// The effect fades while the other experiment changes its weights. The check must not report this as an interaction.
func TestReport_checksWithReweightedConcurrentRun(t *testing.T) {
	t.Parallel()
	f, banner := newFixtureWithBanner(t)
	at := time.Now().Add(-time.Hour)
	for period, shares := range []map[string]int{{"off": 500, "on": 500}, {"off": 100, "on": 900}} {
		for other, n := range shares {
			blue, green := units(fmt.Sprint("blue", period, other), n), units(fmt.Sprint("green", period, other), n)
			f.importExposures(t, "blue", at, blue...)
			f.importExposures(t, "green", at, green...)
			f.assignToBanner(t, other, at, slices.Concat(blue, green))
			f.importEvents(t, slices.Concat(buildPurchases(blue, at, 1), buildPurchases(green, at, 9-8*period))...)
		}
		banner.Treatments[1].Weight = 9
		if _, err := f.ReviseExperiment(t.Context(), banner, 0); err != nil {
			t.Fatal(err)
		}
	}
	if got := f.readReport(t).Checks.Overlaps; len(got) != 1 || got[0].Units != 4000 || got[0].P.Value != 1 {
		t.Errorf("overlaps = %+v, want 4,000 shared units and no interaction", got)
	}
}

func TestReport_checksUseMergedIdentities(t *testing.T) {
	t.Parallel()
	f, _ := newFixtureWithBanner(t)
	f.runStore(t)
	f.importExposures(t, "blue", time.Now(), "ann", "bob")
	f.assignToBanner(t, "on", time.Now(), []string{"visitor", "guest"})
	if err := errors.Join(f.Alias(t.Context(), unit("visitor"), unit("ann")), f.Alias(t.Context(), unit("bob"), unit("guest"))); err != nil {
		t.Fatal(err)
	}
	if got := f.readReport(t).Checks.Overlaps; len(got) != 1 || got[0].Units != 2 {
		t.Errorf("overlaps = %+v, want both merged identities", got)
	}
}

func TestReport_checksOutliveTheirEvents(t *testing.T) {
	t.Parallel()
	f, _ := newFixtureWithBanner(t)
	at := time.Date(2026, 2, 3, 0, 0, 0, 0, time.UTC)
	for i, treatment := range []string{"blue", "green"} {
		ids := units(treatment, 1000)
		f.importExposures(t, treatment, at, ids...)
		f.importEvents(t, slices.Concat(buildPurchases(ids, at.AddDate(0, 0, -6), 2+2*i), buildPurchases(ids, at, 2+2*i))...)
	}
	if _, err := f.pool.Exec(t.Context(), `UPDATE run SET history_since = '2026-02-01Z'`); err != nil { // Only the check then needs January.
		t.Fatal(err)
	}
	if _, err := (report.Archive{DB: pgtest.DB{Pool: f.pool}, Experiments: f.Store, Now: time.Now}).Prepare(t.Context(), []string{"2026-01"}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.pool.Exec(t.Context(), `DELETE FROM event WHERE occurred_at < '2026-02-01'; UPDATE moved_month SET events = 600`); err != nil {
		t.Fatal(err)
	}
	for from, r := range map[string]report.Report{"PostgreSQL": f.readReport(t), "DuckDB": f.withEngine(t).readReport(t)} {
		if !strings.HasPrefix(r.Answer, "Unreliable result") || !strings.HasPrefix(r.Metrics[0].Answer, content.Untrusted.Label()) {
			t.Errorf("from %s: %s %s", from, r.Answer, r.Metrics[0].Answer)
		}
	}
}
