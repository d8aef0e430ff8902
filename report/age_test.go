package report_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/reporttest"
)

const newerData = "Newer data exists"

func (s *story) execSQL(sql string) {
	s.t.Helper()
	_, err := s.pool.Exec(s.t.Context(), sql)
	testkit.NoError(s.t, err)
}

// runKeeper runs the background tasks as if the latest change were some seconds old.
func (s *story) runKeeper() {
	s.t.Helper()
	s.execSQL(`UPDATE input_change SET at = at - interval '5 seconds'`)
	testkit.NoError(s.t, report.Keeper{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Reporter: s.Reporter, Logger: slog.New(slog.DiscardHandler)}.Step(s.t.Context()))
}

func (s *story) listSummary() content.Gist {
	s.t.Helper()
	list, err := s.Gists(s.t.Context())
	if testkit.NoError(s.t, err); len(list.Gists) != 1 {
		s.t.Fatalf("the list has %d summaries, want 1", len(list.Gists))
	}
	return list.Gists[0]
}

// expectOutdated checks whether the stored report and its summary say that newer data exists.
func (s *story) expectOutdated(want bool) {
	s.t.Helper()
	r, listed := s.readCurrentReport(), s.listSummary()
	if r.NewerDataAt.IsZero() == want || !listed.NewerDataAt.Equal(r.NewerDataAt) || !listed.At.Equal(r.Watermark) {
		s.t.Fatalf("the report is as of %v with newer data at %v, and the summary as of %v with newer data at %v; want newer data: %t",
			r.Watermark, r.NewerDataAt, listed.At, listed.NewerDataAt, want)
	}
}

func storeOnly(_ context.Context, _ pgx.Tx, store func() (experiment.ImportResult, error)) error {
	_, err := store()
	return err
}

func (s *story) feedEvents(events ...experiment.Event) {
	s.t.Helper()
	testkit.NoError(s.t, s.Feeding().Events(s.t.Context(), events, storeOnly))
}

func (s *story) feedAttribute(id, name, value string) {
	s.t.Helper()
	testkit.NoError(s.t, s.Feeding().NameAttributes(s.t.Context(), []string{name}))
	row := experiment.UnitAttributes{Unit: unit(id), Values: map[string]experiment.Value{name: experiment.StringValue(value)}}
	testkit.NoError(s.t, s.Feeding().Attributes(s.t.Context(), []experiment.UnitAttributes{row}, storeOnly))
}

func (s *story) purchaseBeforeStop(id string) experiment.Event {
	return newPurchaseWithID(id, s.readCurrentReport().StoppedAt.Add(-time.Minute))
}

// newPurchaseWithID returns a purchase whose event ID is derived from its unit.
func newPurchaseWithID(id string, at time.Time) experiment.Event {
	e := purchase(id, at, 100, "EUR")
	e.ID = experiment.EventID(e.Unit.Key())
	return e
}

func TestStoredReport_isDueAfterAChange(t *testing.T) {
	t.Parallel()
	part := experiment.ImportPart{Import: [16]byte{1}, No: 1, Last: true}
	newUnit := func(s *story) experiment.AssignmentImport {
		row := experiment.ImportedAssignment{Unit: unit("late"), Treatment: "a", At: s.readCurrentReport().StoppedAt.Add(-time.Minute)}
		return experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: []experiment.ImportedAssignment{row}}
	}
	check := func(_ experiment.ImportResult, err error) error { return err }
	for name, tt := range map[string]struct {
		change func(s *story, e experiment.Event) error
		counts string
	}{
		"a batch of events": {func(s *story, e experiment.Event) error {
			return check(s.ImportEvents(s.t.Context(), []experiment.Event{e}))
		}, "11/100 12/100"},
		"a part with events": {func(s *story, e experiment.Event) error {
			return check(s.LoadEvents(s.t.Context(), part, []experiment.Event{e}))
		}, "11/100 12/100"},
		"a feed with a repeated event": {func(s *story, e experiment.Event) error {
			return s.Feeding().Events(s.t.Context(), []experiment.Event{e, e}, storeOnly)
		}, "11/100 12/100"},
		"a batch of assignments": {func(s *story, _ experiment.Event) error {
			return check(s.ImportAssignments(s.t.Context(), newUnit(s)))
		}, "10/101 12/100"},
		"a part with assignments": {func(s *story, _ experiment.Event) error {
			return check(s.LoadAssignments(s.t.Context(), part, newUnit(s)))
		}, "10/101 12/100"},
		"an exclusion": {func(s *story, e experiment.Event) error { return s.ExcludeUnit(s.t.Context(), e.Unit, "staff") }, "10/99 12/100"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStoredStory(t)
			s.expectOutdated(false)
			testkit.NoError(s.t, tt.change(s, s.purchaseBeforeStop("a1-99")))
			s.expectReport("10/100 12/100", newerData)
			s.expectOutdated(true)
			s.runKeeper()
			s.expectReport(tt.counts)
			s.expectOutdated(false)
		})
	}
}

