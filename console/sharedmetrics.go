package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// sharedRow is a shared metric with the experiments that use it.
type sharedRow struct {
	experiment.SharedMetric

	What, Role   string     // What describes what the metric measures
	Users, Older dependents // the experiments that use the metric, and those whose run has an older definition
}

func newSharedRow(m experiment.SharedMetric, experiments []client.Experiment) sharedRow {
	row := sharedRow{SharedMetric: m, What: describeMetric(m.Metric)}
	for _, role := range metricRoles() {
		if role.Key == metricRole(m.Metric) {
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
	row.Users = findDependents(experiments, usesMetric(false))
	row.Older = findDependents(row.Users, usesMetric(true))
	return row
}

func loadMetricsAndExperiments(ctx context.Context, v *visit) (shared []experiment.SharedMetric, experiments []client.Experiment, err error) {
	if shared, err = v.api.SharedMetrics().List(ctx); err == nil && len(shared) > 0 {
		experiments, err = v.api.Experiments(ctx, "")
	}
	return shared, experiments, err
}

func listSharedMetrics(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	shared, experiments, err := loadMetricsAndExperiments(ctx, v)
	if err != nil {
		return err
	}
	rows := make([]sharedRow, len(shared))
	for i, m := range shared {
		rows[i] = newSharedRow(m, experiments)
	}
	return v.show(http.StatusOK, "metrics", "Shared metrics", rows)
}

// sharedPage is the page that shows and edits a shared metric.
type sharedPage struct {
	targetForm

	Is          sharedRow   // the stored metric
	Draft       metricDraft // the form's input
	Description string
	Default     bool // every new experiment gets this metric
	Choices     formChoices
}

// Form returns the fields of the metric.
func (p *sharedPage) Form() metricForm {
	return metricForm{metricDraft: p.Draft, formErrors: &p.formErrors, Fixed: !p.New}
}

func editSharedMetric(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	shared, experiments, err := loadMetricsAndExperiments(ctx, v)
	if err != nil {
		return err
	}
	p := &sharedPage{targetForm: newTargetForm(v), Draft: metricDraft{Kind: string(experiment.MetricConversion), Role: roleGoal}}
	find := func(key string) int {
		return slices.IndexFunc(shared, func(m experiment.SharedMetric) bool { return m.Key == key })
	}
	title := "New shared metric"
	if key := v.r.PathValue("key"); !p.New {
		if find(key) < 0 {
			return notFoundError("shared metric", key)
		}
		p.Is = newSharedRow(shared[find(key)], experiments)
		p.Users, title = p.Is.Users, p.Is.Title()
	}
	done := ""
	switch {
	case v.posted("do") == "delete":
		done, err = "deleted", p.addAPIError(v.api.SharedMetrics().Delete(ctx, p.Is.Key, p.Version))
		p.Draft, p.Description, p.Default = metricDraftOf(p.Is.Metric), p.Is.Description, p.Is.Default
	case v.isPost():
		done, err = p.save(ctx, v, func(key string) bool { return find(key) >= 0 })
	case !p.New:
		p.Draft, p.Description, p.Default, p.Version = metricDraftOf(p.Is.Metric), p.Is.Description, p.Is.Default, p.Is.Version
	}
	if err != nil {
		return err
	}
	if done != "" && !p.hasErrors() {
		return v.redirect(Root + "metrics?done=" + done)
	}
	p.Choices = loadChoices(ctx, v)
	return v.show(p.status(), "metric-form", title, p)
}

// save saves the form and returns the key of the confirmation message. After a validation error or a dry run, it returns ""
// and leaves the problems or the preview in p. The function taken reports whether a metric key already exists.
func (p *sharedPage) save(ctx context.Context, v *visit, taken func(string) bool) (done string, err error) {
	p.Draft, p.Description, p.Default = readMetricDraft(v.r.PostForm, ""), v.posted("description"), v.r.PostForm.Has("default")
	d := p.Draft
	if d.Shared = false; p.New {
		names := keyAndName{Key: d.Key, Name: d.Name}.normalized()
		d.Key, d.Name = p.newKey("name", names.Key, taken), names.Name
	} else {
		d.Key = p.Is.Key
	}
	if !p.Default { // each experiment chooses the metric's role
		d.Role, d.Margin = roleGoal, ""
	}
	m := experiment.SharedMetric{Metric: d.toMetric(p.Problems, ""), Description: p.Description, Default: p.Default}
	if p.hasErrors() {
		return "", nil
	}
	saved, err := p.saveIfPreviewed(ctx, v, func(ctx context.Context) (any, error) {
		_, err := v.api.SharedMetrics().Put(ctx, m, p.Version)
		return m, err
	})
	if err != nil {
		return "", p.addAPIError(err, append(metricFields(), "description", "default", "reason")...)
	}
	if saved {
		return "saved", nil
	}
	p.Preview = &preview{Text: sentence(m.Title() + " measures: " + describeMetric(m.Metric))}
	if m.Default {
		p.Preview.Text += " The metric is added to every new experiment."
	}
	if n := len(findDependents(p.Users, func(e client.Experiment) bool { return e.Run != nil })); n > 0 {
		p.Preview.Text += fmt.Sprintf(" Experiments that have already started with this metric (currently %d) keep their definition.", n)
	}
	return "", nil
}
