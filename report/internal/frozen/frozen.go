// Package frozen stores the final result of a stopped run before its events are archived or deleted. Such a run is frozen.
package frozen

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/internal/interim"
	"github.com/xpd-platform/xpd/stats"
)

// Result holds everything that the standard report of a frozen run needs. Its JSON form is stored.
type Result struct {
	analysis.Recording
	eventsql.Uncounted

	Since  time.Time       `json:"since,omitzero"` // the time of the earliest events that the run needs; zero if release 0.2 froze the run
	Checks *content.Checks `json:"checks,omitempty"`

	EarlierMismatch analysis.EarlierMismatch `json:"earlier_mismatch,omitzero"`

	CountedSince time.Time `json:"counted_since,omitzero"` // Earlier events serve only the automatic adjustment.

	Missing  *content.MissingEvents `json:"missing,omitempty"`  // the events that had already been removed when the run was frozen
	Revision int64                  `json:"revision,omitempty"` // the result of ReadRevision

	// Only results that were converted from incremental aggregates have the following fields.
	Unstratified   bool                      `json:"unstratified,omitempty"`     // the sums ignore changes of the treatment weights
	MissingPValues []stats.Number            `json:"missing_p_values,omitempty"` // of the goals without sums, for the multiple comparison correction
	Stop           *analysis.InterimAnalysis `json:"stop,omitempty"`             // the goals of a group sequential test at the stop
	LegacyAnalysis *analysis.InterimAnalysis `json:"legacy_analysis,omitempty"`  // the last interim analysis of release 0.3

	Through time.Time `json:"-"` // the result includes everything that was committed before this time

	analyses []analysis.InterimAnalysis // from Compute, for Store
}

// Find returns the final result of e's run if the run is frozen, and otherwise nil. A run is frozen while events that its final
// result has counted are missing. missing is the result of gaps.ReadForRun.
func Find(ctx context.Context, v eventsql.View, e experiment.Experiment, missing gaps.List) (*Result, error) {
	if len(missing) == 0 || e.Run.StoppedAt.IsZero() {
		return nil, nil //nolint:nilnil // nil means that the run is not frozen
	}
	r, err := Load(ctx, v, e)
	if err != nil || !r.IsInForce(e, missing) {
		return nil, err
	}
	return r, nil
}

// IsInForce reports whether r has counted events that are now missing. r may be nil.
func (r *Result) IsInForce(e experiment.Experiment, missing gaps.List) bool {
	if r == nil {
		return false
	}
	since := r.Since
	if !r.CountedSince.IsZero() && r.ListLaterMetrics(e) != nil { // A new metric must not lose its result because of the adjustment.
		since = r.CountedSince
	}
	if missing = missing.Within(since, e.Run.StoppedAt); !r.isComplete() {
		missing = missing.RemovedSince(r.Through)
	}
	return len(missing) > 0
}

func (r *Result) isComplete() bool { return r.Missing == nil || len(r.Missing.Metrics) == 0 }

// Load returns the latest final result of e's run in any format, or nil.
func Load(ctx context.Context, v eventsql.View, e experiment.Experiment) (*Result, error) {
	stored, err := loadStored(ctx, v.Tx, e)
	if err != nil {
		return nil, err
	}
	through, err := legacyThrough(ctx, v.Tx, e)
	if through == nil || stored != nil && !stored.Through.Before(*through) {
		return stored, err
	}
	return readLegacy(ctx, v, e, *through)
}

func loadStored(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (*Result, error) {
	var r Result
	err := tx.QueryRow(ctx, `SELECT result, through FROM frozen_result WHERE run_id = $1`, e.Run.ID).Scan(&r, &r.Through)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil //nolint:nilnil // nil means that the run is not frozen
	}
	return &r, err
}

// NamedMetrics returns the metrics at the time of freezing, with their current names in e.
func (r *Result) NamedMetrics(e experiment.Experiment) []experiment.Metric {
	out := slices.Clone(r.Metrics)
	for _, m := range analysis.MetricsOf(e) {
		if i := slices.IndexFunc(out, func(o experiment.Metric) bool { return reflect.DeepEqual(o, m.Bare()) }); i >= 0 {
			out[i] = m
		}
	}
	return out
}

// ListLaterMetrics returns the keys of the metrics of e that were added or changed after the run was frozen.
func (r *Result) ListLaterMetrics(e experiment.Experiment) (keys []string) {
	for _, m := range analysis.MetricsOf(e) {
		if !slices.ContainsFunc(r.Metrics, func(o experiment.Metric) bool { return reflect.DeepEqual(o, m.Bare()) }) {
			keys = append(keys, m.Key)
		}
	}
	return keys
}

// Fill fills a report from the result. The caller must then evaluate the report with the returned design.
func (r *Result) Fill(
	ctx context.Context, tx pgx.Tx, e experiment.Experiment, weights []analysis.Weight, settings content.Settings, out *content.Report,
) (*analysis.Design, error) {
	out.Watermark, out.MovedOut, out.Missing, out.Checks, e.Metrics = r.Through.UTC(), true, r.Missing, r.Checks, r.NamedMetrics(e)
	r.CopyTo(out)
	known, err := r.readAnalyses(ctx, tx, e)
	if err != nil {
		return nil, err
	}
	design := analysis.NewDesign(e, weights)
	err = design.Fill(ctx, r.Source(), known, settings, out)
	r.EarlierMismatch.ApplyTo(&out.SRM)
	return design, err
}

// readAnalyses returns the run's interim analyses. LegacyAnalysis is included if it was significant, or if there is no other analysis.
func (r *Result) readAnalyses(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (analysis.Interim, error) {
	known, err := interim.Read(ctx, tx, e)
	known.Stop = r.Stop
	legacy := r.LegacyAnalysis
	if err != nil || legacy == nil || e.PlannedUnits == 0 {
		return known, err
	}
	if significant, err := analysis.HasVerdict(ctx, r.Source(), e, *legacy); err != nil || !significant && len(known.Analyses) > 0 {
		return known, err
	}
	known.Analyses = slices.DeleteFunc(known.Analyses, func(l analysis.InterimAnalysis) bool { return l.No == legacy.No || l.No < legacy.No && l.IsPending() })
	known.Analyses = append(known.Analyses, *legacy)
	slices.SortFunc(known.Analyses, func(a, b analysis.InterimAnalysis) int { return a.No - b.No })
	return known, nil
}

// FindRawSetting returns the name of a report setting that needs the raw events of a frozen run, or "".
func FindRawSetting(settings content.Settings) string {
	setting := analysis.CustomSetting(settings)
	switch {
	case settings.By != "":
		setting = "by"
	case settings.Days != 0:
		setting = "days"
	}
	return setting
}

// RefuseRawRequest returns an *experiment.InvalidError if a request for raw events would contradict a complete final result, only because
// events have not been restored. r and lacks may be nil. field is the request field at fault, and problem is the start of the reason.
func (r *Result) RefuseRawRequest(lacks *content.MissingEvents, field, problem string) error {
	if r == nil || !r.isComplete() || lacks == nil || len(lacks.Metrics) == 0 || lacks.OnlyErased || lacks.OnlyBaseline {
		return nil
	}
	return &experiment.InvalidError{Field: field, Reason: problem + ": " + lacks.Explain()}
}

// bareMetrics returns the metrics of e without the fields that do not affect their sums, such as names.
func bareMetrics(e experiment.Experiment) []experiment.Metric {
	var out []experiment.Metric
	for _, m := range analysis.MetricsOf(e) {
		out = append(out, m.Bare())
	}
	return out
}
