// Package frozen stores the final result of a stopped run before its events are archived or deleted. Such a run is frozen.
package frozen

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/interim"
	"github.com/xpd-platform/xpd/report/months"
	"github.com/xpd-platform/xpd/stats"
)

// Result holds everything that the standard report of a frozen run needs. Its JSON form is stored.
type Result struct {
	analysis.Recording

	Since  time.Time       `json:"since,omitzero"` // the time of the earliest events that the run needs; zero if format 2 froze the run
	Checks *content.Checks `json:"checks,omitempty"`

	// Only results that were converted from incremental aggregates have the following fields.
	Unstratified   bool                      `json:"unstratified,omitempty"`     // the sums ignore changes of the treatment weights
	MissingPValues []stats.Number            `json:"missing_p_values,omitempty"` // of the goals without sums, for the multiple comparison correction
	Stop           *analysis.InterimAnalysis `json:"stop,omitempty"`             // the goals of a group sequential test at the stop
	LegacyAnalysis *analysis.InterimAnalysis `json:"legacy_analysis,omitempty"`  // the last interim analysis of format 3

	Through        time.Time `json:"-"` // the result includes everything that was committed before this time
	EventsArchived bool      `json:"-"`

	analyses []analysis.InterimAnalysis // from Compute, for Store
}

// Read returns the final result of e's run, or nil if the caller must read raw events for these settings. It returns an
// *experiment.InvalidError if those events have been archived.
func Read(ctx context.Context, v eventsql.View, e experiment.Experiment, settings content.Settings) (*Result, error) {
	r, err := load(ctx, v, e)
	if err != nil {
		return nil, fmt.Errorf("read the run's final result: %w", err)
	}
	if r == nil {
		return nil, checkEventsPresent(ctx, v, e)
	}
	if r.EventsArchived = r.Since.IsZero(); !r.EventsArchived { // Format 2 froze a run only when it archived its events.
		if r.EventsArchived, err = HasArchivedEvents(ctx, v.Tx, e, r.Since); err != nil {
			return nil, err
		}
	}
	setting := FindRawSetting(settings)
	if !r.EventsArchived && (setting != "" || !reflect.DeepEqual(r.Metrics, bareMetrics(e)) || len(r.Sums) < len(r.Metrics)) {
		return nil, nil //nolint:nilnil // nil means that the caller reads raw events
	}
	if setting != "" && settings.Afresh {
		return nil, r.RefuseWithoutEvents(ctx, v, e, setting, "recomputing the report needs raw events")
	}
	if setting != "" {
		return nil, r.RefuseWithoutEvents(ctx, v, e, setting, "needs raw events")
	}
	return r, nil
}

// Exists reports whether the run of e has a final result.
func Exists(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (bool, error) {
	if through, err := legacyThrough(ctx, tx, e); err != nil || through != nil {
		return through != nil, err
	}
	stored, err := loadStored(ctx, tx, e)
	return stored != nil, err
}

// load returns the latest final result of e's run in any format, or nil.
func load(ctx context.Context, v eventsql.View, e experiment.Experiment) (*Result, error) {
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
	out.Watermark, out.MovedOut, out.Checks, e.Metrics = r.Through.UTC(), r.EventsArchived, r.Checks, r.NamedMetrics(e)
	known, err := r.readAnalyses(ctx, tx, e)
	if err != nil {
		return nil, err
	}
	design := analysis.NewDesign(e, weights)
	return design, design.Fill(ctx, r.Source(), known, settings, out)
}

// readAnalyses returns the run's interim analyses. LegacyAnalysis is included if it was significant, or if there is no other analysis.
func (r *Result) readAnalyses(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (analysis.Interim, error) {
	known, err := interim.Read(ctx, tx, e)
	if r.EventsArchived {
		known.Stop = r.Stop
	}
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

// RefuseWithoutEvents returns the *experiment.InvalidError for a request that needs the archived events of a frozen run.
// field is the request field at fault, and problem is the start of the error's reason.
func (r *Result) RefuseWithoutEvents(ctx context.Context, v eventsql.View, e experiment.Experiment, field, problem string) error {
	if r.Since.IsZero() {
		return &experiment.InvalidError{Field: field, Reason: problem +
			": an earlier release of xpd archived the run's events, so only the default report is available, even after the events are restored"}
	}
	return refuseUntilRestored(ctx, v, e, r.Since, field, problem)
}

// refuseUntilRestored returns an *experiment.InvalidError that names the archived months between since and the end of the run.
// field and problem are as in RefuseWithoutEvents.
func refuseUntilRestored(ctx context.Context, v eventsql.View, e experiment.Experiment, since time.Time, field, problem string) error {
	names, err := v.ArchivedMonths(ctx, since, e.Run.StoppedAt.Add(time.Nanosecond)) // the end of the range is exclusive
	if err != nil {
		return err
	}
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(
		"%s: the events of %s are archived. The run needs every month from %s to %s. Restore all files of the missing months with xpd import archived. "+
			"Events that the retention setting has deleted exist only in backups and sinks",
		problem, names, months.Name(since), months.Name(e.Run.StoppedAt))}
}

// checkEventsPresent returns an *experiment.InvalidError if the run is archived or superseded, and its events have been
// archived. It is called when the run has no final result, for example because an earlier release stored none.
func checkEventsPresent(ctx context.Context, v eventsql.View, e experiment.Experiment) error {
	if !IsClosed(e) {
		return nil
	}
	missing, err := HasArchivedEvents(ctx, v.Tx, e, e.Run.StartedAt)
	if err == nil && missing {
		state := "is archived"
		if e.Run.Superseded {
			state = "has a later run"
		}
		err = refuseUntilRestored(ctx, v, e, e.Run.StartedAt, "experiment", state+", and its report needs raw events")
	}
	return err
}

// HasArchivedEvents reports whether any events between since and the end of e's run have been archived.
func HasArchivedEvents(ctx context.Context, tx pgx.Tx, e experiment.Experiment, since time.Time) (missing bool, err error) {
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $1 AND $2)`,
		months.Name(since), months.Name(e.Run.StoppedAt)).Scan(&missing)
	if err != nil {
		return false, fmt.Errorf("cannot check whether the run's events are archived: %w", err)
	}
	return missing, nil
}

// NeededSince returns the time of the earliest events that the metrics of e can use, for a run that began at start. The
// time includes the pre-exposure days that CUPED uses.
func NeededSince(e experiment.Experiment, start time.Time) time.Time {
	days := 0
	for _, m := range analysis.MetricsOf(e) {
		days = max(days, m.BaselineDays)
	}
	return start.Add(-content.DefaultTolerance).AddDate(0, 0, -days)
}

// bareMetrics returns the metrics of e without the fields that do not affect their sums, such as names.
func bareMetrics(e experiment.Experiment) []experiment.Metric {
	var out []experiment.Metric
	for _, m := range analysis.MetricsOf(e) {
		out = append(out, m.Bare())
	}
	return out
}
