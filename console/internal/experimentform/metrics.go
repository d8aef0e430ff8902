package experimentform

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/metricform"
	"github.com/xpd-platform/xpd/experiment"
)

// MetricForms returns the metrics of the form.
func (p *formPage) MetricForms() []metricform.Inputs {
	out := make([]metricform.Inputs, len(p.Metrics))
	for i, m := range p.Metrics {
		f := metricform.Inputs{Draft: m, Errors: &p.Errors, Choices: p.Choices, At: fmt.Sprintf("metrics[%d].", i)}
		if m.Shared {
			f.Is = p.resolveShared(m)
			if newer, ok := f.Is.Newer(p.shared); ok {
				f.Newer = &newer
			}
			f.Default = p.Was == nil && slices.ContainsFunc(p.shared, func(s experiment.SharedMetric) bool { return s.Key == m.Key && s.Default })
		}
		out[i] = f
	}
	return out
}

// resolveShared returns the definition that a shared metric in the form currently refers to.
func (p *formPage) resolveShared(m metricform.Draft) experiment.Metric {
	var stored *experiment.Experiment
	if p.Was != nil {
		stored = &experiment.Experiment{Definition: p.Was.Definition}
		if p.Ran() {
			stored.Run = &experiment.Run{}
		}
	}
	named := experiment.Metric{Key: m.Key, Shared: true, SharedVersion: m.Version}
	d, err := experiment.Definition{Metrics: []experiment.Metric{named}}.WithShared(p.shared, stored)
	if err != nil {
		return named // the metric was deleted, which saving will report
	}
	return d.Metrics[0]
}

// Unused returns the shared metrics that the form does not include.
func (p *formPage) Unused() []experiment.SharedMetric {
	return slices.DeleteFunc(slices.Clone(p.shared), func(s experiment.SharedMetric) bool {
		return slices.ContainsFunc(p.Metrics, func(m metricform.Draft) bool { return m.Shared && m.Key == s.Key })
	})
}

// handleSharedMetricButton handles a button that adds the shared metric with the key chosen, or that turns a shared metric
// into the experiment's own metric. It returns false for any other button.
func (p *formPage) handleSharedMetricButton(button, chosen string) bool {
	verb, index, _ := strings.Cut(button, " ")
	i, _ := strconv.Atoi(index) // 0 for a button without an index
	switch {
	case verb == "add-shared":
		for _, s := range p.Unused() {
			if s.Key == chosen {
				p.Metrics = append(p.Metrics, metricform.DraftOf(s.Taken())) // Taken returns the experiment's copy of the shared metric
			}
		}
	case verb == "own-metric" && i >= 0 && i < len(p.Metrics):
		own := metricform.DraftOf(p.resolveShared(p.Metrics[i]))
		own.Shared, own.Role, own.Margin = false, p.Metrics[i].Role, p.Metrics[i].Margin
		p.Metrics[i] = own
	default:
		return false
	}
	return true
}

// addDefaults adds the default shared metrics that a new experiment lacks.
func (d *draft) addDefaults(shared []experiment.SharedMetric) {
	for _, s := range shared {
		has := func(m metricform.Draft) bool {
			return forms.KeyAndName{Key: m.Key, Name: m.Name}.Normalized().Key == s.Key
		}
		if s.Default && !slices.ContainsFunc(d.Metrics, has) {
			d.Metrics = append(d.Metrics, metricform.DraftOf(s.Taken()))
		}
	}
}
