package report_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/months"
)

// Two databases get the same random actions, but only one of them archives, deletes and restores events. Each result of that
// database must equal the other database's result, or the result from before a removal, or name the missing months.
func TestRemoval_neverChangesAResultSilently(t *testing.T) {
	t.Parallel()
	first, _ := strconv.ParseUint(os.Getenv("XPD_SEED"), 10, 64)
	seeds, err := strconv.ParseUint(os.Getenv("XPD_SEEDS"), 10, 64)
	if err != nil {
		seeds = 3
	}
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			w := newRemovalWorld(t, seed)
			actions := []func(){
				w.importExperiment, w.importExperiment, w.advanceExperiment, w.advanceExperiment, w.importLateEvents, w.eraseUser, w.excludeUser,
				w.archiveMonths, w.archiveMonths, w.applyRetention, w.restoreFile, w.restoreFile, w.reloadMonth, w.voidEvents,
			}
			w.importExperiment()
			for range 16 {
				actions[w.rng.IntN(len(actions))]()
				w.checkRun(w.runs[w.rng.IntN(len(w.runs))])
			}
			for age := range removalMonths + 1 {
				w.reload(monthsAgo(age), 1)
			}
			for _, run := range w.runs {
				w.checkRun(run)
			}
		})
	}
}

const removalUsers, removalMonths = 40, 6

// removalWorld is the state of one random history.
type removalWorld struct {
	t   *testing.T
	rng *rand.Rand

	actual, reference fixture // No event is ever removed from reference.
	archive           report.Archive

	runs       []*modelRun
	events     []experiment.Event
	files      [][]months.Row
	removed    map[string]experiment.Event // the events that actual lacks, by ID
	erased     map[string]bool             // by user ID
	unlinkable map[string]bool             // the months with events whose user was erased while the events were removed
}

// modelRun is what the test knows about a run.
type modelRun struct {
	key       string
	no        int
	since     time.Time // the start of the CUPED baseline
	isStopped bool
	isClosed  bool // The run is archived or superseded.

	wasComplete    bool            // The run had all of its events before a removal, so its result must stay available.
	beforeRemovals []report.Report // the reference's report at each removal since the run last had all of its events
}

func monthsAgo(n int) time.Time {
	year, month, _ := time.Now().UTC().Date()
	return time.Date(year, month-time.Month(n), 1, 0, 0, 0, 0, time.UTC)
}

func newRemovalWorld(t *testing.T, seed uint64) *removalWorld {
	t.Helper()
	w := &removalWorld{
		t: t, rng: rand.New(rand.NewPCG(seed, 73)), actual: newFixture(t), reference: newFixture(t),
		removed: map[string]experiment.Event{}, erased: map[string]bool{}, unlinkable: map[string]bool{},
	}
	if seed%3 == 2 {
		w.actual = w.actual.withEngine(t)
	}
	w.archive = w.actual.newArchive()
	for age := 1; age <= removalMonths; age++ {
		w.importPurchases(monthsAgo(age), 30)
	}
	return w
}

func (f fixture) newArchive() report.Archive {
	return f.ConnectArchive(report.Archive{DB: pgtest.DB{Pool: f.pool}, Experiments: f.Store, Past: f.Store, Now: time.Now})
}

func (f fixture) newExpirer() *report.Expirer {
	noSinks := func(context.Context) (pipeline.Sinks, error) { return pipeline.Sinks{}, nil }
	return &report.Expirer{Archive: f.newArchive(), Sinks: noSinks, Logger: slog.New(slog.DiscardHandler)}
}

// archiveBefore takes the steps of xpd archive, and returns the rows of one file for each month.
func archiveBefore(ctx context.Context, a report.Archive, before string) (files [][]months.Row, err error) {
	found, err := a.Sums(ctx, before, 0)
	if err != nil || len(found.Months) == 0 {
		return nil, err
	}
	var names []string
	for _, m := range found.Months {
		file, err := a.Events(ctx, []string{m.Month}, 0)
		if err != nil {
			return nil, err
		}
		names, files = append(names, m.Month), append(files, file.Rows)
	}
	for prepared := (months.Prepared{Left: 1}); prepared.Left > 0; {
		if prepared, err = a.Prepare(ctx, names); err != nil {
			return nil, err
		}
	}
	_, err = a.Remove(ctx, 0, found.Months)
	return files, err
}

func (w *removalWorld) both() []fixture { return []fixture{w.actual, w.reference} }

func (w *removalWorld) pickUser() string { return fmt.Sprint("u", w.rng.IntN(removalUsers)) }

