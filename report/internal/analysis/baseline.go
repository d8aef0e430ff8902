package analysis

import (
	"context"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// compareWithBaseline measures and evaluates all metrics with the treatment whose key is baseline in the control's role.
//
// The interim analyses of a group sequential test were stored for the comparisons with the real control, so a planned run
// uses the always-valid test here. That test is valid at any time.
func (d *Design) compareWithBaseline(ctx context.Context, s Source, counts []Count, baseline string) (*content.AgainstBaseline, error) {
	e := d.e
	e.Treatments = slices.Clone(e.Treatments)
	keys := make([]string, len(e.Treatments))
	for i, t := range e.Treatments {
		keys[i], e.Treatments[i].Control = t.Key, t.Key == baseline
	}
	if !slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Control }) {
		return nil, Invalid("baseline", "the run has no treatment %q: choose one of %s", baseline, strings.Join(keys, ", "))
	}
	other := NewDesign(e, d.weights)
	other.isExploratory = d.isExploratory
	metrics, err := other.measureAll(ctx, s, other.arms(s.Strata(), counts))
	if err != nil {
		return nil, err
	}
	if _, err := other.evaluateGoals(metrics, nil); err != nil {
		return nil, err
	}
	for _, m := range metrics {
		if err := other.addChanceToBeat(m); err != nil {
			return nil, err
		}
	}
	return &content.AgainstBaseline{Treatment: baseline, Metrics: metrics}, nil
}
