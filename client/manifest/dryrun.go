package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// dryRun validates each step with a dry run on the cluster. A dry run does not see the effects of earlier steps, so a
// refusal is ignored if an earlier step may resolve it. dryRun also sets the Warnings and the Impact of each step.
func (p *planner) dryRun(ctx context.Context) error {
	note := experiment.NoteOf(ctx)
	note.DryRun = true
	for i, step := range p.steps {
		var err error
		note.Impact = &p.steps[i].Impact
		p.steps[i].Warnings, err = step.apply(experiment.WithNote(ctx, note))
		if domain := note.Impact.ApprovalDomain; domain != "" && len(p.steps[i].Warnings) == 0 { // Steps for segments and domains return no warnings.
			p.steps[i].Warnings = []string{"approval: the domain " + domain + " guards an affected flag, so the change takes effect only after a colleague approves it"}
		}
		_, name, _ := strings.Cut(step.What, " ")
		for _, w := range p.conflicts[name] {
			if !slices.Contains(p.steps[i].Warnings, w) {
				p.steps[i].Warnings = append(p.steps[i].Warnings, w)
			}
		}
		delete(p.conflicts, name) // warn only once per experiment
		refusal, refused := errors.AsType[*client.Problem](err)
		switch {
		case err == nil:
		case refused && refusal.Type == client.ProblemSlotsTaken && strings.Contains(step.What, " experiment "): // checkLayersAndSlots accounts for earlier steps
		case refused && refusal.Type != client.ProblemBias && slices.ContainsFunc(p.steps[:i], step.dependsOn):
		default:
			return fmt.Errorf("nothing was changed, because this step would fail: %s: %w", step.What, err)
		}
	}
	return nil
}

// dependsOn reports whether the earlier step changes an object that s needs. Step.What has the form "VERB KIND KEY".
func (s Step) dependsOn(earlier Step) bool {
	_, name, _ := strings.Cut(earlier.What, " ")
	return slices.ContainsFunc(s.needs, func(need string) bool {
		return need == name || strings.HasSuffix(need, " ") && strings.HasPrefix(name, need)
	})
}

// dependenciesOf returns the objects that d refers to, each as "KIND KEY". A kind without a key, such as "segment ", stands for
// all objects of that kind. d.Eligible is the targeting rule, which may refer to any segment.
func dependenciesOf(d experiment.Definition) []string {
	dependencies := []string{"layer " + d.Layer}
	if d.Eligible != "" {
		dependencies = append(dependencies, "segment ")
	}
	for _, m := range d.Metrics {
		if m.Shared {
			dependencies = append(dependencies, "metric "+m.Key)
		}
	}
	for _, r := range d.Requires {
		dependencies = append(dependencies, "experiment "+r.Experiment)
	}
	return dependencies
}

// checkLayersAndSlots returns an error if an experiment's layer will be missing when its step runs, or if another
// experiment will own its slots. It also records in p.conflicts which experiments will set the same parameters.
func (p *planner) checkLayersAndSlots(ctx context.Context, have []client.Experiment, want Set) error {
	layers, err := p.c.Layers(ctx)
	if err != nil {
		return err
	}
	experiments := make([]experiment.Experiment, 0, len(have))
	for _, e := range have {
		experiments = append(experiments, experiment.Experiment{Definition: e.Definition, State: e.State})
	}
	for _, e := range want.Experiments {
		if !slices.ContainsFunc(layers, func(l client.Layer) bool { return l.Key == e.Layer }) &&
			!slices.ContainsFunc(want.Layers, func(l experiment.Layer) bool { return l.Key == e.Layer }) {
			return fmt.Errorf("experiment %s: layer %s does not exist: declare the layer under layers, with its unit_type", e.Key, e.Layer)
		}
		i := slices.IndexFunc(experiments, func(o experiment.Experiment) bool { return o.Key == e.Key })
		if i < 0 {
			i, experiments = len(experiments), append(experiments, experiment.Experiment{State: experiment.StateDraft})
		}
		experiments[i].Definition = e.Definition
		if err := experiments[i].CheckSlots(experiments); err != nil {
			return fmt.Errorf("experiment %s: %w", e.Key, err)
		}
		experiments[i].State = cmp.Or(e.State, experiments[i].State)
	}
	known := slices.Clone(want.Layers)
	for _, l := range layers {
		known = append(known, experiment.Layer{Key: l.Key, Domain: l.Domain})
	}
	var flags []experiment.FeatureFlag
	for _, f := range want.Flags {
		flags = append(flags, experiment.FeatureFlag{FlagDefinition: f})
	}
	p.conflicts = map[string][]string{}
	for _, e := range experiments {
		p.conflicts["experiment "+e.Key] = e.ClashesOnFlags(experiments, known, flags)
	}
	return nil
}