func (w *removalWorld) importPurchases(month time.Time, n int) {
	var events []experiment.Event
	for range n {
		user := w.rng.IntN(removalUsers)
		total := int64(1000 + 9000*(user%2) + w.rng.IntN(500))
		e := purchase(fmt.Sprint("u", user), month.Add(time.Duration(w.rng.IntN(28*24*60))*time.Minute), total, "EUR")
		e.ID, e.Value = experiment.EventID(uuid.New()), new(float64(total))
		e.Properties = map[string]experiment.Value{"plan": experiment.IntValue(w.rng.Int64N(2))}
		events = append(events, e)
	}
	for _, f := range w.both() {
		testkit.Must(f.ImportEvents(w.t.Context(), events))(w.t)
	}
	w.events = append(w.events, events...)
}

func (w *removalWorld) importLateEvents() {
	month := monthsAgo(1 + w.rng.IntN(removalMonths))
	w.t.Log("late events in", months.Name(month))
	w.importPurchases(month, 5)
}

func (w *removalWorld) importExperiment() {
	key := fmt.Sprint("e", len(w.runs))
	for _, f := range w.both() {
		f.startInOwnLayer(w.t, experiment.Definition{
			Key: key, Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
			Metrics: []experiment.Metric{
				{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"},
				{Key: "median", Kind: experiment.MetricQuantile, Event: "purchase", Quantile: 0.5},
				{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", BaselineDays: 30},
			},
		})
	}
	w.importRun(&modelRun{key: key, no: 1})
}

// importRun imports old assignments into a run that has just started, and usually stops the run.
func (w *removalWorld) importRun(run *modelRun) {
	at := monthsAgo(1+w.rng.IntN(removalMonths-1)).AddDate(0, 0, 9)
	w.t.Log("import", run.key, "run", run.no, "at", at)
	in := experiment.AssignmentImport{Experiment: run.key, UnitType: "user", Exposed: true}
	for i, id := range units("u", removalUsers) {
		if w.erased[id] {
			continue
		}
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: []string{"a", "b"}[i%2], At: at})
	}
	for _, f := range w.both() {
		testkit.Must(f.ImportAssignments(w.t.Context(), in))(w.t)
	}
	run.since, w.runs = at.AddDate(0, 0, -30).Add(-time.Minute), append(w.runs, run)
	if w.rng.IntN(4) > 0 {
		w.moveRun(run, experiment.StateStopped)
	}
}

func (w *removalWorld) moveRun(run *modelRun, to experiment.State) {
	w.t.Log(run.key, "is", to)
	run.isStopped, run.isClosed = true, to == experiment.StateArchived
	for _, f := range w.both() {
		testkit.Must(f.MoveExperiment(w.t.Context(), run.key, to, 0))(w.t)
	}
}

// advanceExperiment stops or archives an experiment, or starts its next run.
func (w *removalWorld) advanceExperiment() {
	switch run := w.runs[w.rng.IntN(len(w.runs))]; {
	case run.isClosed:
	case !run.isStopped:
		w.moveRun(run, experiment.StateStopped)
	case w.rng.IntN(2) == 0:
		w.moveRun(run, experiment.StateArchived)
	default:
		for _, f := range w.both() {
			testkit.Must(f.StepExperiment(w.t.Context(), run.key, experiment.Step{NewRun: true}, 0))(w.t)
		}
		run.isClosed = true
		w.importRun(&modelRun{key: run.key, no: run.no + 1})
	}
}

func (w *removalWorld) eraseUser() {
	id := w.pickUser()
	w.t.Log("erase", id)
	w.erased[id] = true
	for _, f := range w.both() {
		testkit.Must(f.ForgetUnit(w.t.Context(), unit(id)))(w.t)
	}
	for _, e := range w.removed {
		if e.Unit.ID == id {
			w.unlinkable[months.Name(e.OccurredAt)] = true
		}
	}
}

func (w *removalWorld) excludeUser() {
	id := w.pickUser()
	w.t.Log("exclude", id)
	for _, f := range w.both() {
		testkit.NoError(w.t, f.ExcludeUnit(w.t.Context(), unit(id), "bot"))
	}
}

func (w *removalWorld) voidEvents() {
	w.t.Log("void events")
	for _, e := range w.events {
		if _, isRemoved := w.removed[e.ID.String()]; !isRemoved && w.rng.IntN(20) == 0 {
			for _, f := range w.both() {
				testkit.NoError(w.t, f.VoidEvent(w.t.Context(), e.ID))
			}
		}
	}
}

