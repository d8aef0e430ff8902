package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// sharedRow is a shared metric with those that use it.
type sharedRow struct {
	experiment.SharedMetric

	What, Role   string
	Users, Older users
}

func newSharedRow(m experiment.SharedMetric, all []client.Experiment) sharedRow {
	row := sharedRow{SharedMetric: m, What: measures(m.Metric)}
	for _, role := range metricRoles() {
		if role.Key == metricRole(m.Metric) {
			row.Role = role.Text
		}
	}
	has := func(older bool) func(client.Experiment) bool {
		return func(e client.Experiment) bool {
			return slices.ContainsFunc(e.Metrics, func(o experiment.Metric) bool {
				return o.Shared && o.Key == m.Key && (!older || e.Run != nil && o.SharedVersion != m.Version && !o.Measures(m.Metric))
			})
		}
	}
	row.Users = usersAmong(all, has(false))
	row.Older = usersAmong(row.Users, has(true))
	return row
}

func sharedAndAll(ctx context.Context, v *visit) (shared []experiment.SharedMetric, all []client.Experiment, err error) {
	if shared, err = client.SharedMetrics(ctx, v.api); err == nil && len(shared) > 0 {
		all, err = v.api.Experiments(ctx, "")
	}
	return shared, all, err
}

func listShared(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	shared, all, err := sharedAndAll(ctx, v)
	if err != nil {
		return err
	}
	rows := make([]sharedRow, len(shared))
	for i, m := range shared {
		rows[i] = newSharedRow(m, all)
	}
	return v.show(http.StatusOK, "metrics", "Shared metrics", rows)
}

// sharedPage is a shared metric with its form.
type sharedPage struct {
	targetForm

	Is          sharedRow // as it is stored
	Draft       metricDraft
	Description string
	Default     bool
}

// Form returns the fields of the metric.
func (p *sharedPage) Form() metricForm {
	return metricForm{metricDraft: p.Draft, mistakes: &p.mistakes, Fixed: !p.New}
}

func editShared(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	shared, all, err := sharedAndAll(ctx, v)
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
			return noSuch("shared metric", key)
		}
		p.Is = newSharedRow(shared[find(key)], all)
		p.Users, title = p.Is.Users, p.Is.Title()
	}
	done := ""
	switch {
	case v.posted("do") == "delete":
		done, err = "deleted", p.take(client.DeleteSharedMetric(ctx, v.api, p.Is.Key, p.Version))
		p.Draft, p.Description, p.Default = metricDraftOf(p.Is.Metric), p.Is.Description, p.Is.Default
	case v.posts():
		done, err = p.save(ctx, v, func(key string) bool { return find(key) >= 0 })
	case !p.New:
		p.Draft, p.Description, p.Default, p.Version = metricDraftOf(p.Is.Metric), p.Is.Description, p.Is.Default, p.Is.Version
	}
	if err != nil {
		return err
	}
	if done != "" && !p.any() {
		return v.goTo(Root + "metrics?done=" + done)
	}
	return v.show(p.status(), "metric-form", title, p)
}

// save returns what it has done, unless it has left in p why not, or what it would do.
func (p *sharedPage) save(ctx context.Context, v *visit, taken func(string) bool) (done string, err error) {
	p.Draft, p.Description, p.Default = readMetricDraft(v.r.PostForm, ""), v.posted("description"), v.r.PostForm.Has("default")
	d := p.Draft
	if d.Shared = false; p.New {
		called := naming{d.Key, d.Name}.settled()
		d.Key, d.Name = p.freeKey("name", called.Key, taken), called.Name
	} else {
		d.Key = p.Is.Key
	}
	if !p.Default { // each experiment says what it counts as
		d.Role, d.Margin = roleGoal, ""
	}
	m := experiment.SharedMetric{Metric: d.metric(p.Problems, ""), Description: p.Description, Default: p.Default}
	if p.any() {
		return "", nil
	}
	ctx = p.noted(ctx, v)
	if _, err := client.PutSharedMetric(ctx, v.api, m, p.Version); err != nil {
		return "", p.take(err, append(metricFields(), "description", "default", "reason")...)
	}
	if !experiment.NoteOf(ctx).DryRun {
		return "saved", nil
	}
	p.Preview = &preview{Text: sentence(m.Title() + " is: " + measures(m.Metric))}
	if m.Default {
		p.Preview.Text += " Every new experiment begins with it."
	}
	if n := len(usersAmong(p.Users, func(e client.Experiment) bool { return e.Run != nil })); n > 0 {
		p.Preview.Text += fmt.Sprintf(" Experiments that have begun with it, %d now, keep the definition that they have.", n)
	}
	return "", nil
}
