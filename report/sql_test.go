package report_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/months"
)

// TestSQL compares every statement that reports send to PostgreSQL with the golden files in testdata/sql. After a change, run the test
// with -update and review the diff of the SQL.
func TestSQL(t *testing.T) {
	t.Parallel()
	s := newSQLStory(t)
	s.queryEvents()
	s.reportArchivedExperiment()
	s.reportAliasesAndHoldout()
	s.querySummariesAndNotes()
	s.archiveAndRestoreEvents()
	s.reportWithConcurrentExperiment()
	s.freezePlanned()
	s.maintainStorage()
	s.recordVerdict()
	s.log.checkComplete(t)
}

// sqlStory makes every kind of request. It also supplies the experiment's definition to the reporter, so that each kind of metric can
// have its own golden file.
type sqlStory struct {
	t *testing.T
	f fixture
	*oneExperiment

	log      *sqlLog
	db       pgtest.DB
	reporter *report.Reporter
	at       time.Time
}

func newSQLStory(t *testing.T) sqlStory {
	t.Helper()
	s := sqlStory{t: t, f: newFixture(t), at: time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)}
	s.f.runStore(t)
	s.f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	s.f.startExperiment(t)
	for _, treatment := range []string{"blue", "green"} {
		s.f.importExposures(t, treatment, s.at, units(treatment, 20)...)
		for i, id := range units(treatment, 20) {
			bought := purchase(id, s.at, int64(100+i), "EUR")
			bought.Properties = map[string]experiment.Value{"device": experiment.StringValue("mobile")}
			s.f.importEvents(t, bought, newRoundsEvent(id, s.at, float64(i)))
		}
	}
	earlier := s.at.AddDate(0, 0, -2) // The queries omit the covariates if no unit has a history.
	s.f.importEvents(t, purchase("blue0", earlier, 100, "EUR"), newRoundsEvent("blue0", earlier, 1))
	s.f.importEvents(t, purchase("green0", s.at, 50, "EUR")) // A check runs only if some events lack a property.
	e, err := s.f.Experiment(t.Context(), "button")
	testkit.NoError(s.t, err)
	s.oneExperiment = &oneExperiment{e}
	s.log, s.db = newSQLLog(t, s.f.pool)
	s.reporter, err = report.New(report.Options{DB: s.db, Experiments: s, Domains: s.f.Store, Now: time.Now})
	testkit.NoError(s.t, err)
	return s
}

// earlySeries has a fixed range, because the default range ends today.
var earlySeries = content.SeriesQuery{From: "2026-01-01", To: "2026-01-30"}

func (s sqlStory) checkReportSQL(file string, by report.Settings) {
	s.t.Helper()
	testkit.Must(s.reporter.ReportWith(s.t.Context(), "button", by))(s.t)
	s.log.checkGolden(s.t, file)
}

// metricVariants returns metrics that each produce different SQL.
func metricVariants() []experiment.Metric {
	mobile := &experiment.Conditions{"device": experiment.StringValue("mobile")}
	return []experiment.Metric{
		{Key: "conversion", Kind: experiment.MetricConversion, Event: "visit", Where: mobile, SkipUnsigned: true},
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"},
		{Key: "discounts_per_order", Kind: experiment.MetricDiscounts, Event: "purchase", Per: "purchase", Cap: new(900.0)},
		{Key: "sales_per_visit", Kind: experiment.MetricSales, Event: "purchase", Per: "visit", CapQuantile: 0.99},
		{Key: "count_with_baseline", Kind: experiment.MetricCount, Event: "purchase", BaselineDays: 14},
		{Key: "mean_capped", Kind: experiment.MetricMean, Event: "rounds", CapQuantile: 0.9},
		{Key: "retention", Kind: experiment.MetricRetention, Event: "rounds", Window: &experiment.Window{FromHours: 12, ToHours: 36}},
		{Key: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"rounds", "rounds"}, Where: mobile, Window: &experiment.Window{ToHours: 1}},
		{Key: "quantile", Kind: experiment.MetricQuantile, Event: "rounds", Quantile: 0.5},
		{Key: "order_quantile", Kind: experiment.MetricOrderQuantile, Event: "purchase", Quantile: 0.5},
		{Key: "property_with_filter", Kind: experiment.MetricMean, Event: "purchase", Property: "weight", Filter: `device != "mobile" || items_total > 2`},
		{Key: "distinct", Kind: experiment.MetricDistinct, Event: "rounds", Property: "level"},
	}
}

