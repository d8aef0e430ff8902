package recommendations

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/recommend"
)

// modelKind is a recommendation algorithm, with a description for readers who do not know it.
type modelKind struct{ Key, Title, Purpose string }

func modelKinds() []modelKind {
	return []modelKind{
		{client.ModelMostPopular, "Most popular", "Recommends the items that the most users have bought. This model is a good control in an experiment."},
		{client.ModelBoughtTogether, "Bought together", "Recommends what the buyers of the same items also bought. This model suits product pages and baskets."},
		{client.ModelALS, "Personalized (ALS)", "Recommends items that match each user's taste, which the model learns from users who view and buy similar items."},
	}
}

// modelRow is a recommendation model with the label for its state and its trained versions.
type modelRow struct {
	client.Model

	Kind     modelKind
	Label    display.Label
	Versions []versionRow // the serving version comes first
}

// versionRow is a trained version of a model, with the results of its offline evaluation.
type versionRow struct {
	client.ModelVersion

	Checked string // describes the evaluation
	Found   string // the model's hit rate
	Popular string // the hit rate of the most popular items, as a baseline
}

func newModelRow(m client.Model) modelRow {
	row := modelRow{Model: m, Kind: modelKind{Title: m.Settings.Kind}, Label: display.Label{Class: "", Sign: "…", Text: m.State}}
	for _, kind := range modelKinds() {
		if kind.Key == m.Settings.Kind {
			row.Kind = kind
		}
	}
	switch m.State {
	case "serving":
		row.Label = display.Label{Class: "ok", Sign: "✓", Text: m.State}
	case "held":
		row.Label = display.Label{Class: "paused", Sign: "‖", Text: m.State}
	case "failing":
		row.Label = display.Label{Class: "critical", Sign: "⚠", Text: m.State}
	}
	for _, v := range []*client.ModelVersion{m.Serving, m.Other} {
		if v == nil {
			continue
		}
		trained := versionRow{ModelVersion: *v, Checked: recommend.SayCheck(*v)}
		if v.Check != nil {
			trained.Found, trained.Popular = recommend.SayShare(v.Check.Found), recommend.SayShare(v.Check.Popular)
		}
		row.Versions = append(row.Versions, trained)
	}
	return row
}

func showModels(v *web.Visit, status int, problem string) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	models := v.API.Models()
	stored, err := models.List(ctx)
	if err != nil {
		return err
	}
	rules, err := models.Rules(ctx)
	if err != nil {
		return err
	}
	page := struct {
		Models  []modelRow
		Rules   []forms.Option
		Kinds   []modelKind // the kinds that have no model of the same name yet
		Problem string
	}{Problem: problem}
	taken := map[string]bool{}
	for _, m := range stored {
		page.Models, taken[m.Name] = append(page.Models, newModelRow(m)), true
	}
	for _, kind := range modelKinds() {
		if !taken[kind.Key] {
			page.Kinds = append(page.Kinds, kind)
		}
	}
	for _, r := range rules {
		page.Rules = append(page.Rules, forms.Option{Key: r.Name, Text: recommend.SayRule(r)})
	}
	return v.Show(status, "models", "Models", page)
}

// addModel creates a model that is named after its kind. It leaves the model unchanged if another user has created it
// in the meantime.
func addModel(v *web.Visit) error {
	models, name := v.API.Models(), v.Request.PostFormValue("kind")
	if name == "" {
		return web.ErrNoPage
	}
	_, err := models.Get(v.Ctx, name)
	if p, isProblem := web.AsProblem(err); isProblem && p.Status == http.StatusNotFound {
		_, err = models.Apply(v.Ctx, name, client.ModelSettings{})
	}
	return afterModelChange(v, name, err, showModels)
}

// afterModelChange responds to a form whose API call for the model name returned err. For a validation error, it calls show
// with the HTTP status and the message.
func afterModelChange(v *web.Visit, name string, err error, show func(*web.Visit, int, string) error) error {
	if p, isProblem := web.AsProblem(err); isProblem && p.Status == http.StatusUnprocessableEntity {
		return show(v, p.Status, "Nothing was changed: the "+p.Field+" "+p.Detail)
	} else if err != nil {
		return err
	}
	return v.Redirect(web.Root + "models/" + url.PathEscape(name) + "?done=changed")
}

func showModel(v *web.Visit, status int, problem string) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	m, err := v.API.Models().Get(ctx, v.Request.PathValue("name"))
	if err != nil {
		return err
	}
	return v.Show(status, "model", m.Name, struct {
		modelRow

		Problem string
	}{newModelRow(m), problem})
}

func changeModel(v *web.Visit) error {
	models, name := v.API.Models(), v.Request.PathValue("name")
	version, err := strconv.Atoi(v.Request.PostFormValue("serve"))
	switch {
	case v.Request.PostFormValue("do") == "train":
		_, err = models.Train(v.Ctx, name)
	case err != nil:
		return web.ErrNoPage
	default:
		_, err = models.Serve(v.Ctx, name, version)
	}
	return afterModelChange(v, name, err, showModel)
}
