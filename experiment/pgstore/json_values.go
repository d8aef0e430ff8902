package pgstore

import (
	"context"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// requireJSONSupport returns an *experiment.InvalidError for field if values has a JSON value while an older node runs. Such a node
// would fail to load any definitions.
func requireJSONSupport(ctx context.Context, q tables.Querier, field string, values ...experiment.Value) error {
	if !slices.ContainsFunc(values, experiment.Value.IsJSON) {
		return nil
	}
	return requireFormat5(ctx, q, field, "JSON values")
}

// requireExperimentSupport is requireJSONSupport for the first version of e that has a JSON value, so that later steps such as the kill
// switch are never refused. stored lists all stored experiments.
func requireExperimentSupport(ctx context.Context, q tables.Querier, e experiment.Experiment, stored []experiment.Experiment) error {
	i := slices.IndexFunc(stored, func(o experiment.Experiment) bool { return o.Key == e.Key })
	if i >= 0 && slices.ContainsFunc(listValues(stored[i].Definition), experiment.Value.IsJSON) {
		return nil
	}
	return requireJSONSupport(ctx, q, "treatments", listValues(e.Definition)...)
}

// listValues returns the parameters of all treatments and the levels of all factors.
func listValues(d experiment.Definition) (values []experiment.Value) {
	for _, t := range d.Treatments {
		values = slices.AppendSeq(values, maps.Values(t.Values))
	}
	for _, f := range d.Factors {
		values = append(values, f.Levels...)
	}
	return values
}
