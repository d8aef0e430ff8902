package manifest

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func (r *reader) metric(node *yaml.Node) {
	var m experiment.SharedMetric
	if err := decode(node, &m, func() error { return m.Validate() }); err != nil {
		r.refuse(node, err)
	} else if r.declare("metric", m.Key, node) {
		r.set.Metrics = append(r.set.Metrics, m)
	}
}

// metrics plans the shared ones, and notes what all of them are once that is done.
func (p *planner) metrics(ctx context.Context, want Set) (err error) {
	if len(want.Metrics)+len(want.Experiments) == 0 {
		return nil
	}
	if p.shared, err = client.SharedMetrics(ctx, p.c); err != nil {
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound && len(want.Metrics) == 0 { // an older xpd shares none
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
		p.put("metric "+m.Key, old.Version != 0, old, m, []string{"metric "}, func(ctx context.Context) ([]string, error) {
			_, err := client.PutSharedMetric(ctx, p.c, m, old.Version)
			return nil, err
		})
		if p.shared[i] = m; len(differences(old, m)) > 0 {
			p.shared[i].Version++
		}
	}
	return nil
}

// revision returns what to send for old to become d, and what it is then. It keeps the metrics that
// it began with by default, which no file needs to name.
func (p *planner) revision(old client.Experiment, d experiment.Definition) (send, then experiment.Definition) {
	var began []experiment.SharedMetric
	for _, m := range old.Metrics {
		if m.Shared && slices.ContainsFunc(p.shared, func(s experiment.SharedMetric) bool { return s.Key == m.Key && s.Default }) {
			began = append(began, experiment.SharedMetric{Metric: m, Version: m.SharedVersion, Default: true})
		}
	}
	if send = d.WithDefaults(began); send.Slots == nil {
		send.Slots = []experiment.SlotRange{} // as the cluster has it, or the two would differ for ever
	}
	was := experiment.Experiment{Definition: old.Definition}
	if old.Run != nil {
		was.Run = &experiment.Run{}
	}
	then, err := send.WithShared(p.shared, &was)
	if err != nil {
		return send, send // the cluster will say what is wrong
	}
	return send, then
}