func (w *removalWorld) archiveMonths() {
	before := months.Name(monthsAgo(w.rng.IntN(removalMonths)))
	files, err := archiveBefore(w.t.Context(), w.archive, before)
	w.t.Log("archive before", before, err)
	if !strings.Contains(fmt.Sprint(err), "is running") {
		testkit.NoError(w.t, err)
	}
	w.files = append(w.files, files...)
	w.recordRemoval()
}

func (w *removalWorld) applyRetention() {
	keep := 1 + w.rng.IntN(removalMonths-1)
	w.t.Log("delete before", months.Name(monthsAgo(keep)))
	testkit.Must(w.archive.SetRetention(w.t.Context(), keep))(w.t)
	testkit.NoError(w.t, w.actual.newExpirer().Step(w.t.Context()))
	testkit.Must(w.archive.SetRetention(w.t.Context(), 0))(w.t)
	w.recordRemoval()
}

// recordRemoval finds the events that have just been removed, and notes the reports that must stay available.
func (w *removalWorld) recordRemoval() {
	complete := slices.DeleteFunc(slices.Clone(w.runs), w.mayLackEvents)
	w.findRemovedEvents()
	for _, run := range w.runs {
		if !w.mayLackEvents(run) {
			continue
		}
		if slices.Contains(complete, run) {
			if !run.isStopped {
				w.t.Fatalf("events of the running experiment %s were removed", run.key)
			}
			run.wasComplete, run.beforeRemovals = true, nil
		}
		r, err := w.reference.ReportWith(w.t.Context(), run.key, report.Settings{Run: run.no})
		testkit.NoError(w.t, err)
		run.beforeRemovals = append(run.beforeRemovals, r)
	}
}

func (w *removalWorld) findRemovedEvents() {
	var stored []string
	testkit.NoError(w.t, w.actual.pool.QueryRow(w.t.Context(), `SELECT ARRAY(SELECT id::text FROM event)`).Scan(&stored))
	clear(w.removed)
	for _, e := range w.events {
		if !slices.Contains(stored, e.ID.String()) {
			w.removed[e.ID.String()] = e
		}
	}
}

// mayLackEvents reports whether any month of the run or of its baseline is incomplete.
func (w *removalWorld) mayLackEvents(run *modelRun) bool {
	incomplete := slices.Collect(maps.Keys(w.unlinkable))
	for _, e := range w.removed {
		incomplete = append(incomplete, months.Name(e.OccurredAt))
	}
	return len(incomplete) > 0 && slices.Max(incomplete) >= months.Name(run.since)
}

// restoreFile restores a file or its first half.
func (w *removalWorld) restoreFile() {
	if len(w.files) == 0 {
		return
	}
	rows := w.files[w.rng.IntN(len(w.files))]
	rows = rows[:max(1, len(rows)/(1+w.rng.IntN(2)))]
	w.t.Log("restore", len(rows), "events of", rows[0].Month())
	testkit.Must(w.archive.Restore(w.t.Context(), rows))(w.t)
	w.findRemovedEvents()
}

func (w *removalWorld) reloadMonth() {
	w.reload(monthsAgo(1+w.rng.IntN(removalMonths)), 1+w.rng.IntN(2))
}

// reload imports every nth event of a month again, as from the original source.
func (w *removalWorld) reload(month time.Time, n int) {
	w.t.Log("reload one in", n, "events of", months.Name(month))
	var events []experiment.Event
	for i, e := range w.events {
		if i%n != 0 || months.Name(e.OccurredAt) != months.Name(month) {
			continue
		}
		if _, isRemoved := w.removed[e.ID.String()]; isRemoved && w.erased[e.Unit.ID] {
			w.unlinkable[months.Name(month)] = true
		}
		events = append(events, e)
	}
	for _, f := range w.both() {
		testkit.Must(f.ImportEvents(w.t.Context(), events))(w.t)
	}
	testkit.NoError(w.t, w.actual.newExpirer().Step(w.t.Context()))
	w.findRemovedEvents()
}

var monthName = regexp.MustCompile(`events of \d{4}-\d\d\b`)

func namesMonths(texts ...string) bool { return slices.ContainsFunc(texts, monthName.MatchString) }

// isRefusal reports whether err is a refusal that names the missing months. It fails the test for any other error.
func (w *removalWorld) isRefusal(run *modelRun, err error) bool {
	w.t.Helper()
	if _, ok := errors.AsType[*experiment.InvalidError](err); ok && namesMonths(err.Error()) && w.mayLackEvents(run) {
		return true
	}
	testkit.NoError(w.t, err)
	return false
}