func TestStoredResults_sayThatNewerDataExists(t *testing.T) {
	t.Parallel()
	s, ctx := newStoredStory(t), t.Context()
	_, err := s.PutDomain(ctx, experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 3000}, 0)
	testkit.NoError(s.t, err)
	s.advanceClock(time.Hour)
	s.recordPurchases(s.now(), units("visitor", 20)...)
	s.advanceClock(time.Hour)
	expect := func(want bool) {
		t.Helper()
		history, err := s.History(ctx, "button", content.HistoryQuery{})
		testkit.NoError(s.t, err)
		series, err := s.Series(ctx, content.SeriesQuery{})
		testkit.NoError(s.t, err)
		holdout, err := s.Holdout(ctx, content.HoldoutQuery{Domain: experiment.EveryoneDomain})
		testkit.NoError(s.t, err)
		for i, at := range []time.Time{history.NewerDataAt, series.NewerDataAt, holdout.NewerDataAt} {
			if at.IsZero() == want {
				t.Errorf("result %d has newer data at %v; want newer data: %t", i, at, want)
			}
		}
	}
	expect(false)
	s.feedEvents(s.purchaseBeforeStop("a1-99"))
	expect(true)
	s.runKeeper()
	expect(false)
}

func TestStoredSeries_isDueAfterARestore(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	s.recordPurchases(dayOf2025(time.March, 3), "early")
	files := s.archiveBefore("2025-04")
	s.recordPurchases(dayOf2025(time.April, 3), "later")
	expect := func(orders int64, isOutdated bool) {
		t.Helper()
		got, err := s.Series(t.Context(), content.SeriesQuery{By: content.ByMonth, From: "2025-03-01", To: "2025-05-01"})
		if testkit.NoError(s.t, err); got.Points[0].Orders != orders || got.NewerDataAt.IsZero() == isOutdated {
			t.Errorf("March has %d orders and newer data at %v, want %d and newer data: %t", got.Points[0].Orders, got.NewerDataAt, orders, isOutdated)
		}
	}
	expect(0, false)
	s.restore(files[0])
	expect(0, true)
	s.runKeeper()
	expect(1, false)
	s.restore(files[0])
	expect(1, false)
}

func TestStoredSeries_isDueAfterARefundBeyondItsLastDay(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	s.importEvents(t, newOrder("buyer", "order", dayOf2025(time.March, 3), 100))
	read := func() content.Series {
		return testkit.Must(s.Series(t.Context(), content.SeriesQuery{By: content.ByMonth, From: "2025-03-01", To: "2025-04-01"}))(t)
	}
	read()
	s.importEvents(t, newOrder("buyer", "order", dayOf2025(time.May, 3), -100))
	if got := read(); got.Points[0].Orders != 1 || got.NewerDataAt.IsZero() {
		t.Errorf("the stored series has %d orders and newer data at %v, want 1 order and newer data", got.Points[0].Orders, got.NewerDataAt)
	}
	if s.runKeeper(); read().Points[0].Orders != 0 {
		t.Error("the refreshed series still has the refunded order")
	}
}

func TestStoredReport_ignoresChangesThatCannotAffectIt(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	known := s.purchaseBeforeStop("a1-99")
	s.feedEvents(known)
	s.runKeeper()
	s.advanceClock(time.Hour)
	s.feedEvents(known)
	s.feedEvents(known, newPurchaseWithID("a1-98", s.now()))
	s.recordPurchases(s.now(), "a1-97")
	s.feedAttribute("a1-1", "city", "Oslo")
	s.startInOwnLayer(t, experiment.Definition{Key: "banner", Treatments: s.d.Treatments})
	rows := []experiment.ImportedAssignment{{Unit: unit("other"), Treatment: "a"}}
	_, err := s.ImportAssignments(t.Context(), experiment.AssignmentImport{Experiment: "banner", UnitType: "user", Rows: rows})
	testkit.NoError(s.t, err)
	s.expectOutdated(false)
	testkit.NoError(s.t, s.VoidEvent(t.Context(), known.ID))
	s.expectOutdated(true)
}

func TestStoredReport_returnsToItsScheduleUnderAFrequentFeed(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	load := func(id string) {
		s.feedEvents(s.purchaseBeforeStop(id))
		s.execSQL(`UPDATE report_result SET refresh_after = '1 hour'`)
		s.runKeeper()
	}
	for _, id := range []string{"a1-90", "a1-91", "a1-92", "a1-93", "a1-94"} {
		load(id)
	}
	s.expectReport("13/100 12/100", newerData)
	for range 2 { // The second regular refresh finds no change.
		s.execSQL(`UPDATE report_result SET computed_at = computed_at - interval '2 hours'`)
		s.runKeeper()
		s.expectOutdated(false)
	}
	load("a1-95")
	s.expectReport("16/100 12/100")
}

