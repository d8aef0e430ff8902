package applyplan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

func (p *planner) planExperiments() error {
	byKey := indexByKey(p.have.Experiments, func(e experiment.Experiment) string { return e.Key })
	ordered := orderExperiments(p.want.Experiments, byKey)
	clashes, err := p.checkExperiments(ordered)
	if err != nil {
		return err
	}
	for _, e := range ordered {
		old, first := byKey[e.Key], len(p.steps)
		step := Step{Kind: KindExperiment, Key: e.Key, Write: e.Definition, Version: old.Version, needs: dependenciesOf(e.Definition)}
		send, stored := p.buildRevision(old, e.Definition)
		if old.Version != 0 {
			step.Write = send
		}
		if old.Slots == nil {
			old.Slots = []experiment.SlotRange{}
		}
		p.addPutStep(step, old.Definition, stored)
		transitions, err := listTransitions(cmp.Or(old.State, experiment.StateDraft), e.State)
		if err != nil {
			return fmt.Errorf("experiment %s: %w", e.Key, err)
		}
		for _, t := range transitions {
			p.steps = append(p.steps, Step{Verb: t.Name, Kind: KindExperiment, Key: e.Key, Write: t, needs: append(dependenciesOf(e.Definition), step.Object())})
		}
		if len(p.steps) > first {
			p.steps[first].Warnings = clashes[e.Key]
		}
	}
	return nil
}

// listTransitions returns the transitions that move an experiment from one state to another. An empty target needs none.
func listTransitions(from, to experiment.State) (transitions []experiment.Transition, _ error) {
	type move struct{ from, to experiment.State }
	names, ok := map[move][]string{
		{experiment.StateDraft, experiment.StateRunning}:    {"start"},
		{experiment.StateDraft, experiment.StatePaused}:     {"start", "pause"},
		{experiment.StateDraft, experiment.StateArchived}:   {"archive"},
		{experiment.StateRunning, experiment.StatePaused}:   {"pause"},
		{experiment.StateRunning, experiment.StateStopped}:  {"stop"},
		{experiment.StateRunning, experiment.StateArchived}: {"stop", "archive"},
		{experiment.StatePaused, experiment.StateRunning}:   {"resume"},
		{experiment.StatePaused, experiment.StateStopped}:   {"stop"},
		{experiment.StatePaused, experiment.StateArchived}:  {"stop", "archive"},
		{experiment.StateStopped, experiment.StateArchived}: {"archive"},
	}[move{from, to}]
	if !ok && to != "" && to != from {
		return nil, &experiment.TransitionError{From: from, To: to}
	}
	byName := indexByKey(experiment.Transitions(), func(t experiment.Transition) string { return t.Name })
	for _, name := range names {
		transitions = append(transitions, byName[name])
	}
	return transitions, nil
}

// buildRevision returns the definition to send in order to change old into d, and the definition that the cluster will then
// store. It keeps the default metrics that the experiment already has, which files need not list.
func (p *planner) buildRevision(old experiment.Experiment, d experiment.Definition) (send, stored experiment.Definition) {
	var defaults []experiment.SharedMetric
	for _, m := range old.Metrics {
		if m.Shared && slices.ContainsFunc(p.shared, func(s experiment.SharedMetric) bool { return s.Key == m.Key && s.Default }) {
			defaults = append(defaults, experiment.SharedMetric{Metric: m, Version: m.SharedVersion, Default: true})
		}
	}
	if send = d.WithDefaults(defaults); send.Slots == nil {
		send.Slots = []experiment.SlotRange{} // match the cluster's form, or the plan would always show a difference
	}
	stored, err := send.WithShared(p.shared, &old)
	if err != nil {
		return send, send // the cluster will report the error
	}
	return send, stored
}

// dependenciesOf returns the objects that d refers to, for Step.needs. d.Eligible is the targeting rule, which may refer to any segment.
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

// checkExperiments returns an error if an experiment's layer will be missing when its step runs, if another experiment will own its
// slots, or if its values do not fit a declared flag. It also returns, by experiment, the warnings about experiments that will set the
// same parameters.
func (p *planner) checkExperiments(ordered []wire.DeclaredExperiment) (clashes map[string][]string, _ error) {
	var declared experiment.Definitions
	for _, l := range p.want.Layers {
		declared.Layers = append(declared.Layers, convertLayer(l))
	}
	for _, f := range p.want.Flags {
		declared.Flags = append(declared.Flags, experiment.FeatureFlag{FlagDefinition: f})
	}
	layers, experiments := slices.Concat(declared.Layers, p.have.Layers), slices.Clone(p.have.Experiments)
	for _, e := range ordered {
		if err := declared.CheckExperimentFlags(experiment.Experiment{Definition: e.Definition}); err != nil && e.State != experiment.StateArchived {
			return nil, fmt.Errorf("experiment %s: %w", e.Key, err)
		}
		if !slices.ContainsFunc(layers, func(l experiment.Layer) bool { return l.Key == e.Layer }) {
			return nil, fmt.Errorf("experiment %s: layer %s does not exist: declare the layer under layers, with its unit_type, or omit layer", e.Key, e.Layer)
		}
		i := slices.IndexFunc(experiments, func(o experiment.Experiment) bool { return o.Key == e.Key })
		if i < 0 {
			i, experiments = len(experiments), append(experiments, experiment.Experiment{State: experiment.StateDraft})
		}
		experiments[i].Definition = e.Definition
		if err := experiments[i].CheckSlots(experiments); err != nil {
			return nil, fmt.Errorf("experiment %s: %w", e.Key, err)
		}
		experiments[i].State = cmp.Or(e.State, experiments[i].State)
	}
	clashes = map[string][]string{}
	for _, e := range experiments {
		clashes[e.Key] = e.ClashesOnFlags(experiments, layers, declared.Flags)
	}
	return clashes, nil
}