func (s sqlStory) queryEvents() {
	ctx := s.t.Context()
	s.e.Metrics = []experiment.Metric{{Key: "none", Kind: "unknown"}}
	s.checkReportSQL("report", report.Settings{})
	for _, m := range metricVariants() {
		s.e.Metrics = []experiment.Metric{m}
		s.checkReportSQL("metric_"+m.Key, report.Settings{})
		testkit.Must(s.reporter.History(ctx, "button", content.HistoryQuery{}))(s.t)
		s.log.checkGolden(s.t, "history_"+m.Key)
	}
	s.reportLateHistory()
	s.reportLaterChanges()
	s.e.Metrics = metricVariants()[:1]
	s.checkReportSQL("report_by_segment", report.Settings{By: "device"})
	s.e.KeepAttributes = []string{"device"}
	s.checkReportSQL("report_by_two_dimensions", report.Settings{By: "device," + content.ReturningDimension})
	s.e.KeepAttributes = nil
	s.checkReportSQL("report_by_day", report.Settings{Days: 1})
	s.reportUnmatchedFilter()
	s.reportRepeatedStep()
	s.reportLargeBreakdown()
	s.reportStratified()
	s.e.PlannedUnits = 100
	s.checkReportSQL("report_planned", report.Settings{})
	s.e.PlannedUnits = 0
	s.checkReportSQL("report_as_of", report.Settings{AsOf: new(s.at.AddDate(100, 0, 0))})
	s.e.Metrics = []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Per: "visit", Where: metricVariants()[0].Where}}
	s.checkReportSQL("report_orders_at_cutoff", report.Settings{AsOf: new(s.at.AddDate(100, 0, 0)), DateRange: content.DateRange{To: s.at.AddDate(99, 0, 0)}})
	s.e.Metrics = metricVariants()[:1]
	s.checkReportSQL("report_date_range", report.Settings{DateRange: content.DateRange{From: s.at, To: s.at.AddDate(100, 0, 0)}})
	testkit.Must(s.reporter.Series(ctx, earlySeries))(s.t)
	testkit.Must(s.reporter.Series(ctx, content.SeriesQuery{Experiment: "button"}))(s.t)
	s.log.checkGolden(s.t, "series")
	testkit.Must(s.reporter.Power(ctx, content.PowerQuery{Experiment: "button", Lift: 0.1, Rate: new(0.1)}))(s.t)
	s.log.checkGolden(s.t, "power")
	testkit.Must(s.reporter.Outliers(ctx, content.OutlierQuery{}))(s.t)
	s.log.checkGolden(s.t, "outliers")
}

// reportUnmatchedFilter reports on a filter with an unknown value and an unknown property.
func (s sqlStory) reportUnmatchedFilter() {
	metrics := s.e.Metrics
	where := &experiment.Conditions{"device": experiment.IntValue(1), "colour": experiment.StringValue("red")}
	s.e.Metrics = []experiment.Metric{{Key: "unmatched", Kind: experiment.MetricConversion, Event: "purchase", Where: where}}
	s.checkReportSQL("report_unmatched_filter", report.Settings{})
	s.e.Metrics = metrics
}

func (s sqlStory) reportRepeatedStep() {
	metrics := s.e.Metrics
	s.e.Metrics = []experiment.Metric{{Key: "twice", Kind: experiment.MetricFunnel, Event: "rounds", Steps: &experiment.Steps{"rounds"}, Filter: "value > 1"}}
	s.checkReportSQL("report_repeated_step", report.Settings{})
	s.e.Metrics = metrics
}

