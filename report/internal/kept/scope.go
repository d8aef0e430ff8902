package kept

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// breakdown is what is told apart: what people asked for, and what the weights make necessary.
type breakdown struct {
	By   []string `json:"by,omitempty"`   // properties
	Days int      `json:"days,omitempty"` // since the exposure

	Strata analysis.Strata `json:"strata,omitempty"`
	Look   *analysis.Look  `json:"look,omitempty"` // the last of a planned run
}

// scope is what sums are kept for. Those of another one are of no use.
type scope struct {
	Form    int                 `json:"form"` // grows when the same events come to something else
	Metrics []experiment.Metric `json:"metrics"`
	Planned int64               `json:"planned,omitempty"` // units
	Stopped time.Time           `json:"stopped"`
	breakdown

	// Of a frozen run.
	Since    time.Time         `json:"since,omitzero"`     // from when on events matter to it
	Problems map[string]string `json:"problems,omitempty"` // of metrics
	Lost     []stats.Number    `json:"lost,omitempty"`     // p-values of the goals that have no sums, by all treatments
}

// form is 1 where there are no sums for metrics with a window, 2 where numbers out of
// range count and senders are not told apart, 3 where clocks alone decide what an order comes to
// and there are no strata, and 4 where nothing tells new units from those with a past.
const form = 5

func newScope(e experiment.Experiment, by breakdown) scope {
	return scope{Form: form, Metrics: bareMetrics(e), Planned: e.PlannedUnits, Stopped: e.Run.StoppedAt.UTC(), breakdown: by}
}

// bareMetrics leaves out what changes no sum, such as names.
func bareMetrics(e experiment.Experiment) []experiment.Metric {
	var out []experiment.Metric
	for _, m := range analysis.MetricsOf(e) {
		out = append(out, m.Bare())
	}
	return out
}

func (s scope) text() (string, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return "", fmt.Errorf("write down what sums are for: %w", err)
	}
	return string(text), nil
}

func parseScope(text string) (s scope, err error) {
	if text == "" { // not worked out yet
		return s, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return s, fmt.Errorf("read what sums are for: %w", err)
	}
	return s, nil
}

// keepable reports whether the sums of m only change with events, and not with each other.
func keepable(m experiment.Metric) bool {
	return m.Kind.Traits().Known() && !m.Kind.Traits().Quantile && (!analysis.WaitsForWindow(m) || analysis.Hours(m.Window.ToHours)%time.Hour == 0)
}

// readsEvents names the setting that no sums are kept for, or returns "".
func readsEvents(by content.Settings) string {
	switch {
	case by.Afresh:
		return "afresh"
	case by.AsOf != nil:
		return "as_of"
	case by.AfterStop != 0:
		return "after_stop_seconds"
	case by.Conflicting:
		return "conflicting"
	case analysis.Tolerance(by) != content.DefaultTolerance:
		return "tolerance_seconds"
	}
	return ""
}