func TestSummary_followsARecomputation(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*experiment.Definition){"sequential": nil, "planned": withPlan(200)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, change)
			s.simulateWave(100, 10, 12)
			_, err := s.Gist(t.Context(), "button")
			testkit.NoError(s.t, err)
			s.simulateWave(100, 10, 12)
			if g := s.listSummary(); g.Units != 200 || !g.Stale(g.Version, nil, g.GeneratedAt) {
				t.Errorf("before the recomputation, the summary is %+v, want a stale summary of 200 units", g)
			}
			testkit.NoError(s.t, s.RebuildSums(t.Context(), "button"))
			r, err := s.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
			testkit.NoError(s.t, err)
			if g := s.listSummary(); g.Units != 400 || !g.At.Equal(r.Watermark) || !g.NewerDataAt.IsZero() {
				t.Errorf("after the recomputation at %v, the summary is %+v", r.Watermark, g)
			}
		})
	}
}

func TestSummary_hasTheAgeOfItsReport(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	watermark := s.readCurrentReport().Watermark
	s.advanceClock(48 * time.Hour)
	s.feedEvents(s.purchaseBeforeStop("a1-99"))
	g, err := s.Gist(t.Context(), "button")
	if testkit.NoError(s.t, err); !g.At.Equal(watermark) || g.NewerDataAt.IsZero() {
		t.Errorf("the summary is as of %v with newer data at %v, want %v and newer data", g.At, g.NewerDataAt, watermark)
	}
}

func TestPrune_keepsTheChangesThatASummaryLacks(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	s.execSQL(`DELETE FROM report_result`)
	s.recordPurchases(s.now().Add(-time.Hour), "a1-99")
	s.execSQL(`UPDATE input_change SET at = at - interval '1 day'`)
	s.runKeeper()
	var changes int
	testkit.NoError(s.t, s.pool.QueryRow(t.Context(), `SELECT count(*) FROM input_change`).Scan(&changes))
	if g := s.listSummary(); changes != 1 || g.NewerDataAt.IsZero() {
		t.Errorf("%d changes remain and the summary has newer data at %v, want 1 change and newer data", changes, g.NewerDataAt)
	}
}

func TestStoredBreakdown_dropsTheValueOfAnErasedUser(t *testing.T) {
	t.Parallel()
	const secret = "Tiny Village"
	s, ctx := newStoredStory(t), t.Context()
	showsSecret := func() bool {
		r, err := s.ReportWith(ctx, "button", report.Settings{By: "city"})
		testkit.NoError(s.t, err)
		return slices.ContainsFunc(r.Segments, func(g content.Segment) bool { return g.Segment == secret })
	}
	storesSecret := func() (found bool) {
		testkit.NoError(s.t, s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM report_result WHERE strpos(result::text, $1) > 0)`, secret).Scan(&found))
		return found
	}
	s.feedAttribute("a1-1", "city", "Oslo")
	showsSecret()
	for id, isRequested := range map[string]bool{"a1-2": true, "a1-3": false} {
		s.feedAttribute(id, "city", secret)
		showsSecret()
		if s.runKeeper(); !showsSecret() || !storesSecret() {
			t.Fatal("the breakdown lacks the value before the erasure")
		}
		_, err := s.ForgetUnit(ctx, unit(id))
		if testkit.NoError(s.t, err); isRequested && showsSecret() {
			t.Error("the breakdown shows the value after the erasure")
		}
		s.execSQL(`UPDATE report_result SET claimed_until = now() + interval '1 day' WHERE strpos(result::text, '` + secret + `') > 0`) // No refresh helps.
		if s.runKeeper(); storesSecret() {
			t.Error("the table report_result has the value after the erasure")
		}
	}
	s.expectOutdated(false)
}

func TestStoredBreakdown_dropsTheKeptAttributeOfAnErasedUser(t *testing.T) {
	t.Parallel()
	s, ctx := newStory(t, func(d *experiment.Definition) {
		d.KeepAttributes, d.Slots = []string{"city"}, []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}
	}), t.Context()
	s.runStore(t)
	s.Reporter = s.runReporter(t, report.Options{Engine: reporttest.Engine(t), StoreAbove: 1, Now: s.now})
	s.simulateWave(100, 10, 12)
	for id, city := range map[string]string{"ann": "Tiny Village", "bob": "Oslo"} {
		testkit.Must(s.Decide(ctx, experiment.Question{Unit: unit(id), Attributes: map[string]any{"city": city}}))(t)
		testkit.Must(s.Expose(ctx, unit(id), []experiment.ExposureRequest{{Experiment: "button"}}))(t)
	}
	s.moveToState(experiment.StateStopped)
	for _, want := range []bool{true, false} {
		for _, by := range []string{"city", "unit:returning,city"} {
			r := testkit.Must(s.ReportWith(ctx, "button", report.Settings{By: by}))(t)
			if slices.ContainsFunc(r.Segments, func(g content.Segment) bool { return strings.HasSuffix(g.Segment, "Tiny Village") }) != want {
				t.Errorf("the breakdown by %s shows the value: %t, want %t", by, !want, want)
			}
		}
		var isStored bool
		s.runKeeper()
		testkit.NoError(t, s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM report_result WHERE strpos(result::text, 'Tiny Village') > 0)`).Scan(&isStored))
		if isStored != want {
			t.Errorf("the table report_result has the value: %t, want %t", isStored, want)
		}
		if want {
			testkit.Must(s.ForgetUnit(ctx, unit("ann")))(t)
		}
	}
}
