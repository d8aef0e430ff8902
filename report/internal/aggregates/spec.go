package aggregates

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// breakdown lists the dimensions by which aggregates are grouped: the dimensions that users requested, and the strata,
// which are the periods between changes of the treatment weights.
type breakdown struct {
	By   []string `json:"by,omitempty"`   // event properties
	Days int      `json:"days,omitempty"` // number of days after exposure

	Strata analysis.Strata           `json:"strata,omitempty"`
	Look   *analysis.InterimAnalysis `json:"look,omitempty"` // the run's last interim analysis, if an earlier release stored it
}

// aggregateSpec describes what a run's aggregates were computed for. It is stored in kept_run.scope. Aggregates with a
// different spec cannot be used.
type aggregateSpec struct {
	Form    int                 `json:"form"` // format version; see currentFormat
	Metrics []experiment.Metric `json:"metrics"`
	Planned int64               `json:"planned,omitempty"` // planned number of units
	Stopped time.Time           `json:"stopped"`           // when the run stopped; zero while it continues
	breakdown

	// The following fields are set only for a frozen run, whose aggregates are final (see Freeze).
	Since    time.Time                 `json:"since,omitzero"`     // time of the earliest events that the run needs
	Problems map[string]string         `json:"problems,omitempty"` // explanations for metrics without events, by metric key
	Lost     []stats.Number            `json:"lost,omitempty"`     // p-values, for all treatments, of the goals that have no aggregates
	Stop     *analysis.InterimAnalysis `json:"stop,omitempty"`     // the goals of a group sequential test when the run stopped
}

// currentFormat is the format version of the aggregates. It increases whenever the same events produce different
// aggregates. The earlier versions had these limits:
//
//   - 1 had no aggregates for metrics with a window.
//   - 2 counted out-of-range numbers and did not distinguish events from servers and from browsers.
//   - 3 resolved an order's total by timestamps alone, and had no strata.
//   - 4 did not distinguish new units from units with pre-exposure data.
const currentFormat = 5

func newSpec(e experiment.Experiment, dimensions breakdown) aggregateSpec {
	return aggregateSpec{Form: currentFormat, Metrics: bareMetrics(e), Planned: e.PlannedUnits, Stopped: e.Run.StoppedAt.UTC(), breakdown: dimensions}
}

// bareMetrics returns the metrics of e without the fields that do not affect aggregates, such as names.
func bareMetrics(e experiment.Experiment) []experiment.Metric {
	var out []experiment.Metric
	for _, m := range analysis.MetricsOf(e) {
		out = append(out, m.Bare())
	}
	return out
}

func (s aggregateSpec) encode() (string, error) {
	text, err := json.Marshal(s) //nolint:musttag // stored data uses the Go field names for the counts of an interim analysis
	if err != nil {
		return "", fmt.Errorf("encode the description of the incremental aggregates: %w", err)
	}
	return string(text), nil
}

func parseSpec(text string) (s aggregateSpec, err error) {
	if text == "" { // the aggregates have not been built yet
		return s, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil { //nolint:musttag // see encode
		return s, fmt.Errorf("decode the stored description of the incremental aggregates: %w", err)
	}
	return s, nil
}

// legacyAnalysis returns the interim analysis that an earlier release stored, or nil if e's plan or metrics have changed
// since.
func (s aggregateSpec) legacyAnalysis(e experiment.Experiment) *analysis.InterimAnalysis {
	if s.Planned != e.PlannedUnits || !reflect.DeepEqual(s.Metrics, bareMetrics(e)) {
		return nil
	}
	return s.Look
}

// isAggregatable reports whether m can be aggregated incrementally. That is not possible for unknown kinds, quantiles
// and windows whose length is not a multiple of an hour.
func isAggregatable(m experiment.Metric) bool {
	return m.Kind.Traits().Known() && !m.Kind.Traits().Quantile && (!analysis.WaitsForWindow(m) || analysis.Hours(m.Window.ToHours)%time.Hour == 0)
}

// unsupportedSetting returns the name of a setting that aggregates cannot serve, or "".
func unsupportedSetting(settings content.Settings) string {
	switch {
	case settings.Afresh: // the user asked to recompute the report from raw events
		return "afresh"
	case settings.AsOf != nil:
		return "as_of"
	case settings.AfterStop != 0:
		return "after_stop_seconds"
	case settings.Conflicting:
		return "conflicting"
	case analysis.Tolerance(settings) != content.DefaultTolerance:
		return "tolerance_seconds"
	}
	return ""
}
