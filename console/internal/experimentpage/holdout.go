package experimentpage

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// holdoutPage shows the combined effect of all experiments in a domain.
type holdoutPage struct {
	web.Pending // why the results are not shown yet
	content.HoldoutQuery

	Keys   []string // the keys of the experiments whose metrics can be used
	Result *results.Result
}

// Input returns the template data for one form input. The argument kind is the input's HTML type, such as "date".
func (p holdoutPage) Input(name, label, value, kind string) forms.Field {
	f := forms.Field{Name: name, Label: label, Value: value, Type: kind}
	if p.Field == name {
		f.Problem = p.Problem
	}
	return f
}

func serveHoldoutResult(v *web.Visit) error {
	get := func(name string) string { return strings.TrimSpace(v.Request.FormValue(name)) }
	page := holdoutPage{HoldoutQuery: content.HoldoutQuery{
		Domain: v.Request.PathValue("key"), From: get("from"), To: get("to"), Experiment: get("experiment"), TimeZone: v.Zone.String(),
	}}
	experiments, err := v.API.Experiments(v.Ctx, "")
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
		layer, err := v.API.Layer(v.Ctx, source.Layer)
		if err != nil {
			return err
		}
		unit = layer.UnitType
	}
	page.Pending, err = v.FetchResult(func(ctx context.Context, recompute bool) (web.ResultAge, error) {
		page.Afresh = recompute
		r, err := v.API.Reports().Holdout(ctx, page.HoldoutQuery)
		if err == nil {
			source.Treatments = []client.Arm{{Key: "holdout", Name: "Holdout"}, {Key: "experiments", Name: "With experiments"}}
			if len(source.Metrics) == 0 {
				source.Metrics = experiment.UsualMetrics()
				source.Metrics[0].Name, source.Metrics[1].Name = "Buyers", "Sales"
			}
			v.Missing = web.FindMissingInReport(r)
			page.Result = results.NewNamedResult(r, source.Definition, unit, false)
			page.Result.Notes = append(page.Result.Notes, "This report includes all "+words.Plural(unit)+" from their first event, whether or not they are in an experiment.")
		}
		return web.AgeOfReport(r), err
	})
	switch file := get(tables.DownloadParam); {
	case err != nil:
		return err
	case page.Result != nil && web.IsResultFile(file):
		return v.SendSheet(file, page.Result.Cells(""))
	case get(web.PartParam) == "brief":
		return v.Render(http.StatusOK, "holdout", "brief", "", page)
	}
	return v.ShowOrPart("holdout", "Holdout results for "+page.Domain, page)
}
