package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// requireAnalysisSupport returns an *experiment.InvalidError if next introduces a metric or kept attributes that release 0.5 would ignore,
// while a node runs such a release. All other changes, such as the kill switch, stay possible.
func requireAnalysisSupport(ctx context.Context, tx pgx.Tx, next experiment.Experiment) error {
	if next.KeepAttributes == nil && !slices.ContainsFunc(next.Metrics, func(m experiment.Metric) bool { return findFormat6Field(m) != "" }) {
		return nil
	}
	stored, err := readExperiment(ctx, tx, next.Key)
	if err != nil && !errors.Is(err, experiment.ErrNotFound) {
		return err
	}
	for i, m := range next.Metrics {
		if slices.ContainsFunc(stored.Metrics, m.Measures) {
			continue
		}
		if err := requireMetricSupport(ctx, tx, fmt.Sprintf("metrics[%d].", i), m); err != nil {
			return err
		}
	}
	if len(next.KeepAttributes) == 0 || slices.Equal(next.KeepAttributes, stored.KeepAttributes) {
		return nil
	}
	return rejectOlderNodes(ctx, tx, "keep_attributes", "keep_attributes", listensBeforeFormat6()...)
}

// requireMetricSupport returns an *experiment.InvalidError while a node cannot compute m. prefix precedes the name of the field.
func requireMetricSupport(ctx context.Context, tx pgx.Tx, prefix string, m experiment.Metric) error {
	field := findFormat6Field(m)
	if field == "" {
		return nil
	}
	return rejectOlderNodes(ctx, tx, prefix+field, "this "+field, listensBeforeFormat6()...)
}

// findFormat6Field returns a field of m that release 0.5 does not understand, or "".
func findFormat6Field(m experiment.Metric) string {
	switch filters := m.Filters(); {
	case len(filters) > 0:
		return filters[0].Field
	case m.Property != "":
		return "property"
	case m.Kind.Traits().Quantile && m.Kind.Traits().Money, m.Kind.Traits().Distinct != 0:
		return "kind"
	}
	return ""
}
