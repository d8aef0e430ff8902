package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
)

// refuse tells what the API has against the form.
func (p *formPage) refuse(problem *client.Problem) {
	switch {
	case problem.Type == client.ProblemBias:
		p.Bias = sentence(strings.TrimSuffix(problem.Detail, ". To change it all the same, say accept_bias=1"))
	case problem.Field == "" || problem.Type == client.ProblemStaleETag:
		p.General = append(p.General, problemText(problem))
	default:
		p.complain(problem.Field, problem.Detail)
	}
}

// complain puts a message where people can mend what it is about.
func (p *formPage) complain(field, message string) {
	if line := manifest.LineOf(p.More, field); line > 0 && p.Problems["more"] == "" {
		p.Problems["more"] = lineText(line, field, message)
		return
	}
	name := strings.TrimSuffix(field, "key") + "name"
	switch {
	case strings.HasSuffix(field, "key") && p.Problems[name] != "": // of which it would be made
	case strings.HasPrefix(field, "ramp") && p.Problems["slots"] != "":
	case strings.Contains(message, "the factor's levels"):
		way := "Press “Make a treatment of each combination”, or give"
		if p.Ran() {
			way = "Give"
		}
		p.put(p.names(), "factors", "Each treatment must be one combination of the levels. "+way+" each a level of every factor among its values")
	default:
		p.put(p.names(), field, message)
	}
}

// names are those of all fields, from top to bottom.
func (p *formPage) names() []string {
	all := []string{"name", "key", "description", "owner", "treatments"}
	list := func(name string, rows int, fields ...string) {
		for i := range rows {
			for _, field := range fields {
				all = append(all, fmt.Sprintf("%s[%d].%s", name, i, field))
			}
		}
	}
	list("treatments", len(p.Treatments), "name", "key", "weight", "values")
	all = append(all, "aa", "factors")
	list("factors", len(p.Factors), "name", "levels")
	all = append(all, "slots", "unit_type", "layer", "domain", "eligible", "requires")
	list("requires", len(p.Requires), "experiment", "treatments")
	all = append(all, "start", "end", "max_units", "ramp")
	list("ramp", len(p.Ramp), "at", "slots")
	all = append(all, "metrics")
	list("metrics", len(p.Metrics), metricFields()...)
	return append(all, "fixed_horizon", "planned_units", "rate", "lift", "expected_units", "more", "reason")
}

// Wrong lists the fields that something is wrong with, from top to bottom.
func (p *formPage) Wrong() []string {
	return slices.DeleteFunc(p.names(), func(name string) bool { return p.Problems[name] == "" })
}
