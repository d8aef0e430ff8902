package customers

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// currentTreatment is the decision that a customer currently gets from one experiment.
type currentTreatment struct {
	client.Account // the decision, with its explanation

	Drawn *client.Assignment // the stored assignment behind the decision; may be nil
}

// Title returns the experiment's display name.
func (g currentTreatment) Title() string { return cmp.Or(g.Name, g.Decision.Experiment) }

// Treatment returns the treatment's display name, or "" if there is no treatment.
func (g currentTreatment) Treatment() string { return cmp.Or(g.TreatmentName, g.Decision.Treatment) }

// Unsure reports whether the decision depends on attributes that the application sends.
func (g currentTreatment) Unsure() bool { return g.Decision.Reason == experiment.ReasonRuleFailed }

// rank returns the sort order: running or paused experiments first, and within each group the decisions with a treatment.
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
// that never enrolled the customer. allowed is false if the viewer lacks permission.
func currentTreatments(ctx context.Context, api *client.Client, h client.History, attributes map[string]any) (out []currentTreatment, allowed bool, err error) {
	accounts, err := api.ExplainAll(ctx, h.Unit, attributes)
	if p, ok := web.AsProblem(err); ok && p.Status == http.StatusForbidden {
		return nil, false, nil
	} else if err != nil {
		return nil, true, err
	}
	assignments := map[string][]client.Assignment{}
	for _, a := range h.Assignments {
		assignments[a.Experiment] = append(assignments[a.Experiment], a)
	}
	for _, a := range accounts {
		current, d := currentTreatment{Account: a}, a.Decision
		if a.State == experiment.StateArchived && assignments[d.Experiment] == nil {
			continue
		}
		for _, row := range assignments[d.Experiment] { // the earliest assignment comes last and wins
			if d.Reason == experiment.ReasonAssigned && row.Run == d.Run && row.Treatment == d.Treatment {
				current.Drawn = &row
			}
		}
		out = append(out, current)
	}
	slices.SortStableFunc(out, func(a, b currentTreatment) int { return a.rank() - b.rank() })
	return out, true, nil
}

// stepName returns the label for one step of an explanation.
func stepName(f experiment.Finding) string {
	name := cmp.Or(map[string]string{
		"unit_type": "Unit type", "switched_off": "Switched off", "tester": "Tester", "assignment": "Stored assignment", "schedule": "Schedule",
		"slot": "Traffic slot", "claim": "Other experiment in the layer", "requires": "Prerequisite", "draw": "Bucketing", "rule": "Targeting rule",
	}[f.Check], display.SentenceCase(strings.ReplaceAll(f.Check, "_", " ")))
	if f.Experiment != "" {
		return name + ", in " + f.Experiment
	}
	return name
}
