package experiment_test

import (
	"cmp"
	"errors"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestMetric_refused(t *testing.T) {
	t.Parallel()
	steps := &experiment.Steps{"view"}
	for field, m := range map[string]experiment.Metric{
		"kind":              {Kind: "median", Event: "load"},
		"event":             {Kind: experiment.MetricDiscounts, Event: "load"},
		"quantile":          {Kind: experiment.MetricQuantile, Event: "load", Quantile: 95},
		"observed":          {Kind: experiment.MetricCount, Event: "load", Observed: true, Guardrail: true},
		"margin":            {Kind: experiment.MetricCount, Event: "load", Margin: 0.02},
		"cap":               {Kind: experiment.MetricRetention, Event: "load", Cap: new(1.0), Window: &experiment.Window{FromHours: 1, ToHours: 2}},
		"cap_quantile":      {Kind: experiment.MetricCount, Event: "load", CapQuantile: 99},
		"where":             {Kind: experiment.MetricCount, Event: "load", Where: &experiment.Conditions{"a b": experiment.IntValue(1)}},
		"per":               {Kind: experiment.MetricConversion, Event: "load", Per: "session"},
		"steps":             {Kind: experiment.MetricFunnel, Event: "load"},
		"steps[0]":          {Kind: experiment.MetricFunnel, Event: "load", Steps: &experiment.Steps{"Add to cart"}},
		"window":            {Kind: experiment.MetricRetention, Event: "load"},
		"window.to_hours":   {Kind: experiment.MetricCount, Event: "load", Window: &experiment.Window{}},
		"window.from_hours": {Kind: experiment.MetricFunnel, Event: "load", Steps: steps, Window: &experiment.Window{FromHours: 1, ToHours: 2}},
		"baseline_days":     {Kind: experiment.MetricCount, Event: "load", Per: "session", BaselineDays: 14},
		"filter":            {Kind: experiment.MetricCount, Event: "load", Filter: strings.Repeat("a", 4097)},
		"per_filter":        {Kind: experiment.MetricCount, Event: "load", PerFilter: "true"},
		"step_filters":      {Kind: experiment.MetricFunnel, Event: "load", Steps: steps, StepFilters: &experiment.Steps{"", "true"}},
		"step_filters[0]":   {Kind: experiment.MetricFunnel, Event: "load", Steps: steps, StepFilters: &experiment.Steps{strings.Repeat("a", 4097)}},
		"property":          {Kind: experiment.MetricDistinct, Event: "load"},
	} {
		m.Key = "m"
		d := experiment.Definition{
			Key: "button", Layer: "page", Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}}, Metrics: []experiment.Metric{m},
		}
		e, ok := errors.AsType[*experiment.InvalidError](d.Validate())
		if !ok || e.Field != "metrics[0]."+field {
			t.Errorf("%s: %v", field, e)
		}
	}
}

func TestDefinition_validatesAnalysisFields(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		metric experiment.Metric
		keep   []string
		field  string // empty for a valid definition
	}{
		{metric: experiment.Metric{Kind: experiment.MetricMean, Property: "unit-price", Per: "load", PerFilter: "true"}, keep: []string{"app.version", "plan"}},
		{metric: experiment.Metric{Kind: experiment.MetricQuantile, Quantile: 0.5, Property: "price"}},
		{metric: experiment.Metric{Kind: experiment.MetricActiveDays, Filter: "price > 1"}},
		{metric: experiment.Metric{Kind: experiment.MetricMean, Event: "purchase", Property: "items_total"}, field: "metrics[0].property"},
		{metric: experiment.Metric{Kind: experiment.MetricQuantile, Quantile: 0.5, Event: "purchase", Property: "discounts"}, field: "metrics[0].property"},
		{metric: experiment.Metric{Kind: experiment.MetricCount, Property: "price"}, field: "metrics[0].property"},
		{metric: experiment.Metric{Kind: experiment.MetricDistinct, Property: "a b"}, field: "metrics[0].property"},
		{metric: experiment.Metric{Kind: experiment.MetricCount, StepFilters: &experiment.Steps{""}}, field: "metrics[0].step_filters"},
		{metric: experiment.Metric{Kind: experiment.MetricOrderQuantile, Quantile: 0.5}, field: "metrics[0].event"},
		{metric: experiment.Metric{Kind: experiment.MetricCount}, keep: []string{"plan", "plan"}, field: "keep_attributes[1]"},
		{metric: experiment.Metric{Kind: experiment.MetricCount}, keep: []string{"unit:returning"}, field: "keep_attributes[0]"},
		{metric: experiment.Metric{Kind: experiment.MetricCount}, keep: strings.Split("abcdefghi", ""), field: "keep_attributes"},
	} {
		c.metric.Key, c.metric.Event = "m", cmp.Or(c.metric.Event, "load")
		err := experiment.Definition{
			Key: "button", Layer: "page", Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}},
			Metrics: []experiment.Metric{c.metric}, KeepAttributes: c.keep,
		}.Validate()
		if e, ok := errors.AsType[*experiment.InvalidError](err); ok && e.Field != c.field || !ok && c.field != "" {
			t.Errorf("%+v with the attributes %q: %v, want an error for the field %q", c.metric, c.keep, err, c.field)
		}
	}
}
