package report

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/aggregates"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/power"
	"github.com/xpd-platform/xpd/stats"
)

// DB runs read-only work. It may run fn again if the first attempt was interrupted.
type DB interface {
	Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// Experiments looks up experiment definitions. Experiment returns experiment.ErrNotFound for an unknown key.
type Experiments interface {
	Experiment(ctx context.Context, key string) (experiment.Experiment, error)
}

// Past provides the version history. Versions returns all versions of an experiment, oldest first.
type Past interface {
	Versions(ctx context.Context, key string) ([]experiment.Version, error)
}

// DefaultTimeout is the default time limit of a report.
const DefaultTimeout = 30 * time.Second

// Concurrency limits of one Reporter. Each running report occupies a connection and a CPU of the database server.
const (
	maxRunning = 2
	maxWaiting = 8
)

// Options configures a Reporter. DB, Experiments and Now are required.
type Options struct {
	DB          DB
	Experiments Experiments
	Past        Past              // if nil, reports list no biasing edits, and earlier runs have no reports
	Domains     Domains           // if nil, there are no holdout reports
	Writer      aggregates.Writer // if nil, no incremental aggregates are requested and nothing is stored
	Now         func() time.Time
	Timeout     time.Duration // per report, including the wait for other reports; 0 means DefaultTimeout

	SinkKeys func(pipeline.Sink) (pipeline.Keys, error) // returns this host's credentials for a sink; if nil, no report is read from a sink
}

// Reporter computes reports, with limited concurrency. It is safe for concurrent use.
type Reporter struct {
	o        Options
	admitted chan struct{} // semaphore for the reports that are running or waiting
	running  chan struct{} // semaphore for the running reports
	slow     *slowRuns
}

// New returns a Reporter.
func New(o Options) (*Reporter, error) {
	if o.DB == nil || o.Experiments == nil || o.Now == nil {
		return nil, errors.New("report: DB, Experiments and Now are required")
	}
	if o.Timeout == 0 {
		o.Timeout = DefaultTimeout
	}
	return &Reporter{o, make(chan struct{}, maxRunning+maxWaiting), make(chan struct{}, maxRunning), &slowRuns{at: map[int32]time.Time{}}}, nil
}

// Report calls ReportWith with the default settings.
func (r *Reporter) Report(ctx context.Context, key string) (Report, error) {
	return r.ReportWith(ctx, key, Settings{})
}

// ReportWith computes the report of a run of an experiment. It returns experiment.ErrNotFound for an unknown key, and
// an *experiment.InvalidError if the experiment has not run yet. If too many reports are waiting, it returns
// experiment.ErrOverloaded immediately. After a timeout, the error wraps context.DeadlineExceeded.
func (r *Reporter) ReportWith(ctx context.Context, key string, s Settings) (Report, error) {
	e, err := r.loadRun(ctx, key, s.Run)
	if err != nil {
		return Report{}, err
	}
	out := Report{
		Experiment: e.Key, State: e.State, Version: e.Version, Run: e.Run.No, StartedAt: e.Run.StartedAt.UTC(),
		GeneratedAt: r.o.Now().UTC(), Alpha: analysis.Alpha, Tolerance: analysis.Tolerance(s).Seconds(), AfterStop: s.AfterStop.Seconds(),
		AsOf: s.AsOf,
	}
	if !e.Run.StoppedAt.IsZero() {
		out.StoppedAt = &e.Run.StoppedAt
	}
	if err := r.buildReport(ctx, e, s, &out); err != nil {
		return Report{}, fmt.Errorf("report on experiment %q: %w", key, err)
	}
	return out, nil
}

// loadRun returns an experiment as it was in the run with the given number. 0 means the latest run.
func (r *Reporter) loadRun(ctx context.Context, key string, runNumber int) (experiment.Experiment, error) {
	e, err := r.o.Experiments.Experiment(ctx, key)
	switch {
	case err != nil:
		return e, err
	case e.Run == nil:
		return e, analysis.Invalid("experiment", "%q has not run yet, so there are no results: start the experiment first", key)
	case runNumber == 0 || runNumber == e.Run.No:
		return e, nil
	}
	earlier, err := aggregates.EarlierRuns(ctx, r.o.Past, e)
	if err != nil {
		return e, err
	}
	for _, run := range earlier {
		if run.Run.No == runNumber {
			return run, nil
		}
	}
	return e, analysis.Invalid("run", "run %d was not found: the latest run is %d", runNumber, e.Run.No)
}

// buildReport reads the results, from incremental aggregates or from raw events, and evaluates them.
func (r *Reporter) buildReport(ctx context.Context, e experiment.Experiment, settings Settings, out *Report) error {
	var result readResult
	var pace power.Pace
	sink, err := r.findWarehouse(ctx)
	if err != nil {
		return err
	}
	blank := *out
	attempt := func(ctx context.Context, v eventsql.View) error {
		*out = blank // discard the results of an abandoned attempt
		weights, err := v.Weights(ctx, e.ID)
		if err == nil && settings.Outlook {
			pace, err = eventsql.Pace(ctx, v, e.Run.ID, out.GeneratedAt)
		}
		if err != nil {
			return err
		}
		events := eventsql.NewScope(v, *e.Run, settings, out.GeneratedAt).Stratified(analysis.StrataOf(e, weights))
		result, err = r.readResults(ctx, reportRequest{e, weights, settings, events, sink}, out)
		return err
	}
	if err := r.runWithAggregateFallback(ctx, e.Run.ID, settings, func(ctx context.Context) error { return r.read(ctx, attempt) }); err != nil {
		return err
	}
	// A report needs no working primary. If this write fails, the next report evaluates the same data.
	_ = aggregates.StoreInterimAnalyses(ctx, r.o.Writer, e, result.newAnalyses)
	edits, err := r.biasingEdits(ctx, e)
	if err != nil {
		return err
	}
	out.Edits = append(edits, result.weightEdits...)
	if err = result.design.Evaluate(out, result.archivedPValues); err == nil && settings.Outlook {
		out.Outlook = power.Outlook(e, *out, pace)
	}
	return err
}

// readResult holds the state that is needed to finish a report after its data have been read.
type readResult struct {
	design          *analysis.Design
	archivedPValues []stats.Number             // p-values of goals whose events were archived
	weightEdits     []Edit                     // changes of the weights that the aggregates do not account for
	newAnalyses     []analysis.InterimAnalysis // interim analyses to be stored
}

// reportRequest holds the inputs of one attempt to read a report.
type reportRequest struct {
	e        experiment.Experiment
	weights  []analysis.Weight
	settings Settings
	events   eventsql.Scope
	sink     *pipeline.Status // the ClickHouse sink that may compute the report, or nil
}

// readResults fills a report from the incremental aggregates if they can serve it, and otherwise from raw events.
func (r *Reporter) readResults(ctx context.Context, req reportRequest, out *Report) (result readResult, err error) {
	sums, err := aggregates.Read(ctx, req.events.View, req.e, req.events.Strata(), req.settings)
	switch {
	case err != nil:
	case sums == nil:
		result, err = r.fillFromEvents(ctx, req, out)
	default:
		result, err = fillFromAggregates(ctx, req, sums, out)
	}
	if err == nil && req.settings.By != "" {
		out.Breakdown, err = req.events.CheckBreakdown(ctx, req.e, req.settings.By, out.Exposed())
	}
	if err != nil {
		return result, err
	}
	return result, splitOverridden(ctx, req.events, &out.LeftOut)
}

// fillFromAggregates fills out from the run's incremental aggregates, sums.
func fillFromAggregates(ctx context.Context, req reportRequest, sums *aggregates.Sums, out *Report) (result readResult, err error) {
	if sums.Unstratified() {
		result.weightEdits = unstratifiedEdits(req.events.Strata(), req.weights)
	}
	out.Watermark, out.MovedOut, out.Place, req.e.Metrics = sums.Through.UTC(), sums.EventsArchived, sums.Offset, sums.Metrics()
	result.design, result.archivedPValues = analysis.NewDesign(req.e, req.weights), sums.ArchivedPValues()
	interim, err := sums.Interim(ctx, req.e)
	if err != nil {
		return result, err
	}
	if err := result.design.Fill(ctx, sums, interim, req.settings, out); err != nil {
		return result, err
	}
	out.Checks, err = sums.Checks(ctx)
	return result, err
}

// fillFromEvents fills out from raw events, which it reads in the ClickHouse sink if that applies, and otherwise in PostgreSQL.
func (r *Reporter) fillFromEvents(ctx context.Context, req reportRequest, out *Report) (result readResult, err error) {
	out.Watermark, out.Place = out.GeneratedAt, req.events.Offset
	interim, newAnalyses, err := aggregates.ComputeInterimAnalyses(ctx, req.events, req.e, req.settings, out.GeneratedAt)
	if err != nil {
		return result, err
	}
	blank := *out
	fill := func(s analysis.Source) error {
		*out, result.design = blank, analysis.NewDesign(req.e, req.weights)
		return result.design.Fill(ctx, s, interim, req.settings, out)
	}
	source, err := r.fillFromWarehouse(ctx, req, fill)
	if err == nil && (source == nil || source.From == content.FromPostgreSQL) {
		err = fill(req.events)
	}
	if err != nil {
		return result, err
	}
	out.Source, result.newAnalyses = source, newAnalyses
	out.Checks, err = req.events.Check(ctx, req.e, out.Exposed())
	return result, err
}

// splitOverridden moves the units that were shown another experiment's value of a parameter from out.Conflicting to
// out.Overridden.
func splitOverridden(ctx context.Context, events eventsql.Scope, out *content.LeftOutUnits) error {
	if out.Conflicting == 0 {
		return nil
	}
	n, err := events.Overridden(ctx)
	out.Overridden = min(n, out.Conflicting) // the aggregates may lag slightly
	out.Conflicting -= out.Overridden
	return err
}

// unknownExperimentError returns the error for a parameter that names an unknown experiment.
func unknownExperimentError(key string) error {
	return analysis.Invalid("experiment", "unknown experiment %q: GET /v1/experiments lists all experiments", key)
}
