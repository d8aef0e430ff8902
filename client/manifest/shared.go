package manifest

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/client"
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

// planMetrics plans the changes to shared metrics, which are defined once for all experiments. It records the resulting
// metrics in p.shared.
func (p *planner) planMetrics(ctx context.Context, want Set) (err error) {
	if len(want.Metrics)+len(want.Experiments) == 0 {
		return nil
	}
	if p.shared, err = p.c.SharedMetrics().List(ctx); err != nil {
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound && len(want.Metrics) == 0 { // an older xpd has no shared metrics
			return nil
		}
		return err
	}
	for _, m := range want.Metrics {
		i := slices.IndexFunc(p.shared, func(o experiment.SharedMetric) bool { return o.Key == m.Key })
		if i < 0 {
			i, p.shared = len(p.shared), append(p.shared, experiment.SharedMetric{})
		}
		old := p.shared[i]
		m.Version, m.UpdatedAt = old.Version, old.UpdatedAt
		p.addPutStep("metric "+m.Key, old.Version != 0, old, m, []string{"metric "}, func(ctx context.Context) ([]string, error) {
			_, err := p.c.SharedMetrics().Put(ctx, m, old.Version)
			return nil, err
		})
		if p.shared[i] = m; len(differences(old, m)) > 0 {
			p.shared[i].Version++
		}
	}
	return nil
}

// buildRevision returns the definition to send in order to change old into d, and the definition that the cluster will then
// store. It keeps the default metrics that the experiment already has, which files need not list.
func (p *planner) buildRevision(old client.Experiment, d experiment.Definition) (send, stored experiment.Definition) {
	var defaults []experiment.SharedMetric
	for _, m := range old.Metrics {
		if m.Shared && slices.ContainsFunc(p.shared, func(s experiment.SharedMetric) bool { return s.Key == m.Key && s.Default }) {
			defaults = append(defaults, experiment.SharedMetric{Metric: m, Version: m.SharedVersion, Default: true})
		}
	}
	if send = d.WithDefaults(defaults); send.Slots == nil {
		send.Slots = []experiment.SlotRange{} // match the cluster's form, or the plan would always show a difference
	}
	previous := experiment.Experiment{Definition: old.Definition}
	if old.Run != nil {
		previous.Run = &experiment.Run{}
	}
	stored, err := send.WithShared(p.shared, &previous)
	if err != nil {
		return send, send // the cluster will report the error
	}
	return send, stored
}
