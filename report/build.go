package report

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/internal/interim"
	"github.com/xpd-platform/xpd/report/internal/power"
	"github.com/xpd-platform/xpd/stats"
)

func (r *Reporter) planReport(ctx context.Context, key string, s Settings) (plan, error) {
	e, err := r.loadRun(ctx, key, s.Run)
	if err != nil {
		return plan{}, err
	}
	isFrozen, err := r.isFrozen(ctx, e)
	if err != nil {
		return plan{}, err
	}
	const checkQueries = 2
	canonical := canonicalSettings(s, e.Run.No)
	// A recomputation ignores the stored interim analyses and the final result, so it must not replace a report that uses them.
	canonical.Afresh = s.Afresh && (e.PlannedUnits > 0 || isFrozen)
	var summarizes *experiment.Experiment
	if r.isStandardReport(ctx, e, isFrozen, canonical) {
		summarizes = &e
	}
	return plan{
		request: request{Experiment: key, Report: &canonical}, definitions: []any{e, isFrozen}, run: e.Run.ID,
		inputs: listInputs(*e.Run, s), reportsOn: &e, summarizes: summarizes,
		queries: len(analysis.MetricsOf(e))*(1+min(s.Days, 1)) + checkQueries,
		compute: func(ctx context.Context, rd *reading) (any, int64, error) {
			out, err := rd.buildComparedReport(ctx, e, isFrozen, s, canonical)
			if err != nil {
				return nil, 0, fmt.Errorf("report on experiment %q: %w", key, err)
			}
			if out.Engine == "" { // The run is frozen.
				return out, 0, nil
			}
			return out, out.Exposed(), nil
		},
	}, nil
}

// buildReport reads the results, from raw events or from the final result of a frozen run, and evaluates them.
func (r *reading) buildReport(ctx context.Context, e experiment.Experiment, isFrozen bool, settings Settings) (out Report, err error) {
	var result readResult
	var pace power.Pace
	sink, err := r.findWarehouse(ctx)
	if err != nil {
		return out, err
	}
	versions, err := r.readVersions(ctx, e)
	if err != nil {
		return out, err
	}
	if e = withoutLaterStop(withSettingsOfRun(e, versions), versions, settings.AsOf); !settings.DateRange.IsZero() {
		// A plan's interim analyses cover all units, so a date range gets always-valid intervals instead.
		e.ExpectedUnits, e.PlannedUnits = cmp.Or(e.ExpectedUnits, e.PlannedUnits), 0
	}
	read := r.read
	if isFrozen && frozen.FindRawSetting(settings) == "" { // The report need not wait for the columnar copy.
		read = r.readPostgreSQL
	}
	err = read(ctx, func(ctx context.Context, v eventsql.View) error {
		out = Report{
			Experiment: e.Key, State: e.State, Version: e.Version, Run: e.Run.No, StartedAt: e.Run.StartedAt.UTC(), GeneratedAt: r.now.UTC(),
			Alpha: e.Alpha(), Tolerance: analysis.Tolerance(settings).Seconds(), AfterStop: settings.AfterStop.Seconds(), AsOf: settings.AsOf,
			DateRange: settings.DateRange, EnrollsFrom: findScheduledStart(e, r.now),
		}
		if !e.Run.StoppedAt.IsZero() {
			out.StoppedAt = &e.Run.StoppedAt
		}
		if e, err = withoutLaterTreatments(ctx, v, e, versions); err != nil {
			return err
		}
		var req reportRequest
		if req, pace, err = r.prepareRequest(ctx, v, e, settings); err != nil {
			return err
		}
		req.sink, req.events = sink, req.events.SharingHistories(analysis.MetricsOf(e))
		if result, err = r.readResults(ctx, req, &out); err != nil || out.MovedOut {
			return err
		}
		return req.addUncounted(ctx, &out)
	})
	if err != nil {
		return out, err
	}
	isComplete := !analysis.GoalsLackEvents(e, out.Missing)
	if isComplete {
		r.storeAnalyses(ctx, e, result.newAnalyses)
	}
	edits, err := r.biasingEdits(ctx, e, versions)
	if err != nil {
		return out, err
	}
	out.Edits = slices.Concat(edits, result.weightEdits, listBaselineEdits(e, versions, pace.First))
	out.GoalChange = findGoalChange(e, versions, pace.First)
	out.KillSwitches = clipKillSwitches(listKillSwitches(versions), out, pace.First)
	out.Withdrawals = clipWithdrawals(listWithdrawals(versions), out, pace.First)
	if out.Interference, err = r.listInterference(ctx, e, out, pace.First); err != nil {
		return out, err
	}
	if err = result.design.Evaluate(&out, result.archivedPValues); err == nil && isComplete && settings.DateRange.IsZero() {
		out.Outlook = power.Outlook(e, out, pace)
	}
	return out, err
}

// findScheduledStart returns when the start date and the ramp let e enroll its first unit, or zero if that time is not in the future.
func findScheduledStart(e experiment.Experiment, now time.Time) (start time.Time) {
	if e.Start != nil {
		start = *e.Start
	}
	if len(e.Ramp) > 0 && e.Ramp[0].At.After(start) {
		start = e.Ramp[0].At
	}
	if !e.State.Live() || !start.After(now) {
		return time.Time{}
	}
	return start.UTC()
}

