package analysis

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Goal records everything that a Source returned for one goal metric, so that an interim analysis can be recomputed
// without events. Mature counts the units whose metric window had ended, and Caps has the winsorization caps. Problem
// explains that no event of the metric's type was ever received, or is empty.
type Goal struct {
	Mature    []Count                `json:"mature,omitzero"`
	Caps      Caps                   `json:"caps,omitempty"`
	Rows      []SumsRow              `json:"rows,omitempty"`
	Quantiles map[int16]CellQuantile `json:"quantiles,omitempty"`
	Problem   string                 `json:"problem,omitempty"`

	UnmatchedFilter string `json:"unmatched_filter,omitempty"` // the result of ExplainFilter

	MoneyQuantiles map[string]map[int16]CellQuantile `json:"money_quantiles,omitempty"` // by currency; replaces Quantiles for money

	LimitsStrata bool `json:"limits_strata,omitempty"` // false if an earlier release recorded the goal; see StoredSource
}

// quantilesIn returns the quantiles in a currency, by cell.
func (g Goal) quantilesIn(currency string) map[int16]CellQuantile {
	if currency == "" {
		return g.Quantiles
	}
	return g.MoneyQuantiles[currency]
}

// countsOpenWindows reports whether an earlier release recorded g for a funnel. Such a record includes all units, and has no Mature.
func (g Goal) countsOpenWindows(m experiment.Metric) bool {
	return m.Kind.Traits().Steps && g.Mature == nil
}

// StoredSource is implemented by each Source that can return aggregates of an earlier release.
type StoredSource interface {
	// CountsOpenWindows reports whether the sums of m include the units whose metric window had not ended.
	CountsOpenWindows(m experiment.Metric) bool
	// WeighsByExposure reports whether the result of m keeps the earlier weights of strata, which ignore how many units have data.
	WeighsByExposure(m experiment.Metric) bool
}

func weighsByExposure(s Source, m experiment.Metric) bool {
	stored, ok := s.(StoredSource)
	return ok && stored.WeighsByExposure(m)
}

func countsOpenWindows(s Source, m experiment.Metric) bool {
	stored, ok := s.(StoredSource)
	return ok && stored.CountsOpenWindows(m)
}

// recordingSource is a Source that records its results for one goal.
type recordingSource struct {
	Source

	goal *Goal
}

func (n recordingSource) CountsOpenWindows(m experiment.Metric) bool {
	return countsOpenWindows(n.Source, m)
}

func (n recordingSource) WeighsByExposure(experiment.Metric) bool { return !n.goal.LimitsStrata }

func (n recordingSource) Mature(ctx context.Context, window time.Duration) ([]Count, error) {
	units, err := n.Source.Mature(ctx, window)
	n.goal.Mature = append([]Count{}, units...) // Never nil; see Goal.countsOpenWindows.
	return units, err
}

func (n recordingSource) Caps(ctx context.Context, m experiment.Metric, exposed int64) (_ Caps, err error) {
	n.goal.Caps, err = n.Source.Caps(ctx, m, exposed)
	return n.goal.Caps, err
}

func (n recordingSource) Sums(ctx context.Context, m experiment.Metric, caps Caps) (_ []SumsRow, err error) {
	n.goal.Rows, err = n.Source.Sums(ctx, m, caps)
	return n.goal.Rows, err
}

func (n recordingSource) Quantiles(ctx context.Context, m experiment.Metric, currency string) (map[int16]CellQuantile, error) {
	quantiles, err := n.Source.Quantiles(ctx, m, currency)
	if n.goal.quantilesIn(currency) == nil {
		n.goal.MoneyQuantiles[currency] = map[int16]CellQuantile{}
	}
	maps.Copy(n.goal.quantilesIn(currency), quantiles)
	return quantiles, err
}

func (n recordingSource) NeverReceived(ctx context.Context, m experiment.Metric) (_ string, err error) {
	n.goal.Problem, err = n.Source.NeverReceived(ctx, m)
	return n.goal.Problem, err
}

