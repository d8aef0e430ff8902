package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// holdoutPage shows the combined effect of all experiments in a domain.
type holdoutPage struct {
	pending
	content.HoldoutQuery

	Keys   []string // the keys of the experiments whose metrics can be used
	Result *result
}

// Ask returns the template data for one form input.
func (p holdoutPage) Ask(name, label, value, kind string) field {
	f := field{Name: name, Label: label, Value: value, Type: kind}
	if p.Field == name {
		f.Problem = p.Problem
	}
	return f
}

func holdoutResult(v *visit) error {
	get := func(name string) string { return strings.TrimSpace(v.r.FormValue(name)) }
	page := holdoutPage{HoldoutQuery: content.HoldoutQuery{
		Domain: v.r.PathValue("key"), From: get("from"), To: get("to"), Experiment: get("experiment"), TimeZone: v.zone.String(),
	}}
	all, err := v.api.Experiments(v.ctx, "")
	if err != nil {
		return err
	}
	var judged client.Experiment
	for _, e := range all {
		if page.Keys = append(page.Keys, e.Key); e.Key == page.Experiment {
			judged = e
		}
	}
	slices.Sort(page.Keys)
	unit := "user"
	if judged.Key != "" {
		layer, err := v.api.Layer(v.ctx, judged.Layer)
		if err != nil {
			return err
		}
		unit = layer.UnitType
	}
	page.pending, err = v.runOrDefer(func(ctx context.Context) error {
		r, err := v.api.Reports().Holdout(ctx, page.HoldoutQuery)
		if err == nil {
			judged.Treatments = []client.Arm{{Key: "holdout", Name: "Held out"}, {Key: "experiments", Name: "With experiments"}}
			if len(judged.Metrics) == 0 {
				judged.Metrics = experiment.UsualMetrics()
				judged.Metrics[0].Name, judged.Metrics[1].Name = "Buyers", "Sales"
			}
			page.Result = newNamedResult(r, judged.Definition, unit)
			page.Result.Notes = append(page.Result.Notes, "Here all "+words.Plural(unit)+" count from their first event on, in an experiment or not.")
		}
		return err
	})
	switch file := get(downloadParam); {
	case err != nil:
		return err
	case page.Result != nil && isResultFile(file):
		return v.sendSheet(file, page.Result.cells(""))
	case get(partParam) == "brief":
		return v.render(http.StatusOK, "holdout", "brief", "", page)
	}
	return v.showOrPart("holdout", "What experiments brought in "+page.Domain, page)
}
