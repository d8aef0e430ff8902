package metricform

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// stepFilter is the filter of a funnel's step. The form sends the step with its rule, so that the rule follows the step if the user edits the steps.
type stepFilter struct{ Step, Rule string }

func stepFilterInput(i int, part string) string { return fmt.Sprintf("step_filters[%d].%s", i, part) }

func readStepFilters(q url.Values, prefix string) (filters []stepFilter) {
	const maxFilters = 30 // more than the API accepts
	for i := 0; i < maxFilters && q.Has(prefix+stepFilterInput(i, "step")); i++ {
		filters = append(filters, stepFilter{q.Get(prefix + stepFilterInput(i, "step")), web.NormalizeInput(q.Get(prefix + stepFilterInput(i, "rule")))})
	}
	return filters
}

// alignStepFilters returns a filter for each step, followed by the rules whose step is gone.
func (m Draft) alignStepFilters() (aligned []stepFilter) {
	rest := slices.Clone(m.StepFilters)
	for _, step := range forms.SplitList(m.Steps) {
		f := stepFilter{Step: step}
		if i := slices.IndexFunc(rest, func(o stepFilter) bool { return o.Step == step }); i >= 0 {
			f = rest[i]
			rest = slices.Delete(rest, i, i+1)
		}
		aligned = append(aligned, f)
	}
	return append(aligned, slices.DeleteFunc(rest, func(f stepFilter) bool { return f.Rule == "" })...)
}

// WithBuiltFilters returns m with the changes from the builders of its filters. The names of m's inputs start with prefix.
func (m Draft) WithBuiltFilters(v *web.Visit, choices forms.Choices, errs *forms.Errors, prefix string) Draft {
	choices = choices.ForFilters()
	m.Filter, m.PerFilter = choices.ExtendRule(v, errs, prefix+"filter"), choices.ExtendRule(v, errs, prefix+"per_filter")
	for i := range m.StepFilters {
		m.StepFilters[i].Rule = choices.ExtendRule(v, errs, prefix+stepFilterInput(i, "rule"))
	}
	if !errs.HasErrors() { // An error refers to the position at which its filter was submitted.
		m.StepFilters = m.alignStepFilters()
	}
	return m
}

// parseStepFilters returns nil if no step has a filter.
func (m Draft) parseStepFilters(errs forms.Problems, prefix string) *experiment.Steps {
	var rules experiment.Steps
	for i, f := range m.alignStepFilters() {
		if i < len(forms.SplitList(m.Steps)) {
			rules = append(rules, f.Rule)
		} else {
			errs[prefix+stepFilterInput(i, "rule")] = "The funnel no longer has the step " + f.Step + ". Clear this filter, or add the step again."
		}
	}
	if !slices.ContainsFunc(rules, func(rule string) bool { return rule != "" }) {
		return nil
	}
	return &rules
}

// KeepUnchangedFilters returns typed with the text of each stored filter that the user has not edited; see forms.KeepIfUnchanged.
func KeepUnchangedFilters(typed, stored experiment.Metric) experiment.Metric {
	typed.Filter, typed.PerFilter = forms.KeepIfUnchanged(typed.Filter, stored.Filter), forms.KeepIfUnchanged(typed.PerFilter, stored.PerFilter)
	if typed.StepFilters != nil {
		for i, rule := range *typed.StepFilters {
			(*typed.StepFilters)[i] = forms.KeepIfUnchanged(rule, stored.StepFilter(i))
		}
	} else if stored.StepFilters != nil && strings.Join(*stored.StepFilters, "") == "" && typed.Steps != nil && len(*typed.Steps) == len(*stored.StepFilters) {
		typed.StepFilters = stored.StepFilters
	}
	return typed
}

// listFilterInputs returns the names of the inputs of m's filters and their builders, in page order.
func (m Draft) listFilterInputs() (names []string) {
	rules := []string{"filter", "per_filter"}
	for i := range m.StepFilters {
		rules = append(rules, stepFilterInput(i, "rule"))
	}
	for _, rule := range rules {
		names = append(names, rule, rule+".condition.attribute", rule+".condition.operator", rule+".condition.value")
	}
	return names
}

// FilterEditors returns the editors of the filters that apply to the metric.
func (f Inputs) FilterEditors() (editors []forms.RuleEditor) {
	add := func(name, label, rule, hint string) {
		editors = append(editors, f.Choices.ForFilters().RuleEditor(f.Field(name, label, rule, hint)))
	}
	add("filter", "Filter", f.Filter, `Count only the events that match. Use the builder, or type a rule such as: price > 50 && category != "gift".`)
	if f.Per != "" || f.PerFilter != "" || f.HasProblems(f.At+"per_filter") {
		add("per_filter", "Filter of the denominator", f.PerFilter, "If this is empty, the filter above also applies to the denominator. Enter true to count all of its events.")
	}
	for i, s := range f.StepFilters {
		add(stepFilterInput(i, "rule"), "Filter of the step "+s.Step, s.Rule, "")
	}
	return editors
}