// storeAnalyses stores the interim analyses that have become final. A report must not wait while writes are blocked. If the
// write fails, the next report evaluates the same data.
func (r *Reporter) storeAnalyses(ctx context.Context, e experiment.Experiment, analyses []analysis.InterimAnalysis) {
	if r.o.Writer == nil || len(analyses) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = pgtx.Write(ctx, r.o.Writer, func(ctx context.Context, tx pgx.Tx) error { return interim.Store(ctx, tx, e, analyses) })
}

// readResult holds the state that is needed to finish a report after its data have been read.
type readResult struct {
	design          *analysis.Design
	archivedPValues []stats.Number             // p-values of goals whose events were archived
	weightEdits     []Edit                     // changes of the weights that a final result does not account for
	newAnalyses     []analysis.InterimAnalysis // interim analyses to be stored
}

// reportRequest holds the inputs of one attempt to read a report.
type reportRequest struct {
	e        experiment.Experiment
	weights  []analysis.Weight
	settings Settings
	events   eventsql.Scope
	first    time.Time        // about when the first unit was exposed
	sink     *pipeline.Status // the ClickHouse sink that may compute the report, or nil
}

// prepareRequest returns a request without a sink, and the rate at which the run gets units. It also records the run's age.
func (r *reading) prepareRequest(ctx context.Context, v eventsql.View, e experiment.Experiment, settings Settings) (reportRequest, power.Pace, error) {
	pace, err := eventsql.Pace(ctx, v, e.Run.ID, r.now)
	if err != nil {
		return reportRequest{}, pace, err
	}
	first := *cmp.Or(pace.First, &e.Run.StartedAt)
	r.runAge.Store(int64(r.now.Sub(first)))
	weights, err := v.Weights(ctx, e.ID)
	events := eventsql.NewScope(v, *e.Run, settings, r.now).Stratified(analysis.StrataOf(e, weights)).Keeping(e)
	return reportRequest{e: e, weights: weights, settings: settings, events: events, first: first}, pace, err
}

// addUncounted checks the events since the exact first exposure. req.first comes from a sample, which can lack a small run.
func (req reportRequest) addUncounted(ctx context.Context, out *Report) error {
	first, err := req.events.FirstExposure(ctx)
	if err != nil {
		return err
	}
	uncounted, err := req.events.FindUncounted(ctx, req.e, first)
	uncounted.CopyTo(out)
	return err
}

// readResults fills a report from the run's final result if that can serve it, and otherwise from raw events.
func (r *Reporter) readResults(ctx context.Context, req reportRequest, out *Report) (result readResult, err error) {
	c, err := readCoverage(ctx, req.events.View, req.e)
	switch final := c.final; {
	case err != nil:
	case final == nil || frozen.FindRawSetting(req.settings) != "":
		if out.Missing, err = c.checkRawReport(ctx, req); err == nil {
			out.MissingHistory, err = c.findMissingHistory(ctx, req)
		}
		if err == nil {
			result, err = r.fillFromEvents(ctx, req, out)
		}
	default:
		if result.archivedPValues = final.MissingPValues; final.Unstratified {
			result.weightEdits = unstratifiedEdits(req.events.Strata(), req.weights)
		}
		out.IgnoredMetrics = final.ListLaterMetrics(req.e)
		result.design, err = final.Fill(ctx, req.events.Tx, req.e, req.weights, req.settings, out)
	}
	if err == nil && req.settings.By != "" {
		out.Breakdown, err = c.checkBreakdown(ctx, req, out.Exposed())
	}
	if err != nil {
		return result, c.explainUnknownProperty(err, req.e.KeepAttributes)
	}
	return result, splitOverridden(ctx, req.events, &out.LeftOut)
}

// fillFromEvents fills out from raw events, which it reads in the ClickHouse sink if that applies, and otherwise in req.events.
func (r *Reporter) fillFromEvents(ctx context.Context, req reportRequest, out *Report) (result readResult, err error) {
	out.Watermark, out.Place, out.Engine = out.GeneratedAt, req.events.Offset, req.events.Engine()
	known, newAnalyses, err := interim.Compute(ctx, req.events, req.e, req.settings, out.GeneratedAt)
	if err != nil {
		return result, err
	}
	earlierMismatch, err := analysis.FindEarlierMismatch(ctx, req.events, req.e, req.weights, req.first, req.events.Horizon)
	if err != nil {
		return result, err
	}
	blank := *out
	fill := func(s analysis.Source) error {
		*out, result.design = blank, analysis.NewDesign(req.e, req.weights)
		return result.design.Fill(ctx, s, known, req.settings, out)
	}
	source, err := r.fillFromWarehouse(ctx, req, fill)
	if err != nil {
		return result, err
	}
	if source != nil && source.From == content.FromClickHouse {
		out.Engine = source.From
	} else if req.events, err = req.events.BrokenDownBy(ctx, req.settings.By); err != nil {
		return result, err
	} else if err := fill(req.events); err != nil {
		return result, err
	}
	out.Source, result.newAnalyses = source, newAnalyses
	earlierMismatch.ApplyTo(&out.SRM)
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
	out.Overridden = min(n, out.Conflicting) // a final result may be older
	out.Conflicting -= out.Overridden
	return err
}
