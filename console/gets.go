package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// gotten is what an experiment gives a customer now.
type gotten struct {
	Experiment string
	Treatment  string // "": nothing
	Why        string
	Drawn      *client.Assignment // of which that follows; may be nil
}

// gets returns what the shop would be answered, of the experiments that a customer was drawn into
// and those that give something without a draw. It returns false if the viewer may not ask that.
func gets(ctx context.Context, api *client.Client, h client.History) (out []gotten, allowed bool, err error) {
	all, err := api.Experiments(ctx, "")
	if p, ok := refused(err); ok && p.Status == http.StatusForbidden {
		return nil, false, nil
	} else if err != nil {
		return nil, false, err
	}
	slices.SortFunc(all, func(a, b client.Experiment) int { return strings.Compare(a.Key, b.Key) })
	for _, e := range all {
		drawn := slices.ContainsFunc(h.Assignments, func(a client.Assignment) bool { return a.Experiment == e.Key })
		if !drawn && e.State == experiment.StateArchived {
			continue
		}
		found, err := client.Explain(ctx, api, e.Key, client.Question{Unit: h.Unit})
		if err != nil {
			return nil, false, err
		}
		d := found.Decision
		if drawn || d.Reason == experiment.ReasonShipped || d.Reason == experiment.ReasonForced {
			out = append(out, gottenBy(h, e.Key, found))
		}
	}
	return out, true, nil
}

// gottenBy words a decision, with the draw that it follows from.
func gottenBy(h client.History, key string, found client.Explanation) gotten {
	d := found.Decision
	one := gotten{Experiment: key, Treatment: d.Treatment, Why: reasonText(d.Reason)}
	if d.Reason != experiment.ReasonAssigned {
		return one
	}
	for _, a := range h.Assignments { // the earliest is last, and stands
		if a.Experiment == key && a.Run == d.Run && a.Treatment == d.Treatment {
			one.Drawn = &a
		}
	}
	if one.Drawn == nil {
		one.Why = "will be drawn at the next visit"
	}
	return one
}

func reasonText(r experiment.Reason) string {
	text, ok := map[experiment.Reason]string{ //nolint:exhaustive // the others are worded alike
		experiment.ReasonAssigned: "was drawn", experiment.ReasonForced: "tries it out", experiment.ReasonShipped: "shipped to everybody",
		experiment.ReasonStopped: "the experiment was stopped", experiment.ReasonArchived: "the experiment is archived",
		experiment.ReasonSwitchedOff: "the experiment is switched off", experiment.ReasonEmptied: "the treatment was withdrawn",
	}[r]
	if !ok {
		return "is not in this run (" + strings.ReplaceAll(string(r), "_", " ") + ")"
	}
	return text
}