// reportLateHistory reports on a unit whose earlier order is known only as it was after the exposure.
func (s sqlStory) reportLateHistory() {
	s.e.Metrics = []experiment.Metric{{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"}}
	s.f.importEvents(s.t, changedAt(newOrder("blue1", "old", s.at.AddDate(0, 0, -2), 100), s.at.Add(time.Hour)))
	testkit.Must(s.reporter.Series(s.t.Context(), earlySeries))(s.t) // With a table's row, a series looks for duplicates too.
	s.checkReportSQL("report_late_history", report.Settings{})
	testkit.Must(s.f.pool.Exec(s.t.Context(), `DELETE FROM event WHERE order_id = 'old'`))(s.t)
}

// reportLaterChanges reports on a run with the row of a file, and on a treatment that the run's versions lack.
func (s sqlStory) reportLaterChanges() {
	row, treatments := newOrder("blue1", "imported", s.at, 100), s.e.Treatments
	row.ID = experiment.EventID(uuid.NewSHA1(uuid.Nil, nil))
	testkit.Must(s.f.ImportEvents(s.t.Context(), []experiment.Event{row}))(s.t)
	s.e.Treatments = append(slices.Clone(treatments), experiment.Treatment{Key: "red", Weight: 1})
	s.reporter = testkit.Must(report.New(report.Options{DB: s.db, Experiments: s, Past: s.f.Store, Now: time.Now}))(s.t)
	s.checkReportSQL("report_later_changes", report.Settings{})
	s.e.Treatments = treatments
	testkit.Must(s.f.pool.Exec(s.t.Context(), `DELETE FROM event WHERE order_id = 'imported'`))(s.t)
}

// reportLargeBreakdown reports on an attribute with so many values and units that the checks take samples.
func (s sqlStory) reportLargeBreakdown() {
	metrics := s.e.Metrics
	s.e.Metrics = []experiment.Metric{{Key: "quantile", Kind: experiment.MetricQuantile, Event: "purchase", Quantile: 0.5}}
	testkit.Must(s.f.pool.Exec(s.t.Context(), `
INSERT INTO attribute_name VALUES ('city');
INSERT INTO unit_attribute SELECT gen_random_uuid(), now(), jsonb_build_object('city', greatest(i, 500)) FROM generate_series(1, 2000) i;
INSERT INTO assignment SELECT unit_key, since, 2, id, 0 FROM unit_attribute, run;
INSERT INTO exposure SELECT unit_key, since, id FROM unit_attribute, run;
ALTER TABLE assignment SET (autovacuum_enabled = false);
ALTER TABLE exposure SET (autovacuum_enabled = false);
SELECT pg_stat_force_next_flush()`))(s.t) // Otherwise the timing decides which report finds the statistics outdated.
	s.checkReportSQL("report_by_attribute", report.Settings{By: "city"})
	testkit.Must(s.f.pool.Exec(s.t.Context(), `
DELETE FROM assignment WHERE unit_key IN (SELECT unit_key FROM unit_attribute);
DELETE FROM exposure WHERE unit_key IN (SELECT unit_key FROM unit_attribute);
SELECT pg_stat_force_next_flush()`))(s.t)
	s.e.Metrics = metrics
}

// freezePlanned evaluates and stores the analyses of a planned run that has stopped.
func (s sqlStory) freezePlanned() {
	s.e.PlannedUnits, s.e.Metrics = 100, []experiment.Metric{{Key: "conversion", Kind: experiment.MetricConversion, Event: "rounds"}}
	s.e.Run.StoppedAt = time.Now()
	testkit.Must(s.f.pool.Exec(s.t.Context(), `DELETE FROM frozen_result; UPDATE assignment SET assigned_at = '2026-01-10T00:00:00Z'`))(s.t)
	testkit.Must(s.f.pool.Exec(s.t.Context(), `INSERT INTO input_change SELECT 'retractions', id, 'infinity' FROM run`))(s.t)
	testkit.Must(report.Archive{DB: s.db, Experiments: s, Now: time.Now}.Prepare(s.t.Context(), []string{"2026-01"}))(s.t)
	s.log.checkGolden(s.t, "freeze_planned")
}

// reportStratified reports on a version with changed weights. The other steps keep using the previous version.
func (s sqlStory) reportStratified() {
	d := s.e.Definition
	d.Treatments = slices.Clone(d.Treatments)
	d.Treatments[1].Weight = 3
	testkit.Must(s.f.ReviseExperiment(s.t.Context(), d, 0))(s.t)
	s.e.Version++
	s.checkReportSQL("report_stratified", report.Settings{})
	s.e.Version--
}

func (s sqlStory) reportArchivedExperiment() {
	s.f.importExposures(s.t, "blue", s.at, "late")
	s.e.State = experiment.StateArchived
	s.checkReportSQL("report_archived", report.Settings{})
	s.e.State = experiment.StateRunning
}

func (s sqlStory) reportAliasesAndHoldout() {
	ctx := s.t.Context()
	testkit.NoError(s.t, s.f.Alias(ctx, unit("late"), unit("blue0")))
	testkit.Must(s.reporter.Series(ctx, earlySeries))(s.t)
	s.checkReportSQL("with_aliases", report.Settings{})
	testkit.NoError(s.t, pgtx.Read(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error { // Only a report from ClickHouse needs these IDs.
		_, err := eventsql.NewScope(eventsql.View{Tx: tx, Aliased: true}, *s.e.Run, report.Settings{}, s.at).ListReportedIDs(ctx)
		return err
	}))
	s.log.checkGolden(s.t, "reported_ids")
	testkit.Must(s.f.PutDomain(ctx, experiment.Domain{Key: "outer", Parent: experiment.EveryoneDomain, Slots: []experiment.SlotRange{{From: 0, To: 5000}}}, 0))(s.t)
	testkit.Must(s.f.PutDomain(ctx, experiment.Domain{Key: "inner", Parent: "outer", Holdout: 1000, Slots: []experiment.SlotRange{{From: 0, To: 5000}}}, 0))(s.t)
	testkit.Must(s.reporter.Holdout(ctx, content.HoldoutQuery{Domain: "inner", Experiment: "button", From: "2026-01-01", To: "2026-02-01"}))(s.t)
	s.log.checkGolden(s.t, "holdout")
}

func (s sqlStory) querySummariesAndNotes() {
	ctx := s.t.Context()
	r, err := report.New(report.Options{DB: s.db, Writer: s.db, Experiments: s, Timeout: time.Hour, Now: func() time.Time { return s.at.AddDate(1, 0, 0) }})
	testkit.NoError(s.t, err)
	testkit.Must(r.Gist(ctx, "button"))(s.t)
	testkit.Must(r.Gists(ctx))(s.t)
	testkit.NoError(s.t, r.RebuildSums(ctx, "button"))
	testkit.Must(r.Preview(ctx, "button", report.Settings{By: "device"}))(s.t)
	planned := *s.oneExperiment
	planned.e.PlannedUnits, planned.e.Run = 100, &experiment.Run{ID: 99, No: 1} // The run has no final result.
	reader, err := report.New(report.Options{DB: s.db, Experiments: &planned, Now: time.Now})
	testkit.NoError(s.t, err)
	testkit.Must(reader.Preview(ctx, "button", report.Settings{Afresh: true}))(s.t)
	testkit.NoError(s.t, s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error { // A report sends this query before it reads from a ClickHouse sink.
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			_, err := eventsql.IsAttribute(ctx, eventsql.View{Tx: tx}, "device")
			return err
		})
	}))
	s.log.checkGolden(s.t, "gists_and_preview")
	testkit.Must(r.PutNote(ctx, "button", content.Note{ID: "a", Text: "a note"}))(s.t)
	testkit.Must(r.Notes(ctx, "button"))(s.t)
	testkit.NoError(s.t, r.DeleteNote(ctx, "button", "a"))
	s.log.checkGolden(s.t, "notes")
}

