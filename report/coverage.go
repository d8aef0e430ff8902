package report

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/internal/gaps"
)

// coverage says how archiving and retention affect a run. Every result of a run must check its coverage.
type coverage struct {
	gaps  gaps.List
	final *frozen.Result // nil unless the run is frozen
}

func readCoverage(ctx context.Context, v eventsql.View, e experiment.Experiment) (c coverage, err error) {
	if c.gaps, err = gaps.ReadForRun(ctx, v.Tx, *e.Run); err == nil {
		c.final, err = frozen.Find(ctx, v, e, c.gaps)
	}
	return c, err
}

// checkRawReport returns what a report from raw events lacks, or nil. It refuses a report that needs a restore first.
func (c coverage) checkRawReport(ctx context.Context, req reportRequest) (*content.MissingEvents, error) {
	lacks, err := c.gaps.FindMissing(ctx, req.events, req.e, req.settings)
	if err != nil {
		return nil, err
	}
	problem := "needs raw events"
	if req.settings.Afresh {
		problem = "recomputing the report needs raw events"
	}
	return lacks, c.final.RefuseRawRequest(lacks, frozen.FindRawSetting(req.settings), problem)
}

// findMissingHistory returns the months that the automatic adjustment of a stopped run has lost, or nil. A running run loses none.
func (c coverage) findMissingHistory(ctx context.Context, req reportRequest) (missing *content.MissingMonths, err error) {
	lost := c.gaps.RemovedSince(req.e.Run.StartedAt).Restorable()
	if len(lost) == 0 || !gaps.UsesHistory(req.e) {
		return missing, nil
	}
	first, err := req.events.FirstExposure(ctx) // Imported exposures may precede the run's start.
	if lost = lost.Within(gaps.HistorySince(req.e, first), first); len(lost) > 0 {
		missing = new(lost.Summarize())
	}
	return missing, err
}

// checkBreakdown describes when the breakdown's property became known. A unit's value can come from any earlier event, so all
// earlier gaps concern the units that have no value before their exposure.
func (c coverage) checkBreakdown(ctx context.Context, req reportRequest, exposed int64) (*content.Breakdown, error) {
	b, err := req.events.CheckBreakdown(ctx, req.e, req.settings.By, exposed)
	earlier := c.gaps.Within(time.Time{}, req.events.Horizon)
	readsEvents := func(dimension string) bool { return !strings.HasPrefix(dimension, content.ExperimentPrefix) }
	if err == nil && len(earlier) > 0 && b.Known-b.AfterExposure < b.Units && slices.ContainsFunc(content.SplitDimensions(b.Property), readsEvents) {
		b.Missing = new(earlier.Summarize())
	}
	return b, err
}

// explainUnknownProperty adds the likely cause if err says that no event has the breakdown's property. The name may be that of a kept
// attribute, or removed events may have had the property.
func (c coverage) explainUnknownProperty(err error, keptAttributes []string) error {
	e, ok := errors.AsType[*experiment.InvalidError](err)
	switch {
	case !ok || !strings.HasPrefix(e.Reason, analysis.UnknownProperty):
	case slices.ContainsFunc(keptAttributes, func(name string) bool { return strings.HasSuffix(e.Reason, " "+strconv.Quote(name)) }):
		return analysis.Invalid(e.Field, "%s, and no assignment has the kept attribute: send the attribute with the request that assigns a unit", e.Reason)
	case len(c.gaps) > 0:
		return analysis.Invalid(e.Field, "%s, but %s", e.Reason, c.gaps.Summarize().Describe())
	}
	return err
}

// isFrozen reports whether the default report of e's run comes from its final result.
func (r *Reporter) isFrozen(ctx context.Context, e experiment.Experiment) (bool, error) {
	if e.Run.StoppedAt.IsZero() {
		return false, nil
	}
	var c coverage
	err := retryWithoutAggregates(func() error {
		return pgtx.Read(ctx, r.o.DB, func(ctx context.Context, tx pgx.Tx) error {
			v, err := eventsql.NewView(ctx, tx)
			if err == nil {
				c, err = readCoverage(ctx, v, e)
			}
			return err
		})
	})
	return c.final != nil, err
}
