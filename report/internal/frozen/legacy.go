package frozen

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/stats"
)

// Releases 0.2 to 0.4 stored final results as incremental aggregates, in the tables whose names start with "kept_". This file reads
// them until DropAggregates has converted them.

// legacySpec is the content of kept_run.scope.
type legacySpec struct {
	// Form is the version of the aggregates. Version 1 omitted metrics with a window, version 4 added strata, and version 5 added
	// the column paired.
	Form     int                       `json:"form"`
	Metrics  []experiment.Metric       `json:"metrics"`
	Planned  int64                     `json:"planned"`
	Strata   analysis.Strata           `json:"strata"`
	Look     *analysis.InterimAnalysis `json:"look"`
	Since    time.Time                 `json:"since"`
	Problems map[string]string         `json:"problems"`
	Lost     []stats.Number            `json:"lost"`
	Stop     *analysis.InterimAnalysis `json:"stop"`
}

// HasAggregates reports whether the tables of the incremental aggregates exist. Unlike to_regclass, the query uses the
// transaction's snapshot, so the tables never seem gone before their converted results are visible.
func HasAggregates(ctx context.Context, tx pgx.Tx) (exist bool, err error) {
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_class WHERE relname = 'kept_run' AND relnamespace = current_schema()::regnamespace)`).Scan(&exist)
	return exist, err
}

// legacyThrough returns the time of the run's frozen aggregates, or nil if there are none.
func legacyThrough(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (through *time.Time, err error) {
	if exist, err := HasAggregates(ctx, tx); err != nil || !exist || e.Run.StoppedAt.IsZero() {
		return nil, err
	}
	err = tx.QueryRow(ctx, `SELECT max(through) FROM kept_run WHERE run_id = $1 AND frozen`, e.Run.ID).Scan(&through)
	return through, err
}

func readLegacySpec(ctx context.Context, tx pgx.Tx, run int32) (spec legacySpec, err error) {
	var text []byte
	if err := tx.QueryRow(ctx, `SELECT scope FROM kept_run WHERE run_id = $1`, run).Scan(&text); err != nil {
		return spec, err
	}
	err = json.Unmarshal(text, &spec) //nolint:musttag // Stored interim analyses use the Go field names.
	return spec, err
}

// readLegacy converts the frozen aggregates of a run.
func readLegacy(ctx context.Context, v eventsql.View, e experiment.Experiment, through time.Time) (*Result, error) {
	spec, err := readLegacySpec(ctx, v.Tx, e.Run.ID)
	if err != nil {
		return nil, err
	}
	r := &Result{
		Recording: analysis.Recording{Strata: spec.Strata, Metrics: spec.Metrics},
		Through:   through, Since: spec.Since, Unstratified: spec.Form < 4, MissingPValues: spec.Lost, Stop: spec.Stop, LegacyAnalysis: spec.Look,
	}
	if err := v.Tx.QueryRow(ctx, `SELECT (SELECT found FROM kept_check WHERE run_id = $1)`, e.Run.ID).Scan(&r.Checks); err != nil {
		return nil, err
	}
	s := legacySource{eventsql.NewScope(v.OnPostgreSQL(), *e.Run, content.Settings{}, through).Stratified(spec.Strata), spec}
	s.Totals = s.totalsSQL
	r.Counts, r.Sums, err = analysis.Record(ctx, s, e, slices.DeleteFunc(slices.Clone(spec.Metrics), s.IsMissing))
	return r, err
}

// legacySource implements the part of analysis.Source that analysis.Record needs.
type legacySource struct {
	eventsql.Scope

	spec legacySpec
}

// CountsOpenWindows implements analysis.StoredSource. The aggregates of a funnel include all units.
func (legacySource) CountsOpenWindows(m experiment.Metric) bool { return m.Kind.Traits().Steps }

// WeighsByExposure implements analysis.StoredSource.
func (legacySource) WeighsByExposure(experiment.Metric) bool { return true }

func (s legacySource) waitsForWindow(m experiment.Metric) bool {
	return m.Window != nil && !s.CountsOpenWindows(m)
}

func (s legacySource) IsMissing(m experiment.Metric) bool {
	hasOddWindow := s.waitsForWindow(m) && (s.spec.Form == 1 || analysis.Hours(m.Window.ToHours)%time.Hour != 0)
	return !m.Kind.Traits().Known() || m.Kind.Traits().Quantile || hasOddWindow
}

func (s legacySource) NeverReceived(_ context.Context, m experiment.Metric) (string, error) {
	return s.spec.Problems[m.Key], nil
}

// ExplainFilter has no explanation, because the stored totals have no properties.
func (legacySource) ExplainFilter(context.Context, experiment.Metric) (string, error) { return "", nil }

func (s legacySource) Counts(ctx context.Context) ([]analysis.Count, error) {
	return s.countBefore(ctx, nil)
}

func (s legacySource) Mature(ctx context.Context, window time.Duration) ([]analysis.Count, error) {
	return s.countBefore(ctx, s.findFirstOpenHour(window))
}

// findFirstOpenHour returns the time from which the stored hours of exposure have open windows. The last microsecond before Scope.WindowCutoff
// can begin an hour, whose later units have open windows.
func (s legacySource) findFirstOpenHour(window time.Duration) *time.Time {
	return new(s.WindowCutoff(window).Add(-time.Microsecond))
}

func (s legacySource) countBefore(ctx context.Context, cutoff *time.Time) ([]analysis.Count, error) {
	rows, _ := s.Tx.Query(ctx, `
