package report

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/sourcehealth"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/columnar"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/internal/results"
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

// DefaultTimeout is how long a call waits for its result by default.
const DefaultTimeout = 30 * time.Second

// Options configures a Reporter. DB, Experiments and Now are required.
type Options struct {
	DB          DB
	Experiments Experiments
	Past        Past    // if nil, reports list no biasing edits, and earlier runs have no reports
	Domains     Domains // if nil, there are no holdout reports
	Writer      Writer  // if nil, nothing is stored
	Now         func() time.Time
	Timeout     time.Duration // how long a call waits for its result; 0 means DefaultTimeout

	SinkKeys func(pipeline.Sink) (pipeline.Keys, error) // returns this host's credentials for a sink; if nil, no report is read from a sink

	Engine     EngineOptions // requires Writer
	StoreAbove int64         // the number of units from which a result is stored; 0 means 100,000
	// OlderNodes lists the nodes that may run a release with incremental aggregates. If it is nil, their tables are never dropped.
	OlderNodes func() []string
	// SourceProblems lists the rows that feeds and SQL tracking have failed to store. If it is nil, reports do not warn of such rows.
	SourceProblems func(context.Context) []sourcehealth.Problem
}

// Reporter computes reports, with limited concurrency. It is safe for concurrent use.
type Reporter struct {
	o                          Options
	engineSlots, postgresSlots limiter
	largeRunSlot               limiter // keeps one of postgresSlots free for small runs
	spareEngineSlot            limiter // see chooseEngineSlots
	copy                       *columnar.Copy
	results                    *results.Store
}

// New returns a Reporter.
func New(o Options) (*Reporter, error) {
	if o.DB == nil || o.Experiments == nil || o.Now == nil {
		return nil, errors.New("report: DB, Experiments and Now are required")
	}
	if o.Engine.Dir != "" && o.Writer == nil {
		return nil, errors.New("report: Engine requires Writer")
	}
	o.Timeout, o.StoreAbove = cmp.Or(o.Timeout, DefaultTimeout), cmp.Or(o.StoreAbove, defaultStoreAbove)
	return &Reporter{
		o: o, engineSlots: newLimiter(maxRunning, maxWaitingLarge), postgresSlots: newLimiter(maxRunning, maxWaiting), largeRunSlot: newLimiter(1, maxWaitingLarge),
		spareEngineSlot: newLimiter(1, maxWaitingLarge), copy: newCopy(o), results: results.New(o.DB, o.Writer),
	}, nil
}

// Report calls ReportWith with the default settings.
func (r *Reporter) Report(ctx context.Context, key string) (Report, error) {
	return r.ReportWith(ctx, key, Settings{})
}

// ReportWith returns the report of a run of an experiment. A large report is stored, and its watermark shows its age.
//
// ReportWith returns experiment.ErrNotFound for an unknown key, and an *experiment.InvalidError if the experiment has not run
// yet. If too many reports are waiting, it returns experiment.ErrOverloaded immediately. After a timeout, the error wraps
// context.DeadlineExceeded.
func (r *Reporter) ReportWith(ctx context.Context, key string, s Settings) (Report, error) {
	return r.getWarnedReport(ctx, key, s, results.Wait{Recompute: s.Afresh})
}

// getWarnedReport is getReport with the warnings about data sources.
func (r *Reporter) getWarnedReport(ctx context.Context, key string, s Settings, wait results.Wait) (Report, error) {
	out, _, err := r.getReport(ctx, key, s, wait)
	if err != nil {
		return out, err
	}
	s.Run = out.Run
	warnings, err := r.warnOfSources(ctx, key, s)
	addSourceWarnings(&out, warnings)
	return out, err
}

// ReportIfReady is like Report, but waits only briefly for a large run, so that one experiment does not delay the checks of the others.
// IsComputing recognizes the error for a report that is not ready. A call does not count as a view of the report.
func (r *Reporter) ReportIfReady(ctx context.Context, key string) (Report, error) {
	return r.monitor(ctx, request{Experiment: key, Report: &Settings{}})
}

// monitor is ReportIfReady for any request whose result is a Report.
func (r *Reporter) monitor(ctx context.Context, req request) (Report, error) {
	out, _, err := r.getRequestedReport(ctx, req, results.Wait{Timeout: slowThreshold + time.Second, OnlyNew: true, IsMonitor: true})
	if !IsComputing(err) {
		return out, err
	}
	if e, loadErr := r.loadRun(ctx, req.Experiment, 0); loadErr == nil && r.isSmall(ctx, e.Run.ID) { // The next call might find no stored result.
		out, _, err = r.getRequestedReport(ctx, req, results.Wait{IsMonitor: true})
	}
	return out, err
}

// IsComputing reports whether err means that a computation continues in the background.
func IsComputing(err error) bool {
	_, ok := errors.AsType[*results.ComputingError](err)
	return ok
}

func (r *Reporter) getReport(ctx context.Context, key string, s Settings, wait results.Wait) (Report, results.Origin, error) {
	return r.getRequestedReport(ctx, request{Experiment: key, Report: &s}, wait)
}

func (r *Reporter) getRequestedReport(ctx context.Context, req request, wait results.Wait) (Report, results.Origin, error) {
	out, origin, err := get[Report](ctx, r, req, wait)
	if err != nil {
		return Report{}, origin, err
	}
	if origin.IsStored {
		out.GeneratedAt, out.NewerDataAt = r.o.Now().UTC(), origin.NewerDataAt
	}
	if !req.settings().Outlook {
		out.Outlook = nil
	}
	return out, origin, nil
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
	earlier, err := frozen.EarlierRuns(ctx, r.o.Past, e)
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

// unknownExperimentError returns the error for a parameter that names an unknown experiment.
func unknownExperimentError(key string) error {
	return analysis.Invalid("experiment", "unknown experiment %q: GET /v1/experiments lists all experiments", key)
}
