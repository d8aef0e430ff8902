package analysis

import (
	"context"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// explainEmptyResult returns why m's filter matches no event, or "". It reads events only if no treatment has a value other than 0.
func explainEmptyResult(ctx context.Context, s Source, m experiment.Metric, measured content.Metric) (string, error) {
	hasValue := func(r content.Result) bool { return r.Value.Defined && r.Value.Value != 0 }
	isFiltered := m.Where != nil && len(*m.Where) > 0 || len(m.Filters()) > 0 || m.Kind.Traits().Distinct == experiment.DistinctProperty
	if !isFiltered || measured.Problem != "" || slices.ContainsFunc(measured.Results, hasValue) {
		return "", nil
	}
	return s.ExplainFilter(ctx, m)
}

// explainNoDenominator returns why the ratio m has no value in one of two groups, or "".
func explainNoDenominator(m experiment.Metric, control, treatment content.Result) string {
	if m.Per == "" || control.Value.Defined && treatment.Value.Defined {
		return ""
	}
	text := fmt.Sprintf("the denominator is 0, because a group has no counted event %q", m.Per)
	if m.PerFilter == "" && (m.Filter != "" || m.Where != nil && len(*m.Where) > 0) {
		text += "; the metric's filter also applies to the denominator, unless the metric has a per_filter"
	}
	return text
}