SELECT treatment, version, sum(assigned), sum(exposed), sum(late), sum(conflicting), sum(excluded)
FROM kept_count
WHERE run_id = $1 AND property = '' AND hour < coalesce($2::timestamptz, 'infinity')
GROUP BY 1, 2 ORDER BY 1, 2`, s.Run, cutoff) // CollectRows returns the error.
	return pgx.CollectRows(rows, pgx.RowToStructByPos[analysis.Count])
}

// locate returns the number under which m is stored, and the hour of exposure from which its units do not count, if any.
func (s legacySource) locate(m experiment.Metric) (number int, cutoff *time.Time) {
	if s.waitsForWindow(m) {
		cutoff = s.findFirstOpenHour(analysis.Hours(m.Window.ToHours))
	}
	return slices.IndexFunc(s.spec.Metrics, func(o experiment.Metric) bool { return o.Key == m.Key }), cutoff
}

func (s legacySource) totalsSQL(q *eventsql.Query, m experiment.Metric) string {
	number, cutoff := s.locate(m)
	return `SELECT *, 0 AS period FROM kept_total
	WHERE run_id = $1 AND metric = ` + q.Arg(number, "smallint") + ` AND hour < coalesce(` + q.Arg(cutoff, "timestamptz") + `, 'infinity')`
}

// Sums reads kept_sum. That table ignores quantile caps, so the sums of such a metric come from the totals of each unit.
func (s legacySource) Sums(ctx context.Context, m experiment.Metric, caps analysis.Caps) ([]analysis.SumsRow, error) {
	number, cutoff := s.locate(m)
	rows, _ := s.Tx.Query(ctx, `
SELECT treatment, nullif(currency, ''), sum(counted), sum(converted), sum(capped), sum(sum)::text, sum(squares)::text,
	sum(others), sum(alone), sum(other)::text, sum(other_squares)::text, sum(products)::text, sum(paired)::text,
	sum(before_exposure), sum(after_stop), sum(without_value), sum(corrected), sum(cancelled), sum(without_order), sum(out_of_range),
	sum(volume), sum(unsigned), '{}'::jsonb AS history
FROM kept_sum
WHERE run_id = $1 AND property = '' AND metric = $2 AND hour < coalesce($3::timestamptz, 'infinity')
GROUP BY treatment, currency ORDER BY treatment, currency COLLATE "C"`, s.Run, number, cutoff) // CollectRows returns the error.
	sums, err := pgx.CollectRows(rows, pgx.RowToStructByPos[analysis.SumsRow])
	if err == nil && m.CapQuantile != 0 && len(caps) > 0 {
		sums, err = s.readCappedSums(ctx, m, caps, sums)
	}
	for i := range sums {
		if s.spec.Form < 5 {
			sums[i].Paired = ""
		}
	}
	return sums, err
}

func (s legacySource) readCappedSums(ctx context.Context, m experiment.Metric, caps analysis.Caps, stored []analysis.SumsRow) ([]analysis.SumsRow, error) {
	uncapped, err := s.Scope.Sums(ctx, m, nil)
	if err != nil {
		return nil, err
	}
	describe := func(rows []analysis.SumsRow) (out []string) {
		for _, r := range rows {
			if sum, ok := new(big.Rat).SetString(r.Sum); ok && r.Counted > 0 {
				out = append(out, fmt.Sprint(r.Treatment, r.CurrencyCode(), r.Counted, sum))
			}
		}
		return out
	}
	if !slices.Equal(describe(uncapped), describe(stored)) {
		return nil, errors.New("the tables kept_total and kept_sum disagree")
	}
	return s.Scope.Sums(ctx, m, caps)
}
