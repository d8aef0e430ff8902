package report

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/sourcehealth"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// The warnings about data sources are added when a result is served, and are never stored. They therefore also apply to stored
// results, and end with their cause. Share links show the warnings, so the text names no feed, database or content of a row.

// sourceTrouble is the phrase for these warnings in a summary.
const sourceTrouble = "data may be missing"

// experimentLister is an optional method of Options.Experiments.
type experimentLister interface {
	Experiments(ctx context.Context) ([]experiment.Experiment, error)
}

func (r *Reporter) listSourceProblems(ctx context.Context) []sourcehealth.Problem {
	if r.o.SourceProblems == nil {
		return nil
	}
	return r.o.SourceProblems(ctx)
}

// warnOfSources returns the warnings for a result with the settings s on the experiment with the given key.
func (r *Reporter) warnOfSources(ctx context.Context, key string, s Settings) ([]string, error) {
	problems := r.listSourceProblems(ctx)
	if len(problems) == 0 {
		return nil, nil
	}
	e, err := r.loadRun(ctx, key, s.Run)
	if err != nil {
		return nil, err
	}
	return describeSourceProblems(r.selectSourceProblems(ctx, problems, e, s)), nil
}

// warnOfHoldoutSources returns the warnings for a holdout report, which needs no exposures.
func (r *Reporter) warnOfHoldoutSources(ctx context.Context, out Report) []string {
	e := experiment.Experiment{Run: &experiment.Run{StartedAt: out.StartedAt}}
	if out.StoppedAt != nil {
		e.Run.StoppedAt = *out.StoppedAt
	}
	for _, m := range out.Metrics {
		if m.DefinedAs != nil {
			e.Metrics = append(e.Metrics, *m.DefinedAs)
		}
	}
	return describeSourceProblems(r.selectSourceProblems(ctx, r.listSourceProblems(ctx), e, Settings{}))
}

// addSourceWarnings does not change the arrays of out, which concurrent requests share.
func addSourceWarnings(out *Report, warnings []string) {
	if len(warnings) > 0 {
		out.SourceWarnings, out.Warnings = warnings, slices.Concat(out.Warnings, warnings)
	}
}

// addSourceTrouble adds sourceTrouble to g, which summarizes the run of e, if one of the problems affects that run.
func (r *Reporter) addSourceTrouble(ctx context.Context, problems []sourcehealth.Problem, e experiment.Experiment, g *content.Gist) {
	if e.Run != nil && len(r.selectSourceProblems(ctx, problems, e, Settings{})) > 0 {
		g.Troubles = append(g.Troubles, sourceTrouble)
	}
}

// addSourceTroubles is addSourceTrouble for the summaries of many experiments.
func (r *Reporter) addSourceTroubles(ctx context.Context, summaries []content.Gist) error {
	problems := r.listSourceProblems(ctx)
	lister, ok := r.o.Experiments.(experimentLister)
	if len(problems) == 0 || !ok {
		return nil
	}
	experiments, err := lister.Experiments(ctx)
	byKey := map[string]experiment.Experiment{}
	for _, e := range experiments {
		byKey[e.Key] = e
	}
	for i, g := range summaries {
		r.addSourceTrouble(ctx, problems, byKey[g.Experiment], &summaries[i])
	}
	return err
}

// selectSourceProblems returns the problems whose rows can count in a result on the run of e.
func (r *Reporter) selectSourceProblems(ctx context.Context, problems []sourcehealth.Problem, e experiment.Experiment, s Settings) []sourcehealth.Problem {
	var eventTypes []string
	for _, m := range analysis.MetricsOf(e) {
		eventTypes = append(eventTypes, analysis.EventTypesOf(m)...)
	}
	end := listInputs(*e.Run, s)[0].Until
	var start time.Time // read on demand
	return slices.DeleteFunc(slices.Clone(problems), func(p sourcehealth.Problem) bool {
		needed := eventTypes
		if p.IsExposure {
			needed = []string{e.Key}
		}
		isNeeded := len(p.Subjects) == 0 || slices.ContainsFunc(p.Subjects, func(subject string) bool { return slices.Contains(needed, subject) })
		if !isNeeded || p.IsExposure && e.Key == "" || !end.IsZero() && p.Since.After(end) {
			return true
		}
		if p.Until.IsZero() || !p.Until.Before(e.Run.StartedAt) {
			return false
		}
		if start.IsZero() {
			start = r.estimateDataStart(ctx, *e.Run).Add(-analysis.Tolerance(s))
		}
		return p.Until.Before(start)
	})
}

// estimateDataStart returns the start of a run, or about the time of its first exposure if imported exposures precede the start.
func (r *Reporter) estimateDataStart(ctx context.Context, run experiment.Run) time.Time {
	var first *time.Time
	err := pgtx.Read(ctx, r.o.DB, func(ctx context.Context, tx pgx.Tx) error {
		pace, err := eventsql.Pace(ctx, eventsql.View{Tx: tx}, run.ID, r.o.Now())
		first = pace.First
		return err
	})
	if err != nil || first == nil {
		return run.StartedAt
	}
	return earlierLimit(run.StartedAt, *first)
}

// describeSourceProblems returns one warning for each kind among the problems.
func describeSourceProblems(problems []sourcehealth.Problem) (warnings []string) {
	rows := make(map[sourcehealth.Kind]int64)
	for _, p := range problems {
		rows[p.Kind] += p.Rows
	}
	add := func(kind sourcehealth.Kind, cause, advice string) {
		if _, ok := rows[kind]; ok {
			warnings = append(warnings, "Data may be missing, because "+cause+". If one treatment lacks more data than another, the result is biased. "+advice+".")
		}
	}
	add(sourcehealth.TrackingRejected, "SQL tracking has rejected "+words.CountNoun(rows[sourcehealth.TrackingRejected], "row")+" that this result may need",
		"Ask your database administrator to correct the rows in the table xpd.rejected and queue them again, or to delete them")
	add(sourcehealth.TrackingStalled, "the rows of SQL tracking are not being stored in time", "Ask your database administrator to run pgctl doctor")
	add(sourcehealth.FeedRejected, "feeds have rejected "+words.CountNoun(rows[sourcehealth.FeedRejected], "row")+" that this result may need",
		"Find the feed with xpd feed list, and correct the rows with xpd feed rejects and xpd feed retry")
	add(sourcehealth.FeedStalled, "a feed that this result may need is stopped, failing or late", "Run xpd feed list to see the reason")
	return warnings
}
