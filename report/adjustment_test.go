package report_test

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/months"
)

func skipAdjustment(d *experiment.Definition) { d.SkipVarianceReduction = true }

// simulateRegulars exposes 200 units to each treatment. In each treatment, 40 units have bought in the middle of March and 40 in the middle of
// May. Nine in ten of these regulars buy again. So do 4 other units of a, and 28 of b. Only an adjusted comparison finds that difference.
func (s *story) simulateRegulars() {
	s.t.Helper()
	a, b := s.exposeNewUnits("a", 200), s.exposeNewUnits("b", 200)
	for others, ids := range map[int][]string{4: a, 28: b} {
		s.recordPurchases(dayOf2025(time.March, 15), ids[:40]...)
		s.recordPurchases(dayOf2025(time.May, 15), ids[40:80]...)
		s.recordPurchases(s.now(), append(ids[4:76:76], ids[80:80+others]...)...)
	}
	s.advanceClock(time.Hour)
}

// expectAdjusted checks that the current report has the given adjusted comparison, or any adjusted comparison if want is nil.
func (s *story) expectAdjusted(want *content.Adjusted) *content.Adjusted {
	s.t.Helper()
	got := s.readCurrentReport().Metrics[0].Comparisons()[0].Adjusted
	if got == nil {
		s.t.Fatal("the comparison is not adjusted")
	} else if diff := cmp.Diff(want, got); want != nil && diff != "" {
		s.t.Errorf("the adjusted comparison has changed (-want +got):\n%s", diff)
	}
	return got
}

func TestAdjustment_survivesRetentionAndArchiving(t *testing.T) {
	t.Parallel()
	s, ctx := newStory(t, func(d *experiment.Definition) { d.ExpectedUnits = 400 }), t.Context()
	s.simulateRegulars()
	want := s.expectAdjusted(nil)
	if _, err := archiveBefore(ctx, s.newArchive(), "2025-04"); !strings.Contains(fmt.Sprint(err), "archive only the months before 2025-03") {
		t.Errorf("archiving the history of a running experiment returned %v, want a refusal", err)
	}
	expirer := s.newExpirer()
	expirer.Archive.Now = s.now
	testkit.Must(expirer.Archive.SetRetention(ctx, 1))(t)
	testkit.NoError(t, expirer.Step(ctx))
	s.expectAdjusted(want)

	s.moveToState(experiment.StateStopped)
	files := s.archiveBefore("2025-04")
	s.expectWinner(s.expectSource(true), "b")
	s.expectAdjusted(want)
	r := testkit.Must(s.ReportWith(ctx, "button", report.Settings{Afresh: true}))(t)
	if expectText(t, r, "The adjustment for behavior before exposure lacks some events", "2025-03"); r.Missing != nil {
		t.Errorf("the recomputed report has no verdict: %s", r.Answer)
	}
	s.restore(files[0])
	if r := s.expectSource(false); r.MissingHistory != nil {
		t.Errorf("the warning outlasts the restore: %q", r.Warnings)
	}
	testkit.NoError(t, expirer.Step(ctx))
	s.expectWinner(s.expectSource(true), "b")
	s.expectAdjusted(want)
}

// A run ignores the months that were archived at its start, and the months that retention was going to delete before its end.
func TestAdjustment_usesOnlyTheHistoryThatIsKept(t *testing.T) {
	t.Parallel()
	for _, byRetention := range []bool{false, true} {
		t.Run(fmt.Sprint("by retention: ", byRetention), func(t *testing.T) {
			t.Parallel()
			s, ctx := newStory(t, nil), t.Context()
			s.recordPurchases(dayOf2025(time.March, 15), "b1-199")
			s.moveToState(experiment.StateStopped)
			expirer, archived := s.newExpirer(), [][]months.Row{nil}
			if expirer.Archive.Now = s.now; byRetention {
				testkit.Must(expirer.Archive.SetRetention(ctx, 2))(t)
			} else {
				archived = s.archiveBefore("2025-04")
			}
			e := testkit.Must(s.StepExperiment(ctx, "button", experiment.Step{NewRun: true}, 0))(t)
			if since := e.Run.Method.HistorySince; !since.Equal(dayOf2025(time.April, 1)) {
				t.Fatalf("the history begins at %s, want April", since)
			}
			s.simulateRegulars()
			want := s.expectAdjusted(nil)
			if byRetention {
				testkit.NoError(t, expirer.Step(ctx))
			} else {
				s.restore(archived[0])
				s.expectAdjusted(want)
				s.archiveBefore("2025-04")
			}
			var left int
			testkit.NoError(t, s.pool.QueryRow(ctx, `SELECT count(*) FROM event WHERE occurred_at < '2025-04-01'`).Scan(&left))
			if r := s.expectSource(false); left > 0 || r.MissingHistory != nil {
				t.Errorf("%d events of March are left, and the warnings are %q", left, r.Warnings)
			}
			s.expectAdjusted(want)
		})
	}
}

