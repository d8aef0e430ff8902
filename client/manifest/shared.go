package manifest

import (
	"cmp"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfilter"
)

func (r *reader) readMetric(node *yaml.Node) {
	var m experiment.SharedMetric
	if err := decode(node, &m, func() error { return cmp.Or(m.Validate(), checkFilter(node), r.validateFilters("", m.Metric)) }); err != nil {
		r.addError(node, err)
	} else if r.declare("metric", m.Key, node) {
		r.set.Metrics = append(r.set.Metrics, m)
	}
}

// validateFilters checks the rules of m's filters. prefix precedes the name of the field in an error.
func (r *reader) validateFilters(prefix string, m experiment.Metric) error {
	for _, f := range m.Filters() {
		if err := r.validateRule(prefix+f.Field, f.Rule); err != nil {
			return err
		}
		if _, err := eventfilter.Parse(f.Rule); err != nil {
			return &experiment.InvalidError{Field: prefix + f.Field, Reason: err.Error()}
		}
	}
	return nil
}
