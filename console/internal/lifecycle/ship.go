package lifecycle

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// addRollouts adds the flags of the experiment to the stop form. If a treatment is shipped, the form starts with its live
// percentage, so that confirming the form cannot undo a rollback. If the flags have different percentages, the field starts empty.
func (p *stepPage) addRollouts(v *web.Visit) {
	p.Rollouts, p.Percent = p.Flags.Rollouts(p.Experiment, v.Server.Now()), "100"
	if len(p.Rollouts) > 0 {
		first := p.Rollouts[0].Percent
		p.Percent = strconv.FormatFloat(first, 'f', -1, 64)
		if p.HasMixedRollouts = slices.ContainsFunc(p.Rollouts, func(r launch.LiveRollout) bool { return r.Percent != first }); p.HasMixedRollouts {
			p.Percent = ""
		}
		if p.HasMixedRollouts || !slices.ContainsFunc(p.Rollouts, func(r launch.LiveRollout) bool { return r.Number == 0 }) {
			p.LiveChoice = describeShipChoice(p.Experiment.Outcome.Ship, p.Percent)
		}
	}
	if v.Request.PostForm.Has("percent") {
		p.Percent, p.LiveChoice = v.Posted("percent"), v.Request.PostFormValue("live")
	}
}

func describeShipChoice(treatment, percent string) string { return treatment + " at " + percent }

// stopExperiment applies the outcome in the stop form. The form has a percentage only if the experiment runs on a flag.
func stopExperiment(ctx context.Context, v *web.Visit, key string, version int64) (client.Experiment, error) {
	outcome := outcomeOf(v.Request.PostFormValue("outcome"), v.Request.PostFormValue("audience"))
	if outcome.Ship != "" && v.Request.PostForm.Has("percent") {
		invalid := forms.Problems{}
		share := invalid.ParseRequiredPercent("percent", v.Posted("percent"))
		rollout := experiment.Rollout{Percent: &share}
		if v.Request.PostFormValue("live") == describeShipChoice(outcome.Ship, v.Posted("percent")) { // Each flag keeps its percentage and its schedule.
			rollout = experiment.Rollout{}
		} else if len(invalid) > 0 {
			return client.Experiment{}, &client.Problem{Status: http.StatusUnprocessableEntity, Detail: "enter a rollout percentage between 0 and 100"}
		}
		e, err := v.API.Flags().Ship(ctx, key, outcome.Ship, rollout, version)
		if p, ok := web.AsProblem(err); !ok || p.Field != "treatment" || share < 100 { // A treatment that sets no flag can still be shipped at once.
			return e, err
		}
	}
	return v.API.StopExperiment(ctx, key, outcome, version)
}

// stopPreview is the effect of the choices in the stop form on flags.
type stopPreview struct {
	Impact   *changeview.ImpactView
	Warnings []string
}

// previewStop returns the preview that the user has to see before the stop form is applied. It returns nil if the user has seen the
// same preview, or if the stop has nothing to do with flags.
func previewStop(ctx context.Context, v *web.Visit, key string, version int64) (*stopPreview, error) {
	var impact experiment.Impact
	e, err := stopExperiment(experiment.WithNote(ctx, experiment.Note{DryRun: true, Impact: &impact}), v, key, version)
	if err != nil {
		return nil, err
	}
	for i, warning := range e.Warnings { // The form has a field for the percentage, so the user needs no command.
		e.Warnings[i], _, _ = strings.Cut(warning, ": to ship at 100 %, run xpd ")
	}
	p := &stopPreview{Impact: changeview.DescribeImpactIfRelevant(v, impact, v.Request.PostForm.Has("percent")), Warnings: changeview.FormatWarnings(e.Warnings)}
	applies := v.Posted("do") != "preview"
	if p.Impact == nil && applies {
		return nil, nil
	}
	if v.ConfirmPreview(applies && v.Request.PostForm.Has("previewed"), v.Posted("outcome"), v.Posted("audience"), v.Posted("percent"), impact) {
		return nil, nil
	}
	return p, nil
}