// An effect of the treatment that has only a date precedes the exposure. The first total of an old order may be removed before its correction.
func TestAdjustment_ignoresEventsOutsideTheHistory(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		today := s.now().Truncate(day)
		s.simulateRegulars()
		total := func(at time.Time) (events []experiment.Event) {
			for _, id := range units("b2-", 110)[90:] {
				e := purchase(id, at, 500, "EUR")
				e.Order = "old-" + id
				events = append(events, e)
			}
			return events
		}
		s.importEvents(s.t, total(today.Add(-80*day))...)
		want := s.expectAdjusted(nil)
		s.importEvents(s.t, total(today.Add(-120*day))...)
		s.recordPurchases(today.Add(-time.Hour), units("b2-", 110)[80:]...)
		s.expectAdjusted(want)
	})
}

// A large customer outside the control must not make the control's variance look predictable.
func TestAdjustment_plansWithTheReductionOfTheControl(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: experiment.EventPurchase}}
	})
	a, b := s.exposeNewUnits("a", 400), s.exposeNewUnits("b", 400)
	for _, id := range append(a[:300:300], b[:300]...) {
		s.importEvents(t, purchase(id, s.now(), 100, "EUR"))
	}
	s.importEvents(t, purchase(b[399], s.now().Add(-5*day), 2000, "EUR"), purchase(b[399], s.now(), 2000, "EUR"))
	s.advanceClock(time.Hour)
	adjusted := s.expectAdjusted(nil)
	plan := testkit.Must(s.Power(t.Context(), content.PowerQuery{Experiment: "button", Lift: 0.05, UnitsPerDay: 1000}))(t)
	// The control has the mean 75 and the variance 1,880, so the textbook formula gives 2 × 7.849 × 2 × 1,880 / 3.75² units.
	if units := *plan.Plan.FixedHorizon.Units; adjusted.Reduction.Value < 0.5 || units < 4150 || units > 4250 {
		t.Errorf("the plan has %d units, want about 4,197; the adjustment removes %v of the variance", units, adjusted.Reduction)
	}
}

func TestAdjustment_losesAtMostTheWholeValue(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		for _, kind := range []experiment.MetricKind{experiment.MetricCount, experiment.MetricSales, experiment.MetricActiveDays} {
			d.Metrics = append(d.Metrics, experiment.Metric{Key: string(kind), Kind: kind, Event: experiment.EventPurchase})
		}
	})
	a, b := s.exposeNewUnits("a", 300), s.exposeNewUnits("b", 300)
	s.recordPurchases(s.now().Add(-5*day), append(a[:100:100], b[:130]...)...)
	s.recordPurchases(s.now(), a[:100]...)
	s.advanceClock(time.Hour)
	r := s.readCurrentReport()
	for _, m := range r.Metrics {
		c := m.Comparisons()[0]
		if _, lift, _ := c.Shown(r.Method); c.Adjusted == nil || lift.Estimate.Value != -1 || lift.Interval.Low != -1 || lift.Interval.High < -1 {
			t.Errorf("a treatment without buyers has the lift %+v in %s, want an adjusted lift of -1", lift, m.Metric)
		}
	}
}

