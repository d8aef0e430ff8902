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
	"github.com/xpd-platform/xpd/report/internal/results"
)

const (
	// resultFormat increases whenever the same data give a different result, so that a release ignores the stored results of others.
	resultFormat = 4
	// A result is stored if it covers defaultStoreAbove units, or a fifth of them and its computation took longer than slowThreshold.
	defaultStoreAbove = 100_000
	slowThreshold     = 2 * time.Second
	refreshInterval   = 30 * time.Second
)

// request names a result. One of the pointers is set. The JSON form is stored with the result, so that any node can refresh it.
type request struct {
	Experiment string                `json:"experiment,omitempty"` // for Report and History
	Report     *Settings             `json:"report,omitempty"`
	History    *content.HistoryQuery `json:"history,omitempty"`
	Series     *content.SeriesQuery  `json:"series,omitempty"`
	Holdout    *content.HoldoutQuery `json:"holdout,omitempty"`
	Power      *content.PowerQuery   `json:"power,omitempty"`
}

// plan is a validated request.
type plan struct {
	request     request // in a canonical form, so that equivalent requests share their result
	definitions any     // a change to these invalidates a stored result
	run         int32
	inputs      []inputs.Input // a change to these makes a stored result due
	queries     int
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
		value, units, err := p.compute(ctx, rd)
		outcome := results.Outcome{Value: value, RefreshAfter: rd.refreshAfter(p.request, units), Inputs: rd.seen}
		if err == nil && p.summarizes != nil && (outcome.RefreshAfter > 0 || req.Report.Afresh) {
			r.updateSummary(ctx, *p.summarizes, value, rd.seen)
		}
		return outcome, err
	}}
	job.Request, err = json.Marshal(p.request) //nolint:musttag // The queries use their Go field names.
	return job, err
}

// refreshAfter returns how long a result stays stored before it is computed again, or 0 if the result is not to be stored.
// Guardrails depend on the standard report, so that report may take a larger share of the time than other results.
func (r *reading) refreshAfter(req request, units int64) time.Duration {
	// A small result must include the latest events even on a busy host, so it is stored only if requests are about to time out.
	isSmall := units < r.o.StoreAbove/5 && r.took < DefaultTimeout/2
	if units < r.o.StoreAbove && (r.took < slowThreshold || isSmall) {
		return 0
	}
	if s := req.Report; s != nil && *s == (Settings{Run: s.Run}) && r.engine == content.FromDuckDB {
		return max(refreshInterval, 3*r.took)
	}
	return max(2*refreshInterval, 30*r.took)
}

// get returns the result of a request.
func get[T any](ctx context.Context, r *Reporter, req request, wait results.Wait) (out T, origin results.Origin, err error) {
	job, err := r.describeJob(ctx, req)
	if err != nil {
		return out, origin, err
	}
	wait.Timeout = cmp.Or(wait.Timeout, r.o.Timeout)
	return results.Get[T](ctx, r.results, job, wait)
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
