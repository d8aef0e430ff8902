package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// addRollouts adds the flags of the experiment to the stop form. If a treatment is shipped, the form starts with its live
// percentage, so that confirming the form cannot undo a rollback. If the flags have different percentages, the field starts empty.
func (p *stepPage) addRollouts(v *visit) {
	p.Rollouts, p.Percent = p.Flags.Rollouts(p.Experiment, v.c.Now()), "100"
	if len(p.Rollouts) > 0 {
		first := p.Rollouts[0].Percent
		p.Percent = strconv.FormatFloat(first, 'f', -1, 64)
		if p.HasMixedRollouts = slices.ContainsFunc(p.Rollouts, func(r liveRollout) bool { return r.Percent != first }); p.HasMixedRollouts {
			p.Percent = ""
		}
		if p.HasMixedRollouts || !slices.ContainsFunc(p.Rollouts, func(r liveRollout) bool { return r.Number == 0 }) {
			p.LiveChoice = describeShipChoice(p.Experiment.Outcome.Ship, p.Percent)
		}
	}
	if v.r.PostForm.Has("percent") {
		p.Percent, p.LiveChoice = v.posted("percent"), v.r.PostFormValue("live")
	}
}

func describeShipChoice(treatment, percent string) string { return treatment + " at " + percent }

// stopExperiment applies the outcome in the stop form. The form has a percentage only if the experiment runs on a flag.
func stopExperiment(ctx context.Context, v *visit, key string, version int64) (client.Experiment, error) {
	outcome := outcomeOf(v.r.PostFormValue("outcome"), v.r.PostFormValue("audience"))
	if outcome.Ship != "" && v.r.PostForm.Has("percent") {
		invalid := problems{}
		share := invalid.parseRequiredPercent("percent", v.posted("percent"))
		rollout := experiment.Rollout{Percent: &share}
		if v.r.PostFormValue("live") == describeShipChoice(outcome.Ship, v.posted("percent")) { // Each flag keeps its percentage and its schedule.
			rollout = experiment.Rollout{}
		} else if len(invalid) > 0 {
			return client.Experiment{}, &client.Problem{Status: http.StatusUnprocessableEntity, Detail: "enter a rollout percentage between 0 and 100"}
		}
		e, err := v.api.Flags().Ship(ctx, key, outcome.Ship, rollout, version)
		if p, ok := asProblem(err); !ok || p.Field != "treatment" || share < 100 { // A treatment that sets no flag can still be shipped at once.
			return e, err
		}
	}
	return v.api.StopExperiment(ctx, key, outcome, version)
}

// stopPreview is the effect of the choices in the stop form on flags.
type stopPreview struct {
	Impact   *impactView
	Warnings []string
}

// previewStop returns the preview that the user has to see before the stop form is applied. It returns nil if the user has seen the
// same preview, or if the stop has nothing to do with flags.
func previewStop(ctx context.Context, v *visit, key string, version int64) (*stopPreview, error) {
	var impact experiment.Impact
	e, err := stopExperiment(experiment.WithNote(ctx, experiment.Note{DryRun: true, Impact: &impact}), v, key, version)
	if err != nil {
		return nil, err
	}
	for i, warning := range e.Warnings { // The form has a field for the percentage, so the user needs no command.
		e.Warnings[i], _, _ = strings.Cut(warning, ": to ship at 100 %, run xpd ")
	}
	p := &stopPreview{Impact: describeImpactIfRelevant(v, impact, v.r.PostForm.Has("percent")), Warnings: formatWarnings(e.Warnings)}
	applies := v.posted("do") != "preview"
	if p.Impact == nil && applies {
		return nil, nil
	}
	if v.confirmPreview(applies && v.r.PostForm.Has("previewed"), v.posted("outcome"), v.posted("audience"), v.posted("percent"), impact) {
		return nil, nil
	}
	return p, nil
}
