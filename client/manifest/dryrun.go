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
// refusal is ignored if an earlier step may resolve it.
func (p *planner) dryRun(ctx context.Context) error {
	note := experiment.NoteOf(ctx)
	note.DryRun = true
	for i, step := range p.steps {
		var err error
		p.steps[i].Warnings, err = step.apply(experiment.WithNote(ctx, note))
		_, name, _ := strings.Cut(step.What, " ")
		for _, w := range p.clashes[name] {
			if !slices.Contains(p.steps[i].Warnings, w) {
				p.steps[i].Warnings = append(p.steps[i].Warnings, w)
			}
		}
		delete(p.clashes, name) // warn only once per experiment
		refusal, answered := errors.AsType[*client.Problem](err)
		switch {
		case err == nil:
		case answered && refusal.Type == client.ProblemSlotsTaken && strings.Contains(step.What, " experiment "): // checkLayersAndSlots accounts for earlier steps
		case answered && refusal.Type != client.ProblemBias && slices.ContainsFunc(p.steps[:i], step.dependsOn):
		default:
			return fmt.Errorf("nothing was changed, as this would fail: %s: %w", step.What, err)
		}
	}
	return nil
}

// dependsOn reports whether the earlier step changes something that s needs.
func (s Step) dependsOn(earlier Step) bool {
	_, name, _ := strings.Cut(earlier.What, " ")
	return slices.ContainsFunc(s.needs, func(need string) bool {
		return need == name || strings.HasSuffix(need, " ") && strings.HasPrefix(name, need)
	})
}

func dependenciesOf(d experiment.Definition) []string {
	all := []string{"layer " + d.Layer}
	if d.Eligible != "" {
		all = append(all, "segment ")
	}
	for _, m := range d.Metrics {
		if m.Shared {
			all = append(all, "metric "+m.Key)
		}
	}
	for _, r := range d.Requires {
		all = append(all, "experiment "+r.Experiment)
	}
	return all
}

// checkLayersAndSlots returns an error if an experiment's layer will be missing when its step runs, or if another
// experiment will own its slots. It also records in p.clashes which experiments will set the same parameters.
func (p *planner) checkLayersAndSlots(ctx context.Context, have []client.Experiment, want Set) error {
	layers, err := p.c.Layers(ctx)
	if err != nil {
		return err
	}
	all := make([]experiment.Experiment, 0, len(have))
	for _, e := range have {
		all = append(all, experiment.Experiment{Definition: e.Definition, State: e.State})
	}
	for _, e := range want.Experiments {
		if !slices.ContainsFunc(layers, func(l client.Layer) bool { return l.Key == e.Layer }) &&
			!slices.ContainsFunc(want.Layers, func(l experiment.Layer) bool { return l.Key == e.Layer }) {
			return fmt.Errorf("experiment %s: there is no layer %s: declare it under layers, with its unit_type", e.Key, e.Layer)
		}
		i := slices.IndexFunc(all, func(o experiment.Experiment) bool { return o.Key == e.Key })
		if i < 0 {
			i, all = len(all), append(all, experiment.Experiment{State: experiment.StateDraft})
		}
		all[i].Definition = e.Definition
		if err := all[i].CheckSlots(all); err != nil {
			return fmt.Errorf("experiment %s: %w", e.Key, err)
		}
		all[i].State = cmp.Or(e.State, all[i].State)
	}
	known := slices.Clone(want.Layers)
	for _, l := range layers {
		known = append(known, experiment.Layer{Key: l.Key, Domain: l.Domain})
	}
	p.clashes = map[string][]string{}
	for _, e := range all {
		p.clashes["experiment "+e.Key] = e.Clashes(all, known)
	}
	return nil
}