// reportWithConcurrentExperiment starts a second experiment that shares a unit with the first, and marks another unit as overridden.
func (s sqlStory) reportWithConcurrentExperiment() {
	s.f.startInOwnLayer(s.t, experiment.Definition{Key: "banner", Treatments: s.e.Treatments})
	testkit.Must(s.f.Treatments(s.t.Context(), unit("green0"), nil))(s.t)
	s.e.State, s.e.Run.StoppedAt = experiment.StateRunning, time.Time{}
	testkit.Must(s.f.pool.Exec(s.t.Context(), `DELETE FROM frozen_result`))(s.t)
	s.checkReportSQL("report_beside_another_with_aliases", report.Settings{})
	testkit.Must(s.f.pool.Exec(s.t.Context(), `UPDATE assignment SET treatment = 0 WHERE run_id <> $1`, s.e.Run.ID))(s.t) // The file shows the treatment.
	s.checkReportSQL("report_by_another_experiment", report.Settings{By: content.ExperimentPrefix + "banner"})
	banner, err := s.f.Experiment(s.t.Context(), "banner")
	testkit.NoError(s.t, err)
	banner.Treatments[1].Weight++
	testkit.Must(s.f.ReviseExperiment(s.t.Context(), banner.Definition, 0))(s.t)
	testkit.Must(s.f.pool.Exec(s.t.Context(), `
INSERT INTO assignment_conflict (run_id, unit_key, overridden) VALUES ($1, $2, true)`, s.e.Run.ID, [16]byte(unit("green1").Key())))(s.t)
	testkit.Must(s.f.pool.Exec(s.t.Context(), `DELETE FROM alias; UPDATE assignment SET assigned_at = '2026-02-03T00:00:00Z'`))(s.t)
	s.e.Run.Method.HistorySince = time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC) // The running experiment then allows archiving January.
	s.checkReportSQL("report_beside_another", report.Settings{})
	testkit.Must(report.Archive{DB: s.db, Experiments: s, Now: time.Now}.Prepare(s.t.Context(), []string{"2026-01"}))(s.t)
	s.log.checkGolden(s.t, "archive_before_a_run")
}

