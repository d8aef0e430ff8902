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
	pending // why the results are not shown yet
	content.HoldoutQuery

	Keys   []string // the keys of the experiments whose metrics can be used
	Result *result
}

// Input returns the template data for one form input. The argument kind is the input's HTML type, such as "date".
func (p holdoutPage) Input(name, label, value, kind string) field {
	f := field{Name: name, Label: label, Value: value, Type: kind}
	if p.Field == name {
		f.Problem = p.Problem
	}
	return f
}

func serveHoldoutResult(v *visit) error {
	get := func(name string) string { return strings.TrimSpace(v.r.FormValue(name)) }
	page := holdoutPage{HoldoutQuery: content.HoldoutQuery{
		Domain: v.r.PathValue("key"), From: get("from"), To: get("to"), Experiment: get("experiment"), TimeZone: v.zone.String(),
	}}
	experiments, err := v.api.Experiments(v.ctx, "")
	if err != nil {
		return err
	}
	var source client.Experiment
	for _, e := range experiments {
		if page.Keys = append(page.Keys, e.Key); e.Key == page.Experiment {
			source = e
		}
	}
	slices.Sort(page.Keys)
	unit := "user"
	if source.Key != "" {
		layer, err := v.api.Layer(v.ctx, source.Layer)
		if err != nil {
			return err
		}
		unit = layer.UnitType
	}
	page.pending, err = v.fetchResult(func(ctx context.Context, recompute bool) (resultAge, error) {
		page.Afresh = recompute
		r, err := v.api.Reports().Holdout(ctx, page.HoldoutQuery)
		if err == nil {
			source.Treatments = []client.Arm{{Key: "holdout", Name: "Holdout"}, {Key: "experiments", Name: "With experiments"}}
			if len(source.Metrics) == 0 {
				source.Metrics = experiment.UsualMetrics()
				source.Metrics[0].Name, source.Metrics[1].Name = "Buyers", "Sales"
			}
			v.missing = findMissingInReport(r)
			page.Result = newNamedResult(r, source.Definition, unit, false)
			page.Result.Notes = append(page.Result.Notes, "This report includes all "+words.Plural(unit)+" from their first event, whether or not they are in an experiment.")
		}
		return ageOfReport(r), err
	})
	switch file := get(downloadParam); {
	case err != nil:
		return err
	case page.Result != nil && isResultFile(file):
		return v.sendSheet(file, page.Result.cells(""))
	case get(partParam) == "brief":
		return v.render(http.StatusOK, "holdout", "brief", "", page)
	}
	return v.showOrPart("holdout", "Holdout results for "+page.Domain, page)
}
