package experimentform

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// addPreview sets p.Preview from a dry run, or records why the API would refuse def. A change that needs the user to accept a bias
// gets both p.Bias and a preview.
func (p *formPage) addPreview(ctx context.Context, v *web.Visit, def experiment.Definition, s inventory.Catalog) error {
	note := experiment.Note{Reason: p.Reason, AcceptBias: p.Was != nil && p.AcceptBias, DryRun: true, Impact: new(experiment.Impact)}
	e, err := p.save(experiment.WithNote(ctx, note), v, def)
	if problem, ok := web.AsProblem(err); ok && problem.Type == client.ProblemStaleETag && p.Was != nil {
		// Preview the form against the current version, so that the user's input is not lost.
		p.Version = p.Was.Version
		p.General = append(p.General, "Another user has changed the experiment in the meantime. Nothing was saved. "+
			"Review the preview below, because saving this form may revert that user's changes.")
		e, err = p.save(experiment.WithNote(ctx, note), v, def)
	}
	if problem, ok := web.AsProblem(err); ok && problem.Type == client.ProblemBias {
		p.Bias, note.AcceptBias = describeBias(problem), true
		e, err = p.save(experiment.WithNote(ctx, note), v, def)
	}
	if err != nil {
		p.Bias = ""
		return p.addRefusal(err)
	}
	if p.Preview = newPreview(ctx, v, p, def, e); p.Was == nil {
		layer := s.Layer(def.Layer)
		if def.Layer == "" {
			layer = client.Layer{UnitType: def.LayerUnitType, Domain: def.LayerDomain}
		}
		p.Preview.Text = enrollmentText(def, layer, s.Domains, v)
	}
	p.Preview.Impact = changeview.DescribeImpactIfRelevant(v, *note.Impact, false)
	if p.Preview.Changes = p.Preview.Impact.CorrectEffects(p.Preview.Changes); p.Bias != "" { // The refusal already explains the effects.
		p.Preview.Changes = changeview.WithoutEffects(p.Preview.Changes)
	}
	return nil
}

// newPreview describes the effect of saving def. The experiment e is the API's response to the dry run.
func newPreview(ctx context.Context, v *web.Visit, p *formPage, def experiment.Definition, e client.Experiment) *changeview.Preview {
	out := &changeview.Preview{
		Changes: changeview.NewChanges(e.Changes), Biased: len(experiment.Biased(e.Changes)) > 0,
		Launch: launch.LoadSummary(ctx, v, e.Definition), Warnings: append(p.rewrittenNumbers(), describePastRampSteps(def, p.Was, v.Server.Now(), v.Zone)...),
	}
	out.Warnings = append(out.Warnings, p.Choices.WarnAboutAttributes(def.Eligible)...)
	if p.Rate != "" && p.Lift != "" && def.PlannedUnits == 0 {
		out.Warnings = append(out.Warnings, "No sample size is planned. To use the baseline rate and the effect that you entered, click “Calculate sample size”.")
	}
	if e.Units != nil && *e.Units > 0 {
		out.Units = e.Units
	}
	for _, w := range e.Warnings {
		shownWithChange := slices.ContainsFunc(e.Changes, func(c experiment.Change) bool { return c.Why != "" && strings.Contains(w, c.Why) })
		if !shownWithChange && !changeview.IsImpactWarning(w) && !slices.Contains(def.ValueWarnings(), w) { // the launch summary shows the value warnings
			out.Warnings = append(out.Warnings, display.Sentence(w))
		}
	}
	var keys []string
	for _, t := range def.Treatments {
		if keys = append(keys, t.Key); len(t.Values) > 0 {
			out.Values = append(out.Values, changeview.TreatmentValues{Treatment: t.Title(), Values: changeview.JSONValues(t.Values)})
		}
	}
	switch {
	case p.Was == nil:
		out.Changes = nil // there is no previous version
		out.Keys = fmt.Sprintf("Your application requests the experiment by the key %s and receives %s.", def.Key, strings.Join(keys, " or "))
	case len(out.Changes) == 0:
		out.Text = "There are no changes to save."
	}
	return out
}

// describePastRampSteps returns a warning for each new or edited ramp step whose time has passed. The experiment stored is nil if def is new.
func describePastRampSteps(def experiment.Definition, stored *client.Experiment, now time.Time, zone *time.Location) (warnings []string) {
	for i, step := range def.Ramp {
		isStored := stored != nil && slices.ContainsFunc(stored.Ramp, func(s experiment.RampStep) bool { return s.At.Equal(step.At) && s.Slots == step.Slots })
		if !isStored && !step.At.After(now) {
			warnings = append(warnings, fmt.Sprintf("Ramp step %d starts in the past, on %s, so the ramp does not wait for this step. Check the date.", i+1, display.DayAndTime(step.At, zone)))
		}
	}
	return warnings
}

// enrollmentText describes which share of all units a draft will enroll, and how they are divided among treatments.
func enrollmentText(def experiment.Definition, layer client.Layer, domains []experiment.Domain, v *web.Visit) string {
	weights := 0
	for _, t := range def.Treatments {
		weights += t.Weight
	}
	var shares []string
	for _, t := range def.Treatments {
		shares = append(shares, fmt.Sprintf("%s get %s", display.Percent(float64(t.Weight)/float64(weights)), t.Title()))
	}
	traffic := launch.TrafficOf(layer, domains)
	text := fmt.Sprintf("After the start, %s of all %s%s are enrolled%s. Of these, %s.",
		traffic.At(def, v.Server.Now()), words.Plural(layer.UnitType), describeAudience(def), describeSchedule(def, v.Zone), strings.Join(shares, ", "))
	if n := len(def.Ramp); n > 0 {
		text += fmt.Sprintf(" The ramp starts on %s at %s", display.DayAndTime(def.Ramp[0].At, v.Zone), traffic.Of(def.Ramp[0].Slots))
		if n > 1 {
			text += fmt.Sprintf(" and reaches %s on %s", traffic.Of(def.Ramp[n-1].Slots), display.DayAndTime(def.Ramp[n-1].At, v.Zone))
		}
		text += "."
	}
	return strings.TrimSpace(text + " " + traffic.Limit())
}

// describeAudience returns a clause that describes the targeting, or "" if all units are eligible.
func describeAudience(d experiment.Definition) string {
	var conditions []string
	if d.Eligible != "" {
		conditions = append(conditions, "match the targeting rule")
	}
	for _, r := range d.Requires {
		conditions = append(conditions, "are in "+r.Experiment)
	}
	if len(conditions) == 0 {
		return ""
	}
	return " who " + strings.Join(conditions, " and ")
}

// describeSchedule returns a clause that describes the schedule and the enrollment limit, or "" if there are none.
func describeSchedule(d experiment.Definition, zone *time.Location) string {
	text := ""
	if d.Start != nil {
		text += ", but not before " + display.DayAndTime(*d.Start, zone)
	}
	if d.End != nil {
		text += ", until " + display.DayAndTime(*d.End, zone)
	}
	if d.MaxUnits > 0 {
		text += ", up to a limit of " + words.Count(d.MaxUnits)
	}
	return text
}