// listFigures returns the values and the CUPED adjustments of a report, by segment and metric.
func listFigures(r report.Report) map[string]string {
	out := map[string]string{}
	for _, s := range append(r.Segments, report.Segment{Segment: "all", Metrics: r.Metrics}) {
		for _, m := range s.Metrics {
			for _, result := range m.Results {
				text := fmt.Sprintf("%d units, %.4f", result.Units, result.Value.Value)
				if c := result.Comparison; c != nil && c.Adjusted != nil {
					text += fmt.Sprintf(", adjusted %.4f", c.Adjusted.Difference.Estimate.Value)
				}
				out[s.Segment+" "+m.Metric] += text + "; "
			}
		}
	}
	return out
}

func (w *removalWorld) checkRun(run *modelRun) {
	w.t.Log("check", run.key, "run", run.no)
	w.checkReport(run)
	[]func(*modelRun){w.checkBreakdown, w.checkSeries, w.checkHistory}[w.rng.IntN(3)](run)
}

func (w *removalWorld) checkReport(run *modelRun) {
	got, err := w.actual.ReportWith(w.t.Context(), run.key, report.Settings{Run: run.no})
	testkit.NoError(w.t, err)
	want, err := w.reference.ReportWith(w.t.Context(), run.key, report.Settings{Run: run.no})
	testkit.NoError(w.t, err)
	isWarned := namesMonths(got.Warnings...)
	switch {
	case !w.mayLackEvents(run) && (got.MovedOut || isWarned):
		w.t.Fatalf("all events are present, but the report is not live: %q", got.Warnings)
	case run.wasComplete && isWarned:
		w.t.Fatalf("the result from before the removal is lost: %q", got.Warnings)
	}
	for _, m := range got.Metrics {
		key := "all " + m.Metric
		matches := func(r report.Report) bool { return listFigures(got)[key] == listFigures(r)[key] }
		isFinal := got.MovedOut && slices.ContainsFunc(run.beforeRemovals, matches)
		hasVerdict := slices.ContainsFunc(m.Comparisons(), func(c *content.Comparison) bool { return c.Decided() })
		if !matches(want) && !isFinal && (!isWarned || hasVerdict) {
			w.t.Fatalf("%s changed silently (final: %t, warnings: %q) (-want +got):\n%s", m.Metric, got.MovedOut, got.Warnings, cmp.Diff(listFigures(want), listFigures(got)))
		}
	}
}

func (w *removalWorld) checkBreakdown(run *modelRun) {
	settings := report.Settings{Run: run.no, By: "plan"}
	got, err := w.actual.ReportWith(w.t.Context(), run.key, settings)
	if w.isRefusal(run, err) || namesMonths(got.Warnings...) && len(w.removed)+len(w.unlinkable) > 0 {
		return
	}
	want, err := w.reference.ReportWith(w.t.Context(), run.key, settings)
	testkit.NoError(w.t, err)
	if diff := cmp.Diff(listFigures(want), listFigures(got)); diff != "" || namesMonths(got.Warnings...) {
		w.t.Fatalf("the breakdown changed silently, or has a false warning: %q (-want +got):\n%s", got.Warnings, diff)
	}
}

func (w *removalWorld) checkSeries(run *modelRun) {
	q := content.SeriesQuery{Experiment: run.key, Settings: report.Settings{Run: run.no}, To: monthsAgo(0).Format(time.DateOnly)}
	got, err := w.actual.Series(w.t.Context(), q)
	testkit.NoError(w.t, err)
	want, err := w.reference.Series(w.t.Context(), q)
	testkit.NoError(w.t, err)
	if diff := cmp.Diff(want.Points, got.Points); diff != "" && !namesMonths(got.Problems...) {
		w.t.Fatalf("the series changed silently (-want +got):\n%s", diff)
	}
}

func (w *removalWorld) checkHistory(run *modelRun) {
	q := content.HistoryQuery{Settings: report.Settings{Run: run.no}}
	got, err := w.actual.History(w.t.Context(), run.key, q)
	if w.isRefusal(run, err) {
		return
	}
	want, err := w.reference.History(w.t.Context(), run.key, q)
	testkit.NoError(w.t, err)
	lastValue := func(m content.MetricHistory) string {
		if len(m.Days) == 0 {
			return ""
		}
		results := m.Days[len(m.Days)-1].Results
		return fmt.Sprintf("%.4f %.4f", results[0].Value.Value, results[1].Value.Value)
	}
	for i, m := range got.Metrics {
		if lastValue(m) != lastValue(want.Metrics[i]) && (!namesMonths(m.Problem) || !w.mayLackEvents(run)) {
			w.t.Fatalf("the history of %s ends with %s, want %s", m.Metric, lastValue(m), lastValue(want.Metrics[i]))
		}
	}
}
