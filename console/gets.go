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

// gotten is what an experiment gives a customer now.
type gotten struct {
	client.Account

	Drawn *client.Assignment // of which that follows; may be nil
}

// Title is what the experiment is called.
func (g gotten) Title() string { return cmp.Or(g.Name, g.Decision.Experiment) }

// Treatment is what the treatment is called; "" if there is none.
func (g gotten) Treatment() string { return cmp.Or(g.TreatmentName, g.Decision.Treatment) }

// Unsure reports whether it depends on what the shop sends.
func (g gotten) Unsure() bool { return g.Decision.Reason == experiment.ReasonRuleFailed }

// rank puts first what people look for.
func (g gotten) rank() int {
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

// gets returns what the shop would be answered, of every experiment but those in the archive that
// the customer was never in. It returns false if the viewer may not ask that.
func gets(ctx context.Context, api *client.Client, h client.History, attributes map[string]any) (out []gotten, allowed bool, err error) {
	all, err := client.ExplainAll(ctx, api, h.Unit, attributes)
	if p, ok := refused(err); ok && p.Status == http.StatusForbidden {
		return nil, false, nil
	} else if err != nil {
		return nil, true, err
	}
	drawn := map[string][]client.Assignment{}
	for _, a := range h.Assignments {
		drawn[a.Experiment] = append(drawn[a.Experiment], a)
	}
	for _, a := range all {
		one, d := gotten{Account: a}, a.Decision
		if a.State == experiment.StateArchived && drawn[d.Experiment] == nil {
			continue
		}
		for _, row := range drawn[d.Experiment] { // the earliest is last, and stands
			if d.Reason == experiment.ReasonAssigned && row.Run == d.Run && row.Treatment == d.Treatment {
				one.Drawn = &row
			}
		}
		out = append(out, one)
	}
	slices.SortStableFunc(out, func(a, b gotten) int { return a.rank() - b.rank() })
	return out, true, nil
}

// stepName says what a step of an explanation looks at.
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
