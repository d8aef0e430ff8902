package console

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/xpd-platform/xpd/client"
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
	Label    label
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
	row := modelRow{Model: m, Kind: modelKind{Title: m.Settings.Kind}, Label: label{Class: "", Sign: "…", Text: m.State}}
	for _, kind := range modelKinds() {
		if kind.Key == m.Settings.Kind {
			row.Kind = kind
		}
	}
	switch m.State {
	case "serving":
		row.Label = label{Class: "ok", Sign: "✓", Text: m.State}
	case "held":
		row.Label = label{Class: "paused", Sign: "‖", Text: m.State}
	case "failing":
		row.Label = label{Class: "critical", Sign: "⚠", Text: m.State}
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

func showModels(v *visit, status int, problem string) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	models := v.api.Models()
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
		Rules   []option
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
		page.Rules = append(page.Rules, option{Key: r.Name, Text: recommend.SayRule(r)})
	}
	return v.show(status, "models", "Models", page)
}

// addModel creates a model that is named after its kind. It leaves the model unchanged if another user has created it
// in the meantime.
func addModel(v *visit) error {
	models, name := v.api.Models(), v.r.PostFormValue("kind")
	if name == "" {
		return errNoPage
	}
	_, err := models.Get(v.ctx, name)
	if p, isProblem := asProblem(err); isProblem && p.Status == http.StatusNotFound {
		_, err = models.Apply(v.ctx, name, client.ModelSettings{})
	}
	return afterModelChange(v, name, err, showModels)
}

// afterModelChange responds to a form whose API call for the model name returned err. For a validation error, it calls show
// with the HTTP status and the message.
func afterModelChange(v *visit, name string, err error, show func(*visit, int, string) error) error {
	if p, isProblem := asProblem(err); isProblem && p.Status == http.StatusUnprocessableEntity {
		return show(v, p.Status, "Nothing was changed: the "+p.Field+" "+p.Detail)
	} else if err != nil {
		return err
	}
	return v.redirect(Root + "models/" + url.PathEscape(name) + "?done=changed")
}

func showModel(v *visit, status int, problem string) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	m, err := v.api.Models().Get(ctx, v.r.PathValue("name"))
	if err != nil {
		return err
	}
	return v.show(status, "model", m.Name, struct {
		modelRow

		Problem string
	}{newModelRow(m), problem})
}

func changeModel(v *visit) error {
	models, name := v.api.Models(), v.r.PathValue("name")
	version, err := strconv.Atoi(v.r.PostFormValue("serve"))
	switch {
	case v.r.PostFormValue("do") == "train":
		_, err = models.Train(v.ctx, name)
	case err != nil:
		return errNoPage
	default:
		_, err = models.Serve(v.ctx, name, version)
	}
	return afterModelChange(v, name, err, showModel)
}