func (n recordingSource) ExplainFilter(ctx context.Context, m experiment.Metric) (_ string, err error) {
	n.goal.UnmatchedFilter, err = n.Source.ExplainFilter(ctx, m)
	return n.goal.UnmatchedFilter, err
}

// replaySource is a Source that returns the results recorded in a Goal.
type replaySource struct {
	Source

	goal Goal
}

func (replaySource) IsMissing(experiment.Metric) bool { return false }

func (r replaySource) CountsOpenWindows(m experiment.Metric) bool { return r.goal.countsOpenWindows(m) }

func (r replaySource) WeighsByExposure(experiment.Metric) bool { return !r.goal.LimitsStrata }

func (r replaySource) Mature(context.Context, time.Duration) ([]Count, error) {
	return r.goal.Mature, nil
}

func (r replaySource) Caps(context.Context, experiment.Metric, int64) (Caps, error) {
	return r.goal.Caps, nil
}

func (r replaySource) Sums(context.Context, experiment.Metric, Caps) ([]SumsRow, error) {
	return r.goal.Rows, nil
}

func (r replaySource) Quantiles(_ context.Context, _ experiment.Metric, currency string) (map[int16]CellQuantile, error) {
	return r.goal.quantilesIn(currency), nil
}

func (r replaySource) NeverReceived(context.Context, experiment.Metric) (string, error) {
	return r.goal.Problem, nil
}

func (r replaySource) ExplainFilter(context.Context, experiment.Metric) (string, error) {
	return r.goal.UnmatchedFilter, nil
}

// Recording holds the result of Record. Its JSON form is stored.
type Recording struct {
	Strata  Strata              `json:"strata,omitempty"`
	Metrics []experiment.Metric `json:"metrics"`
	Counts  []Count             `json:"counts"`
	Sums    map[string]Goal     `json:"sums"` // by metric key
}

// Source returns a Source for the recorded metrics. It has no segments and no days.
func (r Recording) Source() Source { return recordedSource{r} }

type recordedSource struct{ r Recording }

func (s recordedSource) Strata() Strata                          { return s.r.Strata }
func (s recordedSource) Counts(context.Context) ([]Count, error) { return s.r.Counts, nil }

func (s recordedSource) IsMissing(m experiment.Metric) bool {
	_, ok := s.r.Sums[m.Key]
	return !ok
}

func (s recordedSource) CountsOpenWindows(m experiment.Metric) bool {
	return s.r.Sums[m.Key].countsOpenWindows(m)
}

func (s recordedSource) WeighsByExposure(m experiment.Metric) bool {
	return !s.r.Sums[m.Key].LimitsStrata
}

func (s recordedSource) Mature(_ context.Context, window time.Duration) ([]Count, error) {
	for _, m := range s.r.Metrics {
		if !s.IsMissing(m) && m.Window != nil && !s.CountsOpenWindows(m) && Hours(m.Window.ToHours) == window {
			return s.r.Sums[m.Key].Mature, nil
		}
	}
	return nil, fmt.Errorf("no recorded metric has a window of %v", window)
}

func (s recordedSource) Caps(_ context.Context, m experiment.Metric, _ int64) (Caps, error) {
	return s.r.Sums[m.Key].Caps, nil
}

func (s recordedSource) Sums(_ context.Context, m experiment.Metric, _ Caps) ([]SumsRow, error) {
	return s.r.Sums[m.Key].Rows, nil
}

func (s recordedSource) Quantiles(_ context.Context, m experiment.Metric, currency string) (map[int16]CellQuantile, error) {
	return s.r.Sums[m.Key].quantilesIn(currency), nil
}

func (s recordedSource) NeverReceived(_ context.Context, m experiment.Metric) (string, error) {
	return s.r.Sums[m.Key].Problem, nil
}

func (s recordedSource) ExplainFilter(_ context.Context, m experiment.Metric) (string, error) {
	return s.r.Sums[m.Key].UnmatchedFilter, nil
}

func (recordedSource) Segments(context.Context, string) ([]Segment, error) { return nil, nil }
func (recordedSource) OfSegment(string, Segment) Source                    { return recordedSource{} }

func (recordedSource) OnDay(int) Source { return recordedSource{} }