func TestAdjustment_ofInterimAnalyses(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(400), func(s *story) {
		s.simulateRegulars()
		s.advanceClock(2 * day)
		want := s.expectAdjusted(nil)
		s.recordPurchases(s.now(), "a1-199") // The stored analysis does not count this purchase.
		expectInterim := func() {
			if diff := cmp.Diff(want, s.readCurrentReport().Analyses[0].Metrics[0].Comparisons()[0].Adjusted); diff != "" {
				s.t.Errorf("the interim analysis has changed (-want +got):\n%s", diff)
			}
		}
		expectInterim()
		s.moveToState(experiment.StateStopped)
		s.expectWinner(s.readCurrentReport(), "b")
		final := s.expectAdjusted(nil)
		s.archiveBefore("2025-07")
		s.expectWinner(s.expectSource(true), "b")
		s.expectAdjusted(final)
		expectInterim()
	})
}

// A run of an earlier release has the numbers of a run without the adjustment. The calculator plans a new run, which has the adjustment.
func TestAdjustment_leavesEarlierRunsAndShortensPlans(t *testing.T) {
	t.Parallel()
	skipping, s := newStory(t, skipAdjustment), newStory(t, nil)
	skipping.simulateRegulars()
	s.simulateRegulars()
	adjusted := s.expectAdjusted(nil)
	s.expectReport("76/200 100/200", "the adjustment has saved about")
	s.exec(`UPDATE run SET is_adjusted = DEFAULT, tuned_units = DEFAULT`)
	want, got := skipping.readCurrentReport(), s.readCurrentReport()
	if diff := cmp.Diff(want.Metrics, got.Metrics); diff != "" || got.Method.IsAdjusted || got.Metrics[0].Comparisons()[0].Adjusted != nil {
		t.Errorf("the earlier run has the method %+v (-without the adjustment +earlier run):\n%s", got.Method, diff)
	}

	q := content.PowerQuery{Experiment: "button", Lift: 0.05, UnitsPerDay: 1000}
	without, with := testkit.Must(skipping.Power(t.Context(), q))(t), testkit.Must(s.Power(t.Context(), q))(t)
	share := float64(*with.Plan.FixedHorizon.Units) / float64(*without.Plan.FixedHorizon.Units)
	if math.Abs(1-share-adjusted.ControlReduction.Value) > 0.01 || !strings.Contains(fmt.Sprint(with.Notes), "includes the automatic adjustment") {
		t.Errorf("the plan needs %.3f of the units, but the adjustment removes %v of the variance; the notes are %q", share, adjusted.ControlReduction, with.Notes)
	}
}

func TestReport_warnsOfEventsOfAnotherUnitType(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.simulateWave(20, 0, 0)
	company := func(i int) experiment.Unit { return experiment.Unit{Type: "company", ID: fmt.Sprint("c", i)} }
	for i := range 12 {
		e := purchase("", s.now(), 100, "EUR")
		e.Unit = company(i)
		s.importEvents(t, e, experiment.Event{Unit: company(i), Type: "visit", OccurredAt: s.now()}) // No metric counts the visit.
	}
	expectTypes := func(want string) {
		t.Helper()
		s.advanceClock(time.Minute)
		if got := testkit.Must(json.Marshal(s.readCurrentReport().OtherUnitTypes))(t); string(got) != want {
			t.Errorf("the events of other unit types are %s, want %s", got, want)
		}
	}
	expectTypes(`[{"event":"purchase","unit_type":"company","expected":"user","share":1}]`)
	s.expectReport("0/20 0/20", `100 % of the events "purchase" name a unit of the type company, but the experiment compares units of the type user`)
	if problems := s.readCurrentReport().Gist().Troubles; !slices.Contains(problems, "events name another unit type") {
		t.Errorf("the summary has the problems %q", problems)
	}
	if h := testkit.Must(s.History(t.Context(), "button", content.HistoryQuery{}))(t); !strings.Contains(fmt.Sprint(h.Warnings), "of the type company") {
		t.Errorf("the daily history has the warnings %q", h.Warnings)
	}
	s.recordPurchases(s.now(), units("a1-", 12)...) // The application now sends each purchase for both units.
	expectTypes("null")
	if series := testkit.Must(s.Series(t.Context(), content.SeriesQuery{}))(t); !strings.Contains(fmt.Sprint(series.Problems), "the unit types company, user") {
		t.Errorf("the series of all units has the problems %q", series.Problems)
	}
}
