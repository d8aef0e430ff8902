package experimentform

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// addRefusal shows in the form why the API rejected a change. A change that would bias the results goes to p.Bias, so that the
// user can confirm it. addRefusal returns any error that the user cannot fix.
func (p *formPage) addRefusal(err error) error {
	problem, ok := forms.AsFixableProblem(err)
	switch {
	case !ok:
		return err
	case problem.Type == client.ProblemBias:
		p.Bias = describeBias(problem)
	case problem.Field == "" || problem.Type == client.ProblemStaleETag:
		p.General = append(p.General, web.ProblemText(problem))
	case problem.Field == "significance_level" && p.Was != nil: // The API names a fraction, but the form takes a percentage.
		p.addFieldError(problem.Field, strings.Replace(problem.Detail, fmt.Sprintf("is %g ", p.Was.Alpha()), "is "+display.Percent(p.Was.Alpha())+" ", 1))
	default:
		p.addFieldError(problem.Field, problem.Detail)
	}
	return nil
}

func describeBias(problem *client.Problem) string {
	return display.Sentence(strings.TrimSuffix(problem.Detail, ". To make the change anyway, set accept_bias=1"))
}

// addFieldError shows a message at the input where the user can fix the field. For a field that is set in the YAML text box
// (p.More, the input "more"), the message includes the line number.
func (p *formPage) addFieldError(field, message string) {
	if line := manifest.LineOf(p.More, field); line > 0 && p.Problems["more"] == "" {
		p.Problems["more"] = forms.FormatLineError(line, field, message)
		return
	}
	name := strings.TrimSuffix(field, "key") + "name"
	switch {
	case strings.HasSuffix(field, "key") && p.Problems[name] != "": // the key is derived from the name, which already has an error
	case strings.HasPrefix(field, "ramp") && p.Problems["slots"] != "":
	case strings.Contains(message, "the factor's levels"):
		remedy := "Click “Generate treatments”, or set"
		if p.Ran() {
			remedy = "Set"
		}
		p.AddError(p.inputNames(), "factors", "Each treatment must be one combination of levels. "+remedy+" a level of every factor in each treatment's parameters")
	default:
		p.AddError(p.inputNames(), field, message)
	}
}

// inputNames returns the names of all inputs, in page order.
func (p *formPage) inputNames() []string {
	names := []string{"name", "key", "description", "owner", "tags", "treatments"}
	list := func(name string, rows int, fields ...string) {
		for i := range rows {
			for _, field := range fields {
				names = append(names, fmt.Sprintf("%s[%d].%s", name, i, field))
			}
		}
	}
	list("treatments", len(p.Treatments), "name", "key", "weight", "values")
	names = append(names, "aa", "factors")
	list("factors", len(p.Factors), "name", "levels")
	names = append(names, "slots", "unit_type", "layer", "domain", "eligible", "condition.attribute", "condition.operator", "condition.value", "condition.segment", "requires")
	list("requires", len(p.Requires), "experiment", "treatments")
	names = append(names, "start", "end", "max_units", "ramp")
	list("ramp", len(p.Ramp), "at", "slots")
	names = append(names, "metrics")
	for i, m := range p.Metrics {
		for _, field := range m.Fields() {
			names = append(names, fmt.Sprintf("metrics[%d].%s", i, field))
		}
	}
	return append(names, "keep_attributes", "rate", "lift", "planned_units", "fixed_horizon", "follow_up_hours", "expected_units", "significance_level",
		"skip_variance_reduction", "more", "reason")
}

// Wrong returns the names of the fields that have errors, in page order.
func (p *formPage) Wrong() []string {
	return slices.DeleteFunc(p.inputNames(), func(name string) bool { return p.Problems[name] == "" })
}
