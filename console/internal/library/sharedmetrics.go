package library

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/metricform"
	"github.com/xpd-platform/xpd/console/internal/targetform"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// sharedRow is a shared metric with the experiments that use it.
type sharedRow struct {
	experiment.SharedMetric

	What, Role   string               // What describes what the metric measures
	Users, Older inventory.Dependents // the experiments that use the metric, and those whose run has an older definition
}

func newSharedRow(m experiment.SharedMetric, experiments []client.Experiment) sharedRow {
	row := sharedRow{SharedMetric: m, What: metricform.Describe(m.Metric)}
	for _, role := range metricform.Roles() {
		if role.Key == metricform.RoleOf(m.Metric) {
			row.Role = role.Text
		}
	}
	isOutdated := func(e client.Experiment, o experiment.Metric) bool {
		return e.Run != nil && o.SharedVersion != m.Version && !o.Measures(m.Metric)
	}
	usesMetric := func(onlyOutdated bool) func(client.Experiment) bool {
		return func(e client.Experiment) bool {
			return slices.ContainsFunc(e.Metrics, func(o experiment.Metric) bool {
				return o.Shared && o.Key == m.Key && (!onlyOutdated || isOutdated(e, o))
			})
		}
	}
	row.Users = inventory.FindDependents(experiments, usesMetric(false))
	row.Older = inventory.FindDependents(row.Users, usesMetric(true))
	return row
}

func loadMetricsAndExperiments(ctx context.Context, v *web.Visit) (shared []experiment.SharedMetric, experiments []client.Experiment, err error) {
	if shared, err = v.API.SharedMetrics().List(ctx); err == nil && len(shared) > 0 {
		experiments, err = v.API.Experiments(ctx, "")
	}
	return shared, experiments, err
}

func listSharedMetrics(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	shared, experiments, err := loadMetricsAndExperiments(ctx, v)
	if err != nil {
		return err
	}
	rows := make([]sharedRow, len(shared))
	for i, m := range shared {
		rows[i] = newSharedRow(m, experiments)
	}
	return v.Show(http.StatusOK, "metrics", "Shared metrics", rows)
}

// sharedPage is the page that shows and edits a shared metric.
type sharedPage struct {
	targetform.State

	Is          sharedRow        // the stored metric
	Draft       metricform.Draft // the form's input
	Description string
	Default     bool // every new experiment gets this metric
	Choices     forms.Choices
}

// Form returns the fields of the metric.
func (p *sharedPage) Form() metricform.Inputs {
	return metricform.Inputs{Draft: p.Draft, Errors: &p.Errors, Fixed: !p.New, Choices: p.Choices}
}

func editSharedMetric(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	shared, experiments, err := loadMetricsAndExperiments(ctx, v)
	if err != nil {
		return err
	}
	p := &sharedPage{State: targetform.NewState(v), Draft: metricform.Draft{Kind: string(experiment.MetricConversion), Role: metricform.RoleGoal}}
	find := func(key string) int {
		return slices.IndexFunc(shared, func(m experiment.SharedMetric) bool { return m.Key == key })
	}
	title := "New shared metric"
	if key := v.Request.PathValue("key"); !p.New {
		if find(key) < 0 {
			return web.NotFoundError("shared metric", key)
		}
		p.Is = newSharedRow(shared[find(key)], experiments)
		p.Users, title = p.Is.Users, p.Is.Title()
	}
	done := ""
	p.Choices = forms.LoadChoices(ctx, v)
	switch {
	case v.Posted("do") == "delete":
		done, err = "deleted", p.AddAPIError(v.API.SharedMetrics().Delete(ctx, p.Is.Key, p.Version))
		p.Draft, p.Description, p.Default = metricform.DraftOf(p.Is.Metric), p.Is.Description, p.Is.Default
	case v.IsPost():
		done, err = p.save(ctx, v, func(key string) bool { return find(key) >= 0 })
	case !p.New:
		p.Draft, p.Description, p.Default, p.Version = metricform.DraftOf(p.Is.Metric), p.Is.Description, p.Is.Default, p.Is.Version
	}
	if err != nil {
		return err
	}
	if done != "" && !p.HasErrors() {
		return v.Redirect(web.Root + "metrics?done=" + done)
	}
	return v.Show(p.Status(), "metric-form", title, p)
}

// save saves the form and returns the key of the confirmation message. After a validation error or a dry run, it returns ""
// and leaves the problems or the preview in p. The function taken reports whether a metric key already exists.
func (p *sharedPage) save(ctx context.Context, v *web.Visit, taken func(string) bool) (done string, err error) {
	p.Draft, p.Description, p.Default = metricform.ReadDraft(v.Request.PostForm, ""), v.Posted("description"), v.Request.PostForm.Has("default")
	if p.Draft = p.Draft.WithBuiltFilters(v, p.Choices, &p.Errors, ""); forms.PressedBuilderButton(v) {
		return "", nil
	}
	d := p.Draft
	if d.Shared = false; p.New {
		names := forms.KeyAndName{Key: d.Key, Name: d.Name}.Normalized()
		d.Key, d.Name = p.NewKey("name", names.Key, taken), names.Name
	} else {
		d.Key = p.Is.Key
	}
	if !p.Default { // each experiment chooses the metric's role
		d.Role, d.Margin = metricform.RoleGoal, ""
	}
	m := experiment.SharedMetric{Metric: metricform.KeepUnchangedFilters(d.ToMetric(p.Problems, ""), p.Is.Metric), Description: p.Description, Default: p.Default}
	if p.HasErrors() {
		return "", nil
	}
	saved, err := p.SaveIfPreviewed(ctx, v, func(ctx context.Context) (any, error) {
		_, err := v.API.SharedMetrics().Put(ctx, m, p.Version)
		return m, err
	})
	if err != nil {
		return "", p.AddAPIError(err, append(d.Fields(), "description", "default", "reason")...)
	}
	if saved {
		return "saved", nil
	}
	p.Preview = &changeview.Preview{Text: display.Sentence(m.Title() + " measures: " + metricform.Describe(m.Metric))}
	if m.Default {
		p.Preview.Text += " The metric is added to every new experiment."
	}
	if n := len(inventory.FindDependents(p.Users, func(e client.Experiment) bool { return e.Run != nil })); n > 0 {
		p.Preview.Text += fmt.Sprintf(" Experiments that have already started with this metric (currently %d) keep their definition.", n)
	}
	return "", nil
}
