package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// currentTreatment is the decision that a customer currently gets from one experiment.
type currentTreatment struct {
	client.Account

	Drawn *client.Assignment // the stored assignment behind the decision; may be nil
}

// Title returns the experiment's display name.
func (g currentTreatment) Title() string { return cmp.Or(g.Name, g.Decision.Experiment) }

// Treatment returns the treatment's display name, or "" if there is no treatment.
func (g currentTreatment) Treatment() string { return cmp.Or(g.TreatmentName, g.Decision.Treatment) }

// Unsure reports whether the decision depends on attributes that the application sends.
func (g currentTreatment) Unsure() bool { return g.Decision.Reason == experiment.ReasonRuleFailed }

// rank returns the sort order: live experiments first, and within each group the decisions with a treatment.
func (g currentTreatment) rank() int {
	switch {
	case g.Decision.Treatment != "" && g.State.Live():
		return 0
	case g.State.Live():
		return 1
	case g.Decision.Treatment != "":
		return 2
	}
	return 3
}

// currentTreatments returns the decisions that the application would get for a customer. It omits archived experiments
// that never enrolled the customer. It returns false if the viewer lacks permission.
func currentTreatments(ctx context.Context, api *client.Client, h client.History, attributes map[string]any) (out []currentTreatment, allowed bool, err error) {
	all, err := api.ExplainAll(ctx, h.Unit, attributes)
	if p, ok := asProblem(err); ok && p.Status == http.StatusForbidden {
		return nil, false, nil
	} else if err != nil {
		return nil, true, err
	}
	drawn := map[string][]client.Assignment{}
	for _, a := range h.Assignments {
		drawn[a.Experiment] = append(drawn[a.Experiment], a)
	}
	for _, a := range all {
		one, d := currentTreatment{Account: a}, a.Decision
		if a.State == experiment.StateArchived && drawn[d.Experiment] == nil {
			continue
		}
		for _, row := range drawn[d.Experiment] { // the earliest assignment comes last and wins
			if d.Reason == experiment.ReasonAssigned && row.Run == d.Run && row.Treatment == d.Treatment {
				one.Drawn = &row
			}
		}
		out = append(out, one)
	}
	slices.SortStableFunc(out, func(a, b currentTreatment) int { return a.rank() - b.rank() })
	return out, true, nil
}

// stepName returns the label for one step of an explanation.
func stepName(f experiment.Finding) string {
	name := cmp.Or(map[string]string{
		"unit_type": "Kind of id", "switched_off": "Switched off", "tester": "Tries out", "assignment": "Drawn before", "schedule": "Dates",
		"slot": "Share", "claim": "Taken", "requires": "Required experiment",
	}[f.Check], sentenceCase(strings.ReplaceAll(f.Check, "_", " ")))
	if f.Experiment != "" {
		return name + ", in " + f.Experiment
	}
	return name
}
