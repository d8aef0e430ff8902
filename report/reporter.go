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
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/kept"
	"github.com/xpd-platform/xpd/report/internal/power"
	"github.com/xpd-platform/xpd/stats"
)

// DB runs work that only reads. It may run fn again if the first try was cut off.
type DB interface {
	Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// Experiments knows definitions. Experiment returns experiment.ErrNotFound.
type Experiments interface {
	Experiment(ctx context.Context, key string) (experiment.Experiment, error)
}

// Past knows what was changed. Versions returns all of an experiment, the first one first.
type Past interface {
	Versions(ctx context.Context, key string) ([]experiment.Version, error)
}

// DefaultTimeout bounds a report.
const DefaultTimeout = 30 * time.Second

// Bounds of the reports of one Reporter. Each keeps a connection, and a processor
// of the primary, busy for as long as it takes.
const (
	maxRunning = 2
	maxWaiting = 8
)

// Options configures a Reporter. DB, Experiments and Now are required.
type Options struct {
	DB          DB
	Experiments Experiments
	Past        Past        // nil: no report tells of edits, and there is none of earlier runs
	Domains     Domains     // nil: there are no reports on holdouts
	Writer      kept.Writer // nil: all reports are made from the events themselves
	Now         func() time.Time
	Timeout     time.Duration // of one report, its wait for others included; 0: DefaultTimeout

	SinkKeys func(pipeline.Sink) (pipeline.Keys, error) // of this host; nil: no report is read from a sink
}

// Reporter makes reports, few at a time. It is safe for concurrent use.
type Reporter struct {
	o        Options
	admitted chan struct{} // taken by each report that runs or waits
	running  chan struct{} // taken by each that runs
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

// Report is ReportWith the settings that most people want.
func (r *Reporter) Report(ctx context.Context, key string) (Report, error) {
	return r.ReportWith(ctx, key, Settings{})
}

// ReportWith returns what a run of an experiment has shown. It returns
// experiment.ErrNotFound, an *experiment.InvalidError if the experiment has not
// run yet, experiment.ErrOverloaded at once if too many wait, or an error that
// wraps context.DeadlineExceeded if it takes too long.
func (r *Reporter) ReportWith(ctx context.Context, key string, s Settings) (Report, error) {
	e, err := r.withRun(ctx, key, s.Run)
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
	if err := r.fill(ctx, e, s, &out); err != nil {
		return Report{}, fmt.Errorf("report on experiment %q: %w", key, err)
	}
	return out, nil
}

// withRun returns an experiment as it was in the run with that number; 0 is the latest.
func (r *Reporter) withRun(ctx context.Context, key string, no int) (experiment.Experiment, error) {
	e, err := r.o.Experiments.Experiment(ctx, key)
	switch {
	case err != nil:
		return e, err
	case e.Run == nil:
		return e, analysis.Invalid("experiment", "has not run yet: start it to have something to report")
	case no == 0 || no == e.Run.No:
		return e, nil
	}
	earlier, err := kept.EarlierRuns(ctx, r.o.Past, e)
	if err != nil {
		return e, err
	}
	for _, run := range earlier {
		if run.Run.No == no {
			return run, nil
		}
	}
	return e, analysis.Invalid("run", "there is no run %d: the latest is %d", no, e.Run.No)
}

// fill reads the figures, from kept sums or from the events, and judges them.
func (r *Reporter) fill(ctx context.Context, e experiment.Experiment, by Settings, out *Report) error {
	var design *analysis.Design
	var lost []stats.Number
	var mixed []Edit
	var pace power.Pace
	sink, err := r.warehouse(ctx)
	if err != nil {
		return err
	}
	blank := *out
	figures := func(ctx context.Context, v eventsql.View) error {
		*out, lost, mixed = blank, nil, nil // of a try that was given up
		weights, err := v.Weights(ctx, e.ID)
		if err == nil && by.Outlook {
			pace, err = eventsql.Pace(ctx, v, e.Run.ID, out.GeneratedAt)
		}
		if err != nil {
			return err
		}
		strata := analysis.StrataOf(e, weights)
		sums, err := kept.Read(ctx, v, e, strata, by)
		if err != nil {
			return err
		}
		events := eventsql.NewScope(v, *e.Run, by, out.GeneratedAt).Stratified(strata)
		if sums == nil {
			out.Watermark, out.Place = out.GeneratedAt, v.Place
			design, err = r.fromEvents(ctx, afresh{e, weights, by, events, sink}, out)
			return err
		}
		if sums.Unstratified() {
			mixed = unstratified(strata, weights)
		}
		out.Watermark, out.MovedOut, e.Metrics, lost = sums.Through.UTC(), sums.Gone, sums.Metrics(), sums.Lost()
		out.Place, design = sums.Place, analysis.NewDesign(e, weights)
		if err := design.Fill(ctx, sums, sums.Look(), by, out); err != nil {
			return err
		}
		if out.Checks, err = sums.Checks(ctx); err != nil {
			return err
		}
		return tellOverridden(ctx, events, &out.LeftOut)
	}
	if err := r.orFromSums(ctx, e.Run.ID, by, func(ctx context.Context) error { return r.read(ctx, figures) }); err != nil {
		return err
	}
	edits, err := r.edits(ctx, e)
	if err != nil {
		return err
	}
	out.Edits = append(edits, mixed...)
	if err = design.Judge(out, lost); err == nil && by.Outlook {
		out.Outlook = power.Outlook(e, *out, pace)
	}
	return err
}

// afresh is a report that no sums are kept for.
type afresh struct {
	e       experiment.Experiment
	weights []analysis.Weight
	by      Settings
	events  eventsql.Scope
	sink    *pipeline.Status // that may answer; nil: none
}

func (r *Reporter) fromEvents(ctx context.Context, a afresh, out *Report) (d *analysis.Design, err error) {
	blank := *out
	fill := func(s analysis.Source) error {
		*out, d = blank, analysis.NewDesign(a.e, a.weights)
		look, err := a.events.Look(ctx, a.e)
		if err != nil {
			return err
		}
		return d.Fill(ctx, s, look, a.by, out)
	}
	source, err := r.fromHouse(ctx, a, fill)
	if err == nil && (source == nil || source.From == content.FromPostgreSQL) {
		err = fill(a.events)
	}
	if err != nil {
		return nil, err
	}
	out.Source = source
	if out.Checks, err = a.events.Check(ctx, a.e, out.Exposed()); err != nil {
		return nil, err
	}
	return d, tellOverridden(ctx, a.events, &out.LeftOut)
}

// tellOverridden names apart those of the conflicting units that another experiment has taken.
func tellOverridden(ctx context.Context, events eventsql.Scope, out *content.LeftOutUnits) error {
	if out.Conflicting == 0 {
		return nil
	}
	n, err := events.Overridden(ctx)
	out.Overridden = min(n, out.Conflicting) // kept sums are a moment behind
	out.Conflicting -= out.Overridden
	return err
}

// noExperiment refuses a parameter that names none.
func noExperiment(key string) error {
	return analysis.Invalid("experiment", "there is no %q: GET /v1/experiments lists all", key)
}
