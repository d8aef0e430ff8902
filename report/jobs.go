package report

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/refresh"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// resultFormat increases whenever the same data give a different result, so that a release ignores the stored results of others.
const resultFormat = 5

// request names a result. One of the pointers is set. The JSON form is stored with the result, so that any node can refresh it.
type request struct {
	Experiment string                `json:"experiment,omitempty"` // for Report, Guardrails and History
	Report     *Settings             `json:"report,omitempty"`
	Guardrails *Settings             `json:"guardrails,omitempty"`
	History    *content.HistoryQuery `json:"history,omitempty"`
	Series     *content.SeriesQuery  `json:"series,omitempty"`
	Holdout    *content.HoldoutQuery `json:"holdout,omitempty"`
	Power      *content.PowerQuery   `json:"power,omitempty"`
}

// settings returns the settings of a request whose result is a Report.
func (req request) settings() Settings { return *cmp.Or(req.Report, req.Guardrails) }

// plan is a validated request.
type plan struct {
	request     request // in a canonical form, so that equivalent requests share their result
	definitions any     // a change to these invalidates a stored result
	run         int32
	inputs      []inputs.Input // a change to these makes a stored result due
	queries     int
	// reportsOn is set if the result is a report on this experiment's run.
	reportsOn *experiment.Experiment
	// summarizes is set if the result is the standard report of this experiment's run.
	summarizes *experiment.Experiment
	// compute returns the result, and the number of units whose events it has read.
	compute func(ctx context.Context, rd *reading) (value any, units int64, err error)
}

// canonicalSettings removes the differences between settings that select the same data of a run.
func canonicalSettings(s Settings, run int) Settings {
	s.Run, s.Afresh, s.Outlook = run, false, false
	if analysis.Tolerance(s) == content.DefaultTolerance {
		s.Tolerance = nil
	}
	return s
}

// describeJob validates a request, and returns how to compute its result with the current definitions.
func (r *Reporter) describeJob(ctx context.Context, req request) (job results.Job, err error) {
	var p plan
	switch {
	case req.Report != nil:
		p, err = r.planReport(ctx, req.Experiment, *req.Report)
	case req.Guardrails != nil:
		p, err = r.planGuardrails(ctx, req.Experiment, *req.Guardrails)
	case req.History != nil:
		p, err = r.planHistory(ctx, req.Experiment, *req.History)
	case req.Series != nil:
		p, err = r.planSeries(ctx, *req.Series)
	case req.Holdout != nil:
		p, err = r.planHoldout(ctx, *req.Holdout)
	case req.Power != nil:
		p, err = r.planPower(ctx, *req.Power)
	default: // A later release has stored the request.
		err = experiment.ErrNotFound
	}
	if err != nil {
		return job, err
	}
	definitions, err := json.Marshal([]any{resultFormat, p.definitions})
	if err != nil {
		return job, err
	}
	job = results.Job{Run: p.run, Basis: results.Hash(definitions), Compute: func(ctx context.Context, t *results.Tracker) (results.Outcome, error) {
		rd := &reading{Reporter: r, run: p.run, queries: p.queries, inputs: p.inputs, tracker: t}
		rd.isGuarded = req.Guardrails != nil
		started := r.o.Now()
		rd.guardsNewRun = rd.isGuarded && started.Sub(p.reportsOn.Run.StartedAt) < refresh.YoungRun
		value, units, err := p.compute(ctx, rd)
		outcome := results.Outcome{Value: value, RefreshAfter: rd.chooseMinInterval(units), Inputs: rd.seen, Facts: rd.collectFacts(p, value, units, started)}
		if err == nil && p.summarizes != nil && (outcome.RefreshAfter > 0 || req.Report.Afresh) {
			r.updateSummary(ctx, *p.summarizes, value, rd.seen)
		}
		return outcome, err
	}}
	job.Request, err = json.Marshal(p.request) //nolint:musttag // The queries use their Go field names.
	return job, err
}

// get returns the result of a request.
func get[T any](ctx context.Context, r *Reporter, req request, wait results.Wait) (out T, origin results.Origin, err error) {
	job, err := r.describeJob(ctx, req)
	if err != nil {
		return out, origin, err
	}
	wait.Timeout = cmp.Or(wait.Timeout, r.o.Timeout)
	requestedAt := r.o.Now().UTC()
	if out, origin, err = results.Get[T](ctx, r.results, job, wait); err == nil && origin.IsUnchanged {
		advanceWatermark(&out, requestedAt)
	}
	return out, origin, err
}

// advanceWatermark dates a result whose inputs have not changed since its computation.
func advanceWatermark(result any, now time.Time) {
	switch out := result.(type) {
	case *Report:
		if out.GeneratedAt = now; !out.MovedOut { // A final result keeps its time.
			out.Watermark = now
		}
	case *content.History:
		out.GeneratedAt = now
	case *content.Series:
		out.GeneratedAt = now
	case *content.Power:
		out.Watermark = now
	}
}

// refreshResults computes the stored results that are due.
func (r *Reporter) refreshResults(ctx context.Context) error {
	return r.results.Refresh(ctx, func(ctx context.Context, text json.RawMessage) (results.Job, error) {
		var req request
		if err := json.Unmarshal(text, &req); err != nil { //nolint:musttag // see describeJob
			return results.Job{}, err
		}
		return r.describeJob(ctx, req)
	})
}