func (s sqlStory) archiveAndRestoreEvents() {
	ctx, january := s.t.Context(), []string{"2026-01"}
	s.e.State, s.e.Run.StoppedAt = experiment.StateStopped, time.Now()
	a := report.Archive{DB: s.db, Experiments: s, Now: time.Now}
	testkit.Must(a.Prepare(ctx, january))(s.t)
	testkit.Must(a.Plan(ctx, "2026-02"))(s.t)
	found, err := a.Sums(ctx, "2026-02", 0)
	testkit.NoError(s.t, err)
	events, err := a.Events(ctx, january, 0)
	testkit.NoError(s.t, err)
	testkit.Must(a.Remove(ctx, 0, found.Months))(s.t)
	testkit.Must(s.reporter.Series(ctx, content.SeriesQuery{From: "2026-02-01", To: "2026-02-03"}))(s.t)
	anchor := events.Rows[0].WithID(uuid.UUID(ordertable.AnchorID("user", "1", events.Rows[0].OccurredAt())).String())
	anchor[slices.Index(months.Columns(), "order_id")] = "1"
	testkit.Must(a.Restore(ctx, append(events.Rows, anchor)))(s.t)
	testkit.Must(s.f.pool.Exec(ctx, `INSERT INTO erased_event VALUES (gen_random_uuid(), now(), NULL, '2026-01')`))(s.t)
	testkit.Must(a.Plan(ctx, "2026-02"))(s.t)
	s.log.checkGolden(s.t, "archive")
}

// maintainStorage runs the background work that a large cluster needs.
func (s sqlStory) maintainStorage() {
	ctx, quiet := s.t.Context(), slog.New(slog.DiscardHandler)
	a := report.Archive{DB: s.db, Experiments: s, Now: func() time.Time { return s.at }}
	noOlderNodes := func(context.Context) ([]string, error) { return nil, nil }
	testkit.NoError(s.t, (&report.Partitioner{Archive: a, OlderNodes: noOlderNodes, Logger: quiet, MinBytes: 1}).Step(ctx))
	testkit.Must(s.f.pool.Exec(ctx, `SELECT start_event_partition('event_next')`))(s.t)
	testkit.Must(a.SetRetention(ctx, 1))(s.t)
	noSinks := func(context.Context) (pipeline.Sinks, error) { return pipeline.Sinks{}, nil }
	testkit.NoError(s.t, (&report.Expirer{Archive: a, Sinks: noSinks, Logger: quiet}).Step(ctx))
	s.log.checkGolden(s.t, "partitions_and_retention")
}

// recordVerdict stops the second experiment, and records its verdict.
func (s sqlStory) recordVerdict() {
	r, err := report.New(report.Options{DB: s.db, Writer: s.db, Experiments: s.f.Store, Past: s.f.Store, Timeout: time.Hour, Now: time.Now})
	testkit.NoError(s.t, err)
	testkit.Must(s.f.MoveExperiment(s.t.Context(), "banner", experiment.StateStopped, 0))(s.t)
	testkit.Must(r.Report(s.t.Context(), "banner"))(s.t)
	testkit.NoError(s.t, r.VerdictTask().Step(s.t.Context()))
	s.log.sent = slices.DeleteFunc(s.log.sent, func(q pgx.TraceQueryStartData) bool {
		return !strings.Contains(q.SQL, "run_verdict") && !strings.Contains(q.SQL, "conclusion")
	})
	s.log.checkGolden(s.t, "verdicts")
}

type oneExperiment struct{ e experiment.Experiment }

func (o *oneExperiment) Experiment(context.Context, string) (experiment.Experiment, error) {
	return o.e, nil
}

func (o *oneExperiment) Experiments(context.Context) ([]experiment.Experiment, error) {
	return []experiment.Experiment{o.e}, nil
}
